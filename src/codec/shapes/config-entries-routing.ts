/**
 * Config entry schemas for traffic management: service-router, service-splitter and service-resolver.
 */
import { pointer } from '../schema/schema.ts'
import { commonTrailingEntryFields, FailoverPolicy, PrioritizeByLocality } from './config-entries-defaults.ts'
import {
  constant,
  duration,
  durationNumber,
  float32,
  lenientBool,
  lenientUint,
  list,
  map,
  omit,
  record,
  text,
} from './config-entry-fields.ts'

/** Headers to add, set or remove on a request or response. */
export const HeaderModifiers = record('HTTPHeaderModifiers', {
  Add: omit(map(text)),
  Set: omit(map(text)),
  Remove: omit(list(text)),
})
export type HeaderModifiers = ReturnType<typeof HeaderModifiers.of>

const MatchHeader = record('ServiceRouteHTTPMatchHeader', {
  Name: text,
  Present: omit(lenientBool),
  Exact: omit(text),
  Prefix: omit(text),
  Suffix: omit(text),
  Regex: omit(text),
  Invert: omit(lenientBool),
})
const MatchQuery = record('ServiceRouteHTTPMatchQueryParam', {
  Name: text,
  Present: omit(lenientBool),
  Exact: omit(text),
  Regex: omit(text),
})
/** Selects the HTTP requests that a route applies to. All conditions that are set must match. */
export const RouteHttpMatch = record('ServiceRouteHTTPMatch', {
  PathExact: omit(text),
  PathPrefix: omit(text),
  PathRegex: omit(text),
  CaseInsensitive: omit(lenientBool),
  Header: omit(list(MatchHeader)),
  QueryParam: omit(list(MatchQuery)),
  Methods: omit(list(text)),
})
export type RouteHttpMatch = ReturnType<typeof RouteHttpMatch.of>
export const RouteMatch = record('ServiceRouteMatch', { HTTP: omit(pointer(RouteHttpMatch)) })
/** A route's destination, with its timeouts, retries and header changes. */
export const RouteDestination = record('ServiceRouteDestination', {
  RequestTimeout: duration,
  IdleTimeout: duration,
  Service: omit(text),
  ServiceSubset: omit(text),
  Namespace: omit(text),
  Partition: omit(text),
  PrefixRewrite: omit(text),
  NumRetries: omit(lenientUint),
  RetryOnConnectFailure: omit(lenientBool),
  RetryOn: omit(list(text)),
  RetryOnStatusCodes: omit(list(lenientUint)),
  RequestHeaders: omit(pointer(HeaderModifiers)),
  ResponseHeaders: omit(pointer(HeaderModifiers)),
})
export type RouteDestination = ReturnType<typeof RouteDestination.of>
/** One route of a service-router. The first matching route wins. */
export const ServiceRoute = record('ServiceRoute', {
  Match: omit(pointer(RouteMatch)),
  Destination: omit(pointer(RouteDestination)),
})
export type ServiceRoute = ReturnType<typeof ServiceRoute.of>

/** The `service-router` entry: routes HTTP requests to services by path, header, query or method. */
export const ServiceRouter = record('ServiceRouterConfigEntry', {
  Kind: constant('service-router'),
  Name: text,
  Routes: list(ServiceRoute),
  ...commonTrailingEntryFields,
})
export type ServiceRouter = ReturnType<typeof ServiceRouter.of>

/** A percentage of requests and its destination. */
export const ServiceSplit = record('ServiceSplit', {
  Weight: float32,
  Service: omit(text),
  ServiceSubset: omit(text),
  Namespace: omit(text),
  Partition: omit(text),
  RequestHeaders: omit(pointer(HeaderModifiers)),
  ResponseHeaders: omit(pointer(HeaderModifiers)),
})
export type ServiceSplit = ReturnType<typeof ServiceSplit.of>
/** The `service-splitter` entry: splits a service's traffic between services or subsets. */
export const ServiceSplitter = record('ServiceSplitterConfigEntry', {
  Kind: constant('service-splitter'),
  Name: text,
  Splits: list(ServiceSplit),
  ...commonTrailingEntryFields,
})
export type ServiceSplitter = ReturnType<typeof ServiceSplitter.of>

/** A named subset of a service's instances, selected by a filter. */
export const ResolverSubset = record('ServiceResolverSubset', { Filter: omit(text), OnlyPassing: omit(lenientBool) })
export type ResolverSubset = ReturnType<typeof ResolverSubset.of>
/** Redirects calls to another service, subset or datacenter. */
export const ResolverRedirect = record('ServiceResolverRedirect', {
  Service: omit(text),
  ServiceSubset: omit(text),
  Namespace: omit(text),
  Partition: omit(text),
  Datacenter: omit(text),
  Peer: omit(text),
  SamenessGroup: omit(text),
})
export type ResolverRedirect = ReturnType<typeof ResolverRedirect.of>
/** One failover target. Empty fields default to the original service's values. */
export const FailoverTarget = record('ServiceResolverFailoverTarget', {
  Service: omit(text),
  ServiceSubset: omit(text),
  Partition: omit(text),
  Namespace: omit(text),
  Datacenter: omit(text),
  Peer: omit(text),
})
export type FailoverTarget = ReturnType<typeof FailoverTarget.of>
/** Failover settings, used when a service or subset has no healthy instance. */
export const ResolverFailover = record('ServiceResolverFailover', {
  Service: omit(text),
  ServiceSubset: omit(text),
  Namespace: omit(text),
  Datacenters: omit(list(text)),
  Targets: omit(list(FailoverTarget)),
  Policy: omit(pointer(FailoverPolicy)),
  SamenessGroup: omit(text),
})
export type ResolverFailover = ReturnType<typeof ResolverFailover.of>

const HashPolicy = record('HashPolicy', {
  Field: omit(text),
  FieldValue: omit(text),
  CookieConfig: omit(
    pointer(record('CookieConfig', { Session: omit(lenientBool), TTL: omit(durationNumber), Path: omit(text) })),
  ),
  SourceIP: omit(lenientBool),
  Terminal: omit(lenientBool),
})
/** The load-balancing policy across a service's instances. */
export const LoadBalancer = record('LoadBalancer', {
  Policy: omit(text),
  RingHashConfig: omit(
    pointer(record('RingHashConfig', { MinimumRingSize: omit(lenientUint), MaximumRingSize: omit(lenientUint) })),
  ),
  LeastRequestConfig: omit(pointer(record('LeastRequestConfig', { ChoiceCount: omit(lenientUint) }))),
  HashPolicies: omit(list(HashPolicy)),
})
export type LoadBalancer = ReturnType<typeof LoadBalancer.of>

/** The `service-resolver` entry: the instances that a service name resolves to, and their failover. */
export const ServiceResolver = record('ServiceResolverConfigEntry', {
  ConnectTimeout: duration,
  RequestTimeout: duration,
  Kind: constant('service-resolver'),
  Name: text,
  DefaultSubset: omit(text),
  Subsets: omit(map(ResolverSubset)),
  Redirect: omit(pointer(ResolverRedirect)),
  Failover: omit(map(ResolverFailover)),
  PrioritizeByLocality: omit(pointer(PrioritizeByLocality)),
  LoadBalancer: omit(pointer(LoadBalancer)),
  ...commonTrailingEntryFields,
})
export type ServiceResolver = ReturnType<typeof ServiceResolver.of>
