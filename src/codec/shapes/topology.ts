/**
 * Schemas of a service's topology: its upstreams and downstreams in the mesh.
 */
import { bool, list, map, pointer, string, struct } from '../schema/schema.ts'
import { CheckServiceNode } from './catalog.ts'
import { queryMeta } from './common.ts'

/** The intention decision for calls from one service to another. */
export const IntentionDecisionSummary = struct('IntentionDecisionSummary', {
  Allowed: bool,
  /** Whether the decision depends on L7 permissions. */
  HasPermissions: bool,
  /** The external system that manages the matching intention: "kubernetes", or empty. */
  ExternalSource: string,
  /** Whether the intention names both services exactly, without a wildcard. */
  HasExact: bool,
  /** Whether calls that match no intention are allowed. */
  DefaultAllow: bool,
})
export type IntentionDecisionSummary = ReturnType<typeof IntentionDecisionSummary.of>

/**
 * A service's upstream and downstream instances, with their sidecars. Sources and decisions are keyed by service name.
 */
export const ServiceTopology = struct('ServiceTopology', {
  Upstreams: list(CheckServiceNode),
  Downstreams: list(CheckServiceNode),
  UpstreamDecisions: map(IntentionDecisionSummary),
  DownstreamDecisions: map(IntentionDecisionSummary),
  UpstreamSources: map(string),
  DownstreamSources: map(string),
  /** The service's protocol. */
  MetricsProtocol: string,
  TransparentProxy: bool,
})
export type ServiceTopology = ReturnType<typeof ServiceTopology.of>

/** Response with the topology of one service. */
export const IndexedServiceTopology = struct('IndexedServiceTopology', {
  ServiceTopology: pointer(ServiceTopology),
  FilteredByACLs: bool,
  ...queryMeta,
})
export type IndexedServiceTopology = ReturnType<typeof IndexedServiceTopology.of>
