/**
 * Types for diagnosing a service-to-service call: which call to diagnose, and the facts gathered about it. The
 * diagnosis depends only on these values.
 */
import type { FederationStatus } from '#client'
import type {
  CheckServiceNode,
  CompiledDiscoveryChain,
  DiscoveryTarget,
  EffectiveEntry,
  IndexedCARoots,
  Intention,
  IntentionBlock,
  KubernetesService,
  LoadBalancer,
  PortProtocol,
  ProxiesReply,
  TrafficSummary,
} from '#codec'
import type { MatchableRequest, TunnelTopology } from '#mesh'
import type { DestinationFacts, OutsideAddress } from './egress/egress-facts.ts'
import type { PortRoutes, RouteMatchResult } from './routes/route-facts.ts'

/** A query's result, or its error. */
export type FetchResult<T> =
  | {
      readonly value: T
      /** Whether ACLs may have filtered the result, in which case an item that is not listed may still exist. */
      readonly isPartial: boolean
    }
  | {
      /** The query's error. */
      readonly error: Error
      /** Whether the query failed because the datacenter is unknown. */
      readonly isUnknownDatacenter: boolean
      /** Where to ask instead, if the datacenter refused because the token is local to another. */
      readonly hint?: string | undefined
    }

/** A failed query. */
export type FetchFailure = Extract<FetchResult<unknown>, { readonly error: Error }>

/** Returns a query's value, or `otherwise` if the query failed. */
export function fetchedValueOr<T>(result: FetchResult<T>, otherwise: T): T {
  return 'value' in result ? result.value : otherwise
}

/** The call between two services that is being diagnosed. */
export interface CallDiagnosisQuery {
  readonly source: string
  readonly destination: string
  /** The source service's datacenter. */
  readonly datacenter: string
  /** The source's Kubernetes cluster. If empty, pickSidecar() chooses. */
  readonly cluster: string
  /**
   * The expected datacenter of the destination. If empty, the datacenter that the source service's upstream resolves to
   * is used.
   */
  readonly target: string
  /** Set if the destination is a service of this cluster peer. */
  readonly peer?: string
  /** The dialed port of the destination's Kubernetes Service; 0 for the main port. */
  readonly port: number
  /** The HTTP request to diagnose. Used only if the destination is an HTTP service. */
  readonly request: MatchableRequest
}

/** The data that was fetched about one service in one datacenter. */
export interface ServiceFacts {
  readonly name: string
  readonly datacenter: string
  readonly instances: FetchResult<readonly CheckServiceNode[]>
  /** The service's mesh endpoints: sidecars, connect-native instances or terminating gateways. */
  readonly meshEndpoints: FetchResult<readonly CheckServiceNode[]>
  readonly proxies: FetchResult<ProxiesReply>
}

/** The settings that compete for the protocol of a service's ports. Each is empty if it is unset or unreadable. */
export interface ProtocolFacts {
  readonly ofService: string
  readonly ofMesh: string
  /** The ports of the service's Kubernetes Services. */
  readonly ports: readonly PortProtocol[]
}

/** The protocol that the caller's sidecar expects from the application. */
export interface CallerProtocol {
  readonly protocol: string
  /** Set if the Service's port decides the protocol, rather than a config entry or the upstream. */
  readonly port?: PortProtocol
}

/** Mesh gateways by datacenter. */
export type GatewaysByDatacenter = Readonly<Record<string, readonly CheckServiceNode[] | null>>

/** One discovery chain target that the call may reach. */
export interface TargetFacts {
  readonly target: DiscoveryTarget
  readonly service: ServiceFacts
  readonly ports: ProtocolFacts
  /** The instances that match the target's subset. */
  readonly chosen: FetchResult<readonly CheckServiceNode[]>
  readonly authority: FetchResult<IndexedCARoots>
  /** The mesh gateways as seen from the target's datacenter. */
  readonly gateways: FetchResult<GatewaysByDatacenter>
  /** The destination's intentions, as enforced in the target's datacenter. */
  readonly intentions: FetchResult<readonly Intention[]>
  /** The result of the intention check for the source service, in the target's datacenter. */
  readonly isAllowed: FetchResult<boolean>
  /** Like `isAllowed`, but L7 permissions count as an allow. Consul repeats `isAllowed`. */
  readonly allowsSomeRequests?: FetchResult<boolean>
  /** The block that denies the call. */
  readonly block?: IntentionBlock | undefined
  /** The service's entry of intentions in the target's datacenter, with its origin. */
  readonly intentionsEntry?: EffectiveEntry | undefined
  /** When a proxy of the service last denied a request because it had no keys for its JWT. */
  readonly lackedKeysAt?: string | undefined
  /** The service's service-defaults in the target's datacenter. */
  readonly defaults?: EffectiveEntry | undefined
  /** The load balancer of the service's resolver in the caller's datacenter. */
  readonly balancer?: LoadBalancer | null | undefined
  /** Set if the Services' session affinity could override that load balancer. */
  readonly kubernetesServices?: readonly KubernetesService[] | undefined
  /** For a subset, the caller's datacenter, if that has its own resolver for the service. */
  readonly ownResolverIn?: string | undefined
}

