/**
 * Hooks for federation data: the datacenter names, and each datacenter's view of the others.
 */
import type { DatacenterStatus, FederationStatus } from '#client'
import type { Health } from '../parts/health.tsx'
import { serverInfo } from '../server/facts.ts'
import { type LiveQueryState, useLiveQueries, useLiveQuery } from '../server/live.ts'
import { withQueryParams } from '../server/request.ts'

const STATUS = '/v1/internal/federation-status'

/** Watches the datacenter names: the primary first, then the local one, then the rest by name. */
export function useDatacenters(): readonly string[] {
  const { value = [] } = useLiveQuery<readonly string[]>('/v1/catalog/datacenters')
  const rank = (name: string) => (name === serverInfo.primaryDatacenter ? 0 : name === serverInfo.datacenter ? 1 : 2)
  const names = new Set([serverInfo.primaryDatacenter, serverInfo.datacenter, ...value])
  return [...names].sort(
    (left, right) => rank(left) - rank(right) || left.localeCompare(right, undefined, { numeric: true }),
  )
}

/** Watches the federation status of the server that serves the UI. */
export function useLocalFederationStatus(): LiveQueryState<FederationStatus> {
  return useLiveQuery<FederationStatus>(STATUS)
}

/** One datacenter's view of the federation. */
export interface DatacenterStatusReport {
  readonly from: string
  readonly live: LiveQueryState<FederationStatus>
}

/** Watches every datacenter's view of the federation. */
export function useDatacenterStatusReports(): readonly DatacenterStatusReport[] {
  const names = useDatacenters()
  const paths = names.map((name) => (name === serverInfo.datacenter ? STATUS : withQueryParams(STATUS, { dc: name })))
  const lives = useLiveQueries<FederationStatus>(paths)
  return names.map((from, index) => ({ from, live: lives[index] ?? {} }))
}

/**
 * The status that a datacenter reports about itself. If the datacenter is unreachable, returns the status that another
 * datacenter reports about it.
 */
export function findDatacenterStatus(
  name: string,
  views: readonly DatacenterStatusReport[],
): DatacenterStatus | undefined {
  const itselfFirst = views.toSorted((left, right) => Number(right.from === name) - Number(left.from === name))
  return itselfFirst.flatMap(({ live: { value, error } }) =>
    error === undefined ? (value?.Datacenters.filter(({ Name }) => Name === name) ?? []) : [],
  )[0]
}

/** Maps a datacenter's state to a health value. */
export function healthOfDatacenter(status: Pick<DatacenterStatus, 'State'> | undefined): Health {
  if (status === undefined || status.State === 'unknown') return 'unknown'
  if (status.State === 'ok') return 'passing'
  return status.State === 'unreachable' ? 'critical' : 'warning'
}

/** Whether the server has not observed a field. */
export const isUnknown = ({ Unknown }: { readonly Unknown: readonly string[] }, field: string): boolean =>
  Unknown.includes(field)
