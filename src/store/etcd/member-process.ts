/**
 * One member of etcd as a process beside this server: started with what it must know, started again when it dies.
 *
 * It outlives a server that is killed, so the others keep their quorum; the next start of the server ends it first and
 * starts its own. etcd guards its data directory with a lock of its own as well.
 */
import { type ChildProcess, spawn } from 'node:child_process'
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { Backoff, type BackoffLimits, type Clock, type Logger, messageOf, type Random, type Timer } from '#base'
import { storeError } from '../errors.ts'
import { dataDirArgument, type EtcdMemberOptions, memberArguments } from './member-arguments.ts'
import { type EtcdBinary, memberEnvironment } from './member-binary.ts'
import { MemberOutput, parseLogLine } from './member-output.ts'
import { endOrphanedMember, forgetPid, notePid } from './orphaned-member.ts'
import { withTimerSlack } from './timer-slack.ts'

/** The wait between the end of a member and its next start; without it this server may have no store. */
const RESTART: BackoffLimits = { minMs: 500, maxMs: 10_000 }
/** A life as long as this makes the next restart quick again. */
const STEADY_MS = 30_000
/** How long it may take to end by itself. */
const STOP_MS = 10_000
/** How long it may take to end after it was removed: some versions go on without doing anything. */
const REMOVED_MS = 2_000
/** Lines of its output that an error repeats. */
const MAX_LAST_LINES = 5
/** Deaths in a row after which one that never worked is given up. */
const MAX_FIRST_DEATHS = 5
/** What etcd says when the other members have removed it. It counts only whole: other lines repeat what strangers have sent. */
const REMOVED = 'server error: the member has been permanently removed from the cluster'

/** `signal` ends the start. */
export interface EtcdMemberDependencies {
  readonly clock: Clock
  readonly random: Random
  readonly log: Logger
  readonly signal: AbortSignal
  /** The other members have removed this one: it is over. */
  readonly onRemoved: () => void
}

/** Starts the member, starts it again whenever it dies, and stops it. */
export class EtcdMemberProcess {
  readonly #options: EtcdMemberOptions
  readonly #dependencies: EtcdMemberDependencies
  readonly #arguments: readonly string[]
  #child: ChildProcess | undefined
  #startedMs = 0
  /** Its failures are the deaths in a row. */
  readonly #restarts: Backoff
  #worked = false
  #restart: Timer | undefined
  #lastLines: readonly string[] = []
  #stopping = false
  #removed = false
  #launched = false
  #gone = Promise.resolve()

  constructor(options: EtcdMemberOptions, binary: EtcdBinary, dependencies: EtcdMemberDependencies) {
    this.#options = options
    this.#dependencies = dependencies
    this.#restarts = new Backoff(RESTART, dependencies)
    this.#arguments = memberArguments(options, binary)
  }

  /**
   * Ends what an earlier server left running, and starts.
   *
   * @param check - runs in between; nothing is started where it throws
   * @throws STORE_LOCKED; what `check` throws; the reason of the signal
   */
  async start(check = async (): Promise<void> => {}): Promise<void> {
    const { dataDir } = this.#options
    await endOrphanedMember(this.#pidFile, dataDirArgument(dataDir), this.#dependencies)
    await check()
    this.#launch()
  }

  /** Its last lines of output, for errors. */
  get lastWords(): string {
    return this.#lastLines.join('; ')
  }

  /** Notes that the member serves: from now on it is started again whenever it dies. */
  worked(): void {
    this.#worked = true
  }

  /** @throws ETCD_ENDS where it has died again and again without ever having worked */
  assertAlive(): void {
    const { failures: deaths } = this.#restarts
    if (this.#worked || deaths < MAX_FIRST_DEATHS) return
    throw storeError('ETCD_ENDS', { binary: this.#options.binary, deaths, last: this.lastWords })
  }

  get #pidFile(): string {
    return join(this.#options.dataDir, '..', 'etcd.pid')
  }

  #launch(): void {
    const { clock, log } = this.#dependencies
    const { binary, dataDir } = this.#options
    this.#launched = true
    this.#startedMs = clock.nowMs()
    const output = new MemberOutput(join(dataDir, '..', 'etcd.log'), clock, (line) => this.#said(line))
    const { descriptor } = output
    const child = withTimerSlack(() =>
      spawn(binary, this.#arguments, {
        stdio: ['ignore', descriptor, descriptor],
        env: memberEnvironment(),
        // Ctrl-C at a terminal reaches a whole group of processes; the member ends after its server.
        detached: true,
      }),
    )
    this.#child = child
    const { promise, resolve } = Promise.withResolvers<void>()
    this.#gone = promise
    const onEnd = (how: string) => {
      if (this.#child !== child) return
      this.#child = undefined
      output.close()
      resolve()
      this.#ended(how)
    }
    child.once('error', (error) => onEnd(messageOf(error)))
    child.once('exit', (code, signal) => onEnd(signal === null ? `exit code ${code}` : `signal ${signal}`))
    if (child.pid === undefined) return
    try {
      notePid(this.#pidFile, child.pid)
    } catch (error) {
      // The next server could not find a member that is not noted.
      child.kill('SIGKILL')
      throw error
    }
    if (this.#restarts.failures > 0) log.info('etcd beside this server was started again', { pid: child.pid })
  }

  /** A start that fails, as on a full disk, counts as one more death. */
  #launchAgain(): void {
    try {
      this.#launch()
    } catch (error) {
      this.#dependencies.log.error('etcd beside this server could not be started', { error: messageOf(error) })
      if (this.#child === undefined) this.#ended(messageOf(error))
    }
  }

  #said(line: string): void {
    const { level, text } = parseLogLine(line)
    this.#lastLines = [...this.#lastLines, text].slice(-MAX_LAST_LINES)
    this.#dependencies.log[level](text)
    if (this.#removed || text !== REMOVED) return
    this.#removed = true
    const child = this.#child
    this.#dependencies.clock.after(REMOVED_MS, () => child?.kill('SIGKILL'))
  }

  #ended(how: string): void {
    const { clock, log, onRemoved } = this.#dependencies
    if (this.#stopping) return
    if (this.#removed) {
      forgetPid(this.#pidFile)
      onRemoved()
      return
    }
    if (clock.nowMs() - this.#startedMs > STEADY_MS) this.#restarts.reset()
    log.error('etcd beside this server has ended, starting it again', {
      how,
      dataDir: this.#options.dataDir,
      last: this.lastWords,
    })
    this.#restart = clock.after(this.#restarts.nextMs(), () => this.#launchAgain())
  }

  /** Ends it; with `destroy` its data is removed as well: the other members have it. */
  async stop({ destroy = false } = {}): Promise<void> {
    this.#stopping = true
    this.#restart?.cancel()
    const child = this.#child
    if (child !== undefined) {
      child.kill('SIGTERM')
      const timer = this.#dependencies.clock.after(STOP_MS, () => child.kill('SIGKILL'))
      await this.#gone
      timer.cancel()
    }
    if (this.#launched) forgetPid(this.#pidFile)
    if (destroy) rmSync(this.#options.dataDir, { recursive: true, force: true })
  }
}
