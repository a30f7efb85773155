/**
 * Runs the user's own kubectl and helm against one cluster, so any kubeconfig authentication method works.
 *
 * Secrets are passed through stdin and stdout, never through arguments or files.
 */
import { spawn } from 'node:child_process'
import { StringDecoder } from 'node:string_decoder'
import { environment } from '#base'
import { kubernetesError } from '#kubernetes'
import { openPodTunnel, type PodTunnel, type TunnelTarget } from './pod-tunnel.ts'

/**
 * Timeout for one kubectl or helm command. Long enough for `helm install` to render a chart, and for a slow API server.
 */
const TIMEOUT_MS = 120_000
const MAX_OUTPUT_BYTES = 64 * 1024 * 1024
/** Kubernetes supports this many pods in a cluster. */
const MAX_LISTED_OBJECTS = 150_000

/** kubectl's error for a kind without a CRD. It prints the second while its discovery cache still has a deleted one. */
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
  kubectl(args: readonly string[], options?: ToolRunOptions): Promise<string> {
    return this.#run('kubectl', [...this.flags, ...args], options)
  }

  /**
   * Runs helm in the namespace and returns its stdout.
   * @throws TOOL_FAILED, TOOL_MISSING
   */
  helm(args: readonly string[], options?: ToolRunOptions): Promise<string> {
    const context = this.context === undefined ? [] : ['--kube-context', this.context]
    return this.#run('helm', [...args, ...context, '--namespace', this.namespace], options)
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
   * Lists objects that together may exceed the output limit: parses them one at a time, and retains only what `trim` returns.
   * @throws TOOL_FAILED, TOOL_MISSING
   */
  async listTrimmed<T>(args: readonly string[], trim: (object: T) => T): Promise<readonly T[]> {
    const objects: T[] = []
    const decoder = new StringDecoder()
    let rest = ''
    let reason = ''
    const onOutput = (chunk: Buffer) => {
      if (reason) return
      const lines = (rest + decoder.write(chunk)).split('\n')
      rest = lines.pop() ?? ''
      try {
        for (const line of lines) objects.push(trim(JSON.parse(line)))
      } catch {
        // The parser's error would quote the object, which may contain secrets.
        reason = 'the output is not a list of JSON objects'
      }
      if (objects.length > MAX_LISTED_OBJECTS || rest.length > MAX_OUTPUT_BYTES)
        reason = `the output exceeds the limit of ${MAX_LISTED_OBJECTS} objects, or of ${MAX_OUTPUT_BYTES} bytes for one`
    }
    await this.kubectl(['get', ...args, '--output', 'jsonpath={range .items[*]}{@}{"\\n"}{end}'], { onOutput })
    if (reason) throw kubernetesError('TOOL_FAILED', { program: 'kubectl', command: 'get', reason })
    return objects
  }

  /**
   * Starts a kubectl process that carries connections to the servers. The signal does not end it, so that an interrupted
   * command can still log out.
   * @throws TUNNEL_FAILED, TOOL_MISSING
   */
  openTunnel(target: TunnelTarget): Promise<PodTunnel> {
    return openPodTunnel(this.flags, target)
  }

  #run(
    program: string,
    args: readonly string[],
    { input = '', onOutput, onErrorOutput, timeoutMs = TIMEOUT_MS }: ToolRunOptions = {},
  ): Promise<string> {
    const { promise, resolve, reject } = Promise.withResolvers<string>()
    const timeout = AbortSignal.timeout(timeoutMs)
    const signal = AbortSignal.any([this.signal, timeout])
    const child = spawn(program, [...args], { signal, env: environment(), stdio: ['pipe', 'pipe', 'pipe'] })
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
      if (code === 0) return resolve(Buffer.concat(output).toString('utf8'))
      if (this.signal.aborted) return reject(this.signal.reason)
      const stderr = Buffer.concat(errors).toString('utf8').trim() || `exited with ${code ?? killed}`
      const reason = timeout.aborted ? `timed out after ${timeoutMs / 1_000} s` : stderr
      reject(kubernetesError('TOOL_FAILED', { program, command, reason }))
    })
    return promise
  }
}
