/**
 * Hanse extension: the RPC messages for traffic queries. A query fans out to all servers, and their partial results are
 * merged.
 */
import { bool, list, string, struct, uint } from '../schema/schema.ts'
import { OutsideCaller } from './namespace-policy.ts'
import { EgressCall, RateLimitRecord, TrafficEdgeCounters } from './traffic.ts'

/**
 * The filter fields of a traffic query. A source or destination service matches if it satisfies every non-empty field.
 */
const filter = { Service: string, Namespace: string, InDatacenter: string }

/** The calls that instances received, if the request has `WantsInstances`. */
const instances = {
  /** `Source` names the instance, and `Destination` its service. */
  Instances: list(TrafficEdgeCounters),
  /** False at a limit. */
  HasAllInstances: bool,
}

/** The calls that left the mesh, if the request has `WantsEgress`. */
const egress = { Egress: list(EgressCall), IsEgressTruncated: bool }

/** A client's query for the traffic in a time window. An `EndMs` of 0 means that the window ends now. */
export const TrafficQueryRequest = struct('TrafficRequest', {
  Token: string,
  ...filter,
  WindowMs: uint,
  EndMs: uint,
  /** Whether to aggregate traffic by source and destination datacenter instead of by service. */
  IsGroupedByDatacenter: bool,
  WantsInstances: bool,
})
export type TrafficQueryRequest = ReturnType<typeof TrafficQueryRequest.of>

/** Requests the partial result of a traffic query from one datacenter or one server. */
export const TrafficSubqueryRequest = struct('TrafficPartRequest', {
  Token: string,
  ...filter,
  /**
   * The timestamps that divide the query window into intervals (steps), in ascending order. A summary query has a
   * single interval.
   */
  BoundsMs: list(uint),
  MaxTallies: uint,
  WantsInstances: bool,
  /** Requests a server's reached limits instead of its traffic. */
  WantsReachedLimits: bool,
  /** Only a summary query wants these three kinds of records. */
  WantsOutsideCallers: bool,
  WantsEgress: bool,
  WantsRateLimited: bool,
})
export type TrafficSubqueryRequest = ReturnType<typeof TrafficSubqueryRequest.of>

/** The number of a service's registered proxies that report to one server. */
export const ReportingProxyCount = struct('ReportingService', { Service: string, Proxies: uint })
export type ReportingProxyCount = ReturnType<typeof ReportingProxyCount.of>

/** A limit that a service's proxies of one kind have recently reached. */
export const ReachedLimit = struct('ReachedLimit', {
  Service: string,
  Kind: string,
  Limit: string,
  Upstream: string,
  Count: uint,
  LastMs: uint,
})
export type ReachedLimit = ReturnType<typeof ReachedLimit.of>

/** One server's partial result for a traffic query, filtered by the request's ACL token. */
export const ServerTrafficResult = struct('ServerTrafficPart', {
  IsDisabled: bool,
  SinceMs: uint,
  ...instances,
  Reporting: list(ReportingProxyCount),
  ReachedLimits: list(ReachedLimit),
  Tallies: list(TrafficEdgeCounters),
  OutsideCallers: list(OutsideCaller),
  RateLimited: list(RateLimitRecord),
  ...egress,
  IsTruncated: bool,
})
export type ServerTrafficResult = ReturnType<typeof ServerTrafficResult.of>

/**
 * One datacenter's partial result for a traffic query, merged from all its servers. Most fields are documented in
 * `TrafficCoverage`.
 */
export const DatacenterTrafficResult = struct('DatacenterTrafficPart', {
  /** `ok`, `partial` or `disabled`. */
  Status: string,
  Detail: string,
  SinceMs: uint,
  /**
   * The earliest time at which any of the datacenter's servers began collecting. There is no traffic data before this
   * time.
   */
  FirstSinceMs: uint,
  Proxies: uint,
  ...instances,
  SilentServices: list(string),
  IsTruncated: bool,
  AllowsWithoutIntention: bool,
  IsFiltered: bool,
  /** Whether the datacenter evaluated the query with the anonymous token's permissions. */
  IsAnonymous: bool,
  Tallies: list(TrafficEdgeCounters),
  OutsideCallers: list(OutsideCaller),
  RateLimited: list(RateLimitRecord),
  ...egress,
})
export type DatacenterTrafficResult = ReturnType<typeof DatacenterTrafficResult.of>
