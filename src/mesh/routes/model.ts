/**
 * The route model: discovery chains and Gateway API routes compile to these types, with their defaults resolved.
 *
 * The renderer writes Envoy's fields in the order of the model's properties. Reordering the properties in a compiler
 * changes no behaviour, but gives the route configurations new bytes and versions.
 */
import type { GatewayCors, LoadBalancer } from '#codec'
import type { TextMatch } from '../calls/text-match.ts'

/** An HTTP route. In a list of routes, the first one that matches wins. */
export interface ResolvedRoute {
  readonly match: RequestMatch
  readonly branches: readonly RouteBranch[]
  /** Whether any branches with equal actions form a weighted pool. Otherwise they do only if all actions are equal. */
  readonly poolsBranches?: boolean
  /** Whether the hash policies choose among the branches that have equal actions. Every branch then forwards. */
  readonly isHashed?: boolean
}

/** Matches a request that meets all conditions. */
export interface RequestMatch {
  /** `segments` is a prefix of whole path segments: "/shop" matches "/shop/cart" but not "/shopping". */
  readonly path: { readonly type: 'exact' | 'prefix' | 'segments' | 'regex'; readonly value: string }
  readonly ignorePathCase?: boolean
  readonly headers?: readonly ValueMatch[]
  readonly query?: readonly ValueMatch[]
}

/** A condition on a header or a query parameter. */
export interface ValueMatch {
  readonly name: string
  readonly text?: TextMatch
  readonly present?: boolean
  readonly invert?: boolean
}

/** A fraction of a route's requests. The fractions of one route add up to 1. */
export interface RouteBranch {
  readonly fraction: number
  /** The destination, if the action forwards. `weight` is the fraction, scaled to an integer. */
  readonly cluster?: { readonly name: string; readonly weight: number } & HeaderChanges
  readonly action: RouteAction
}

/** The handling of a request. Exactly one of `forward`, `redirect` and `status` is set. */
export interface RouteAction extends HeaderChanges {
  readonly cors?: GatewayCors
  readonly forward?: ForwardingPolicy
  readonly redirect?: RouteRedirect
  readonly status?: number
}

/** Changes to headers. The proxy removes headers before it adds any. */
export interface HeaderChanges {
  readonly addToRequest?: readonly AddedHeader[]
  readonly removeFromRequest?: readonly string[] | null
  readonly addToResponse?: readonly AddedHeader[]
  readonly removeFromResponse?: readonly string[] | null
}

/** A header to append or overwrite. The value is a format string, in which `%%` is a literal `%`. */
export type AddedHeader = { readonly name: string; readonly value: string; readonly append: boolean }

/** The settings of a forwarded request. A timeout of 0 is disabled; an absent timeout is left to the proxy. */
export interface ForwardingPolicy {
  readonly hostRewrite?: string
  readonly pathRewrite?: PathRewrite
  readonly timeoutMs?: number
  readonly idleTimeoutMs?: number
  readonly retry?: RetryPolicy
  readonly hashPolicies?: LoadBalancer['HashPolicies']
  readonly mirrors?: readonly { readonly cluster: string; readonly percent: number }[]
}

/**
 * Replaces the `full` path or the matched `prefix` with `value`, and keeps the query. A `directory` ends in a slash, so
 * it also replaces a slash that follows the prefix.
 */
export type PathRewrite =
  | { readonly type: 'full' | 'prefix'; readonly value: string }
  | { readonly type: 'directory'; readonly value: string; readonly prefix: string }

/** The failures after which a request is retried, and the limits on retries. */
export interface RetryPolicy {
  /** Values of a service-router's `RetryOn`, separated by commas. */
  readonly conditions: string
  readonly prefersOtherInstance: boolean
  /** The number of attempts after which a request moves on to the next zone or failover target. */
  readonly attemptsPerPriority?: number
  readonly retries?: number
  readonly statusCodes?: readonly number[] | null
  readonly perTryTimeoutMs?: number
  /** The average wait before the first retry. */
  readonly backoffMs?: number
}

/** A redirect. An absent part of the URL, or port 0, keeps that part of the request's URL. */
export interface RouteRedirect {
  readonly scheme?: string
  readonly host?: string
  readonly path?: PathRewrite
  readonly status: number
  readonly port: number
  /** Whether `port` is the scheme's default, which `Location` should omit. */
  readonly isDefaultPort: boolean
}
