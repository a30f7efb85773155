/**
 * Config entry schemas for traffic management: service-router, service-splitter and service-resolver.
 */
import { pointer, wireOmitEmpty } from '../schema/schema.ts'
import { commonConfigEntryFields, FailoverPolicy, PrioritizeByLocality } from './config-entries-defaults.ts'
import {
  constant,
  duration,
  float32,
  lenientBool,
  lenientStruct,
  lenientUint,
  list,
  map,
  numericDurationNs,
  omitEmpty,
  text,
} from './config-entry-fields.ts'

/** Headers to add, set or remove on a request or response. */
export const HeaderModifiers = lenientStruct('HTTPHeaderModifiers', {
  Add: omitEmpty(map(text)),
  Set: omitEmpty(map(text)),
  Remove: omitEmpty(list(text)),
})
export type HeaderModifiers = ReturnType<typeof HeaderModifiers.of>

const MatchHeader = lenientStruct('ServiceRouteHTTPMatchHeader', {
  Name: text,
  Present: omitEmpty(lenientBool),
  Exact: omitEmpty(text),
  Prefix: omitEmpty(text),
  Suffix: omitEmpty(text),
  Regex: omitEmpty(text),
  Invert: omitEmpty(lenientBool),
})
const MatchQuery = lenientStruct('ServiceRouteHTTPMatchQueryParam', {
  Name: text,
  Present: omitEmpty(lenientBool),
  Exact: omitEmpty(text),
  Regex: omitEmpty(text),
})
/** Selects the HTTP requests that a route applies to. All conditions that are set must match. */
export const RouteHttpMatch = lenientStruct('ServiceRouteHTTPMatch', {
  PathExact: omitEmpty(text),
  PathPrefix: omitEmpty(text),
  PathRegex: omitEmpty(text),
  CaseInsensitive: omitEmpty(lenientBool),
  Header: omitEmpty(list(MatchHeader)),
  QueryParam: omitEmpty(list(MatchQuery)),
  Methods: omitEmpty(list(text)),
})
export type RouteHttpMatch = ReturnType<typeof RouteHttpMatch.of>
export const RouteMatch = lenientStruct('ServiceRouteMatch', { HTTP: omitEmpty(pointer(RouteHttpMatch)) })
/** A route's destination, with its timeouts, retries and header changes. */
export const RouteDestination = lenientStruct('ServiceRouteDestination', {
  RequestTimeout: duration,
  IdleTimeout: duration,
  Service: omitEmpty(text),
  ServiceSubset: omitEmpty(text),
  Namespace: omitEmpty(text),
  Partition: omitEmpty(text),
  PrefixRewrite: omitEmpty(text),
  NumRetries: omitEmpty(lenientUint),
  RetryOnConnectFailure: omitEmpty(lenientBool),
  RetryOn: omitEmpty(list(text)),
  RetryOnStatusCodes: omitEmpty(list(lenientUint)),
  RequestHeaders: omitEmpty(pointer(HeaderModifiers)),
  ResponseHeaders: omitEmpty(pointer(HeaderModifiers)),
})
export type RouteDestination = ReturnType<typeof RouteDestination.of>
/** One route of a service-router. The first matching route wins. */
export const ServiceRoute = lenientStruct('ServiceRoute', {
  Match: omitEmpty(pointer(RouteMatch)),
  Destination: omitEmpty(pointer(RouteDestination)),
})
export type ServiceRoute = ReturnType<typeof ServiceRoute.of>

/** The `service-router` entry: routes HTTP requests to services by path, header, query or method. */
export const ServiceRouter = lenientStruct('ServiceRouterConfigEntry', {
  Kind: constant('service-router'),
  Name: text,
  Routes: list(ServiceRoute),
  ...commonConfigEntryFields,
})
export type ServiceRouter = ReturnType<typeof ServiceRouter.of>

/** A percentage of requests and its destination. */
export const ServiceSplit = lenientStruct('ServiceSplit', {
  Weight: float32,
  Service: omitEmpty(text),
  ServiceSubset: omitEmpty(text),
  Namespace: omitEmpty(text),
  Partition: omitEmpty(text),
  RequestHeaders: omitEmpty(pointer(HeaderModifiers)),
  ResponseHeaders: omitEmpty(pointer(HeaderModifiers)),
})
export type ServiceSplit = ReturnType<typeof ServiceSplit.of>
/** The `service-splitter` entry: splits a service's traffic between services or subsets. */
export const ServiceSplitter = lenientStruct('ServiceSplitterConfigEntry', {
  Kind: constant('service-splitter'),
  Name: text,
  Splits: list(ServiceSplit),
  ...commonConfigEntryFields,
})
export type ServiceSplitter = ReturnType<typeof ServiceSplitter.of>

