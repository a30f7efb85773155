/**
 * Accepts a caller's reports of the connections that another pod's SYN filter refused. That pod's Envoy never saw them,
 * so one service adds to the records of another, and the catalog must confirm what it can.
 */
import { BoundedMap, type Clock } from '#base'
import type { NodeService } from '#codec'
import { acceptsPlaintext, isPermissiveSidecar, podSidecarsAt, readSidecarPolicy, redirectedPortsOf } from '#endpoints'
import { hasFixedIdentity, isExcludedPort } from '#mesh'
import type { ReadTx, State } from '#state'
import { MAX_QUERY_WINDOW_MS, type OutsideCallerSample } from '#traffic'
import type { AccessLogEntry } from './log-entries.ts'
import type { PlaintextCallerResolver } from './plaintext-callers.ts'

/** The records that one service can add while they are kept. Far fewer than a destination's quota of refusals. */
export const MAX_RECORDS_PER_REPORTER = 32
const MAX_REPORTERS = 1_000

/** Returns the registrations of the pod at an address, its identity first, if its filter refuses the port. */
function filteringSidecars(tx: ReadTx, address: string, port: number): readonly NodeService[] | undefined {
  const sidecars = podSidecarsAt(tx, address)
  const identity = sidecars.find(hasFixedIdentity)
  if (!identity || port === identity.Port || isExcludedPort(identity, port)) return undefined
  const opens = (sidecar: NodeService) => isPermissiveSidecar(tx, sidecar) && applicationPorts(sidecar).includes(port)
  if (acceptsPlaintext(readSidecarPolicy(tx, identity), port, sidecars.some(opens))) return undefined
  return [identity, ...sidecars.filter((each) => each !== identity)]
}

const applicationPorts = (sidecar: NodeService) => redirectedPortsOf(sidecar).map(({ port }) => port)

/** Converts a caller's refused connections to samples for the traffic store. */
export class FilteredConnections {
  readonly #state: State
  readonly #clock: Clock
  readonly #callers: PlaintextCallerResolver
  readonly #reporters = new BoundedMap<string, { sinceMs: number; records: Set<string> }>({ maxEntries: MAX_REPORTERS })

  constructor(state: State, clock: Clock, callers: PlaintextCallerResolver) {
    this.#state = state
    this.#clock = clock
    this.#callers = callers
  }

  /** Returns undefined unless a filter can have refused the connection. */
  sampleOf(caller: NodeService, entry: AccessLogEntry): OutsideCallerSample | undefined {
    const { destination, destinationPort: port, isConnectRefused } = entry
    if (!isConnectRefused || !hasFixedIdentity(caller)) return undefined
    const sidecars = this.#state.read((tx) => filteringSidecars(tx, destination, port)).value
    if (!sidecars) return undefined
    const sample = this.#callers.sampleOf({ source: caller.Address, port, isNew: true, isRefused: true }, sidecars)
    // A service's own token can register any address, so the address does not say who reports.
    return sample.Caller === caller.Proxy.DestinationServiceName && this.#admits(sample) ? sample : undefined
  }

  #admits({ Caller, Address, Service, Port }: OutsideCallerSample): boolean {
    const nowMs = this.#clock.nowMs()
    const known = this.#reporters.touch(Caller)
    const own =
      known && nowMs - known.sinceMs < MAX_QUERY_WINDOW_MS ? known : { sinceMs: nowMs, records: new Set<string>() }
    this.#reporters.set(Caller, own)
    const key = `${Service} ${Port} ${Address}`
    if (own.records.size < MAX_RECORDS_PER_REPORTER) own.records.add(key)
    return own.records.has(key)
  }
}
