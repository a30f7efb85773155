/**
 * Tracks the reachability of each datacenter: the last success, the last failure, and the result per gateway.
 *
 * The dialer records the results. The WAN router uses the results for a circuit breaker, which fails calls fast while a
 * datacenter is down. The replicators use the results to retry on recovery, and diagnostics report them.
 */
import { BoundedMap, type Clock, errorCodeOf, errorMessageOf, HanseError } from '#base'
import { netError } from '#net'
import type { GatewayDialResult } from './gateway-order.ts'

/**
 * How long a datacenter's circuit breaker stays open after a failure. Calls fail fast meanwhile, but probes continue.
 */
export const CIRCUIT_BREAKER_OPEN_MS = 5_000
/** Maximum number of datacenters or gateways tracked; the oldest record is evicted. */
export const MAX_REACHABILITY_RECORDS = 4_096
const LIMITS = { maxEntries: MAX_REACHABILITY_RECORDS }
/** How long a gateway that failed to reach a datacenter is deprioritized. */
export const GATEWAY_FAILURE_TTL_MS = 60_000

/** The reachability state of one datacenter. */
export interface DatacenterReachability {
  /** When the datacenter last responded, on the monotonic clock; undefined if it never has. */
  readonly lastSuccessMs: number | undefined
  readonly lastFailureMs: number | undefined
  readonly lastError: string
  readonly lastErrorCode: string
  /** The "host:port" of the gateway in the last failure; empty if none was tried. */
  readonly lastGateway: string
  /** Wall-clock time at which the datacenter last became reachable or unreachable. */
  readonly sinceWallMs: number
  readonly reachable: boolean
}

/** How the last connection to a gateway failed. */
export interface GatewayFailure {
  readonly error: string
  readonly code: string
  readonly wallMs: number
}

const routeKey = (datacenter: string, address: string): string => `${datacenter} ${address}`

function gatewayAddressOfError(error: unknown): string {
  const address = error instanceof HanseError ? error.facts.address : undefined
  return typeof address === 'string' ? address : ''
}

/** Whether a dial failed before a TCP connection was established. */
export function isConnectFailure(error: unknown): boolean {
  if (netError.is(error, 'DIAL_TIMEOUT')) return error.facts.step === 'connection request'
  return netError.is(error, 'DIAL_REFUSED', 'DIAL_UNREACHABLE', 'DIAL_PROXY')
}

/** Records whether each datacenter is reachable, and notifies listeners of changes. */
export class ReachabilityTracker {
  readonly #clock: Clock
  readonly #paths = new BoundedMap<string, DatacenterReachability>(LIMITS)
  /**
   * The errors of mesh gateways that could not be connected to, by "host:port". An entry is removed once the gateway
   * responds.
   */
  readonly #gateways = new BoundedMap<string, GatewayFailure>(LIMITS)
  /** The result of the last dial for each pair of datacenter and gateway "host:port". */
  readonly #routes = new BoundedMap<string, GatewayDialResult & { readonly error: string }>(LIMITS)
  readonly #listeners = new Set<(datacenter: string, reachable: boolean) => void>()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Calls `listener` each time a datacenter becomes reachable or unreachable. */
  onChange(listener: (datacenter: string, reachable: boolean) => void): () => void {
    this.#listeners.add(listener)
    return () => this.#listeners.delete(listener)
  }

  path(datacenter: string): DatacenterReachability | undefined {
    return this.#paths.get(datacenter)
  }

  /** Returns why a gateway itself was unreachable; undefined if it responded or was not tried. */
  gateway(address: string): GatewayFailure | undefined {
    return this.#gateways.get(address)
  }

  /**
   * The result of the last dial to a datacenter through a gateway address. A failed result expires after
   * GATEWAY_FAILURE_TTL_MS.
   */
  route(datacenter: string, address: string): (GatewayDialResult & { readonly error: string }) | undefined {
    const route = this.#routes.get(routeKey(datacenter, address))
    const old = route?.answered === false && this.#clock.nowMs() - route.atMs > GATEWAY_FAILURE_TTL_MS
    return old ? undefined : route
  }

  succeeded(datacenter: string): void {
    const before = this.#paths.get(datacenter)
    const now = this.#clock.nowMs()
    this.#paths.set(datacenter, {
      lastSuccessMs: now,
      lastFailureMs: before?.lastFailureMs,
      lastError: before?.lastError ?? '',
      lastErrorCode: before?.lastErrorCode ?? '',
      lastGateway: before?.lastGateway ?? '',
      sinceWallMs: before?.reachable ? before.sinceWallMs : this.#clock.wallMs(),
      reachable: true,
    })
    if (!before?.reachable) this.#notify(datacenter, true)
  }

  failed(datacenter: string, error: unknown): void {
    const before = this.#paths.get(datacenter)
    const down = before !== undefined && !before.reachable
    this.#paths.set(datacenter, {
      lastSuccessMs: before?.lastSuccessMs,
      lastFailureMs: this.#clock.nowMs(),
      lastError: errorMessageOf(error),
      lastErrorCode: errorCodeOf(error) ?? '',
      lastGateway: gatewayAddressOfError(error),
      sinceWallMs: down ? before.sinceWallMs : this.#clock.wallMs(),
      reachable: false,
    })
    if (before?.reachable) this.#notify(datacenter, false)
  }

  gatewaySucceeded(datacenter: string, address: string): void {
    this.#gateways.delete(address)
    this.#routes.set(routeKey(datacenter, address), { answered: true, atMs: this.#clock.nowMs(), error: '' })
  }

  /** Records a failed dial through a gateway, caused by either the gateway or the servers behind it. */
  gatewayFailed(datacenter: string, address: string, error: unknown): void {
    const text = errorMessageOf(error)
    if (isConnectFailure(error)) {
      this.#gateways.set(address, { error: text, code: errorCodeOf(error) ?? '', wallMs: this.#clock.wallMs() })
    } else this.#gateways.delete(address)
    this.#routes.set(routeKey(datacenter, address), { answered: false, atMs: this.#clock.nowMs(), error: text })
  }

  /**
   * Whether a datacenter's circuit breaker is open: the datacenter failed so recently that another attempt would only
   * delay the error response.
   */
  circuitOpen(datacenter: string): boolean {
    const path = this.#paths.get(datacenter)
    if (!path || path.reachable || path.lastFailureMs === undefined) return false
    return this.#clock.nowMs() - path.lastFailureMs < CIRCUIT_BREAKER_OPEN_MS
  }

  /**
   * Closes a datacenter's circuit breaker after its mesh gateways have changed, since failures of the old gateways do
   * not apply to the new gateways.
   */
  resetCircuit(datacenter: string): void {
    const path = this.#paths.get(datacenter)
    if (path && !path.reachable) this.#paths.set(datacenter, { ...path, lastFailureMs: undefined })
  }

  /** Milliseconds since the datacenter last responded; Infinity if it never has. */
  silentMs(datacenter: string): number {
    const last = this.#paths.get(datacenter)?.lastSuccessMs
    return last === undefined ? Number.POSITIVE_INFINITY : this.#clock.nowMs() - last
  }

  #notify(datacenter: string, reachable: boolean): void {
    for (const listener of [...this.#listeners]) listener(datacenter, reachable)
  }
}
