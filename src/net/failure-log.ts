/**
 * The log of failures that clients cause, such as denied requests. Each address, and each token at an address, has its
 * own share of the lines, so that a noisy client cannot hide another.
 */
import { type Clock, type LogFields, type Logger, redactSecrets } from '#base'
import { LOG_RATE_LIMIT_INTERVAL_MS } from './limited-log.ts'

/** The limits for one interval. Further sources share one entry. */
export const FAILURE_LOG_LIMITS = { sources: 128, callersPerSource: 16, linesPerCaller: 8 } as const
/** How long a transient failure must recur to be a warning. An election or a slow start ends sooner. */
const TRANSIENT_FAILURE_MS = 30_000
const OTHER_SOURCES = 'others'
const ACCESSOR_IN_DENIAL =
  /^(?:rpc error making call: )*Permission denied: (?:token with AccessorID '([\da-f-]{36})'|anonymous token)/

export interface Failure {
  /** Where the failures come from, such as an address. */
  readonly source: string
  /** Who at the source caused this one, such as a token's accessor ID. */
  readonly caller: string
  /** What failed. Each subject of a caller gets one line per interval. */
  readonly subject: string
  /** `transient` is INFO, and WARN once it has recurred for TRANSIENT_FAILURE_MS. Every startup has such failures. */
  readonly level: 'info' | 'transient' | 'warn' | 'error'
  readonly message: string
  /** Called only if the line is written. */
  readonly fields: () => LogFields
}

/** A request that ended with an error. */
export interface FailedRequest {
  readonly source: string
  /** The token's accessor ID, if it is known. */
  readonly accessor?: string | undefined
  /** The method or route. Unlike a path, it must have few values. */
  readonly subject: string
  readonly outcome: keyof typeof REQUEST_LEVELS
  readonly error: string
  /** Texts to remove from the error, such as the request's token. */
  readonly secrets: readonly string[]
  readonly fields: () => LogFields
}

const REQUEST_LEVELS = { denied: 'warn', invalid: 'warn', failed: 'transient', crashed: 'error' } as const

interface Source {
  /** For each subject, the time since which it has failed in every interval. */
  readonly subjectsByCaller: Map<string, Map<string, number>>
  suppressed: number
}

/** Logs failures within each source's share, and counts the lines that it suppresses. */
export class FailureLog {
  readonly #log: Logger
  readonly #clock: Clock
  #sources = new Map<string, Source>()
  #previous = new Map<string, Source>()
  #previousEndMs = Number.NEGATIVE_INFINITY

  constructor(log: Logger, clock: Clock) {
    this.#log = log
    this.#clock = clock
  }

  /** Logs a request that was denied or failed. */
  request({ source, accessor, subject, outcome, error, secrets, fields }: FailedRequest): void {
    // A client agent knows only the tokens that it has resolved itself, but a server's denial names the token.
    const named = outcome === 'denied' ? ACCESSOR_IN_DENIAL.exec(error) : null
    const caller = accessor ?? (named ? (named[1] ?? 'anonymous') : undefined)
    this.write({
      source,
      caller: caller ?? '',
      subject: `${outcome} ${subject}`,
      level: REQUEST_LEVELS[outcome],
      message: outcome === 'denied' ? 'request denied' : 'request failed',
      fields: () => ({ ...fields(), accessor: caller, error: error ? redactSecrets(error, secrets) : undefined }),
    })
  }

  /** @returns false if the line was suppressed */
  write({ source: name, caller, subject, level, message, fields }: Failure): boolean {
    const source = this.#source(name)
    const { subjectsByCaller } = source
    const subjects = subjectsByCaller.get(caller) ?? new Map<string, number>()
    const isFull =
      subjects.size >= FAILURE_LOG_LIMITS.linesPerCaller ||
      (subjects.size === 0 && subjectsByCaller.size >= FAILURE_LOG_LIMITS.callersPerSource)
    if (isFull || subjects.has(subject)) {
      source.suppressed++
      return false
    }
    const nowMs = this.#clock.nowMs()
    const previous = nowMs - this.#previousEndMs < LOG_RATE_LIMIT_INTERVAL_MS ? this.#previous.get(name) : undefined
    const sinceMs = previous?.subjectsByCaller.get(caller)?.get(subject) ?? nowMs
    subjectsByCaller.set(caller, subjects.set(subject, sinceMs))
    const isOngoing = nowMs - sinceMs >= TRANSIENT_FAILURE_MS
    this.#log[level !== 'transient' ? level : isOngoing ? 'warn' : 'info'](message, fields())
    return true
  }

  #source(name: string): Source {
    const sources = this.#sources
    if (sources.size === 0) this.#clock.after(LOG_RATE_LIMIT_INTERVAL_MS, () => this.#endInterval())
    const key = sources.has(name) || sources.size < FAILURE_LOG_LIMITS.sources ? name : OTHER_SOURCES
    const source = sources.get(key) ?? { subjectsByCaller: new Map(), suppressed: 0 }
    sources.set(key, source)
    return source
  }

  #endInterval(): void {
    this.#previous = this.#sources
    this.#previousEndMs = this.#clock.nowMs()
    this.#sources = new Map()
    for (const [source, { suppressed }] of this.#previous) {
      if (suppressed > 0) this.#log.info('further failures were not logged', { source, suppressed })
    }
  }
}
