/**
 * Schemas of usage reports: a datacenter's node, service and instance counts.
 */
import { bool, int, map, string, struct } from '../schema/schema.ts'
import { QuerySource, queryMeta, queryOptions } from './common.ts'

/** Queries a datacenter's usage. With `Global`, the agent queries every datacenter. */
export const OperatorUsageRequest = struct('OperatorUsageRequest', {
  Datacenter: string,
  Global: bool,
  NodeMetaFilters: map(string),
  PeerName: string,
  Source: QuerySource,
  ...queryOptions,
})
export type OperatorUsageRequest = ReturnType<typeof OperatorUsageRequest.of>

/** The counts for one datacenter. Billable instances are user services, excluding proxies and gateways. */
export const ServiceUsage = struct('ServiceUsage', {
  Services: int,
  ServiceInstances: int,
  /**
   * Instance counts by service kind, such as "connect-proxy" or "mesh-gateway". Services that need no proxy are counted
   * under "connect-native".
   */
  ConnectServiceInstances: map(int),
  BillableServiceInstances: int,
  Nodes: int,
})
export type ServiceUsage = ReturnType<typeof ServiceUsage.of>

/** Response with the usage of each queried datacenter, by name. */
export const Usage = struct('Usage', { Usage: map(ServiceUsage), ...queryMeta })
export type Usage = ReturnType<typeof Usage.of>
