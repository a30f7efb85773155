/**
 * The audit log: one line of JSON for each request that reads or changes ACLs, config entries, the CA, snapshots or
 * the federation's membership, that fetches a private key, or that changes the agent.
 *
 * A line holds only identifiers (audited-operations.ts) and an error's code, never a request body or an error's text,
 * which can contain secrets. Lines are rate-limited, so that a client cannot quickly flood the log until rotation
 * deletes the other entries.
 */
import { hash } from 'node:crypto'
import { type Clock, HanseError, type Metrics, type Timer } from '#base'
import { type AuditTarget, truncateAuditTarget } from './audited-operations.ts'

const WINDOW_MS = 60_000

/**
 * The lines that one counter admits per window. After `any` lines it omits repeated events, so that repeating one
 * request cannot hide another. After `total` lines it only counts.
 */
interface LineLimits {
  readonly any: number
  readonly total: number
}
/** Applies per token and operation. Writes are also counted per client, because logins carry no token. */
export const AUDITED_SUCCESS_LIMITS: LineLimits = { any: 600, total: 6_000 }
/** Applies per token and outcome (denied or error), across all operations. */
const AUDITED_FAILURE_LIMITS: LineLimits = { any: 120, total: 240 }
/** Maximum counters in memory. At this limit the window ends early, so tokens never share a counter. */
const MAX_COUNTERS = 32_768
/** Maximum event hashes in memory. One token can reach this limit, so reaching it must not reset the counters. */
const MAX_HASHES = 32_768

/** The client of a request. */
export interface AuditActor {
  /** The token's accessor ID; unset if the token is unknown or ACLs are off. */
  readonly accessor?: string | undefined
  /** The identity provider's ID and name of the user who logged in to get the token. */
  readonly subject?: string | undefined
  readonly user?: string | undefined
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
  logged: number
  suppressed: number
}

/** Writes the audit log of one server. */
export class AuditLog {
  readonly #dependencies: AuditLogDependencies
  readonly #counters = new Map<string, Counter>()
  /** Hashes of the events that were logged beyond `LineLimits.any`. */
  readonly #seen = new Set<string>()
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
    let reply: R
    try {
      reply = await run()
    } catch (error) {
      this.#log(request, actor, targetOf(undefined), error ?? new Error('failed'))
      throw error
    }
    this.#log(request, actor, targetOf(reply), undefined)
    return reply
  }

  /** Logs an event of a stream, which has many outcomes. @param error - undefined for a success */
  note(request: AuditedRequest, target: AuditTarget, error?: unknown): void {
    this.#log(request, actorOf(request), target, error)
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
    this.#seen.clear()
  }

  #log(request: AuditedRequest, actor: AuditActor | Promise<AuditActor>, target: AuditTarget, error: unknown): void {
    // If the primary datacenter has to resolve the token, log in the background so that the response is not delayed.
    if (actor instanceof Promise) {
      void actor.then((known) => this.#log(request, known, target, error))
      return
    }
    if (this.#isClosed) return
    const { operation, isWrite, client, via, forwardedTo } = request
    const code = error instanceof HanseError ? error.code : 'INTERNAL'
    const isDenied = error instanceof HanseError && error.status === 403
    const outcome = error === undefined ? 'ok' : isDenied ? 'denied' : 'error'
    const event = {
      operation,
      access: isWrite ? 'write' : 'read',
      target: truncateAuditTarget(target),
      outcome,
      ...(error !== undefined && { error: code }),
      ...actor,
      client: client || undefined,
      via,
      forwardedTo,
    }
    const isAdmitted =
      error === undefined
        ? this.#admit(
            { ...actor, operation, outcome, ...(isWrite && { client: event.client }) },
            event,
            AUDITED_SUCCESS_LIMITS,
          )
        : this.#admit({ ...actor, outcome }, event, AUDITED_FAILURE_LIMITS)
    if (isAdmitted) this.#write(event)
  }

  #admit(about: object, event: object, limits: LineLimits): boolean {
    if (this.#counters.size >= MAX_COUNTERS) this.#flush()
    const key = JSON.stringify(about)
    const counter = this.#counters.get(key) ?? { about, logged: 0, suppressed: 0 }
    this.#counters.set(key, counter)
    this.#windowEnd ??= this.#dependencies.clock.after(WINDOW_MS, () => this.#flush())
    if (counter.logged < limits.any || (counter.logged < limits.total && this.#remember(event))) {
      counter.logged++
      return true
    }
    counter.suppressed++
    this.#dependencies.metrics.count('hanse.audit.suppressed')
    return false
  }

  /** @returns whether the event is new */
  #remember(event: object): boolean {
    const digest = hash('sha256', JSON.stringify(event), 'base64')
    if (this.#seen.has(digest)) return false
    if (this.#seen.size >= MAX_HASHES) this.#seen.clear()
    this.#seen.add(digest)
    return true
  }

  #write(fields: object): void {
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
