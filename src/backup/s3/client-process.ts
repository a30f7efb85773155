/**
 * Runs the AWS SDK in a child process (s3-client.ts) that exists only while there are requests. An idle server then holds
 * none of the SDK's memory, and no exception or hang in the SDK can affect the server.
 */
import { type ChildProcess, fork } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { createCgroupMemoryReader, environment, MINUTE_MS, SECOND_MS } from '#base'
import type { BucketAccess, BucketRequests, ClientRequest, ClientResponse } from './protocol.ts'

/** Includes the retries. It ends a response that trickles in, and a `credential_process` that hangs. */
const REQUEST_TIMEOUT_MINUTES = 10
const IDLE_MS = 5 * SECOND_MS
/** The process's private memory during a large upload. */
const CLIENT_MIB = 64
const NODE_FLAGS = ['--max-old-space-size=96', '--max-semi-space-size=1']

type Result<M extends keyof BucketRequests> = Awaited<ReturnType<BucketRequests[M]>>

/** Sends requests to one bucket. */
export class S3ClientProcess {
  readonly #access: BucketAccess
  readonly #env: NodeJS.ProcessEnv
  /** A process without a request. A request owns its process, so it can kill it without affecting another. */
  #idle: { readonly child: ChildProcess; readonly timer: NodeJS.Timeout } | undefined

  constructor(access: BucketAccess, env = environment()) {
    this.#access = access
    // The SDK may run a `credential_process`, which must not get Hanse's tokens.
    this.#env = Object.fromEntries(Object.entries(env).filter(([name]) => !/^(?:CONSUL|HANSE)_/.test(name)))
  }

  /** After a failure, the next request gets a new process, which reads the credentials again. */
  async call<M extends keyof BucketRequests>(
    signal: AbortSignal,
    method: M,
    ...args: Parameters<BucketRequests[M]>
  ): Promise<Result<M>> {
    signal.throwIfAborted()
    const idle = this.#takeIdle()
    const child = idle?.connected ? idle : this.#start()
    const response = await exchange(child, { access: this.#access, method, args }, signal)
    if ('failure' in response) {
      stop(child)
      throw new Error(response.failure)
    }
    stop(this.#takeIdle())
    this.#idle = { child, timer: setTimeout(() => stop(this.#takeIdle()), IDLE_MS).unref() }
    // The cast is safe: the process has called the method of this name.
    return response.result as Result<M>
  }

  #takeIdle(): ChildProcess | undefined {
    const idle = this.#idle
    clearTimeout(idle?.timer)
    this.#idle = undefined
    return idle?.child
  }

  #start(): ChildProcess {
    // Kubernetes kills all processes of a container that runs out of memory.
    if (createCgroupMemoryReader()().some(({ limitBytes, usedBytes }) => limitBytes - usedBytes < CLIENT_MIB << 20))
      throw new Error(`the S3 client needs ${CLIENT_MIB} MiB, which the memory limit does not leave`)
    const child = fork(fileURLToPath(new URL('./s3-client.ts', import.meta.url)), {
      env: this.#env,
      execArgv: NODE_FLAGS,
      serialization: 'advanced',
      stdio: ['ignore', 'ignore', 'ignore', 'ipc'],
      detached: true,
    })
    // An error between two requests concerns neither.
    child.on('error', () => {})
    // The group includes any `credential_process`.
    child.once('exit', () => killGroup(child))
    // Only a request's timer keeps this process alive.
    child.unref()
    child.channel?.unref()
    return child
  }
}

function stop(child: ChildProcess | undefined): void {
  if (child?.pid !== undefined) child.kill('SIGKILL')
}

function killGroup(child: ChildProcess): void {
  if (child.pid === undefined) return
  try {
    process.kill(-child.pid, 'SIGKILL')
  } catch {
    // The group has already exited.
  }
}

async function exchange(child: ChildProcess, request: ClientRequest, signal: AbortSignal): Promise<ClientResponse> {
  const { promise, resolve } = Promise.withResolvers<ClientResponse>()
  const onError = ({ message }: Error) => resolve({ failure: `the S3 client failed: ${message}` })
  const onExit = (code: number | null, killed: string | null) =>
    resolve({ failure: `the S3 client exited with ${killed ?? `code ${code}`}` })
  const onAbort = () => resolve({ failure: 'the S3 request was cancelled' })
  const late = { failure: `the S3 request took more than ${REQUEST_TIMEOUT_MINUTES} minutes` }
  const timer = setTimeout(resolve, REQUEST_TIMEOUT_MINUTES * MINUTE_MS, late)
  child.on('message', resolve).on('error', onError).on('exit', onExit)
  signal.addEventListener('abort', onAbort)
  try {
    // A process that could not start has no channel, and reports an error.
    if (child.connected) child.send(request)
    return await promise
  } finally {
    clearTimeout(timer)
    child.off('message', resolve).off('error', onError).off('exit', onExit)
    signal.removeEventListener('abort', onAbort)
  }
}
