/**
 * The rows of the Traffic page: one `ServicePairTraffic` for each pair of caller and callee, and the filters for those
 * rows.
 */
import { DEFAULT_NAMESPACE, type NamespaceLookup, serviceLabel } from '../intentions/namespaces.ts'
import { trafficHealth } from '../parts/traffic-figures.ts'
import type { TrafficEdge, TrafficStats } from '../server/traffic.ts'

/** The label shown in place of callers that the ACL token cannot read. */
export const HIDDEN_CALLERS_LABEL = 'hidden callers'

/** A caller or callee: a service in a datacenter. */
export interface CallParticipant {
  /** `<datacenter>/<service>`, as in the page's `focus` parameter. */
  readonly key: string
  /** `<datacenter>/<namespace>`, as in the page's `source` and `destination` parameters. */
  readonly groupKey: string
  /** The service name, including any namespace prefix. Empty for callers that the ACL token cannot read. */
  readonly service: string
  readonly namespace: string | undefined
  readonly datacenter: string
  readonly label: string
}

/** The traffic from one service to another. */
export interface ServicePairTraffic {
  readonly key: string
  readonly from: CallParticipant
  readonly to: CallParticipant
  readonly figures: TrafficStats
}

/** Converts the API's edges to calls, sorted by name. */
export function edgesToServicePairTraffic(
  edges: readonly TrafficEdge[],
  namespaceOf: NamespaceLookup,
): readonly ServicePairTraffic[] {
  const endOf = (service: string, datacenter: string): CallParticipant => {
    const namespace = namespaceOf(service)
    const key = `${datacenter}/${service}`
    if (service === '') return { key, groupKey: key, service, namespace, datacenter, label: HIDDEN_CALLERS_LABEL }
    const groupKey = `${datacenter}/${namespace ?? DEFAULT_NAMESPACE}`
    return { key, groupKey, service, namespace, datacenter, label: serviceLabel(service, namespace) }
  }
  return edges
    .map((edge) => {
      const from = endOf(edge.Source, edge.SourceDatacenter || edge.DestinationDatacenter)
      const to = endOf(edge.Destination, edge.DestinationDatacenter)
      return { key: `${edge.SourceDatacenter}/${edge.Source}\n${to.key}`, from, to, figures: edge.Figures }
    })
    .sort(compareByKey)
}

/** Comparator that sorts by key. */
export function compareByKey(left: { readonly key: string }, right: { readonly key: string }): number {
  return left.key < right.key ? -1 : left.key > right.key ? 1 : 0
}

/** Formats the caller and callee for display: "web in dc1 to prod/api in dc2". */
export function formatCallLabel({
  from,
  to,
}: { readonly [end in 'from' | 'to']: Pick<CallParticipant, 'label' | 'datacenter'> }) {
  return `${from.label} in ${from.datacenter} to ${to.label} in ${to.datacenter}`
}

/** Severity levels of traffic, most severe first. Each is also the CSS class that the graph uses. */
export const TRAFFIC_SEVERITIES = ['critical', 'denied', 'warning', 'passing'] as const
export type TrafficSeverity = (typeof TRAFFIC_SEVERITIES)[number]

export function trafficSeverity(figures: TrafficStats): TrafficSeverity {
  const health = trafficHealth(figures)
  // Report `critical` only if errors outnumber denials. A denied call can be counted as an error until the callee's
  // proxy reports the denial, and those temporary errors must not hide the `denied` status.
  if (health === 'critical' && figures.Errors + figures.FailedConnections > figures.Denied) return health
  if (figures.Denied > 0) return 'denied'
  return health === 'warning' ? health : 'passing'
}

/** Returns a sort key for the traffic's severity, where 0 is the most severe. */
export function severityRank(figures: TrafficStats): number {
  return TRAFFIC_SEVERITIES.indexOf(trafficSeverity(figures))
}

/** The number of requests or connections, used to sort calls by volume. */
export function trafficVolume({ Requests, Connections, OpenConnections, Denied }: TrafficStats): number {
  return Math.max(Requests, Connections, OpenConnections, Denied)
}

/** The page's filters. An empty value matches everything. */
export interface CallFilter {
  /** Part of a service's name, in lower case. */
  readonly text: string
  readonly namespace: string
  readonly datacenter: string
  /** Show only calls to or from this service, given as `<datacenter>/<service>`. */
  readonly focus: string
  /** `source` filters by caller and `destination` by callee. Both have the form `<datacenter>/<namespace>`. */
  readonly source: string
  readonly destination: string
  /** Show only calls that failed (`errors`), were denied (`denied`) or cross datacenters (`remote`). */
  readonly only: string
}

/** Whether a service is in the namespace and the datacenter that the filter selects. */
export function matchesNamespaceAndDatacenter(end: CallParticipant, { namespace, datacenter }: CallFilter): boolean {
  return (
    (namespace === '' || (end.service !== '' && (end.namespace ?? DEFAULT_NAMESPACE) === namespace)) &&
    (datacenter === '' || end.datacenter === datacenter)
  )
}

/** Returns the calls whose caller or callee matches the filter. */
export function filterCalls(calls: readonly ServicePairTraffic[], filter: CallFilter): readonly ServicePairTraffic[] {
  const { text, focus, source, destination, only } = filter
  const matches = (end: CallParticipant) =>
    matchesNamespaceAndDatacenter(end, filter) &&
    [end.service, end.label].some((name) => name.toLowerCase().includes(text))
  return calls.filter(
    ({ from, to, figures }) =>
      (matches(from) || matches(to)) &&
      (focus === '' || from.key === focus || to.key === focus) &&
      (source === '' || from.groupKey === source) &&
      (destination === '' || to.groupKey === destination) &&
      (only !== 'errors' || figures.Errors + figures.FailedConnections > 0) &&
      (only !== 'denied' || figures.Denied > 0) &&
      (only !== 'remote' || from.datacenter !== to.datacenter),
  )
}

/** A call from or to an address outside the mesh. */
interface OutsideCall {
  readonly Service: string
  readonly Datacenter: string
  readonly Address: string
  readonly ServerName?: string
  readonly IsBlocked?: boolean
}

/** Applies the page's filters to calls from or to the outside, which have no errors and cross no datacenters. */
export function filterOutsideCalls<T extends OutsideCall>(
  calls: readonly T[],
  filter: CallFilter,
  namespaceOf: NamespaceLookup,
): readonly T[] {
  if (filter.source + filter.destination !== '') return []
  const text = filter.text.toLowerCase().replace('/', '_')
  return calls.filter(
    ({ Service, Datacenter, Address, ServerName = '', IsBlocked }) =>
      (filter.only === 'all' || (filter.only === 'denied' && IsBlocked)) &&
      `${Service} ${Address} ${ServerName}`.toLowerCase().includes(text) &&
      ['', `${Datacenter}/${Service}`].includes(filter.focus) &&
      ['', Datacenter].includes(filter.datacenter) &&
      ['', namespaceOf(Service) ?? DEFAULT_NAMESPACE].includes(filter.namespace),
  )
}
