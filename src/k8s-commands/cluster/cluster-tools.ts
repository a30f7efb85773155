/**
 * Runs the user's own kubectl and helm against one cluster, so any kubeconfig authentication method works.
 *
 * Secrets are passed through stdin and stdout, never through arguments or files.
 */
import { kubernetesError } from '#kubernetes'
import { pagedListUrls, readPagedList } from './paged-lists.ts'
import { openPodTunnel, type PodTunnel, type TunnelTarget } from './pod-tunnel.ts'
import { authenticatedSpawner, spawnTool, type ToolSpawner } from './shared-credential.ts'
import { KILL_AFTER_MS, superviseProcess } from './tool-process.ts'

/**
 * Timeout for one kubectl or helm command. Long enough for `helm install` to render a chart, and for a slow API server.
 */
const TIMEOUT_MS = 120_000
export const MAX_TOOL_LIFETIME_MS = TIMEOUT_MS + KILL_AFTER_MS
const MAX_OUTPUT_BYTES = 64 * 1024 * 1024
/** Commands read many things at once, and each kubectl process takes about 50 MiB. */
const MAX_CONCURRENT_READS = 3
const READ_VERBS = ['get', 'logs', 'auth']
/** These need no login. */
const LOCAL_HELM_VERBS = ['version', 'show', 'pull', 'template']

/** kubectl's error for a kind without a CRD. It prints the second for a URL, or if its cache has a deleted CRD. */
export const KIND_NOT_SERVED = /doesn't have a resource type|could not find the requested resource/

/** The target cluster and namespace. */
export interface ClusterOptions {
  /** The kubeconfig context; undefined selects the current context. */
  readonly context: string | undefined
  readonly namespace: string
  /** Aborting this signal terminates any running kubectl or helm process. */
  readonly signal: AbortSignal
}

export interface ToolRunOptions {
  readonly input?: string | Uint8Array
  /** Receives stdout, which is then neither limited nor returned. */
  readonly onOutput?: (chunk: Buffer) => void
  /** Also receives stderr, as it arrives. */
  readonly onErrorOutput?: (chunk: Buffer) => void
  readonly timeoutMs?: number
}

/** Runs kubectl and helm for one cluster and namespace. */
export class ClusterTools {
  readonly context: string | undefined
  readonly namespace: string
  readonly signal: AbortSignal
  #rawPrefix: Promise<string> | undefined
  #reads = 0
  readonly #waitingReads: (() => void)[] = []

  constructor({ context, namespace, signal }: ClusterOptions) {
    this.context = context
    this.namespace = namespace
    this.signal = signal
  }

  /** The cluster's name, as shown in messages to the user. */
  get name(): string {
    return this.context ?? 'the current context'
  }

  /** The kubectl flags that select this cluster and namespace. Also used in commands suggested to the user. */
  get flags(): readonly string[] {
    const context = this.context === undefined ? [] : ['--context', this.context]
    return [...context, '--namespace', this.namespace]
  }