/** One cluster that the call may be routed to, with its targets in failover order. */
export interface ClusterFacts {
  readonly cluster: string
  /** The configured fraction of the calls, from 0 to 1. */
  readonly share: number
  /** The index of the Gateway API route's backend, or 0. Clusters with the same one are the legs of one splitter. */
  readonly backend: number
  /** Without the targets in cluster peers, which `status` describes. */
  readonly targets: readonly TargetFacts[]
  readonly allTargets: readonly DiscoveryTarget[]
}

/** An entry that comes from another cluster or datacenter. */
export interface ForeignEntry {
  /** As `kind/name`. */
  readonly Entry: string
  /** The datacenter that applies the entry. */
  readonly Datacenter: string
  /** Where the entry was written, as in "a Kubernetes resource in dc1". */
  readonly From: string
  /** How to override the entry, as an imperative. */
  readonly Override: string
}

/** All data that was fetched to diagnose a service-to-service call. */
export interface CallFacts {
  readonly question: CallDiagnosisQuery
  readonly nowMs: number
  /** Whether a call is allowed if no intention matches. */
  readonly allowsWithoutIntention: boolean
  readonly caller: ServiceFacts
  /** Set if the call goes to a Destination, through a terminating gateway. */
  readonly external: DestinationFacts | undefined
  /** Set if the call goes to an address that no Destination routes. */
  readonly outside: OutsideAddress | undefined
  /** The ID of the source service's upstream, such as `api?dc=dc2`. */
  readonly upstreamId: string
  /** The datacenter that the upstream names, before any redirect or failover. */
  readonly upstreamDatacenter: string
  readonly ports: ProtocolFacts
  readonly protocol: CallerProtocol
  /** What the destination's sidecars passed to their applications, in the first of `TRAFFIC_PERIODS`. */
  readonly received: FetchResult<TrafficSummary>
  /** The source's traffic in each of `TRAFFIC_PERIODS`. */
  readonly traffic: readonly FetchResult<TrafficSummary>[]
  readonly authority: FetchResult<IndexedCARoots>
  readonly chain: FetchResult<CompiledDiscoveryChain>
  /** The destination's ports that have Gateway API routes for the source. */
  readonly routedPorts: readonly PortRoutes[]
  /** Set if routes may apply to the call, but could not be read. */
  readonly unreadableRoutes: string | undefined
  /**
   * Set if Gateway API routes apply to the call. `clusters` then lists the clusters of the matching rule's backends.
   */
  readonly routed: RouteMatchResult | undefined
  /**
   * Whether intentions allow the source to call the parent Service of the Gateway API routes. If not, the source's
   * sidecar does not receive the routes. Set only if routes or a redirect to a peer apply, and the source has no
   * explicit upstream for the Service.
   */
  readonly mayCallParent: FetchResult<boolean> | undefined
  /** The source's service-defaults, if it is an ingress or API gateway. */
  readonly gatewayDefaults?: EffectiveEntry | undefined
  readonly clusters: readonly ClusterFacts[]
  readonly foreign: readonly ForeignEntry[]
  /** The mesh gateways as seen from the source service's datacenter. */
  readonly gateways: FetchResult<GatewaysByDatacenter>
  /** The hubs and outbound-only datacenters among those gateways. */
  readonly topology: TunnelTopology
  /** The federation as seen from the source service's datacenter. */
  readonly status: FetchResult<FederationStatus>
  /** The federation as seen from the hub. Set only if a target is in an outbound-only datacenter. */
  readonly hubStatus: FetchResult<FederationStatus> | undefined
}

/** What decides whether the calls of a datacenter reach another one. */
export interface PathFacts extends Pick<CallFacts, 'gateways' | 'topology' | 'status' | 'hubStatus'> {
  readonly question: Pick<CallDiagnosisQuery, 'datacenter'>
}

/** What decides whether a target has an instance that receives calls. */
export interface TargetHealthFacts extends Pick<TargetFacts, 'target' | 'chosen' | 'ownResolverIn'> {
  readonly service: Omit<ServiceFacts, 'proxies'>
}
