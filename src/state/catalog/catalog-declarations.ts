/**
 * Declares the catalog tables: nodes, services, checks, coordinates and virtual IPs. Dependencies between records, such
 * as instances on their node, are handled in tables.ts.
 */
import { canonicalHost, foldCase } from '#base'
import {
  ConnectProxyConfig,
  HealthCheck,
  HealthCheckDefinition,
  type Kind,
  Node,
  NodeCoordinate,
  NodeService,
  ServiceConnect,
  ServiceVirtualIp,
} from '#codec'
import { firstKeySegment, joinKeyParts, joinKeyPartsUnchecked } from '../keys.ts'
import type { TableDeclaration } from '../table.ts'

export const nodeKey = (name: string): string => joinKeyParts('nodes', foldCase(name))
export const serviceKey = (node: string, id: string): string => joinKeyParts('services', foldCase(node), id)
export const healthCheckRecordKey = (node: string, id: string): string => joinKeyParts('checks', foldCase(node), id)
export const coordinateKey = (node: string, segment: string): string =>
  joinKeyParts('coordinates', foldCase(node), segment)

export const nodesTable: TableDeclaration<Node> = {
  name: 'nodes',
  schema: Node,
  matchesKey: (node, key) => foldCase(node.Node) === key,
  indexes: {
    id: { of: ({ ID }) => (ID === '' ? [] : [foldCase(ID)]) },
  },
}

// Shared zero values, used for fields that were absent or empty.
const { Proxy: NO_PROXY, Connect: NO_CONNECT } = NodeService.zero()
const { Definition: NO_DEFINITION } = HealthCheck.zero()

/** Replaces an empty field value with the shared zero value. */
const compacted = <T>(kind: Kind<T>, part: T, nothing: T): T =>
  part !== nothing && kind.isEmpty(part) ? nothing : part

/**
 * The mesh service that `service` provides an endpoint for: a proxy's destination, or the service itself if it is
 * Connect-native.
 */
function connectTarget(service: NodeService): readonly string[] {
  if (service.Kind === 'connect-proxy') return [foldCase(service.Proxy.DestinationServiceName)]
  return service.Connect.Native ? [foldCase(service.Service)] : []
}

function podAddresses({ Kind, Meta, Address, TaggedAddresses }: NodeService): readonly string[] {
  if (Kind !== 'connect-proxy' || !Meta?.['managed-by']) return []
  return [Address, TaggedAddresses?.['dual_stack']?.Address].flatMap((each) => (each ? canonicalHost(each) : []))
}

export const servicesTable: TableDeclaration<NodeService> = {
  name: 'services',
  schema: NodeService,
  matchesKey: (service, key) => joinKeyPartsUnchecked(firstKeySegment(key), service.ID) === key,
  indexes: {
    node: { of: (_, key) => [firstKeySegment(key)] },
    // The `name` watch topic fires on changes to a service's instances and their nodes. The `health` and
    // `connectHealth` topics also fire on changes to the instances' checks.
    name: { of: ({ Service }) => [foldCase(Service)], wider: 'health' },
    kind: { of: ({ Kind }) => [Kind] },
    connect: { of: connectTarget, wider: 'connectHealth' },
    pod: { of: ({ Meta }) => (Meta?.['pod-uid'] ? [Meta['pod-uid']] : []) },
    // This secondary index lists all mesh instances under a single value. The index shares the table's tombstone slot,
    // which every deletion writes anyway.
    mesh: { of: ({ Kind, Connect }) => (Kind !== '' || Connect.Native ? [''] : []), slot: () => 'services' },
    podAddress: { of: podAddresses, slot: () => 'services' },
    renamed: { of: ({ Proxy: { Config } }) => (Config?.['earlier_identities'] ? [''] : []), slot: () => 'services' },
  },
  slots: (key) => [`services.node:${firstKeySegment(key)}`],
  similarBy: ['name', 'kind'],
  compact: (service) => {
    const proxy = compacted(ConnectProxyConfig, service.Proxy, NO_PROXY)
    const connect = compacted(ServiceConnect, service.Connect, NO_CONNECT)
    return proxy === service.Proxy && connect === service.Connect
      ? service
      : { ...service, Proxy: proxy, Connect: connect }
  },
}

/**
 * The secondary-index value under which one instance's checks are listed. An empty service ID selects the node-level
 * checks.
 */
export const checksByInstanceKey = (node: string, serviceId: string): string =>
  joinKeyParts('checks', foldCase(node), serviceId)

export const checksTable: TableDeclaration<HealthCheck> = {
  name: 'checks',
  schema: HealthCheck,
  matchesKey: (check, key) => joinKeyPartsUnchecked(foldCase(check.Node), check.CheckID) === key,
  indexes: {
    node: { of: (_, key) => [firstKeySegment(key)] },
    instance: {
      of: ({ ServiceID }, key) => [joinKeyPartsUnchecked(firstKeySegment(key), ServiceID)],
      slot: (instance) => `checks.node:${firstKeySegment(instance)}`,
    },
    service: { of: ({ ServiceName }) => (ServiceName === '' ? [] : [foldCase(ServiceName)]) },
    state: { of: ({ Status }) => [Status] },
  },
  slots: (key) => [`checks.node:${firstKeySegment(key)}`],
  similarBy: ['service', 'state'],
  compact: (check) => {
    const definition = compacted(HealthCheckDefinition, check.Definition, NO_DEFINITION)
    return definition === check.Definition ? check : { ...check, Definition: definition }
  },
}

export const coordinatesTable: TableDeclaration<NodeCoordinate> = {
  name: 'coordinates',
  schema: NodeCoordinate,
  matchesKey: (coordinate, key) => joinKeyPartsUnchecked(foldCase(coordinate.Node), coordinate.Segment) === key,
  indexes: {
    node: { of: (_, key) => [firstKeySegment(key)] },
  },
}

export const virtualIpRecordKey = (service: string): string => joinKeyParts('virtual-addresses', foldCase(service))

/** Returns the part of an upstream ID that a service's ports, pods and datacenters have in common. */
export const virtualIpGroup = (id: string): string => foldCase(id.split('?', 1)[0] ?? '')

export const virtualIpsTable: TableDeclaration<ServiceVirtualIp> = {
  name: 'virtual-addresses',
  schema: ServiceVirtualIp,
  matchesKey: ({ Service }, key) => foldCase(Service) === key,
  indexes: {
    service: { of: ({ Service }) => [virtualIpGroup(Service)], slot: () => 'virtual-addresses' },
    block: { of: ({ Address }) => [Address.slice(0, Address.lastIndexOf('.'))], slot: () => 'virtual-addresses' },
  },
}
