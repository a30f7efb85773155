# Runs the checks and tests on every push and the long tests every night, and builds a release from a version tag.
# See docs/internals/releasing.md.
name: CI

on:
  push:
  pull_request:
  schedule:
    - cron: '17 1 * * *'
  workflow_dispatch:

permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: actions/setup-node@v4
        with:
          node-version: 26
      - name: Install actionlint
        run: |
          go install github.com/rhysd/actionlint/cmd/actionlint@v1.7.7
          echo "$(go env GOPATH)/bin" >> "$GITHUB_PATH"
      - name: Install cosign and a registry
        run: |
          "$CONDA/bin/conda" create --yes --prefix "$RUNNER_TEMP/cosign" --override-channels --channel conda-forge cosign=3.0.4
          echo "HANSE_COSIGN=$RUNNER_TEMP/cosign/bin/cosign" >> "$GITHUB_ENV"
          sudo apt-get update
          sudo apt-get install --yes docker-registry
      - run: npm run check
      - run: npm test
      - run: node scripts/suite.mjs e2e artifacts

  # The runners have only cgroup v2, on which the cluster harness does not run, and are too noisy for the suites that measure.
  # Ubuntu ships Chromium only as a snap.
  long:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-24.04
    timeout-minutes: 350
    strategy:
      fail-fast: false
      matrix:
        shard: [1, 2, 3, 4, 5, 6, 7, 8]
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
          # test:releases unpacks the released commits.
          fetch-depth: 0
      - uses: actions/setup-node@v4
        with:
          node-version: 26
      - uses: actions/setup-go@v5
        with:
          go-version: stable
          cache: false
      - name: Install micromamba
        run: |
          "$CONDA/bin/conda" create --yes --prefix "$RUNNER_TEMP/mamba" --override-channels --channel conda-forge micromamba
          sudo ln -s "$RUNNER_TEMP/mamba/bin/micromamba" /usr/local/bin/micromamba
      - run: sudo env "PATH=$PATH" .ci/long ${{ matrix.shard }}/8 unit e2e etcd releases compat takeover netns start start-envoy

  release:
    if: github.event_name == 'push' && startsWith(github.ref, 'refs/tags/v')
    needs: test
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    permissions:
      contents: write
    env:
      REGISTRY: ${{ vars.RELEASE_REGISTRY }}
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: actions/setup-node@v4
        with:
          node-version: 26
      - name: Check that the tag names the version
        run: test "$GITHUB_REF_NAME" = "v$(jq --raw-output .version package.json)"
      - name: Install cosign
        run: |
          "$CONDA/bin/conda" create --yes --prefix "$RUNNER_TEMP/cosign" --override-channels --channel conda-forge cosign=3.0.4
          sudo ln -s "$RUNNER_TEMP/cosign/bin/cosign" /usr/local/bin/cosign
      - name: Log in to the registry
        if: env.REGISTRY != ''
        env:
          USERNAME: ${{ secrets.RELEASE_REGISTRY_USERNAME }}
          PASSWORD: ${{ secrets.RELEASE_REGISTRY_PASSWORD }}
        run: |
          printenv PASSWORD | buildah login --username "$USERNAME" --password-stdin "${REGISTRY%%/*}"
          printenv PASSWORD | helm registry login --username "$USERNAME" --password-stdin "${REGISTRY%%/*}"
          printenv PASSWORD | cosign login --username "$USERNAME" --password-stdin "${REGISTRY%%/*}"
      - run: npm run release -- ${REGISTRY:+--registry "$REGISTRY"} ${COSIGN_PRIVATE_KEY:+--sign-key env://COSIGN_PRIVATE_KEY}
        env:
          COSIGN_PRIVATE_KEY: ${{ secrets.COSIGN_PRIVATE_KEY }}
          COSIGN_PASSWORD: ${{ secrets.COSIGN_PASSWORD }}
      - name: Attach the files to a draft release
        env:
          GH_TOKEN: ${{ github.token }}
        run: gh release create "$GITHUB_REF_NAME" --draft --verify-tag --notes-file CHANGELOG.md release/*
