/**
 * Hanse extension: status schemas for the Envoy and built-in proxies that get their configuration from a datacenter's
 * servers.
 */
import { int, jsonOmitEmpty, list, string, struct, wireOmitEmpty } from '../schema/schema.ts'
import { queryOptions } from './common.ts'

/** An xDS update that Envoy rejected (NACK). `Kind` is secrets, clusters, endpoints, listeners or routes. */
export const ProxyNack = struct('ProxyRefusal', {
  Kind: string,
  /** The names of all resources in the rejected update. `Reason` identifies the invalid resource. */
  Names: list(string),
  /** Envoy's error message. */
  Reason: string,
})
export type ProxyNack = ReturnType<typeof ProxyNack.of>

/** Endpoint counts for one cluster, as sent to a proxy. */
export const ProxyClusterStatus = struct('ProxyCluster', { Name: string, Endpoints: int, Healthy: int })
export type ProxyClusterStatus = ReturnType<typeof ProxyClusterStatus.of>

/** One upstream, as sent to a proxy. */
export const ProxyUpstream = struct('ProxyUpstream', {
  /** The upstream's ID, such as `api` or `api?dc=dc2`. */
  ID: string,
  /** The listener address, as host:port or the path of a Unix socket. */
  Listener: string,
  Clusters: list(ProxyClusterStatus),
})
export type ProxyUpstream = ReturnType<typeof ProxyUpstream.of>

/** The status of a proxy, as seen by the server that it is connected to. */
export const ProxyStatus = struct('ProxyStatus', {
  ID: string,
  Node: string,
  /** The name and instance ID of the proxied service. For a gateway, the gateway's own name and ID. */
  Service: string,
  ServiceID: string,
  /** `envoy` or `built-in`. */
  DataPlane: string,
  /** The Envoy version, or empty if not reported. */
  Version: string,
  /** The node name of the server that the proxy is connected to. */
  Server: string,
  /** When the proxy connected, in RFC 3339. */
  Since: string,
  /** When the proxy's certificate expires, in RFC 3339. Empty if the proxy has no certificate. */
  CertificateEnds: string,
  Upstreams: list(ProxyUpstream),
  Refusals: list(ProxyNack),
  /** The service's application ports in the last configuration that Envoy acknowledged. Only in a query by service. */
  AcknowledgedPorts: jsonOmitEmpty(wireOmitEmpty(list(int))),
})
export type ProxyStatus = ReturnType<typeof ProxyStatus.of>

/** Queries the proxies of one service, or all proxies. */
export const ProxiesRequest = struct('ProxiesRequest', { Datacenter: string, Service: string, ...queryOptions })
export type ProxiesRequest = ReturnType<typeof ProxiesRequest.of>

/** A server that did not report its connected proxies. */
export const UnresponsiveServer = struct('SilentServer', { Node: string, Reason: string })
export type UnresponsiveServer = ReturnType<typeof UnresponsiveServer.of>

/** Response to ProxiesRequest, including the servers that responded and the servers that did not. */
export const ProxiesReply = struct('ProxiesReply', {
  Proxies: list(ProxyStatus),
  Servers: list(string),
  Silent: list(UnresponsiveServer),
})
export type ProxiesReply = ReturnType<typeof ProxiesReply.of>
