/**
 * The query about a call and the facts gathered for it. The diagnosis depends only on these values.
 */
import type {
  CheckServiceNode,
  CompiledDiscoveryChain,
  DiscoveryTarget,
  IndexedCARoots,
  Intention,
  ProxiesReply,
} from '#codec'
import type { CallRequest } from '#mesh'

/** A query's result, or its error. */
export type Asked<T> =
  | {
      readonly value: T
      /** Whether ACLs may have filtered the result, so that missing items may still exist. */
      readonly isPartial: boolean
    }
  | {
      /** The query's error. */
      readonly error: Error
      /** Whether the datacenter is unknown. */
      readonly isNowhere: boolean
    }

/** A failed query. */
export type Refused = Extract<Asked<unknown>, { readonly error: Error }>

/** Returns a query's value, or the fallback if it failed. */
export function answerOr<T>(asked: Asked<T>, otherwise: T): T {
  return 'value' in asked ? asked.value : otherwise
}

/** The call between two services that is being diagnosed. */
export interface CallQuestion {
  readonly source: string
  readonly destination: string
  /** The caller's datacenter. */
  readonly datacenter: string
  /** The expected datacenter of the destination; empty to use whatever the caller's upstream resolves to. */
  readonly target: string
  /** Used for HTTP services. */
  readonly request: CallRequest
}

/** A service in one datacenter. */
export interface ServiceFacts {
  readonly name: string
  readonly datacenter: string
  readonly instances: Asked<readonly CheckServiceNode[]>
  /** The service's mesh endpoints: sidecars, connect-native instances or terminating gateways. */
  readonly speakers: Asked<readonly CheckServiceNode[]>
  readonly proxies: Asked<ProxiesReply>
}

/** Mesh gateways by datacenter. */
export type GatewaysByDatacenter = Readonly<Record<string, readonly CheckServiceNode[] | null>>

/** One discovery chain target that the call may reach. */
export interface TargetFacts {
  readonly target: DiscoveryTarget
  readonly service: ServiceFacts
  /** The instances that match the target's subset. */
  readonly chosen: Asked<readonly CheckServiceNode[]>
  readonly authority: Asked<IndexedCARoots>
  /** The mesh gateways as seen from the target's datacenter. */
  readonly gateways: Asked<GatewaysByDatacenter>
  /** The destination's intentions, as its datacenter enforces them. */
  readonly intentions: Asked<readonly Intention[]>
  /** The result of that datacenter's intention check for the caller. */
  readonly isAllowed: Asked<boolean>
}

/** One cluster that the call may be routed to, with its targets in failover order. */
export interface WayFacts {
  readonly cluster: string
  readonly targets: readonly TargetFacts[]
}

/** All facts about a call. */
export interface CallFacts {
  readonly question: CallQuestion
  readonly nowMs: number
  /** Whether a call is allowed if no intention matches. */
  readonly allowsWithoutIntention: boolean
  readonly caller: ServiceFacts
  /** The ID of the caller's upstream, such as `api?dc=dc2`. */
  readonly upstreamId: string
  readonly authority: Asked<IndexedCARoots>
  readonly chain: Asked<CompiledDiscoveryChain>
  readonly ways: readonly WayFacts[]
  /** The mesh gateways as seen from the caller's datacenter. */
  readonly gateways: Asked<GatewaysByDatacenter>
  /** The errors that servers in the caller's datacenter got when dialing gateways, by "host:port". */
  readonly deadGateways: Readonly<Record<string, string>>
}
