# One image for servers, the controller and gateways. It provides the `hanse` command and its alias `consul`.
#
#   docker build -t "hanse:$(node -p 'require("./package.json").version')" .
#
# Every RUN step executes on the builder's platform, so `--platform linux/arm64` and `linux/amd64` need no emulation.

FROM debian:trixie-slim AS base

# In a highly available datacenter, each server runs a managed etcd member. Read docs/decisions/0056-etcd-versions.md before leaving 3.5.
FROM quay.io/coreos/etcd:v3.5.37 AS etcd

# The files that packages and the runtime user add to the base image. nftables redirects the traffic of injected pods, and Node needs libatomic.
# dpkg cannot run another architecture's install scripts, so this unpacks the packages, and records them for vulnerability scanners.
FROM --platform=$BUILDPLATFORM node:26-trixie-slim AS system
ARG TARGETARCH
COPY --from=base /var/lib/dpkg/status /added/var/lib/dpkg/status
COPY --from=base /etc/passwd /etc/group /etc/shadow /etc/gshadow /added/etc/
RUN set -e; \
  apt="apt-get -o APT::Architecture=$TARGETARCH -o APT::Architectures=$TARGETARCH -o Dir::State::status=/added/var/lib/dpkg/status"; \
  mkdir -p /debs/partial /unpacked /added/usr/local/bin /added/consul/data; \
  $apt update; \
  $apt -o Dir::Cache::archives=/debs install --yes --no-install-recommends --download-only nftables libatomic1; \
  for deb in /debs/*.deb; do \
    dpkg-deb --extract "$deb" /unpacked; \
    { dpkg-deb --field "$deb" | sed '1a Status: install ok installed'; echo; } >> /added/var/lib/dpkg/status; \
  done; \
  cp -a /unpacked/usr /added; \
  if [ -d /unpacked/lib ]; then cp -a /unpacked/lib /added/usr; fi; \
  useradd --prefix /added --uid 1000 --user-group --no-create-home --no-log-init node; \
  ln -s /opt/hanse/bin/hanse /added/usr/local/bin/hanse; \
  ln -s /opt/hanse/bin/hanse /added/usr/local/bin/consul; \
  mkdir -p /added/home/node; \
  chown -R 1000:1000 /added/consul /added/home/node

FROM --platform=$BUILDPLATFORM node:26-trixie-slim AS bundle
WORKDIR /build
COPY package.json package-lock.json .npmrc ./
COPY scripts/pinned-node scripts/pinned-node
RUN npm ci --ignore-scripts
# Only the inputs of the bundle, so that a change to the manual does not rebuild it.
COPY LICENSE README.md tsconfig.json ./
COPY bin bin
COPY systemd systemd
COPY examples examples
COPY scripts scripts
COPY ui ui
COPY charts charts
COPY src src
RUN node scripts/build.mjs --no-manual --out /opt/hanse && mkdir /opt/hanse/compiled

FROM bundle AS build
ARG BUILDARCH
ARG TARGETARCH
RUN if [ "$TARGETARCH" != "$BUILDARCH" ]; then npm ci --ignore-scripts --prefer-offline --cpu "$(echo "$TARGETARCH" | sed s/amd64/x64/)"; fi \
  && mkdir /node && cp node_modules/node-linux-*/bin/node node_modules/node-linux-*/LICENSE /node
# Warm the compile cache by running a server and a gateway briefly. Node keeps the cache per user, so they run as the runtime user.
# The cache is then made read-only for that user, because it contains executable code. It is specific to an architecture, so
# an image for another one has an empty cache. The users of the injected init container get links to it.
RUN [ "$TARGETARCH" != "$BUILDARCH" ] || { \
  export PATH="/node:/opt/hanse/bin:$PATH" NODE_COMPILE_CACHE=/opt/hanse/compiled && cd / && chown 1000:1000 /opt/hanse/compiled \
  && setpriv --reuid 1000 --regid 1000 --clear-groups sh -c \
    '(timeout --signal=TERM 6 hanse agent -dev & timeout --signal=TERM 6 hanse connect proxy -gateway=mesh; wait) > /dev/null; \
    (hanse k8s pod-init; hanse connect envoy -gateway=mesh -bootstrap) > /dev/null 2>&1; \
    hanse members > /dev/null 2>&1; hanse version' \
  && for cache in /opt/hanse/compiled/*-1000; do for user in 0 5996; do ln -s "$cache" "${cache%1000}$user"; done; done \
  && chown -R 0:0 /opt/hanse/compiled && chmod -R u=rwX,go=rX /opt/hanse/compiled; }

FROM base
COPY --from=system /added /
# Use the version in scripts/pinned-node. On an untested one, the HTTP fast path is disabled and worker threads serve only DNS.
COPY --from=build /node/node /usr/local/bin/node
COPY --from=build /node/LICENSE /usr/local/share/doc/node/LICENSE
COPY --from=etcd /usr/local/bin/etcd /usr/local/bin/etcd
COPY --from=build /opt/hanse /opt/hanse
COPY docs /opt/hanse/docs
ENV NODE_COMPILE_CACHE=/opt/hanse/compiled
USER 1000:1000
ENTRYPOINT ["hanse"]
