/**
 * The callers and callees of one service, derived from the traffic that proxies report.
 */
import type { RequestError } from '../server/request.ts'
import { type TrafficCoverage, type TrafficStats, type TrafficSummary, useTraffic } from '../server/traffic.ts'

/** A service in a specific datacenter. */
export interface ServiceRef {
  readonly name: string
  readonly datacenter: string
}

/** A caller or callee with its traffic metrics. The name is empty for services that the token may not read. */
export interface TrafficPeer extends ServiceRef {
  readonly figures: TrafficStats
}

/** Service names are case-insensitive, as in the catalog. */
const keyOf = ({ datacenter, name }: ServiceRef): string => `${datacenter}/${name.toLowerCase()}`

const isSameService = (one: ServiceRef, other: ServiceRef): boolean => keyOf(one) === keyOf(other)

/** Returns a function that finds the first item for a service. A popular service has thousands of callers. */
export function serviceLookup<T extends ServiceRef>(items: readonly T[]): (service: ServiceRef) => T | undefined {
  const byKey = Map.groupBy(items, keyOf)
  return (service) => byKey.get(keyOf(service))?.[0]
}

/** Splits a summary's edges into the callers and the callees of a service. */
export function findCallersAndCallees(
  summary: TrafficSummary | undefined,
  service: ServiceRef,
): { readonly callers: readonly TrafficPeer[]; readonly callees: readonly TrafficPeer[] } {
  const edges = (summary?.Edges ?? []).map((edge) => ({
    from: { name: edge.Source, datacenter: edge.SourceDatacenter, figures: edge.Figures },
    to: { name: edge.Destination, datacenter: edge.DestinationDatacenter, figures: edge.Figures },
  }))
  return {
    callers: edges.filter(({ to }) => isSameService(to, service)).map(({ from }) => from),
    callees: edges.filter(({ from }) => isSameService(from, service)).map(({ to }) => to),
  }
}

/**
 * Filters each datacenter's `SilentServices` (services with a proxy that sends no traffic reports) down to `services`,
 * so that a service's page warns only about related services.
 */
export function filterNonReportingServices(
  coverage: readonly TrafficCoverage[],
  services: readonly ServiceRef[],
): readonly TrafficCoverage[] {
  const find = serviceLookup(services)
  return coverage.map((each) => ({
    ...each,
    SilentServices: (each.SilentServices ?? []).filter((name) => find({ name, datacenter: each.Datacenter })),
  }))
}

/**
 * A caller or callee seen in the last hour. `figures` covers only the last minute: it is null if there were no calls in
 * that minute, and undefined if the metrics are unavailable.
 */
interface RecentPeer extends ServiceRef {
  readonly figures: TrafficStats | null | undefined
}

/** The calls of a service in the last hour. */
export interface ObservedCalls {
  readonly callers: readonly RecentPeer[]
  readonly callees: readonly RecentPeer[]
  /** Whether some calls involve services that the ACL token cannot read. */
  readonly hasHiddenCalls: boolean
  readonly coverage: readonly TrafficCoverage[]
  readonly isLoading: boolean
  readonly error: RequestError | undefined
}

/**
 * Watches a service's calls. Uses a one-hour window, so that infrequent callers do not keep appearing and disappearing.
 */
export function useObservedCalls(service: ServiceRef): ObservedCalls {
  const query = { service: service.name, datacenter: service.datacenter }
  const [hour, minute] = [useTraffic({ ...query, window: '1h' }), useTraffic({ ...query, window: '1m' })]
  const [all, recent] = [findCallersAndCallees(hour.value, service), findCallersAndCallees(minute.value, service)]
  const isCurrent = minute.value !== undefined && minute.error === undefined
  const withRecentFigures = (side: 'callers' | 'callees') => {
    const findRecent = serviceLookup(recent[side])
    return all[side]
      .filter(({ name }) => name !== '')
      .map((peer) => ({ ...peer, figures: isCurrent ? (findRecent(peer)?.figures ?? null) : undefined }))
  }
  return {
    callers: withRecentFigures('callers'),
    callees: withRecentFigures('callees'),
    hasHiddenCalls: [...all.callers, ...all.callees].some(({ name }) => name === ''),
    coverage: hour.value?.Datacenters ?? [],
    isLoading: hour.value === undefined && hour.error === undefined,
    error: hour.error,
  }
}
