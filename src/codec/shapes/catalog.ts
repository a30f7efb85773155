/**
 * Schemas of catalog objects: nodes, service instances, proxy settings and checks.
 */

import {
  any,
  bool,
  int,
  jsonOmitEmpty,
  type Kind,
  list,
  map,
  pointer,
  string,
  struct,
  wireOmitEmpty,
  wireOnly,
  withJsonCodec,
} from '../schema/schema.ts'
import { HealthCheckDefinition } from './check-definition.ts'
import { raftIndex } from './common.ts'

export const Locality = struct('Locality', { Region: string, Zone: string })

/** A catalog node. */
export const Node = struct('Node', {
  ID: string,
  Node: string,
  Address: string,
  Datacenter: string,
  Partition: jsonOmitEmpty(string),
  PeerName: jsonOmitEmpty(string),
  TaggedAddresses: map(string),
  Meta: map(string),
  Locality: jsonOmitEmpty(pointer(Locality)),
  ...raftIndex,
})
export type Node = ReturnType<typeof Node.of>

/** One of a service's tagged addresses. */
export const ServiceAddress = struct('ServiceAddress', { Address: string, Port: int })
export type ServiceAddress = ReturnType<typeof ServiceAddress.of>
/** An instance's weights for SRV records and load balancing, in the passing and warning states. */
export const Weights = struct('Weights', { Passing: int, Warning: int })
export type Weights = ReturnType<typeof Weights.of>
/** The default weights, for an instance that is registered without weights. */
export const DEFAULT_WEIGHTS: Weights = Object.freeze(Weights.of({ Passing: 1, Warning: 1 }))

/** A named port of a multi-port service. */
export const ServicePort = struct('ServicePort', {
  Name: string,
  Port: int,
  /** Whether this port is used when a downstream specifies no port name. */
  Default: jsonOmitEmpty(bool),
  /** Hanse extension: the port's protocol, from the `appProtocol` of a Kubernetes Service. Empty if unspecified. */
  Protocol: wireOmitEmpty(jsonOmitEmpty(string)),
})
export type ServicePort = ReturnType<typeof ServicePort.of>

export const MeshGatewayConfig = struct('MeshGatewayConfig', { Mode: jsonOmitEmpty(string) })
export const ExposePath = struct('ExposePath', {
  ListenerPort: jsonOmitEmpty(int),
  Path: jsonOmitEmpty(string),
  LocalPathPort: jsonOmitEmpty(int),
  Protocol: jsonOmitEmpty(string),
  ParsedFromCheck: jsonOmitEmpty(bool),
})
export const ExposeConfig = struct('ExposeConfig', {
  Checks: jsonOmitEmpty(bool),
  Paths: jsonOmitEmpty(list(ExposePath)),
})
export const TransparentProxyConfig = struct('TransparentProxyConfig', {
  OutboundListenerPort: jsonOmitEmpty(int),
  DialedDirectly: jsonOmitEmpty(bool),
})
export const AccessLogsConfig = struct('AccessLogsConfig', {
  Enabled: jsonOmitEmpty(bool),
  DisableListenerLogs: jsonOmitEmpty(bool),
  Type: jsonOmitEmpty(string),
  Path: jsonOmitEmpty(string),
  JSONFormat: jsonOmitEmpty(string),
  TextFormat: jsonOmitEmpty(string),
})
/** Access log settings for proxies: whether, where and in which format they log. */
export type AccessLogsConfig = ReturnType<typeof AccessLogsConfig.of>
/** An upstream service, which the proxy exposes at a local address. */
export const Upstream = struct('Upstream', {
  DestinationType: string,
  DestinationNamespace: jsonOmitEmpty(string),
  DestinationPartition: jsonOmitEmpty(string),
  DestinationPeer: jsonOmitEmpty(string),
  DestinationName: string,
  /** The name of one of the service's ports, or empty to address the service as a whole. */
  DestinationPort: wireOmitEmpty(jsonOmitEmpty(string)),
  Datacenter: string,
  LocalBindAddress: jsonOmitEmpty(string),
  LocalBindPort: jsonOmitEmpty(int),
  LocalBindSocketPath: jsonOmitEmpty(string),
  LocalBindSocketMode: jsonOmitEmpty(string),
  Config: jsonOmitEmpty(map(any)),
  MeshGateway: MeshGatewayConfig,
  IngressHosts: wireOnly(list(string)),
  CentrallyConfigured: wireOnly(bool),
})
export type Upstream = ReturnType<typeof Upstream.of>
/** The `Proxy` block of a registration: the proxied service, its upstreams and proxy settings. */
export const ConnectProxyConfig = struct('ConnectProxyConfig', {
  EnvoyExtensions: jsonOmitEmpty(list(any)),
  DestinationServiceName: jsonOmitEmpty(string),
  DestinationServiceID: jsonOmitEmpty(string),
  LocalServiceAddress: jsonOmitEmpty(string),
  LocalServicePort: jsonOmitEmpty(int),
  /** The service ports that downstreams may select by name. */
  LocalServicePorts: wireOmitEmpty(jsonOmitEmpty(list(ServicePort))),
  LocalServiceSocketPath: jsonOmitEmpty(string),
  Mode: string,
  Config: jsonOmitEmpty(map(any)),
  Upstreams: jsonOmitEmpty(list(Upstream)),
  MeshGateway: MeshGatewayConfig,
  Expose: ExposeConfig,
  TransparentProxy: jsonOmitEmpty(TransparentProxyConfig),
  MutualTLSMode: jsonOmitEmpty(string),
  AccessLogs: jsonOmitEmpty(AccessLogsConfig),
})
export type ConnectProxyConfig = ReturnType<typeof ConnectProxyConfig.of>
/** The `Connect` block of a registration: how an instance joins the mesh without a separately registered proxy. */
export const ServiceConnect = struct('ServiceConnect', {
  Native: jsonOmitEmpty(bool),
  SidecarService: jsonOmitEmpty(pointer(any)),
  PeerMeta: jsonOmitEmpty(pointer(any)),
})
export type ServiceConnect = ReturnType<typeof ServiceConnect.of>

