/**
 * Supervises the managed etcd member: runs it as a child process of this server and restarts it when it exits.
 *
 * The member outlives a killed server, so that the other members keep their quorum. On its next start, the server stops
 * the orphaned member and starts a new one. etcd also locks its own data directory.
 */
import { type ChildProcess, spawn } from 'node:child_process'
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import {
  Backoff,
  type BackoffLimits,
  type Clock,
  errorMessageOf,
  type Logger,
  type Random,
  replaceFile,
  type Timer,
} from '#base'
import { storeError } from '../errors.ts'
import { buildEtcdEnvironment, type EtcdBinary } from './member-binary.ts'
import { buildEtcdConfig, dataDirArgument, type EtcdMemberOptions } from './member-config.ts'
import { EtcdOutputTailer, parseEtcdLogLine } from './member-output.ts'
import { removeMemberPidFile, stopOrphanedMember, writeMemberPidFile } from './orphaned-member.ts'
import { withTimerSlack } from './timer-slack.ts'

/** Backoff between a member's exit and its restart. Short, because this server may have no store in the meantime. */
const RESTART_BACKOFF: BackoffLimits = { minMs: 500, maxMs: 10_000 }
/** Uptime after which the restart backoff is reset. */
const STABLE_UPTIME_MS = 30_000
/** Grace period between SIGTERM and SIGKILL. */
const STOP_TIMEOUT_MS = 10_000
/**
 * How long to wait for a member to exit after its removal from the cluster. Some etcd versions stay running, idle,
 * instead of exiting.
 */
const REMOVED_EXIT_TIMEOUT_MS = 2_000
/** Number of output lines that an error includes. */
const MAX_LAST_LINES = 5
/** Consecutive exits after which the supervisor gives up on a member that never became ready. */
const MAX_STARTUP_FAILURES = 5
/**
 * etcd's log message after this member was removed. Only an exact match counts, because other log lines can echo input
 * from unauthenticated clients.
 */
const REMOVED_LOG_MESSAGE = 'server error: the member has been permanently removed from the cluster'

/** Dependencies of the supervisor. `signal` cancels the start. */
export interface EtcdMemberDependencies {
  readonly clock: Clock
  readonly random: Random
  readonly log: Logger
  readonly signal: AbortSignal
  /** Called when this member has exited after being removed from the cluster. */
  readonly onRemoved: () => void
}

/** Starts the etcd member, restarts it whenever it exits, and stops it. */
export class EtcdMemberProcess {
  readonly #options: EtcdMemberOptions
  readonly #dependencies: EtcdMemberDependencies
  readonly #config: string
  #child: ChildProcess | undefined
  #startedMs = 0
  /** Restart backoff. Its failure count is the number of consecutive exits. */
  readonly #restarts: Backoff
  #wasReady = false
  #restart: Timer | undefined
  #lastLines: readonly string[] = []
  #stopping = false
  #isRestarting = false
  #removed = false
  #launched = false
  #exited = Promise.resolve()

  constructor(options: EtcdMemberOptions, binary: EtcdBinary, dependencies: EtcdMemberDependencies) {
    this.#options = options
    this.#dependencies = dependencies
    this.#restarts = new Backoff(RESTART_BACKOFF, dependencies.random)
    this.#config = `${JSON.stringify(buildEtcdConfig(options, binary), undefined, 2)}\n`
  }

