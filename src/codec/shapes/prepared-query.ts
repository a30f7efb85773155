/**
 * Schemas of prepared queries: instance selection, failover and DNS options.
 *
 * Source: docs/protocol/rpc.md §4; the public reference of /v1/query.
 */
import { bool, int, jsonOmitEmpty, jsonOnly, list, map, pointer, string, struct } from '../schema/schema.ts'
import { CheckServiceNode } from './catalog.ts'
import { QuerySource, queryMeta, queryOptions, raftIndex } from './common.ts'

/** Clients send a partition and a namespace, but Hanse supports only "default" for each. */
const tenancy = { Partition: jsonOnly(jsonOmitEmpty(string)), Namespace: jsonOnly(jsonOmitEmpty(string)) }

/** A datacenter or cluster peer to query when there are no local instances. */
export const QueryFailoverTarget = struct('QueryFailoverTarget', {
  Peer: jsonOmitEmpty(string),
  Datacenter: jsonOmitEmpty(string),
  ...tenancy,
})
export type QueryFailoverTarget = ReturnType<typeof QueryFailoverTarget.of>

/** The ordered failover targets, used when this datacenter has no matching instance. */
export const QueryFailoverOptions = struct('QueryFailoverOptions', {
  /** Number of nearest datacenters to query first. */
  NearestN: int,
  Datacenters: list(string),
  Targets: list(QueryFailoverTarget),
})
export type QueryFailoverOptions = ReturnType<typeof QueryFailoverOptions.of>

/** Selects the service and the instances that a prepared query returns. */
export const ServiceQuery = struct('ServiceQuery', {
  Service: string,
  SamenessGroup: string,
  Failover: QueryFailoverOptions,
  OnlyPassing: bool,
  IgnoreCheckIDs: list(string),
  /** Where to measure distance from when sorting instances: a node name, `_agent` or `_ip`. */
  Near: string,
  /** Tags that instances must have. A leading `!` marks a tag that they must not have. */
  Tags: list(string),
  NodeMeta: map(string),
  ServiceMeta: map(string),
  Connect: bool,
  Peer: string,
  ...tenancy,
})
export type ServiceQuery = ReturnType<typeof ServiceQuery.of>

/** DNS options for the query's answer. `TTL` is a duration string. */
export const QueryDNSOptions = struct('QueryDNSOptions', { TTL: string })
export type QueryDNSOptions = ReturnType<typeof QueryDNSOptions.of>

/** Makes a query a template, which matches every name that has the query's name as a prefix. */
export const QueryTemplateOptions = struct('QueryTemplateOptions', {
  /** `name_prefix_match`, or empty if the query is not a template. */
  Type: string,
  Regexp: string,
  RemoveEmptyTags: bool,
})
export type QueryTemplateOptions = ReturnType<typeof QueryTemplateOptions.of>

/** A stored query, which can be executed by ID or by name. */
export const PreparedQuery = struct('PreparedQuery', {
  ID: string,
  Name: string,
  /** The query is deleted when this session is invalidated. */
  Session: string,
  /** Secret: the ACL token that the query executes with. If empty, the token of the execute request is used. */
  Token: string,
  Template: QueryTemplateOptions,
  Service: ServiceQuery,
  DNS: QueryDNSOptions,
  ...raftIndex,
})
export type PreparedQuery = ReturnType<typeof PreparedQuery.of>

/** Changes a prepared query; `Op` is create, update or delete. */
export const PreparedQueryRequest = struct('PreparedQueryRequest', {
  Datacenter: string,
  Op: string,
  Query: pointer(PreparedQuery),
  Token: string,
})
export type PreparedQueryRequest = ReturnType<typeof PreparedQueryRequest.of>

/** Reads a prepared query by ID. */
export const PreparedQuerySpecificRequest = struct('PreparedQuerySpecificRequest', {
  Datacenter: string,
  QueryID: string,
  ...queryOptions,
})
export type PreparedQuerySpecificRequest = ReturnType<typeof PreparedQuerySpecificRequest.of>

/** Response with a list of prepared queries. */
export const IndexedPreparedQueries = struct('IndexedPreparedQueries', { Queries: list(PreparedQuery), ...queryMeta })
export type IndexedPreparedQueries = ReturnType<typeof IndexedPreparedQueries.of>

/** Executes a prepared query. */
export const PreparedQueryExecuteRequest = struct('PreparedQueryExecuteRequest', {
  Datacenter: string,
  QueryIDOrName: string,
  /** 0 means no limit. */
  Limit: int,
  Connect: bool,
  /**
   * The client's address, and the node from which distances are measured for sorting. If a node is set here, it
   * overrides the query's `Near` field.
   */
  Source: QuerySource,
  /** The agent that received the request, which `Near` can refer to as `_agent`. */
  Agent: QuerySource,
  ...queryOptions,
})
export type PreparedQueryExecuteRequest = ReturnType<typeof PreparedQueryExecuteRequest.of>

/** Executes a query in another datacenter. The full query is sent, because that datacenter does not store it. */
export const PreparedQueryExecuteRemoteRequest = struct('PreparedQueryExecuteRemoteRequest', {
  Datacenter: string,
  Query: PreparedQuery,
  Limit: int,
  Connect: bool,
  ...queryOptions,
})
export type PreparedQueryExecuteRemoteRequest = ReturnType<typeof PreparedQueryExecuteRemoteRequest.of>

/** Response with the instances that a prepared query selected. */
export const PreparedQueryExecuteResponse = struct('PreparedQueryExecuteResponse', {
  Service: string,
  Nodes: list(CheckServiceNode),
  DNS: QueryDNSOptions,
  /** The datacenter that the instances are in. */
  Datacenter: string,
  PeerName: string,
  /** Number of other datacenters that were queried. */
  Failovers: int,
  ...queryMeta,
})
export type PreparedQueryExecuteResponse = ReturnType<typeof PreparedQueryExecuteResponse.of>

/** Response with the query that a name resolves to, with its template rendered. */
export const PreparedQueryExplainResponse = struct('PreparedQueryExplainResponse', {
  Query: PreparedQuery,
  ...queryMeta,
})
export type PreparedQueryExplainResponse = ReturnType<typeof PreparedQueryExplainResponse.of>
