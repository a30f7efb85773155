/**
 * Hanse extension: the RPC messages with which servers answer a query for observed traffic together.
 */
import { bool, list, string, struct, uint } from '../schema/schema.ts'
import { EdgeTally } from './traffic.ts'

/** An end of an edge matches if it matches every field that is not empty. */
const filter = { Service: string, Namespace: string, InDatacenter: string }

/** A client's query. `EndMs` is 0 for the present. */
export const TrafficRequest = struct('TrafficRequest', {
  Token: string,
  ...filter,
  WindowMs: uint,
  EndMs: uint,
  /** Whether a summary sums its edges for each pair of datacenters. */
  IsGroupedByDatacenter: bool,
})
export type TrafficRequest = ReturnType<typeof TrafficRequest.of>

/** Asks a datacenter, or one of its servers, for its part of a query. */
export const TrafficPartRequest = struct('TrafficPartRequest', {
  Token: string,
  ...filter,
  /** The ascending boundaries of the steps. A summary has one step. */
  BoundsMs: list(uint),
  MaxTallies: uint,
})
export type TrafficPartRequest = ReturnType<typeof TrafficPartRequest.of>

/** The number of a service's registered proxies that report to one server. */
export const ReportingService = struct('ReportingService', { Service: string, Proxies: uint })
export type ReportingService = ReturnType<typeof ReportingService.of>

/** What one server knows, as far as the token may see it. */
export const ServerTrafficPart = struct('ServerTrafficPart', {
  IsDisabled: bool,
  SinceMs: uint,
  Reporting: list(ReportingService),
  Tallies: list(EdgeTally),
  IsTruncated: bool,
})
export type ServerTrafficPart = ReturnType<typeof ServerTrafficPart.of>

/** What a datacenter's servers know together. Most fields are those of `TrafficCoverage`. */
export const DatacenterTrafficPart = struct('DatacenterTrafficPart', {
  /** `ok`, `partial` or `disabled`. */
  Status: string,
  Detail: string,
  SinceMs: uint,
  /** When the first of its servers began to collect. It knows no earlier traffic. */
  FirstSinceMs: uint,
  Proxies: uint,
  SilentServices: list(string),
  IsTruncated: bool,
  AllowsWithoutIntention: bool,
  IsFiltered: bool,
  /** Whether the datacenter applied the anonymous token. */
  IsAnonymous: bool,
  Tallies: list(EdgeTally),
})
export type DatacenterTrafficPart = ReturnType<typeof DatacenterTrafficPart.of>