  /**
   * Stops any member orphaned by an earlier server process, then starts a new one.
   *
   * @param check - runs between the two steps; if it throws, nothing is started
   * @throws STORE_LOCKED; any error from `check`; the signal's abort reason
   */
  async start(check = async (): Promise<void> => {}): Promise<void> {
    const { dataDir } = this.#options
    await stopOrphanedMember(this.#pidFile, dataDirArgument(dataDir), this.#dependencies)
    await check()
    replaceFile(this.#configFile, this.#config, { flush: false })
    this.#launch()
  }

  /** The member's last lines of output, for error messages. */
  get lastOutput(): string {
    return this.#lastLines.join('; ')
  }

  /** Records that the member has become ready. After that, there is no limit on the number of restarts. */
  markReady(): void {
    this.#wasReady = true
  }

  /** Throws ETCD_ENDS if the member has exited repeatedly without ever becoming ready */
  assertAlive(): void {
    const { failures: deaths } = this.#restarts
    if (this.#wasReady || deaths < MAX_STARTUP_FAILURES) return
    throw storeError('ETCD_ENDS', { binary: this.#options.binary, deaths, last: this.lastOutput })
  }

  get #configFile(): string {
    return join(this.#options.dataDir, '..', 'etcd-config.json')
  }

  get #pidFile(): string {
    return join(this.#options.dataDir, '..', 'etcd.pid')
  }

  #launch(): void {
    const { clock, log } = this.#dependencies
    const { binary, dataDir } = this.#options
    this.#launched = true
    this.#startedMs = clock.nowMs()
    const output = new EtcdOutputTailer(join(dataDir, '..', 'etcd.log'), clock, (line) => this.#onOutputLine(line))
    const { descriptor } = output
    const child = withTimerSlack(() =>
      // etcd ignores other flags beside the file. The data directory only identifies the process.
      spawn(binary, [dataDirArgument(dataDir), `--config-file=${this.#configFile}`], {
        stdio: ['ignore', descriptor, descriptor],
        env: buildEtcdEnvironment(),
        // Run etcd in a separate process group. Ctrl-C in a terminal signals the whole group, but etcd must keep
        // running until the Hanse server has stopped.
        detached: true,
      }),
    )
    this.#child = child
    const { promise, resolve } = Promise.withResolvers<void>()
    this.#exited = promise
    const onEnd = (how: string) => {
      if (this.#child !== child) return
      this.#child = undefined
      output.close()
      resolve()
      this.#onExit(how)
    }
    child.once('error', (error) => onEnd(errorMessageOf(error)))
    child.once('exit', (code, signal) => onEnd(signal === null ? `exit code ${code}` : `signal ${signal}`))
    if (child.pid === undefined) return
    try {
      writeMemberPidFile(this.#pidFile, child.pid)
    } catch (error) {
      // Kill the member: without the PID file, the next server process could not find and stop it.
      child.kill('SIGKILL')
      throw error
    }
    if (this.#restarts.failures > 0) log.info('restarted the managed etcd', { pid: child.pid })
  }

  /** Restarts etcd. A failed launch, for example on a full disk, is treated like an exit and retried with backoff. */
  #relaunch(): void {
    try {
      this.#launch()
    } catch (error) {
      this.#dependencies.log.error('failed to start the managed etcd', { error: errorMessageOf(error) })
      if (this.#child === undefined) this.#onExit(errorMessageOf(error))
    }
  }

  #onOutputLine(line: string): void {
    const { level, text } = parseEtcdLogLine(line)
    this.#lastLines = [...this.#lastLines, text].slice(-MAX_LAST_LINES)
    this.#dependencies.log[level](text)
    if (this.#removed || text !== REMOVED_LOG_MESSAGE) return
    this.#removed = true
    const child = this.#child
    this.#dependencies.clock.after(REMOVED_EXIT_TIMEOUT_MS, () => child?.kill('SIGKILL'))
  }

  #onExit(how: string): void {
    const { clock, log, onRemoved } = this.#dependencies
    if (this.#stopping) return
    if (this.#removed) {
      removeMemberPidFile(this.#pidFile)
      onRemoved()
      return
    }
    if (this.#isRestarting) {
      this.#isRestarting = false
      this.#relaunch()
      return
    }
    if (clock.nowMs() - this.#startedMs > STABLE_UPTIME_MS) this.#restarts.reset()
    log.error('the managed etcd exited, restarting it', {
      how,
      dataDir: this.#options.dataDir,
      last: this.lastOutput,
    })
    this.#restart = clock.after(this.#restarts.nextMs(), () => this.#relaunch())
  }

  /** Stops the member gracefully, so that it hands over its leadership, and starts it again. */
  async restart(): Promise<void> {
    this.#isRestarting = this.#child !== undefined
    await this.#terminate()
  }

  async #terminate(): Promise<void> {
    const child = this.#child
    if (child === undefined) return
    child.kill('SIGTERM')
    const timer = this.#dependencies.clock.after(STOP_TIMEOUT_MS, () => child.kill('SIGKILL'))
    await this.#exited
    timer.cancel()
  }

  /**
   * Stops the member. With `destroy`, also deletes the member's data. The other members still hold replicas of that
   * data.
   */
  async stop({ destroy = false } = {}): Promise<void> {
    this.#stopping = true
    this.#restart?.cancel()
    await this.#terminate()
    if (this.#launched) removeMemberPidFile(this.#pidFile)
    if (destroy) rmSync(this.#options.dataDir, { recursive: true, force: true })
  }
}