  /**
   * Runs kubectl in the namespace and returns its stdout.
   * @throws TOOL_FAILED, TOOL_MISSING
   */
  async kubectl(args: readonly string[], options?: ToolRunOptions): Promise<string> {
    const words = [...args]
    if (args[1] === '--raw') {
      this.#rawPrefix ??= this.#readRawPrefix().catch((error: unknown) => {
        this.#rawPrefix = undefined
        throw error
      })
      words[2] = `${await this.#rawPrefix}${args[2]}`
    }
    const run = async () =>
      this.#run(args[0] === 'config' ? spawnTool : await this.#spawner(), 'kubectl', [...this.flags, ...words], options)
    return READ_VERBS.includes(args[0] ?? '') ? this.#inTurn(run) : run()
  }

  /**
   * Before 1.34, `kubectl --raw` drops the path of the server's URL. Behind a proxy such as Rancher, that path selects
   * the cluster.
   */
  async #readRawPrefix(): Promise<string> {
    const view = ['config', 'view', '--minify', '--output', 'jsonpath={.clusters[0].cluster.server}']
    // In a pod, kubectl needs no kubeconfig.
    const server = await this.#run(spawnTool, 'kubectl', [...this.flags, ...view]).catch(() => '')
    const path = URL.parse(server.trim())?.pathname.replace(/\/$/, '')
    if (!path) return ''
    // The kubectl of Google's SDK selects its version by the context's cluster.
    const version = await this.#run(await this.#spawner(), 'kubectl', [...this.flags, 'version', '--client'])
    const [, minor] = /v1\.(\d+)\./.exec(version) ?? []
    return Number(minor) < 34 ? path : ''
  }

  async #inTurn(read: () => Promise<string>): Promise<string> {
    if (this.#reads < MAX_CONCURRENT_READS) this.#reads++
    else await new Promise<void>((resolve) => this.#waitingReads.push(resolve))
    try {
      return await read()
    } finally {
      const next = this.#waitingReads.shift()
      if (next) next()
      else this.#reads--
    }
  }

  /**
   * Runs helm in the namespace and returns its stdout.
   * @throws TOOL_FAILED, TOOL_MISSING
   */
  async helm(args: readonly string[], options?: ToolRunOptions): Promise<string> {
    const context = this.context === undefined ? [] : ['--kube-context', this.context]
    const usesCluster = args.some((arg) => arg === '--validate' || arg === '--dry-run=server')
    const spawner = LOCAL_HELM_VERBS.includes(args[0] ?? '') && !usesCluster ? spawnTool : await this.#spawner()
    return this.#run(spawner, 'helm', [...args, ...context, '--namespace', this.namespace], options)
  }

  /**
   * Runs `kubectl get` and parses its JSON output; undefined if the object does not exist.
   * @throws TOOL_FAILED, TOOL_MISSING
   */
  async get<T>(args: readonly string[]): Promise<T | undefined> {
    const text = await this.kubectl(['get', ...args, '--output', 'json', '--ignore-not-found'])
    return text.trim() === '' ? undefined : JSON.parse(text)
  }

  /**
   * Lists any number of objects, and retains only what `trim` returns. The objects share their equal parts, so they
   * must not be changed afterwards.
   * @throws TOOL_FAILED, TOOL_MISSING
   */
  async listTrimmed<T>(args: readonly string[], trim: (object: T) => T): Promise<readonly T[]> {
    const urls = pagedListUrls(args, this.namespace)
    if (!urls) return ((await this.get<{ readonly items?: readonly T[] }>(args))?.items ?? []).map(trim)
    const read = (url: string) => this.kubectl(['get', '--raw', url])
    return (await Promise.all(urls.map((url) => readPagedList(url, read, trim)))).flat()
  }

  /**
   * Starts a kubectl process that carries connections to the servers. The signal does not end it, so that an interrupted
   * command can still log out.
   * @throws TUNNEL_FAILED, TOOL_FAILED, TOOL_MISSING
   */
  async openTunnel(target: TunnelTarget): Promise<PodTunnel> {
    return openPodTunnel(this.flags, target, await this.#spawner())
  }

  /** Logs in first, so that the time that a person takes does not count against a tool's timeout. */
  #spawner(): Promise<ToolSpawner> {
    const kubectl = (args: readonly string[]) => this.#run(spawnTool, 'kubectl', [...this.flags, ...args])
    return authenticatedSpawner(this.context, this.signal, kubectl)
  }

  #run(
    spawner: ToolSpawner,
    program: string,
    args: readonly string[],
    { input = '', onOutput, onErrorOutput, timeoutMs = TIMEOUT_MS }: ToolRunOptions = {},
  ): Promise<string> {
    if (this.signal.aborted) return Promise.reject(this.signal.reason)
    const { promise, resolve, reject } = Promise.withResolvers<string>()
    const timeout = AbortSignal.timeout(timeoutMs)
    const signal = AbortSignal.any([this.signal, timeout])
    const child = spawner(program, args)
    superviseProcess(child, signal)
    const output: Buffer[] = []
    const errors: Buffer[] = []
    const bytes = { stdout: 0, stderr: 0 }
    const collect = (stream: keyof typeof bytes, into: Buffer[]) => (chunk: Buffer) => {
      bytes[stream] += chunk.length
      if (bytes[stream] <= MAX_OUTPUT_BYTES) into.push(chunk)
    }
    child.stdout.on('data', onOutput ?? collect('stdout', output))
    child.stderr.on('data', collect('stderr', errors))
    if (onErrorOutput) child.stderr.on('data', onErrorOutput)
    child.stdin.on('error', () => {
      // The process exited without reading stdin; its exit status reports the cause.
    })
    child.stdin.end(input)
    // Skip the cluster flags that precede the subcommand.
    const command =
      args.find((arg, at) => !arg.startsWith('-') && !/^--(?:context|namespace)$/.test(args[at - 1] ?? '')) ?? ''
    child.on('error', (error: NodeJS.ErrnoException) => {
      // A killed process may still be cleaning up. Wait for its 'close' event, so that the next command does not start
      // before the process has exited.
      if (child.pid !== undefined) return
      if (error.code === 'ENOENT') reject(kubernetesError('TOOL_MISSING', { program }, error))
      else reject(kubernetesError('TOOL_FAILED', { program, command, reason: error.message }, error))
    })
    child.on('close', (code, killed) => {
      if (code === 0 && bytes.stdout > MAX_OUTPUT_BYTES) {
        const reason = `the output exceeds the limit of ${MAX_OUTPUT_BYTES} bytes`
        return reject(kubernetesError('TOOL_FAILED', { program, command, reason }))
      }
      if (code === 0 && child.stdout.readableEnded) return resolve(Buffer.concat(output).toString('utf8'))
      if (this.signal.aborted) return reject(this.signal.reason)
      const stderr = Buffer.concat(errors).toString('utf8').trim()
      const reason = timeout.aborted
        ? `timed out after ${timeoutMs / 1_000} s${stderr && `: ${stderr}`}`
        : stderr || `exited with ${code ?? killed}`
      reject(kubernetesError('TOOL_FAILED', { program, command, reason }))
    })
    return promise
  }
}
