/**
 * Runs a child process to completion, without a shell and in its own process group, so that killing it also kills its
 * descendants.
 *
 * The child's output goes to streams, such as a TruncatingOutputBuffer, which retains only the first bytes. Descendants
 * that outlive a normal exit are neither awaited nor killed, because they may be services that keep writing output.
 */
import { spawn } from 'node:child_process'
import { Socket } from 'node:net'
import { Writable } from 'node:stream'

/** How long to wait for remaining output after exit, if other processes still hold the pipes. */
const OUTPUT_DRAIN_MS = 1_000

/**
 * Process groups to kill when this process exits. They are not killed if this process is itself terminated without
 * running its exit handlers.
 */
const groups = new Set<number>()
let isWatched = false

/** Kills a process group when this process exits. @returns a function to call once the group has exited */
export function killProcessGroupOnExit(group: number): () => void {
  groups.add(group)
  if (!isWatched) {
    isWatched = true
    process.on('exit', () => {
      for (const each of groups) killGroup(each, 'SIGKILL')
    })
  }
  return () => groups.delete(group)
}

function killGroup(group: number, how: NodeJS.Signals): void {
  try {
    process.kill(-group, how)
  } catch {
    // The group has already exited.
  }
}

/** The command, environment, input, output streams and termination settings of a child process. */
export interface ChildProcessOptions {
  /** The executable and its arguments. Every user on the host can read them, so they must not contain secrets. */
  readonly words: readonly string[]
  readonly env: Readonly<Record<string, string | undefined>>
  /** Written to standard input; none by default. */
  readonly input?: string
  readonly stdout: Writable
  readonly stderr: Writable
  /** Aborting this signal terminates the child process. */
  readonly signal: AbortSignal
  /** Grace period between SIGTERM and SIGKILL, in milliseconds. With 0 the process is killed immediately. */
  readonly graceMs: number
}

/** How a child process exited. */
export type ChildProcessExit =
  | { readonly kind: 'exit'; readonly code: number }
  /** The child process was killed by a signal, sent by this process or by another process. */
  | { readonly kind: 'signal'; readonly signal: string }
  /** The child process could not be started. */
  | { readonly kind: 'failure'; readonly reason: string }

/**
 * Starts a child process and resolves with how it exited. It never rejects: a process that cannot start is a `failure`.
 */
export function runChildProcess(options: ChildProcessOptions): Promise<ChildProcessExit> {
  const { words, env, input, stdout, stderr, signal, graceMs } = options
  const [program = '', ...args] = words
  return new Promise((resolve) => {
    let child: ReturnType<typeof spawn>
    try {
      child = spawn(program, args, {
        env,
        detached: true,
        stdio: [input === undefined ? 'ignore' : 'pipe', 'pipe', 'pipe'],
      })
    } catch (error) {
      // spawn() throws synchronously if an argument contains NUL or the argument list is too long.
      resolve({ kind: 'failure', reason: error instanceof Error ? error.message : String(error) })
      return
    }
    child.stdout?.pipe(stdout, { end: false })
    child.stderr?.pipe(stderr, { end: false })
    // Ignore write errors, because the child process may exit without reading its input.
    child.stdin?.on('error', () => {})
    child.stdin?.end(input)
    let timer: NodeJS.Timeout | undefined
    const kill = (how: NodeJS.Signals) => {
      if (child.pid !== undefined) killGroup(child.pid, how)
    }
    const isOver = child.pid === undefined ? undefined : killProcessGroupOnExit(child.pid)
    const killNow = () => {
      kill('SIGKILL')
      // Close the output pipes after a timeout, because a descendant that left the process group may hold them open
      // forever.
      timer = setTimeout(() => {
        for (const pipe of [child.stdout, child.stderr]) pipe?.destroy()
      }, OUTPUT_DRAIN_MS)
    }
    const stop = () => {
      clearTimeout(timer)
      if (graceMs === 0) return killNow()
      kill('SIGTERM')
      timer = setTimeout(killNow, graceMs)
    }
    const done = (end: ChildProcessExit) => {
      clearTimeout(timer)
      isOver?.()
      signal.removeEventListener('abort', stop)
      resolve(end)
    }
    child.once('error', (error) => done({ kind: 'failure', reason: error.message }))
    child.once('exit', (code, killed) => {
      if (signal.aborted) return
      timer = setTimeout(() => {
        for (const pipe of [child.stdout, child.stderr]) if (pipe instanceof Socket) pipe.unref()
        done(exitOf(code, killed))
      }, OUTPUT_DRAIN_MS)
    })
    child.once('close', (code, killed) => done(exitOf(code, killed)))
    signal.addEventListener('abort', stop, { once: true })
    if (signal.aborted) stop()
  })
}

function exitOf(code: number | null, killed: string | null): ChildProcessExit {
  return killed === null ? { kind: 'exit', code: code ?? 0 } : { kind: 'signal', signal: killed }
}

/** A stream that retains the first bytes written to it and counts the rest. */
export class TruncatingOutputBuffer extends Writable {
  readonly #maxBytes: number
  readonly #chunks: Buffer[] = []
  #kept = 0
  /** The total number of bytes written. */
  total = 0

  constructor(maxBytes: number) {
    super()
    this.#maxBytes = maxBytes
  }

  override _write(chunk: Buffer, _: BufferEncoding, done: () => void): void {
    const kept = chunk.subarray(0, this.#maxBytes - this.#kept)
    if (kept.length > 0) this.#chunks.push(Buffer.from(kept))
    this.#kept += kept.length
    this.total += chunk.length
    done()
  }

  /** The retained bytes as text, without trailing white space. */
  get text(): string {
    return Buffer.concat(this.#chunks).toString('utf8').trimEnd()
  }
}