/** A service instance as registered on a node. */
export const NodeService = struct('NodeService', {
  Kind: jsonOmitEmpty(string),
  ID: string,
  Service: string,
  Tags: list(string),
  Address: string,
  TaggedAddresses: jsonOmitEmpty(map(ServiceAddress)),
  Meta: map(string),
  Port: jsonOmitEmpty(int),
  /** All ports of a multi-port service. The default port's number is repeated in `Port`. */
  Ports: wireOmitEmpty(jsonOmitEmpty(list(ServicePort))),
  SocketPath: jsonOmitEmpty(string),
  Weights: pointer(Weights),
  EnableTagOverride: bool,
  LocallyRegisteredAsSidecar: wireOnly(bool),
  Proxy: ConnectProxyConfig,
  Connect: ServiceConnect,
  Locality: jsonOmitEmpty(pointer(Locality)),
  PeerName: string,
  ...raftIndex,
})
export type NodeService = ReturnType<typeof NodeService.of>

/** Service tags. JSON shows nil as []. */
const emptyListInJson: Kind<readonly string[] | null> = withJsonCodec(list(string), {
  toJson: (value) => value ?? [],
  fromJson: list(string).fromJson,
})

/** A catalog check: for one instance, or for the whole node if `ServiceID` is empty. */
export const HealthCheck = struct('HealthCheck', {
  Node: string,
  CheckID: string,
  Name: string,
  Status: string,
  Notes: string,
  Output: string,
  ServiceID: string,
  ServiceName: string,
  ServiceTags: emptyListInJson,
  Type: string,
  Interval: string,
  Timeout: string,
  ExposedPort: int,
  PeerName: jsonOmitEmpty(string),
  Definition: HealthCheckDefinition,
  ...raftIndex,
})
export type HealthCheck = ReturnType<typeof HealthCheck.of>

/** An instance with its node and all checks that determine its health. */
export const CheckServiceNode = struct('CheckServiceNode', {
  Node: pointer(Node),
  Service: pointer(NodeService),
  Checks: list(HealthCheck),
})
export type CheckServiceNode = ReturnType<typeof CheckServiceNode.of>

/** An instance as /v1/catalog/service returns it, with node and service fields flattened. */
export const ServiceNode = struct('ServiceNode', {
  ID: string,
  Node: string,
  Address: string,
  Datacenter: string,
  TaggedAddresses: map(string),
  NodeMeta: map(string),
  ServiceKind: string,
  ServiceID: string,
  ServiceName: string,
  ServiceTags: emptyListInJson,
  ServiceAddress: string,
  ServiceTaggedAddresses: jsonOmitEmpty(map(ServiceAddress)),
  ServiceWeights: Weights,
  ServiceMeta: map(string),
  ServicePort: int,
  ServicePorts: wireOmitEmpty(jsonOmitEmpty(list(ServicePort))),
  ServiceSocketPath: string,
  ServiceEnableTagOverride: bool,
  ServiceProxy: ConnectProxyConfig,
  ServiceConnect: ServiceConnect,
  ServiceLocality: pointer(Locality),
  PeerName: jsonOmitEmpty(string),
  ...raftIndex,
})
export type ServiceNode = ReturnType<typeof ServiceNode.of>

/** A node and its services by ID. */
export const NodeServices = struct('NodeServices', { Node: pointer(Node), Services: map(NodeService) })
export type NodeServices = ReturnType<typeof NodeServices.of>
/** A node and its services as a list. */
export const NodeServiceList = struct('NodeServiceList', { Node: pointer(Node), Services: list(NodeService) })
export type NodeServiceList = ReturnType<typeof NodeServiceList.of>
