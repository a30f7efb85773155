/**
 * A rate-limited log that unauthenticated clients cannot flood. Each message has a rate-limit key (`subject`). At most
 * one line is written per key and interval, with a count of suppressed lines.
 */
import { type Clock, type LogFields, type Logger, systemClock } from '#base'

export const LOG_RATE_LIMIT_INTERVAL_MS = 10_000
/**
 * If a rate-limit key is logged again within this time, the problem counts as ongoing. After a longer gap, it counts as
 * a new problem.
 */
const RECURRENCE_WINDOW_MS = 300_000
/** Maximum number of rate-limit keys that are tracked. All further keys share one rate limit. */
export const MAX_RATE_LIMIT_KEYS = 256
const OTHERS = 'others'

type Level = 'debug' | 'warn' | 'error'

/**
 * Rate-limits warnings that remote clients can trigger. The next line logged for a rate-limit key reports how many
 * lines were suppressed.
 */
export class RateLimitedLog {
  readonly #log: Logger
  readonly #clock: Clock
  readonly #maxSubjects: number
  readonly #subjects = new Map<string, { untilMs: number; suppressed: number }>()

  /**
   * @param maxSubjects - the maximum number of rate-limit keys, which also bounds the lines per interval; keep it small
   *   if clients control the keys
   */
  constructor(log: Logger, clock: Clock = systemClock, maxSubjects = MAX_RATE_LIMIT_KEYS) {
    this.#maxSubjects = maxSubjects
    this.#log = log
    this.#clock = clock
  }

  /** Logs a warning, unless a warning with the same rate-limit key (`subject`) was logged less than ten seconds ago. */
  warn(subject: string, message: string, fields: LogFields = {}): void {
    this.#write(subject, () => 'warn', message, fields)
  }

  /** Like `warn()`, at level ERROR. */
  error(subject: string, message: string, fields: LogFields = {}): void {
    this.#write(subject, () => 'error', message, fields)
  }

  /**
   * Warns only about a problem that has lasted at least ten seconds. Transient problems, such as those at every
   * startup, are logged at debug level.
   */
  warnIfPersistent(subject: string, message: string, fields: LogFields = {}): void {
    this.#write(subject, (isOngoing) => (isOngoing ? 'warn' : 'debug'), message, fields)
  }

  #write(subject: string, level: (isOngoing: boolean) => Level, message: string, fields: LogFields): void {
    const nowMs = this.#clock.nowMs()
    const full = this.#subjects.size >= this.#maxSubjects && !this.#subjects.has(subject)
    if (full) this.#forgetOld(nowMs)
    const key = this.#subjects.size >= this.#maxSubjects && !this.#subjects.has(subject) ? OTHERS : subject
    const known = this.#subjects.get(key)
    if (known && nowMs < known.untilMs) {
      known.suppressed++
      return
    }
    const suppressed = known?.suppressed
    const isOngoing = known !== undefined && nowMs < known.untilMs + RECURRENCE_WINDOW_MS
    this.#subjects.set(key, { untilMs: nowMs + LOG_RATE_LIMIT_INTERVAL_MS, suppressed: 0 })
    this.#log[level(isOngoing)](message, suppressed ? { ...fields, suppressed } : fields)
  }

  #forgetOld(nowMs: number): void {
    for (const [subject, { untilMs }] of this.#subjects) if (nowMs >= untilMs) this.#subjects.delete(subject)
  }
}

/**
 * Returns a logger that writes each warning or error message at most once per interval. Use it in components whose
 * errors clients can trigger.
 */
export function rateLimitedLogger(log: Logger, clock: Clock = systemClock): Logger {
  const limited = new RateLimitedLog(log, clock)
  return {
    trace: (message, fields) => log.trace(message, fields),
    debug: (message, fields) => log.debug(message, fields),
    info: (message, fields) => log.info(message, fields),
    warn: (message, fields) => limited.warn(message, message, fields),
    error: (message, fields) => limited.error(message, message, fields),
    isEnabled: (level) => log.isEnabled?.(level) === true,
    named: (part) => rateLimitedLogger(log.named(part), clock),
  }
}
