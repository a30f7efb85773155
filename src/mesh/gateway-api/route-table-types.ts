/**
 * The types of a route table, which holds the rules of Gateway API routes in a proxy config. route-table.ts builds it.
 */
import type {
  GatewayBackendTls,
  GatewayExternalAuth,
  GatewayFilters,
  GatewayRouteMatch,
  GatewayRule,
  JwtRequirement,
} from '#codec'

/** The routes for one virtual host of a gateway, or for one upstream of a sidecar. */
export interface RouteTable {
  /** The first route that matches wins. A request that matches none gets status 404. */
  readonly Routes: readonly RouteTableEntry[]
  /** The port to redirect to if a redirect filter sets neither a port nor a scheme. 0 keeps the Host header's port. */
  readonly Port: number
  /** Whether clients connect with TLS. If so, 443 is the default port and is omitted from redirect URLs. */
  readonly IsTls: boolean
  /**
   * Disables the default request timeout. A timeout set by the rule or by the backend's service-resolver still applies.
   */
  readonly Untimed: boolean
}

/** A route table entry: one match of a Gateway API rule, with the rule's filters and backends. */
export interface RouteTableEntry extends Pick<GatewayRule, 'RequestTimeoutMs' | 'BackendTimeoutMs' | 'Retry'> {
  /** The `ID` of the KubernetesRoute, and the index of the rule in it. */
  readonly Route: string
  readonly Rule: number
  readonly IsGrpc: boolean
  readonly Match: GatewayRouteMatch
  readonly Filters: RouteTableFilters
  /** The backends whose weight is above 0. */
  readonly Backends: readonly RouteTableBackend[]
  /** The rule's own JWT requirements and its authorization service. Only a gateway's table has them. */
  readonly JWT?: readonly JwtRequirement[]
  readonly ExternalAuth?: RouteTableExternalAuth
}

/** An authorization service. If its `Upstream` is empty, the rule's requests fail. */
export type RouteTableExternalAuth = RouteTableTarget & GatewayExternalAuth

/** The filters of a rule or a backend. Mirrors with an invalid target are omitted. */
export interface RouteTableFilters extends Omit<GatewayFilters, 'Mirrors'> {
  readonly Mirrors: readonly (RouteTableTarget & { readonly Percent: number })[]
}

/** The destination of a backend or of a request mirror. */
export interface RouteTableTarget {
  /** The `ID` of an upstream; empty for an invalid backend, whose share of the traffic fails. */
  readonly Upstream: string
  /** TLS to the application, inside the mTLS connection to its sidecar. */
  readonly TLS: GatewayBackendTls | null
}

/** A weighted backend of a rule. */
export interface RouteTableBackend extends RouteTableTarget {
  readonly Weight: number
  readonly Filters: RouteTableFilters
}
