/**
 * The fields of each record type that `?filter=` expressions can select.
 *
 * They are listed explicitly instead of derived from the schemas. Filterable fields are a public contract, as listed in
 * Consul's API documentation, and not every field on the wire is part of it.
 */
import type { FilterFields } from '#codec'

const meshGateway: FilterFields = { Mode: 'string' }
const serviceAddresses: FilterFields = { '*': { Address: 'string', Port: 'number' } }
const weights: FilterFields = { Passing: 'number', Warning: 'number' }

const upstream: FilterFields = {
  Datacenter: 'string',
  DestinationName: 'string',
  DestinationNamespace: 'string',
  DestinationPartition: 'string',
  DestinationPeer: 'string',
  DestinationType: 'string',
  LocalBindAddress: 'string',
  LocalBindPort: 'number',
  LocalBindSocketMode: 'string',
  LocalBindSocketPath: 'string',
  MeshGateway: meshGateway,
}

const proxy: FilterFields = {
  DestinationServiceID: 'string',
  DestinationServiceName: 'string',
  LocalServiceAddress: 'string',
  LocalServicePort: 'number',
  LocalServiceSocketPath: 'string',
  MeshGateway: meshGateway,
  Mode: 'string',
  TransparentProxy: { DialedDirectly: 'bool', OutboundListenerPort: 'number' },
  Upstreams: [upstream],
}

export const nodeFilterFields: FilterFields = {
  Address: 'string',
  Datacenter: 'string',
  ID: 'string',
  Meta: 'map',
  Node: 'string',
  Partition: 'string',
  PeerName: 'string',
  TaggedAddresses: 'map',
}

export const nodeServiceFilterFields: FilterFields = {
  Address: 'string',
  Connect: { Native: 'bool' },
  EnableTagOverride: 'bool',
  ID: 'string',
  Kind: 'string',
  Meta: 'map',
  PeerName: 'string',
  Port: 'number',
  Proxy: proxy,
  Service: 'string',
  SocketPath: 'string',
  TaggedAddresses: serviceAddresses,
  Tags: 'list',
  Weights: weights,
}

export const healthCheckFilterFields: FilterFields = {
  CheckID: 'string',
  ExposedPort: 'number',
  Interval: 'string',
  Name: 'string',
  Node: 'string',
  Notes: 'string',
  Output: 'string',
  PeerName: 'string',
  ServiceID: 'string',
  ServiceName: 'string',
  ServiceTags: 'list',
  Status: 'string',
  Timeout: 'string',
  Type: 'string',
}

export const checkServiceNodeFilterFields: FilterFields = {
  Checks: [healthCheckFilterFields],
  Node: nodeFilterFields,
  Service: nodeServiceFilterFields,
}

export const serviceNodeFilterFields: FilterFields = {
  Address: 'string',
  Datacenter: 'string',
  ID: 'string',
  Node: 'string',
  NodeMeta: 'map',
  PeerName: 'string',
  ServiceAddress: 'string',
  ServiceConnect: { Native: 'bool' },
  ServiceEnableTagOverride: 'bool',
  ServiceID: 'string',
  ServiceKind: 'string',
  ServiceMeta: 'map',
  ServiceName: 'string',
  ServicePort: 'number',
  ServiceProxy: proxy,
  ServiceSocketPath: 'string',
  ServiceTaggedAddresses: serviceAddresses,
  ServiceTags: 'list',
  ServiceWeights: weights,
  TaggedAddresses: 'map',
}

export const nodeInfoFilterFields: FilterFields = {
  Address: 'string',
  Checks: [healthCheckFilterFields],
  ID: 'string',
  Meta: 'map',
  Node: 'string',
  Partition: 'string',
  PeerName: 'string',
  Services: [nodeServiceFilterFields],
  TaggedAddresses: 'map',
}

/** Fields common to all config entry kinds. */
export const configEntryFilterFields: FilterFields = {
  CreateIndex: 'number',
  Kind: 'string',
  Meta: 'map',
  ModifyIndex: 'number',
  Name: 'string',
}

export const intentionFilterFields: FilterFields = {
  Action: 'string',
  CreateIndex: 'number',
  Description: 'string',
  DestinationNS: 'string',
  DestinationName: 'string',
  DestinationPartition: 'string',
  ID: 'string',
  Meta: 'map',
  ModifyIndex: 'number',
  Precedence: 'number',
  SourceDatacenter: 'string',
  SourceNS: 'string',
  SourceName: 'string',
  SourcePartition: 'string',
  SourcePeer: 'string',
  SourceType: 'string',
}
