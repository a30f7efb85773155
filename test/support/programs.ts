/**
 * Starts test processes, captures their output, and finds them later by a marker in their environment.
 *
 * The marker is inherited, so orphaned grandchildren are found too. The processes watch their standard input, so they
 * stop when the test process exits for any reason.
 */
import { type ChildProcess, spawn, spawnSync } from 'node:child_process'
import { randomUUID } from 'node:crypto'
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { eventually } from './eventually.ts'

/**
 * The binary under test: the release build if the test runner built one (`scripts/test-runs.mjs`), otherwise the
 * source.
 */
export const HANSE: string = process.env.HANSE_PROGRAM ?? fileURLToPath(new URL('../../bin/hanse', import.meta.url))

const MARK = 'HANSE_TEST_MARK'
/** Maximum output retained per process. */
const MAX_OUTPUT_CHARACTERS = 1_000_000
const STOP_TIMEOUT_MS = 10_000

export interface Ending {
  readonly code: number | null
  readonly signal: NodeJS.Signals | null
}

export class Program {
  readonly name: string
  readonly pid: number
  readonly ended: Promise<Ending>
  readonly #child: ChildProcess
  #output = ''
  #ending: Ending | undefined

  constructor(name: string, child: ChildProcess) {
    this.name = name
    this.pid = child.pid ?? 0
    this.#child = child
    const keep = (chunk: string) => {
      this.#output = (this.#output + chunk).slice(-MAX_OUTPUT_CHARACTERS)
    }
    child.stdout?.setEncoding('utf8').on('data', keep)
    child.stderr?.setEncoding('utf8').on('data', keep)
    child.stdin?.on('error', () => {
      // The process has exited; its exit status reports the rest.
    })
    this.ended = new Promise((resolve, reject) => {
      child.once('error', reject)
      child.once('close', (code, signal) => {
        this.#ending = { code, signal }
        resolve(this.#ending)
      })
    })
    this.ended.catch(() => undefined)
  }

  /** Standard output and standard error so far, interleaved. */
  get output(): string {
    return this.#output
  }

  get running(): boolean {
    return this.#ending === undefined
  }

  /** Writes to the process's standard input. */
  write(text: string): void {
    this.#child.stdin?.write(text)
  }

  /** Sends SIGINT to the whole process group, as a terminal does on Ctrl-C. Requires the `group` option at start. */
  interruptGroup(): void {
    process.kill(-this.pid, 'SIGINT')
  }

  /** Sends a signal and waits for the process to exit. Kills it after a timeout. */
  async stop(signal: NodeJS.Signals = 'SIGTERM'): Promise<Ending> {
    if (this.#ending) return this.#ending
    this.#child.kill(signal)
    const timer = setTimeout(() => this.#child.kill('SIGKILL'), STOP_TIMEOUT_MS)
    try {
      return await this.ended
    } finally {
      clearTimeout(timer)
    }
  }

  /** Waits until the output matches `text`. On timeout, fails with the output so far. */
  says(text: string | RegExp, options: { timeoutMs?: number } = {}): Promise<number> {
    return eventually(
      `${this.name} prints ${text}`,
      () => {
        if (typeof text === 'string' ? this.#output.includes(text) : text.test(this.#output)) return
        throw new Error(`output so far:\n${this.#output.slice(-2_000)}`)
      },
      options,
    )
  }
}

/** All processes of one test. */
export class Programs {
  readonly #mark = randomUUID()
  readonly started: Program[] = []

  /** @param options - `group`: start in a new process group, as a shell does */
  start(
    name: string,
    command: readonly string[],
    { env = {}, group = false }: { env?: Record<string, string>; group?: boolean } = {},
  ): Program {
    const [program = '', ...args] = command
    const child = spawn(program, args, {
      stdio: ['pipe', 'pipe', 'pipe'],
      env: { ...process.env, HANSE_STOP_WITH_STDIN: '1', ...env, [MARK]: this.#mark },
      detached: group,
    })
    const made = new Program(name, child)
    this.started.push(made)
    return made
  }

  /** Runs `hanse` with these arguments until it exits. */
  async hanse(words: readonly string[], env: Record<string, string> = {}): Promise<{ code: number; output: string }> {
    const program = this.start(`hanse ${words[0]}`, [HANSE, ...words], { env })
    const { code } = await program.ended
    return { code: code ?? 1, output: program.output }
  }

  /** Lists all running processes that were started here, including descendants, as "pid command line". */
  running(): readonly string[] {
    const mark = `${MARK}=${this.#mark}`
    return existsSync('/proc/self/environ') ? markedByProc(mark) : markedByPs(mark)
  }

  /** Kills all started processes that are still running. */
  async stop(): Promise<void> {
    await Promise.all(this.started.map((program) => program.stop('SIGKILL').catch(() => undefined)))
  }
}

function markedByProc(mark: string): readonly string[] {
  return readdirSync('/proc')
    .filter((entry) => /^\d+$/.test(entry))
    .flatMap((pid) => {
      try {
        if (!readFileSync(`/proc/${pid}/environ`, 'latin1').includes(mark)) return []
        return [`${pid} ${readFileSync(`/proc/${pid}/cmdline`, 'utf8').replaceAll('\0', ' ').trim()}`]
      } catch {
        // The process has exited, or belongs to another user.
        return []
      }
    })
}

/** Fallback for systems without /proc. The `e` flag of `ps` prints each process's environment. */
function markedByPs(mark: string): readonly string[] {
  const { stdout } = spawnSync('ps', ['axeww', '-o', 'pid=,command='], { encoding: 'utf8' })
  return stdout.split('\n').filter((line) => line.includes(mark))
}
