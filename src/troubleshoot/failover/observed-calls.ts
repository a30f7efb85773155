/**
 * Says which services of a datacenter use a service today, from the traffic that their proxies have reported.
 */
import { foldCase, HOUR_MS } from '#base'
import { type DiscoveryTarget, peerOfLocation, type TrafficEdge, TrafficQueryRequest } from '#codec'
import { traffic } from '#endpoints'
import type { TroubleshootClient } from '../client.ts'
import { fetchedValueOr } from '../facts.ts'
import { endOfTarget } from '../peers/peer-names.ts'

/** The services that call a service. */
export interface Callers {
  readonly names: readonly string[]
  /** Why there may be others; empty if nothing suggests that. */
  readonly gap: string
}

/** The calls that a datacenter's services made in the last hour. */
export interface ObservedCalls {
  /** The services with an instance that reports no traffic. They may call any service. */
  readonly silent: readonly string[]
  /** A proxy reports the target that handled a call, so pass all targets of a failover. */
  callersOf(targets: readonly DiscoveryTarget[]): Callers
  /** The datacenters in which a service received calls. */
  datacentersOf(service: string): ReadonlySet<string>
}

/** A caller that got only denials does not use the service. A denied TCP connection also counts as opened. */
const isInUse = ({ Figures: { Requests, Connections, OpenConnections, Denied } }: TrafficEdge): boolean =>
  Denied === 0 || OpenConnections > 0 || (Requests || Connections) > Denied

/** Reads the calls with a single query. */
export async function fetchObservedCalls(client: TroubleshootClient, datacenter: string): Promise<ObservedCalls> {
  const args = TrafficQueryRequest.of({ InDatacenter: datacenter, WindowMs: HOUR_MS })
  const result = await client.call(traffic.summary, args, (reply) => reply)
  const summary = fetchedValueOr(result, undefined)
  const coverage = summary?.Datacenters?.find(({ Datacenter }) => Datacenter === datacenter)
  const state = coverage?.IsTruncated ? 'truncated' : (coverage?.Status ?? 'missing')
  const incomplete = state === 'ok' ? '' : `the traffic of ${datacenter} is incomplete (${state})`
  const gap = 'error' in result ? `cannot read the traffic: ${result.error.message}` : incomplete
  const own = (summary?.Edges ?? []).filter((edge) => edge.SourceDatacenter === datacenter && isInUse(edge))
  const byDestination = Map.groupBy(own, ({ Destination }) => foldCase(Destination))
  const edgesTo = (service: string) => byDestination.get(foldCase(service)) ?? []
  return {
    silent: coverage?.SilentServices ?? [],
    callersOf(targets) {
      const edges = targets
        .map(endOfTarget)
        .flatMap(({ Service, Datacenter }) =>
          edgesTo(Service).filter((edge) => edge.DestinationDatacenter === Datacenter),
        )
      const names = new Set(edges.map(({ Source }) => Source))
      const hidden = names.delete('') ? 'the token may not read all callers' : ''
      return { names: [...names].sort(), gap: gap || hidden }
    },
    datacentersOf: (service) =>
      new Set(edgesTo(service).flatMap(({ DestinationDatacenter: name }) => (peerOfLocation(name) ? [] : name))),
  }
}
