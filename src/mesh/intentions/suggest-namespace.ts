/**
 * Computes the intentions and port exceptions that one namespace needs in order to leave audit mode, or to delete its
 * wildcard intention.
 */
import { foldCase, intentionNamespace } from '#base'
import { type NamespacePolicy, type OutsideCaller, TrafficEdge, TrafficStats } from '#codec'
import { ConfigEntrySet } from '../entries/entry-source.ts'
import { withAuditMode } from '../namespace-policy.ts'
import { type IntentionSuggestion, type IntentionSuggestionInputs, suggestIntentions } from './suggest.ts'

/** A port that needs an exception, and the addresses that called it. */
export interface SuggestedException {
  readonly Service: string
  readonly Port: number
  readonly Addresses: readonly string[]
}

/** The result of `suggestForNamespace()`. */
export interface NamespaceSuggestion extends IntentionSuggestion {
  readonly exceptions: readonly SuggestedException[]
  /** The callers of those exceptions to whose port nobody was seen connecting. Their pods may be gone. */
  readonly unconfirmed: readonly OutsideCaller[]
  /** Plaintext calls from pods that were to get a sidecar, to ports that nobody has called through the mesh. */
  readonly unexplained: readonly OutsideCaller[]
  /** Plaintext from pods with a sidecar that lasted longer than a rollout explains. An intention does not cover it. */
  readonly lasting: readonly OutsideCaller[]
  /** Outside callers of ports that only other datacenters need. What those report must not open a port here. */
  readonly elsewhere: readonly OutsideCaller[]
}

/** Shorter than the interval at which Envoy reports an open connection. */
const LASTING_MS = 20_000

/** Whether the caller has a sidecar that can reach the port with mTLS, so that its next connection needs an intention. */
const needsIntention = ({ Origin, PortServices }: OutsideCaller) => Origin === 'mesh' && Boolean(PortServices?.length)

const reachesPort = (edge: TrafficEdge, { PortServices }: OutsideCaller) => PortServices?.includes(edge.Destination)

/** Compares the observed traffic and plaintext callers with a namespace's policy in the local datacenter. */
export function suggestForNamespace(
  inputs: IntentionSuggestionInputs,
  { Namespace: namespace, Audit, Exceptions }: NamespacePolicy,
  records: readonly OutsideCaller[],
): NamespaceSuggestion {
  const isInside = (name: string) => name !== '*' && intentionNamespace(foldCase(name)) === namespace
  const here = inputs.datacenters.find(({ IsLocal }) => IsLocal)?.Datacenter
  const { callers = [], remote = [] } = Object.groupBy(
    records.filter(({ Service, IsRefused }) => isInside(Service) && !IsRefused),
    ({ Datacenter }) => (Datacenter === here ? 'callers' : 'remote'),
  )
  // An intention for a pod's identity would open its other ports too.
  const isService = (name: string) => inputs.services?.some(({ Service }) => Service === name)
  const plaintextEdges = callers
    .filter(
      (each) =>
        needsIntention(each) && !inputs.edges.some((edge) => edge.Source === each.Caller && reachesPort(edge, each)),
    )
    .map(({ Caller, Datacenter, Service, PortServices }) =>
      TrafficEdge.of({
        Source: Caller,
        SourceDatacenter: Datacenter,
        Destination: PortServices?.find(isService) ?? PortServices?.[0] ?? Service,
        DestinationDatacenter: Datacenter,
        Figures: TrafficStats.of({ Connections: 1 }),
      }),
    )
  const edges = [...inputs.edges, ...plaintextEdges]
  const entries = Audit
    ? [
        ...inputs.entries.filter(({ Kind }) => Kind !== 'service-intentions'),
        ...withAuditMode(new ConfigEntrySet(inputs.entries)).all('service-intentions'),
      ]
    : inputs.entries
  const all = suggestIntentions({ ...inputs, edges, entries, namespace })
  const isInbound = ({ destination }: { readonly destination: string }) => isInside(destination)
  // Audit mode does not open other namespaces, whose owners must allow these calls.
  const outbound = suggestIntentions(inputs).denied.filter((call) => isInside(call.caller.name) && !isInbound(call))

  const isExcepted = (caller: OutsideCaller) =>
    Exceptions?.some(
      ({ Service, Port }) =>
        Port === caller.Port && (Service === caller.Service || caller.PortServices?.includes(Service)),
    )
  // Outside audit mode, a record is from an exception, which someone may have deleted on purpose.
  const open = Audit ? callers.filter((each) => !isExcepted(each)) : []
  const portOf = ({ Service, Port }: OutsideCaller) => `${Service} ${Port}`
  const byPort = Map.groupBy(
    open.filter((each) => each.Origin !== 'joining' && !needsIntention(each)),
    portOf,
  )
  return {
    entries: all.entries.filter(({ entry }) => isInside(entry.Name)),
    denied: [...all.denied.filter(isInbound), ...outbound],
    jwtChanges: all.jwtChanges.filter(isInbound),
    widened: all.widened.filter(isInbound),
    disinherited: all.disinherited.filter(isInbound),
    unused: all.unused.filter(({ DestinationName }) => isInside(DestinationName)),
    allowAll: all.allowAll.filter(({ DestinationName }) => isInside(DestinationName)),
    exceptions: [...byPort.values()].map((same) => ({
      Service: same[0]!.Service,
      Port: same[0]!.Port,
      Addresses: [...new Set(same.map(({ Address }) => Address))].filter(Boolean),
    })),
    unconfirmed: [...byPort.values()]
      .filter((same) => same.every(({ Origin, Connections }) => Origin === 'outside' && Connections === 0))
      .flat(),
    lasting: open.filter(
      (each) => needsIntention(each) && !byPort.has(portOf(each)) && each.LastMs - each.FirstMs > LASTING_MS,
    ),
    elsewhere: remote.filter((each) => each.Origin === 'outside' && !isExcepted(each) && !byPort.has(portOf(each))),
    unexplained: open.filter((each) => !byPort.has(portOf(each)) && !edges.some((edge) => reachesPort(edge, each))),
  }
}
