/**
 * Hanse extension: status schemas for the Envoy and built-in proxies that get their configuration from a datacenter's
 * servers.
 */
import { bool, int, jsonOmitEmpty, list, string, struct, wireOmitEmpty } from '../schema/schema.ts'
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

/**
 * Describes a record without resource names, which is how a server reports a setting that it could not apply. Envoy
 * never saw that setting. Returns undefined for a record with names.
 */
export const describeOmission = ({ Names, Reason }: ProxyNack): string | undefined =>
  Names?.length ? undefined : `lacks part of its configuration: ${Reason.trim()}`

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

/**
 * Whether a proxy has its configuration.
 * - `current`: it has acknowledged every change.
 * - `behind`: a change has not been built, sent or acknowledged yet.
 * - `rejecting`: Envoy rejects a resource (NACK), or the server cannot generate one.
 * - `disconnected`: it is registered, but no server configures it.
 * - `unsupported`: its Envoy is too old, and may ignore parts of what it acknowledges.
 * - `unknown`: the servers cannot observe it.
 */
export const PROXY_STATES = ['current', 'behind', 'rejecting', 'disconnected', 'unsupported', 'unknown'] as const
/** One of PROXY_STATES. */
export type ProxyState = (typeof PROXY_STATES)[number]

/** A certificate that a user has supplied to a gateway, as the gateway serves it. */
export const ProxyCertificate = struct('ProxyCertificate', {
  Name: string,
  /** In RFC 3339. Empty if the server cannot know, for the `Reason`. */
  NotAfter: string,
  Reason: string,
})
export type ProxyCertificate = ReturnType<typeof ProxyCertificate.of>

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
  Certificates: jsonOmitEmpty(wireOmitEmpty(list(ProxyCertificate))),
  Upstreams: list(ProxyUpstream),
  Refusals: list(ProxyNack),
  /** The service's application ports in the last configuration that Envoy acknowledged. Only in a query by service. */
  AcknowledgedPorts: jsonOmitEmpty(wireOmitEmpty(list(int))),
  /** Why an API gateway's JWT requirements or authorization services refuse requests. Only in a query by service. */
  FailingChecks: jsonOmitEmpty(wireOmitEmpty(list(string))),
  /** A ProxyState. */
  State: string,
  /** Since when the proxy has had this state, in RFC 3339. Empty if unknown. */
  StateSince: string,
  /** Why the proxy is not current, as a clause such as "Envoy has not acknowledged the last update". */
  Reason: string,
  /** `starting`, `stopping` or `external` for a proxy that is not expected to be connected; otherwise empty. */
  Phase: jsonOmitEmpty(string),
  /** Whether the state needs an operator: it has lasted too long, and the proxy is neither starting nor stopping. */
  NeedsAttention: bool,
})
export type ProxyStatus = ReturnType<typeof ProxyStatus.of>

/** Queries the proxies of one service, or all proxies. */
export const ProxiesRequest = struct('ProxiesRequest', {
  Datacenter: string,
  Service: string,
  /** Leaves out each proxy's `Upstreams`, which make up most of a large reply. */
  OmitUpstreams: bool,
  ...queryOptions,
})
export type ProxiesRequest = ReturnType<typeof ProxiesRequest.of>

/** A server that did not report its connected proxies. */
export const UnresponsiveServer = struct('SilentServer', { Node: string, Reason: string })
export type UnresponsiveServer = ReturnType<typeof UnresponsiveServer.of>

/** Response to ProxiesRequest, including the servers that responded and the servers that did not. */
export const ProxiesReply = struct('ProxiesReply', {
  /** The connected proxies. */
  Proxies: list(ProxyStatus),
  /** The registered proxies that no server lists as connected. */
  Disconnected: list(ProxyStatus),
  Servers: list(string),
  Silent: list(UnresponsiveServer),
})
export type ProxiesReply = ReturnType<typeof ProxiesReply.of>

/** A connected proxy that is not current, in a ProxySurvey. Times are Unix times in milliseconds. */
const LaggingProxy = struct('LaggingProxy', {
  Key: string,
  ConnectedMs: int,
  State: string,
  SinceMs: int,
  Reason: string,
})

/** Why a proxy last lost its connection to a server. `SinceMs` can precede `AtMs`, if the proxy was behind before. */
export const ProxyDisconnection = struct('ProxyDisconnection', {
  Key: string,
  AtMs: int,
  SinceMs: int,
  /** The server's index at that time. */
  Index: int,
  Reason: string,
  /** Whether the proxy had a configuration. If not, any client may have named the proxy. */
  WasConfigured: bool,
  /** Whether the proxy ended the connection itself, and has not come back. */
  HasExited: bool,
})
export type ProxyDisconnection = ReturnType<typeof ProxyDisconnection.of>

