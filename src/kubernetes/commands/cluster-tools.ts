/**
 * kubectl and helm of whoever runs a command, for one cluster: with their kubeconfig, however it logs in.
 *
 * What is secret goes through standard input and output, never through arguments or files.
 */
import { spawn } from 'node:child_process'
import { environment } from '#base'
import { kubernetesError } from '../errors.ts'

/** Enough for `helm install` to render a chart, and for a slow API server. */
const TIMEOUT_MS = 120_000
const MAX_OUTPUT_BYTES = 64 * 1024 * 1024

/** Which cluster and which namespace is worked on. */
export interface ClusterOptions {
  /** Name of the context in the kubeconfig; undefined: the current one. */
  readonly context: string | undefined
  readonly namespace: string
  /** Ends the programs that run. */
  readonly signal: AbortSignal
}

export interface RunOptions {
  readonly input?: string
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

  /** How the cluster is called in messages. */
  get name(): string {
    return this.context ?? 'the current context'
  }

  /** The flags of kubectl for this cluster and namespace, also for a command that somebody is to type. */
  get flags(): readonly string[] {
    const context = this.context === undefined ? [] : ['--context', this.context]
    return [...context, '--namespace', this.namespace]
  }

  /** The output of kubectl in the namespace. @throws TOOL_FAILED, TOOL_MISSING */
  kubectl(args: readonly string[], options?: RunOptions): Promise<string> {
    return this.#run('kubectl', [...this.flags, ...args], options)
  }

  /** The output of helm in the namespace. @throws TOOL_FAILED, TOOL_MISSING */
  helm(args: readonly string[], options?: RunOptions): Promise<string> {
    const context = this.context === undefined ? [] : ['--kube-context', this.context]
    return this.#run('helm', [...args, ...context, '--namespace', this.namespace], options)
  }

  /** The JSON that kubectl shows of an object or a list; undefined where there is none. @throws TOOL_FAILED, TOOL_MISSING */
  async get<T>(args: readonly string[]): Promise<T | undefined> {
    const text = await this.kubectl(['get', ...args, '--output', 'json', '--ignore-not-found'])
    return text.trim() === '' ? undefined : JSON.parse(text)
  }

  #run(
    program: string,
    args: readonly string[],
    { input = '', timeoutMs = TIMEOUT_MS }: RunOptions = {},
  ): Promise<string> {
    const { promise, resolve, reject } = Promise.withResolvers<string>()
    const timeout = AbortSignal.timeout(timeoutMs)
    const signal = AbortSignal.any([this.signal, timeout])
    const child = spawn(program, [...args], { signal, env: environment(), stdio: ['pipe', 'pipe', 'pipe'] })
    const output: Buffer[] = []
    const errors: Buffer[] = []
    let length = 0
    const keep = (into: Buffer[]) => (chunk: Buffer) => {
      length += chunk.length
      if (length <= MAX_OUTPUT_BYTES) into.push(chunk)
    }
    child.stdout.on('data', keep(output))
    child.stderr.on('data', keep(errors))
    child.stdin.on('error', () => {
      // It has ended without reading: its exit says why.
    })
    child.stdin.end(input)
    // Flags before the command name the cluster.
    const command =
      args.find((arg, at) => !arg.startsWith('-') && !/^--(?:context|namespace)$/.test(args[at - 1] ?? '')) ?? ''
    child.on('error', (error: NodeJS.ErrnoException) => {
      // A program that was told to end may still tidy up: another one may begin only after 'close'.
      if (child.pid !== undefined) return
      if (error.code === 'ENOENT') reject(kubernetesError('TOOL_MISSING', { program }, error))
      else reject(kubernetesError('TOOL_FAILED', { program, command, reason: error.message }, error))
    })
    child.on('close', (code, killed) => {
      if (code === 0) return resolve(Buffer.concat(output).toString('utf8'))
      if (this.signal.aborted) return reject(this.signal.reason)
      const said = Buffer.concat(errors).toString('utf8').trim() || `it ended with ${code ?? killed}`
      const reason = timeout.aborted ? `it was not done after ${timeoutMs / 1_000} s` : said
      reject(kubernetesError('TOOL_FAILED', { program, command, reason }))
    })
    return promise
  }
}
