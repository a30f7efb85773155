/**
 * Gives a test file two or more clean clusters, with contexts renamed to `dc1`, `dc2`, …, and a shell to run user
 * commands in. `scripts/kube-clusters.mjs` creates the clusters, which all files in the suite share.
 */
import { execFile, spawnSync } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { HANSE_VERSION } from '#base'
import { eventually } from '../support/eventually.ts'
import type { CommandResult } from '../support/pages.ts'

/** The image built from this checkout, which every node has. */
export const IMAGE = `hanse:${HANSE_VERSION}`
/** The default of the chart in the `hanse` command. In `test:kube`, nodes pull it (`scripts/kube-release.mjs`). */
export const RELEASE_IMAGE = process.env.HANSE_RELEASE_IMAGE ?? IMAGE

const CHECKOUT = fileURLToPath(new URL('../../', import.meta.url))
/** Generous, because commands are slow on a busy machine. */
const COMMAND_MS = 600_000
const WAIT_MS = 240_000
const OUTPUT_BYTES = 16 * 1024 * 1024
/** System namespaces, which cleanup does not delete. */
const SYSTEM_NAMESPACE = '/(default|kube-.*|local-path-storage)$'

/** Labels test applications, so that the next test file can delete them before it installs new datacenters. */
export const APPLICATION = 'hanse/test-application'

/** A shell script that removes all releases, test applications and test namespaces from one cluster. */
const cleaning = (name: string, keep: string): string => `
  set -e
  kubectl --context ${name} delete deployments,services,serviceaccounts --selector ${APPLICATION}
  namespaces=$(kubectl --context ${name} get namespaces --output name)
  made=$(grep -vE '${SYSTEM_NAMESPACE}' <<< "$namespaces" | cut -d / -f 2 | sed '/^${keep}$/d')
  for namespace in $made; do
    # Skip connection draining.
    kubectl --context ${name} --namespace $namespace delete deployments,statefulsets --all
    kubectl --context ${name} --namespace $namespace delete pods --all --grace-period=1
  done
  releases=$(helm list --kube-context ${name} --deployed --failed --pending --uninstalling --all-namespaces --no-headers)
  while read -r release namespace _; do
    [ -z "$release" ] || [ $namespace = "${keep}" ] || hanse k8s uninstall -context ${name} -namespace $namespace -release $release -delete-data -force
  done <<< "$releases"
  # A namespace that the previous test deleted may have disappeared meanwhile.
  [ -z "$made" ] || kubectl --context ${name} delete namespace --ignore-not-found $made`

const failure = (command: string, status: unknown, output: string): Error =>
  new Error(`"${command}" ended with ${status}: ${output}`.slice(0, 4_000))

export class Clusters {
  /** The working directory for commands. Files are written here. */
  readonly folder: string = mkdtempSync(join(tmpdir(), 'hanse-kube-'))
  /** `dc1`, `dc2`, … */
  readonly names: readonly string[]
  readonly #contexts: readonly string[]
  readonly #env: Readonly<Record<string, string | undefined>>

  /** Cleans the clusters, unless the test reuses what is installed in them. */
  constructor({ isReused = false } = {}) {
    const contexts = process.env.HANSE_KUBE_CONTEXTS?.split(',')
    if (contexts === undefined) throw new Error('HANSE_KUBE_CONTEXTS is not set: run "npm run test:kube"')
    this.#contexts = contexts
    this.names = contexts.map((_, at) => `dc${at + 1}`)
    const path = `${process.env.HANSE_INSTALLED ?? join(CHECKOUT, 'dist', 'bin')}:${process.env.PATH}`
    this.#env = { ...process.env, PATH: path, HELM_CACHE_HOME: this.folder, KUBECONFIG: this.#kubeconfig(contexts) }
    if (!isReused) this.clean(this.names)
  }

  /** Runs a shell command and returns its stdout. @throws with the command's output if it fails */
  sh(command: string): string {
    return this.#run(command, this.#env)
  }

  /** Runs a shell command that may fail, and returns what a terminal would show. A pipeline fails if any part does. */
  try(command: string): Promise<CommandResult> {
    return new Promise((resolve) => {
      const script = `exec 2>&1; set -o pipefail\n${command}`
      const child = execFile('bash', ['-c', script], this.#options(this.#env), (_, output) =>
        resolve({ status: child.exitCode, output }),
      )
      child.stdin?.end()
    })
  }

  /** Like `sh()`, but lets concurrent tests continue. */
  shAsync(command: string): Promise<string> {
    return new Promise((resolve, reject) => {
      execFile('bash', ['-c', command], this.#options(this.#env), (error, stdout, stderr) =>
        error ? reject(failure(command, error.code ?? error.signal, stderr + stdout)) : resolve(stdout),
      ).stdin?.end()
    })
  }