/** A sidecar or terminating gateway that a server has configured, and that has left the catalog since. */
export const DeregisteredProxy = struct('DeregisteredProxy', {
  Node: string,
  ID: string,
  Kind: string,
  /** The services whose intentions a sidecar enforced, or a gateway's own name. */
  Services: list(string),
  IsPod: bool,
})
export type DeregisteredProxy = ReturnType<typeof DeregisteredProxy.of>

/** With an `Index`, a proxy counts as current once it has acknowledged the changes up to that index. */
export const ProxySurveyRequest = struct('ProxySurveyRequest', {
  Index: int,
  /** If set, the survey has only these proxies. */
  Keys: list(string),
})
export type ProxySurveyRequest = ReturnType<typeof ProxySurveyRequest.of>

/** The states of one server's proxies. Servers exchange it regularly, so a current proxy has only a key and a time. */
export const ProxySurvey = struct('ProxySurvey', {
  CurrentKeys: list(string),
  /** When each of `CurrentKeys` connected. It is 0 for a client that has not proved that it may act as the proxy. */
  ConnectedMs: list(int),
  Lagging: list(LaggingProxy),
  Disconnections: list(ProxyDisconnection),
  /** Only for a request with an `Index`. */
  Deregistered: list(DeregisteredProxy),
  /** Whether the server holds back a route, until another datacenter's mesh gateways know its new subset. */
  HoldsRoutes: bool,
  /** The proxies that serve an exported service, but admit no peer. */
  RefusingPeers: list(string),
})
export type ProxySurvey = ReturnType<typeof ProxySurvey.of>

/** A source that a change denies. An empty `Datacenter` means all. */
export const DeniedCaller = struct('DeniedCaller', { Name: string, Datacenter: string })
export type DeniedCaller = ReturnType<typeof DeniedCaller.of>

/** Asks whether a datacenter's proxies have acknowledged a change of a config entry, or without `Kind`, all changes. */
export const AcknowledgementsRequest = struct('AcknowledgementsRequest', {
  Datacenter: string,
  Kind: string,
  /** The entry's name. Without `Kind`, the service whose proxies are meant, or empty for all. */
  Name: string,
  /** For intentions, the sources that may have gained access. A transparent proxy then needs a new upstream. */
  Callers: list(string),
  /** For intentions, the sources that the change is about. Without any, all are meant. */
  Sources: list(string),
  /** If set, the change is only about the `Sources` in this datacenter. */
  SourceDatacenter: string,
  /** For intentions, the callers that must no longer reach `Name`. */
  Denied: list(DeniedCaller),
  /** Whether the change is about a block, which no entry can hide. A new block's source is the first of `Denied`. */
  IsBlock: bool,
  /** Whether the change is the datacenter's own, so that the primary is not needed. */
  IsLocal: bool,
  /** The `Index` of the first reply. With 0, the datacenter first catches up with the primary. */
  Index: int,
  ...queryOptions,
})
export type AcknowledgementsRequest = ReturnType<typeof AcknowledgementsRequest.of>

/** A datacenter's own entry that applies instead of the federation's. */
export const HidingEntry = struct('HidingEntry', {
  Text: string,
  /** Whether it keeps the change from being confirmed. Otherwise, it deserves only a note. */
  IsObstacle: bool,
})
export type HidingEntry = ReturnType<typeof HidingEntry.of>

/** The change is in effect in the datacenter if `Pending` is 0 and `Obstacles`, `Gaps` and `HiddenBy` are empty. */
export const AcknowledgementsReply = struct('AcknowledgementsReply', {
  Datacenter: string,
  /** An index of this datacenter that includes the change. */
  Index: int,
  /** The numbers of affected proxies. */
  Acknowledged: int,
  Pending: int,
  /** The first pending proxies that the token may read. */
  Proxies: list(ProxyStatus),
  /** Other reasons why the change is not known to be in effect. */
  Obstacles: list(string),
  /** Describes the instances that may accept calls, but that no change reaches. They do not hinder an allow. */
  Gaps: list(string),
  HiddenBy: list(HidingEntry),
  /** Describes where a caller in `Denied` can still call. Waiting does not change that. */
  OpenCalls: list(string),
  /** Whether a denied caller may have connections to a Destination that bypass its gateway. Nothing closes those. */
  MayKeepDirectConnections: bool,
  /** Always true. The CLI of 0.6.0 reads it. */
  ChecksCalls: bool,
  /** How many of the affected proxies do not serve `Name`, such as those of its callers. */
  NotServing: int,
  /** If no proxy serves `Name`, the services with that name in other namespaces. */
  SimilarNames: list(string),
  /** The datacenters of the federation, including those that are unreachable. */
  Datacenters: list(string),
})
export type AcknowledgementsReply = ReturnType<typeof AcknowledgementsReply.of>
