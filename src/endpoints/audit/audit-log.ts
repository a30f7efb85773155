/**
 * The audit log: one line of JSON for each request that reads or changes ACLs, config entries, the CA, snapshots or
 * the federation's membership.
 *
 * A line holds only identifiers (audited-operations.ts) and an error's code, never a request body or an error's text,
 * which can contain secrets. Successful writes are always logged. Reads and failures are rate-limited, so that a
 * client cannot flood the log until rotation deletes the other entries.
 */
import { type Clock, HanseError, type Metrics, type Timer } from '#base'
import type { AuditTarget } from './audited-operations.ts'

const WINDOW_MS = 60_000
/**
 * Maximum audit log lines per rate-limit window. The read limit applies per token and operation. The failure limit
 * applies per token and outcome (denied or error), across all operations.
 */
export const MAX_AUDITED_READS_PER_WINDOW = 600
export const MAX_AUDITED_FAILURES_PER_WINDOW = 120
/** Maximum number of rate-limit counters per window. Beyond this, all additional tokens share one counter. */
const MAX_COUNTERS = 4096

/** The client of a request. */
export interface AuditActor {
  /** The token's accessor ID; unset if the token is unknown or ACLs are off. */
  readonly accessor?: string | undefined
  /** The datacenter whose member credential authorized the request. */
  readonly member?: string | undefined
  /** Set if the request bypassed ACLs: the server itself made the request, or the client used a recovery token. */
  readonly internal?: true | undefined
}

/** A request that is about to run. */
export interface AuditedRequest {
  readonly operation: string
  readonly isWrite: boolean
  readonly client: string | undefined
  /** The datacenter of the server that forwarded the request, according to its certificate. */
  readonly via?: string | undefined
  /** The datacenter that the request is forwarded to. */
  readonly forwardedTo?: string | undefined
  /**
   * Identifies the client from its token. Called before the request runs, because the request may delete its own token.
   */
  readonly actor: () => AuditActor | Promise<AuditActor>
}

export interface AuditLogDependencies {
  readonly datacenter: string
  readonly server: string
  /** Writes one line, and never throws. */
  readonly write: (line: string) => void
  readonly clock: Clock
  readonly metrics: Metrics
}

interface Counter {
  readonly about: object
  count: number
  suppressed: number
}

/** Writes the audit log of one server. */
export class AuditLog {
  readonly #dependencies: AuditLogDependencies
  readonly #counters = new Map<string, Counter>()
  #windowEnd: Timer | undefined
  #isClosed = false

  constructor(dependencies: AuditLogDependencies) {
    this.#dependencies = dependencies
  }

  /**
   * Runs a request and logs its outcome.
   *
   * @param targetOf - identifies the object that the request acted on; receives undefined if the request failed
   */
  async record<R>(
    request: AuditedRequest,
    run: () => Promise<R>,
    targetOf: (reply: R | undefined) => AuditTarget = () => ({}),
  ): Promise<R> {
    const actor = actorOf(request)
    const log = (target: AuditTarget, error?: unknown) => {
      // If the token has to be resolved by the primary datacenter, log in the background so that the response is not
      // delayed.
      if (actor instanceof Promise) void actor.then((known) => this.#log(request, known, target, error))
      else this.#log(request, actor, target, error)
    }
    let reply: R
    try {
      reply = await run()
    } catch (error) {
      log(targetOf(undefined), error ?? new Error('failed'))
      throw error
    }
    log(targetOf(reply))
    return reply
  }

  /** Logs the pending counts of suppressed lines and stops logging. The file may be closed afterwards. */
  close(): void {
    this.#flush()
    this.#isClosed = true
  }

  /** Logs how many lines the rate limits have suppressed, and starts a new window. */
  #flush(): void {
    this.#windowEnd?.cancel()
    this.#windowEnd = undefined
    for (const { about, suppressed } of this.#counters.values()) {
      if (suppressed > 0) this.#write({ ...about, suppressed })
    }
    this.#counters.clear()
  }

  #log(request: AuditedRequest, actor: AuditActor, target: AuditTarget, error: unknown): void {
    const { operation, isWrite, client, via, forwardedTo } = request
    const code = error instanceof HanseError ? error.code : 'INTERNAL'
    const isDenied = error instanceof HanseError && error.status === 403
    const outcome = error === undefined ? 'ok' : isDenied ? 'denied' : 'error'
    if (error !== undefined && !this.#admit({ ...actor, outcome }, MAX_AUDITED_FAILURES_PER_WINDOW)) return
    if (error === undefined && !isWrite && !this.#admit({ ...actor, operation, outcome }, MAX_AUDITED_READS_PER_WINDOW))
      return
    this.#write({
      operation,
      access: isWrite ? 'write' : 'read',
      target,
      outcome,
      ...(error !== undefined && { error: code }),
      ...actor,
      client: client || undefined,
      via,
      forwardedTo,
    })
  }

  #admit(about: object, limit: number): boolean {
    const own = JSON.stringify(about)
    const hasRoom = this.#counters.has(own) || this.#counters.size < MAX_COUNTERS
    const key = hasRoom ? own : ''
    const counter = this.#counters.get(key) ?? { about: hasRoom ? about : {}, count: 0, suppressed: 0 }
    this.#counters.set(key, counter)
    this.#windowEnd ??= this.#dependencies.clock.after(WINDOW_MS, () => this.#flush())
    if (++counter.count <= limit) return true
    counter.suppressed++
    this.#dependencies.metrics.count('hanse.audit.suppressed')
    return false
  }

  #write(fields: object): void {
    if (this.#isClosed) return
    const { clock, datacenter, server, write } = this.#dependencies
    write(
      JSON.stringify({ time: new Date(clock.wallMs()).toISOString(), type: 'audit', datacenter, server, ...fields }),
    )
  }
}

/**
 * Identifies the request's client, or returns an empty actor if the token cannot be resolved. That error is ignored
 * here, because the request itself reports it.
 */
function actorOf({ actor }: AuditedRequest): AuditActor | Promise<AuditActor> {
  try {
    const known = actor()
    return known instanceof Promise ? known.catch(() => ({})) : known
  } catch {
    return {}
  }
}
