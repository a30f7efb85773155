/**
 * The types of a route table, which holds the rules of Gateway API routes in a proxy config. route-table.ts builds it.
 */
import type { GatewayBackendTls, GatewayFilters, GatewayRouteMatch, GatewayRule } from '#codec'

/** The routes for one virtual host of a gateway, or for one upstream of a sidecar. */
export interface RouteTable {
  /** The first route that matches wins. A request that matches none gets status 404. */
  readonly Routes: readonly TableRoute[]
  /** The port of a redirect that has neither a port nor a scheme; 0 keeps the port of the Host header. */
  readonly Port: number
  /** Whether clients use TLS, which makes 443 the port that a redirect omits. */
  readonly IsTls: boolean
  /** Whether a request has no timeout unless its rule or its backend's resolver sets one. */
  readonly Untimed: boolean
}

/** One match of a rule. */
export interface TableRoute extends Pick<GatewayRule, 'RequestTimeoutMs' | 'BackendTimeoutMs' | 'Retry'> {
  /** The `ID` of the KubernetesRoute, and the index of the rule in it. */
  readonly Route: string
  readonly Rule: number
  readonly IsGrpc: boolean
  readonly Match: GatewayRouteMatch
  readonly Filters: TableFilters
  /** The backends that have a weight. */
  readonly Backends: readonly TableBackend[]
}

/** The filters of a rule or a backend, with the valid mirrors. */
export interface TableFilters extends Omit<GatewayFilters, 'Mirrors'> {
  readonly Mirrors: readonly (TableTarget & { readonly Percent: number })[]
}

/** Where requests or connections go. */
export interface TableTarget {
  /** The `ID` of an upstream; empty for an invalid backend, whose share of the traffic fails. */
  readonly Upstream: string
  /** TLS to the application, inside the mTLS connection to its sidecar. */
  readonly TLS: GatewayBackendTls | null
}

/** A weighted backend of a rule. */
export interface TableBackend extends TableTarget {
  readonly Weight: number
  readonly Filters: TableFilters
}
