/**
 * The child process that `hanse lock` runs, with or without a shell, while holding the lock. The child gets a separate
 * process group, so that killing the child also kills its descendants.
 */
import { type ChildProcess, type StdioOptions, spawn } from 'node:child_process'
import type { Readable, Writable } from 'node:stream'
import { killProcessGroupOnExit } from '#base'
import type { CommandIo } from '../command.ts'

/** The time between SIGTERM and SIGKILL. */
const GRACE_MS = 5_000

/** The child's exit result, with a description such as "exit status 1". */
export interface LockChildExit {
  readonly ok: boolean
  readonly how: string
}

export interface LockChildOptions {
  readonly words: readonly string[]
  readonly shell: boolean
  readonly passStdin: boolean
}

export class LockChildProcess {
  readonly #process: ChildProcess
  readonly #grouped: boolean
  readonly ended: Promise<LockChildExit>

  /** Spawns the child process. Never throws: if spawning fails, `ended` resolves with the error. */
  constructor({ words, shell, passStdin }: LockChildOptions, io: CommandIo) {
    const [program = '', ...args] = shell ? [io.env.SHELL || '/bin/sh', '-c', words.join(' ')] : words
    // With -pass-stdin, the child stays in the parent's process group, because a terminal sends input only to the
    // foreground group.
    this.#grouped = !passStdin
    const stdio: StdioOptions = [passStdin ? stdioFor(io.stdin) : 'ignore', stdioFor(io.stdout), stdioFor(io.stderr)]
    const env = { ...io.env, CONSUL_LOCK_HELD: 'true' }
    this.#process = spawn(program, args, { stdio, env, detached: this.#grouped })
    this.#process.stdout?.pipe(io.stdout, { end: false })
    this.#process.stderr?.pipe(io.stderr, { end: false })
    if (this.#process.stdin) io.stdin.pipe(this.#process.stdin)
    this.#process.stdin?.on('error', () => {
      // Ignore write errors, which mean that the child closed its standard input. The child's exit status reports any
      // real failure.
    })
    const { pid } = this.#process
    const isOver = this.#grouped && pid !== undefined ? killProcessGroupOnExit(pid) : undefined
    this.ended = new Promise((resolve) => {
      this.#process.once('error', (error) => resolve({ ok: false, how: error.message }))
      this.#process.once('close', (code, signal) => {
        isOver?.()
        resolve({ ok: code === 0, how: signal === null ? `exit status ${code}` : `signal: ${signal}` })
      })
    })
  }

  /** Sends SIGTERM, then SIGKILL if the child does not exit within the grace period. */
  async stop(): Promise<void> {
    this.#kill('SIGTERM')
    const timer = setTimeout(() => this.#kill('SIGKILL'), GRACE_MS)
    await this.ended
    clearTimeout(timer)
  }

  #kill(signal: NodeJS.Signals): void {
    const { pid } = this.#process
    if (pid === undefined) return
    try {
      process.kill(this.#grouped ? -pid : pid, signal)
    } catch {
      // The process has already exited.
    }
  }
}

/**
 * Returns the stdio option for the child. The child inherits a stream that has a file descriptor, and any other stream
 * needs a pipe.
 */
function stdioFor(stream: Readable | Writable): 'pipe' | (Readable | Writable) {
  return 'fd' in stream && typeof stream.fd === 'number' ? stream : 'pipe'
}