/** A named subset of a service's instances, selected by a filter. */
export const ResolverSubset = lenientStruct('ServiceResolverSubset', {
  Filter: omitEmpty(text),
  OnlyPassing: omitEmpty(lenientBool),
})
export type ResolverSubset = ReturnType<typeof ResolverSubset.of>
/** Redirects calls to another service, subset or datacenter. */
export const ResolverRedirect = lenientStruct('ServiceResolverRedirect', {
  Service: omitEmpty(text),
  ServiceSubset: omitEmpty(text),
  Namespace: omitEmpty(text),
  Partition: omitEmpty(text),
  Datacenter: omitEmpty(text),
  Peer: omitEmpty(text),
  SamenessGroup: omitEmpty(text),
})
export type ResolverRedirect = ReturnType<typeof ResolverRedirect.of>
/** One failover target. Empty fields default to the original service's values. */
export const FailoverTarget = lenientStruct('ServiceResolverFailoverTarget', {
  Service: omitEmpty(text),
  ServiceSubset: omitEmpty(text),
  Partition: omitEmpty(text),
  Namespace: omitEmpty(text),
  Datacenter: omitEmpty(text),
  Peer: omitEmpty(text),
})
export type FailoverTarget = ReturnType<typeof FailoverTarget.of>
/** Failover settings, used when a service or subset has no healthy instance. */
export const ResolverFailover = lenientStruct('ServiceResolverFailover', {
  Service: omitEmpty(text),
  ServiceSubset: omitEmpty(text),
  Namespace: omitEmpty(text),
  Datacenters: omitEmpty(list(text)),
  Targets: omitEmpty(list(FailoverTarget)),
  Policy: omitEmpty(pointer(FailoverPolicy)),
  SamenessGroup: omitEmpty(text),
})
export type ResolverFailover = ReturnType<typeof ResolverFailover.of>

const HashPolicy = lenientStruct('HashPolicy', {
  Field: omitEmpty(text),
  FieldValue: omitEmpty(text),
  CookieConfig: omitEmpty(
    pointer(
      lenientStruct('CookieConfig', {
        Session: omitEmpty(lenientBool),
        TTL: omitEmpty(numericDurationNs),
        Path: omitEmpty(text),
      }),
    ),
  ),
  SourceIP: omitEmpty(lenientBool),
  Terminal: omitEmpty(lenientBool),
})
/** Hanse extension: a new instance's share of the calls grows over `Window`. */
const SlowStart = lenientStruct('SlowStart', { Window: duration, MinWeightPercent: omitEmpty(lenientUint) })
/** The load-balancing policy across a service's instances. */
export const LoadBalancer = lenientStruct('LoadBalancer', {
  Policy: omitEmpty(text),
  RingHashConfig: omitEmpty(
    pointer(
      lenientStruct('RingHashConfig', {
        MinimumRingSize: omitEmpty(lenientUint),
        MaximumRingSize: omitEmpty(lenientUint),
      }),
    ),
  ),
  LeastRequestConfig: omitEmpty(pointer(lenientStruct('LeastRequestConfig', { ChoiceCount: omitEmpty(lenientUint) }))),
  HashPolicies: omitEmpty(list(HashPolicy)),
  SlowStart: wireOmitEmpty(omitEmpty(pointer(SlowStart))),
})
export type LoadBalancer = ReturnType<typeof LoadBalancer.of>

/** The `service-resolver` entry: the instances that a service name resolves to, and their failover. */
export const ServiceResolver = lenientStruct('ServiceResolverConfigEntry', {
  ConnectTimeout: duration,
  RequestTimeout: duration,
  Kind: constant('service-resolver'),
  Name: text,
  DefaultSubset: omitEmpty(text),
  Subsets: omitEmpty(map(ResolverSubset)),
  Redirect: omitEmpty(pointer(ResolverRedirect)),
  Failover: omitEmpty(map(ResolverFailover)),
  PrioritizeByLocality: omitEmpty(pointer(PrioritizeByLocality)),
  LoadBalancer: omitEmpty(pointer(LoadBalancer)),
  ...commonConfigEntryFields,
})
export type ServiceResolver = ReturnType<typeof ServiceResolver.of>