  /** Repeats a command until it succeeds and `isGood` accepts its output. */
  async until(what: string, command: string, isGood: (output: string) => boolean = () => true): Promise<string> {
    let output = ''
    await eventually(
      what,
      () => {
        output = this.sh(command)
        if (!isGood(output)) throw new Error(output)
      },
      { timeoutMs: WAIT_MS, pollMs: 500 },
    )
    return output
  }

  /** Writes a file to the working directory. Objects are written as JSON. */
  write(name: string, content: string | object): void {
    const text = typeof content === 'string' ? content : JSON.stringify(content)
    writeFileSync(join(this.folder, name), text, { mode: 0o600 })
  }

  /** Removes all releases, their data and the test namespaces from these clusters, except the namespace `keep`. */
  clean(names: readonly string[], { keep = '' } = {}): void {
    const begun = names.map((name) => `(${cleaning(name, keep)}) & begun="$begun $!"`)
    this.sh(`${begun.join('\n')}\nfor one in $begun; do wait $one || exit 1; done`)
  }

  /** Deletes a harness cluster with all its data, and creates an empty one that has the images. */
  recreate(name: string): void {
    const context = this.#contexts[this.names.indexOf(name)]
    const script = `set -e; cd "$KUBE_HARNESS"; ./down ${context}; ./up ${context}
      ./image load ${context} -- ${IMAGE} "$HANSE_ENVOY_IMAGE"`
    this.#run(script, process.env)
    this.#kubeconfig(this.#contexts)
  }

  /** The number from which the harness derives a cluster's addresses. Other clusters have none. */
  harnessNumberOf(name: string): string | undefined {
    const url = this.sh(
      `kubectl config view --context ${name} --minify --output jsonpath='{.clusters[0].cluster.server}'`,
    )
    return /^https:\/\/172\.30\.0\.1(\d):/.exec(url)?.[1]
  }

  /** The host's network interface to a harness cluster. Taking it down partitions the cluster. */
  linkOf(name: string): string {
    const number = this.harnessNumberOf(name)
    if (number === undefined) throw new Error(`cannot partition ${name}: the harness did not create it`)
    return `kh${number}`
  }

  /** Sends SIGKILL to a container of a harness cluster, which Kubernetes itself cannot do. The kubelet restarts it. */
  kill(name: string, namespace: string, pod: string): void {
    const path = '{.spec.nodeName} {.status.containerStatuses[0].containerID}'
    const read = `kubectl --context ${name} --namespace ${namespace} get pod ${pod} --output jsonpath='${path}'`
    const [node = '', id] = this.sh(read).split(' containerd://')
    this.onNode(node, `ctr --namespace k8s.io tasks kill --signal SIGKILL ${id}`)
  }

  /** Runs a command on a node of a harness cluster. `node` is the name of the Node object. */
  onNode(node: string, command: string): string {
    return this.sh(`"$KUBE_HARNESS/enter" ${node.replace(/-node$/, '')} ${command}`)
  }

  /** Removes the working directory. The clusters stay up for the next file. */
  end(): void {
    rmSync(this.folder, { recursive: true, force: true })
  }

  /** Writes a kubeconfig that contains only these contexts, renamed to `dc1`, `dc2`, …. */
  #kubeconfig(contexts: readonly string[]): string {
    const files = contexts.map((context, at) => {
      const text = this.#run(`kubectl config view --raw --flatten --minify --context '${context}'`, process.env)
      const name = `kubeconfig-${this.names[at]}`
      this.write(name, text)
      const rename = `kubectl config rename-context '${context}' ${this.names[at]}`
      const path = join(this.folder, name)
      if (context !== this.names[at]) this.#run(rename, { ...process.env, KUBECONFIG: path })
      return path
    })
    const env = { ...process.env, KUBECONFIG: files.join(':') }
    this.write('kubeconfig', this.#run('kubectl config view --raw --flatten', env))
    return join(this.folder, 'kubeconfig')
  }

  #options(env: Readonly<Record<string, string | undefined>>) {
    return { cwd: this.folder, env, encoding: 'utf8', timeout: COMMAND_MS, maxBuffer: OUTPUT_BYTES } as const
  }

  #run(command: string, env: Readonly<Record<string, string | undefined>>): string {
    const { status, stdout, stderr, error } = spawnSync('bash', ['-c', command], this.#options(env))
    if (error) throw error
    if (status !== 0) throw failure(command, status, stderr + stdout)
    return stdout
  }
}
