/**
 * Read and write accessors for the catalog: nodes, services, checks, coordinates and virtual IPs. Writes maintain these
 * invariants: a service needs its node, and a service check needs its service. Deleting a node or service cascades to
 * its children and invalidates dependent sessions. Checks carry a copy of their service's name and tags.
 *
 * Guard keys (slots.ts) enforce the invariants across servers. A write that adds a record to an existing node also
 * writes the node's guard key, and a cascading delete commits only if that key is unchanged.
 */
import { foldCase } from '#base'
import type { CheckServiceNode, HealthCheck, Node, NodeCoordinate, NodeService, ServiceVirtualIp } from '#codec'
import { stateError } from '../errors.ts'
import { firstKeySegment } from '../keys.ts'
import {
  invalidateSessionsOfCheck,
  invalidateSessionsOfInstance,
  invalidateSessionsOfNode,
} from '../kv/session-accessors.ts'
import { preventConcurrentTableWrites, type WritePlan } from '../plan.ts'
import type { SortedRows } from '../sorted-rows.ts'
import { type Row, rowValues, type Table } from '../table.ts'
import type { ReadSource, Tables } from '../tables.ts'
import {
  checksByInstanceKey,
  coordinateKey,
  healthCheckRecordKey,
  nodeKey,
  serviceKey,
  virtualIpGroup,
  virtualIpRecordKey,
} from './catalog-declarations.ts'

/** A service instance and its node. */
export interface ServiceInstance {
  readonly node: Node
  readonly service: NodeService
}

export interface NodesReader {
  /** Looks up a node by name, ignoring case. */
  get(name: string): Node | undefined
  byId(id: string): Node | undefined
  /** Sorted by name. */
  all(): readonly Node[]
}

/** Reads service instances. Lists are sorted by node, then by service ID. */
export interface ServicesReader {
  ofNode(node: string): readonly NodeService[]
  get(node: string, id: string): NodeService | undefined
  named(name: string): readonly ServiceInstance[]
  /** Lists the instances of one service kind. An empty `kind` selects ordinary services. */
  ofKind(kind: string): readonly ServiceInstance[]
  /** Proxies whose destination is `name`, and Connect-native instances of the service `name`. */
  connectFor(name: string): readonly ServiceInstance[]
  /** The instances whose meta has this Kubernetes pod UID. Changes to their nodes do not fire watches. */
  ofPod(uid: string): readonly ServiceInstance[]
  /** The sidecars that a controller has registered with this canonical IP. As with ofMesh(), the index can decrease. */
  atPodAddress(address: string): readonly ServiceInstance[]
  all(): readonly ServiceInstance[]
  /**
   * All instances without their nodes. This is faster than all(), where looking up the nodes takes most of the time in
   * a large catalog.
   */
  records(): readonly NodeService[]
  /**
   * Returns only proxies, gateways and Connect-native instances. Watches fire only when such an instance changes. Do
   * not return this read's index to clients, because the index could decrease: servers running earlier Hanse versions
   * write no tombstone when an instance drops out of this set.
   */
  ofMesh(): readonly NodeService[]
  /** The sidecars of pods whose identity has changed while they ran. */
  renamed(): readonly NodeService[]
  /**
   * Sorted service names, each with its instances' tags in first-seen order. Watches fire only when names or tags
   * change.
   */
  names(): ReadonlyMap<string, readonly string[]>
  /** Returns the names that are not those of proxies or gateways. Watches fire as for names(). */
  ordinaryNames(): readonly string[]
}

/** Reads health checks. Lists are sorted by node, then by check ID. */
export interface ChecksReader {
  get(node: string, checkId: string): HealthCheck | undefined
  ofNode(node: string): readonly HealthCheck[]
  ofService(name: string): readonly HealthCheck[]
  inState(state: string): readonly HealthCheck[]
  /** Returns a service instance's checks together with its node's checks. */
  forInstance(node: string, serviceId: string): readonly HealthCheck[]
}

export interface CoordinatesReader {
  all(): readonly NodeCoordinate[]
  /** Returns one coordinate for each network segment that the node is in. */
  ofNode(node: string): readonly NodeCoordinate[]
}

/** Reads the virtual IPs of services. Service names are case-insensitive. */
export interface VirtualIpsReader {
  get(service: string): ServiceVirtualIp | undefined
  /** Returns the virtual IPs whose names equal `service` up to the first `?`, sorted by name. */
  ofService(service: string): readonly ServiceVirtualIp[]
  /** Returns the virtual IPs of a /24, given as `240.0.1`. */
  inBlock(block: string): readonly ServiceVirtualIp[]
  /** Sorted by name. */
  all(): readonly ServiceVirtualIp[]
}

export interface CatalogReaders {
  readonly nodes: NodesReader
  readonly services: ServicesReader
  readonly checks: ChecksReader
  readonly coordinates: CoordinatesReader
  readonly virtualAddresses: VirtualIpsReader
  /**
   * Returns a service's instances, each with its node and checks. Watches fire on changes to its instances, their nodes
   * and their checks. For `connect`, see connectFor().
   */
  instances(name: string, options?: { readonly connect?: boolean }): readonly CheckServiceNode[]
  /**
   * Returns all service instances, each with its node and checks. Watches fire on any node, instance or check change.
   */
  allInstances(): readonly CheckServiceNode[]
}

export interface CatalogWriters {
  /**
   * Puts a node. If a node with another name has the same ID, the put is a rename: the old node and its children are
   * deleted in the same transaction that writes their replacements.
   */
  putNode(node: Node): boolean
  /** Deletes a node with its services, checks and coordinates, and invalidates its sessions. */
  deleteNode(name: string): boolean
  /** Puts a service instance and copies its name and tags to its checks. @throws STATE_MISSING_NODE */
  putService(node: string, service: NodeService): boolean
  /** Deletes a service instance with its checks, and invalidates sessions that depend on those checks. */
  deleteService(node: string, id: string): boolean
  /**
   * Puts a check, copying the name and tags from its service. If the check turns critical, dependent sessions are
   * invalidated.
   *
   * @throws STATE_MISSING_NODE, STATE_MISSING_SERVICE
   */
  putCheck(check: HealthCheck): boolean
  /** Deletes a check and invalidates dependent sessions. */
  deleteCheck(node: string, checkId: string): boolean
  /** Stores a node's network coordinate. @throws STATE_MISSING_NODE */
  putCoordinate(coordinate: NodeCoordinate): boolean
  /** Stores a service's virtual IP. Allocations are serialized, so that no two services get the same address. */
  putVirtualAddress(address: ServiceVirtualIp): boolean
  deleteVirtualAddress(service: string): boolean
}

export function createCatalogReaders(source: ReadSource): CatalogReaders {
  return {
    nodes: nodesReads(source),
    services: servicesReads(source),
    checks: checksReads(source),
    coordinates: coordinatesReads(source),
    virtualAddresses: virtualIpReads(source),
    instances(name, options) {
      const tables = source.tables()
      const index = options?.connect ? 'connectHealth' : 'health'
      source.see(tables.services.bucketTopic(index, foldCase(name)))
      return tables.services.bucket(index, foldCase(name))?.map((row) => tables.instance(row)) ?? []
    },
    allInstances() {
      const tables = source.tables()
      for (const table of [tables.nodes, tables.services, tables.checks]) source.see(table.allTopic())
      return tables.services.rows.map((row) => tables.instance(row))
    },
  }
}

function withNodes(tables: Tables, rows: SortedRows<Row<NodeService>> | undefined): readonly ServiceInstance[] {
  return (
    rows?.map((row) => {
      const node = tables.nodes.get(firstKeySegment(row.key))?.value
      return node && { node, service: row.value }
    }) ?? []
  )
}

function nodesReads(source: ReadSource): NodesReader {
  return {
    get(name) {
      const { nodes } = source.tables()
      const key = nodeKey(name)
      source.see(nodes.recordTopic(key))
      return nodes.get(key)?.value
    },
    byId(id) {
      const { nodes } = source.tables()
      source.see(nodes.bucketTopic('id', foldCase(id)))
      return rowValues(nodes.bucket('id', foldCase(id)))[0]
    },
    all() {
      const { nodes } = source.tables()
      source.see(nodes.allTopic())
      return rowValues(nodes.rows)
    },
  }
}

function servicesReads(source: ReadSource): ServicesReader {
  const list = (index: string, value: string) => {
    const tables = source.tables()
    source.see(tables.services.bucketTopic(index, value))
    return withNodes(tables, tables.services.bucket(index, value))
  }
  return {
    ofNode(node) {
      const { services } = source.tables()
      source.see(services.bucketTopic('node', nodeKey(node)))
      return rowValues(services.bucket('node', nodeKey(node)))
    },
    get(node, id) {
      const { services } = source.tables()
      const key = serviceKey(node, id)
      source.see(services.recordTopic(key))
      return services.get(key)?.value
    },
    named: (name) => list('name', foldCase(name)),
    ofKind: (kind) => list('kind', kind),
    connectFor: (name) => list('connect', foldCase(name)),
    atPodAddress: (address) => list('podAddress', address),
    ofPod: (uid) => list('pod', uid),
    all() {
      const tables = source.tables()
      source.see(tables.services.allTopic())
      return withNodes(tables, tables.services.rows)
    },
    records() {
      const { services } = source.tables()
      source.see(services.allTopic())
      return rowValues(services.rows)
    },
    renamed() {
      const { services } = source.tables()
      source.see(services.bucketTopic('renamed', ''))
      return rowValues(services.bucket('renamed', ''))
    },
    ofMesh() {
      const { services } = source.tables()
      source.see(services.bucketTopic('mesh', ''))
      return rowValues(services.bucket('mesh', ''))
    },
    names() {
      const { names } = source.tables()
      source.see(names.topic())
      return source.trying ? names.tentativeList() : names.list()
    },
    ordinaryNames() {
      const { services } = source.tables()
      const isOrdinary = (name: string) =>
        rowValues(services.bucket('name', foldCase(name))).some(({ Kind }) => Kind === '')
      return [...this.names().keys()].filter(isOrdinary)
    },
  }
}

function checksReads(source: ReadSource): ChecksReader {
  const list = (index: string, value: string) => {
    const { checks } = source.tables()
    source.see(checks.bucketTopic(index, value))
    return rowValues(checks.bucket(index, value))
  }
  return {
    get(node, checkId) {
      const { checks } = source.tables()
      const key = healthCheckRecordKey(node, checkId)
      source.see(checks.recordTopic(key))
      return checks.get(key)?.value
    },
    ofNode: (node) => list('node', nodeKey(node)),
    ofService: (name) => list('service', foldCase(name)),
    inState(state) {
      if (state !== 'any') return list('state', state)
      const { checks } = source.tables()
      source.see(checks.allTopic())
      return rowValues(checks.rows)
    },
    forInstance(node, serviceId) {
      const tables = source.tables()
      source.see(tables.checks.bucketTopic('instance', checksByInstanceKey(node, '')))
      if (serviceId !== '') source.see(tables.checks.bucketTopic('instance', checksByInstanceKey(node, serviceId)))
      return tables.checksOf(node, serviceId)
    },
  }
}

function coordinatesReads(source: ReadSource): CoordinatesReader {
  return {
    all() {
      const { coordinates } = source.tables()
      source.see(coordinates.allTopic())
      return rowValues(coordinates.rows)
    },
    ofNode(node) {
      const { coordinates } = source.tables()
      source.see(coordinates.bucketTopic('node', nodeKey(node)))
      return rowValues(coordinates.bucket('node', nodeKey(node)))
    },
  }
}

function virtualIpReads(source: ReadSource): VirtualIpsReader {
  return {
    get(service) {
      const { virtualAddresses } = source.tables()
      source.see(virtualAddresses.recordTopic(virtualIpRecordKey(service)))
      return virtualAddresses.get(virtualIpRecordKey(service))?.value
    },
    ofService(service) {
      const { virtualAddresses } = source.tables()
      source.see(virtualAddresses.bucketTopic('service', virtualIpGroup(service)))
      return rowValues(virtualAddresses.bucket('service', virtualIpGroup(service)))
    },
    inBlock(block) {
      const { virtualAddresses } = source.tables()
      source.see(virtualAddresses.bucketTopic('block', block))
      return rowValues(virtualAddresses.bucket('block', block))
    },
    all() {
      const { virtualAddresses } = source.tables()
      source.see(virtualAddresses.allTopic())
      return rowValues(virtualAddresses.rows)
    },
  }
}

export function createCatalogWriters(plan: WritePlan): CatalogWriters {
  return {
    ...nodeWrites(plan),
    ...serviceWrites(plan),
    ...checkWrites(plan),
    putCoordinate(coordinate) {
      const { coordinates } = plan.tables()
      const node = requireNode(plan, coordinate.Node)
      const key = coordinateKey(coordinate.Node, coordinate.Segment)
      if (coordinates.get(key) === undefined) addToNode(plan, node.key)
      return plan.put(coordinates, key, { ...coordinate, Node: node.value.Node })
    },
    putVirtualAddress(address) {
      const key = virtualIpRecordKey(address.Service)
      return preventConcurrentTableWrites(
        plan,
        'virtual-addresses',
        plan.put(plan.tables().virtualAddresses, key, address),
      )
    },
    deleteVirtualAddress: (service) => plan.delete(plan.tables().virtualAddresses, virtualIpRecordKey(service)),
  }
}

const nodeGuard = (node: string): string => `node:${node}`
const nodeIdGuard = (id: string): string => `node-id:${id}`

/**
 * Writes a node's guard key when a record is added to the node, so that a concurrent deletion of the node conflicts.
 * The guard key is not written if the same write also creates the node. In that case a concurrent deletion conflicts
 * anyway, because the deleting transaction has read the node or one of the node's records.
 */
function addToNode(plan: WritePlan, key: string): void {
  if (!plan.creates(plan.tables().nodes, key)) plan.touchGuard(nodeGuard(key))
}

/** Returns a node's row, and tracks the read. @throws STATE_MISSING_NODE */
function requireNode(plan: WritePlan, name: string): Row<Node> {
  const { nodes } = plan.tables()
  const key = nodeKey(name)
  plan.see(nodes.recordTopic(key))
  const row = nodes.get(key)
  if (row === undefined) throw stateError('STATE_MISSING_NODE', {})
  return row
}

function deleteAll<T extends object>(
  plan: WritePlan,
  table: Table<T>,
  index: string,
  value: string,
  bulk = true,
): void {
  for (const { key } of [...(table.bucket(index, value) ?? [])]) plan.delete(table, key, bulk)
}

function nodeWrites(plan: WritePlan): Pick<CatalogWriters, 'putNode' | 'deleteNode'> {
  /** Deletes a node. With `bulk`, the node's children may be deleted across several transactions. */
  const deleteNode = (name: string, bulk: boolean): boolean => {
    const { nodes, services, checks, coordinates } = plan.tables()
    const key = nodeKey(name)
    plan.see(nodes.recordTopic(key))
    if (nodes.get(key) === undefined) return false
    plan.relyOnGuard(nodeGuard(key))
    invalidateSessionsOfNode(plan, key)
    deleteAll(plan, checks, 'node', key, bulk)
    deleteAll(plan, services, 'node', key, bulk)
    deleteAll(plan, coordinates, 'node', key, bulk)
    return plan.delete(nodes, key)
  }
  return {
    deleteNode: (name) => deleteNode(name, true),
    putNode(node) {
      const { nodes } = plan.tables()
      const key = nodeKey(node.Node)
      const old = nodes.get(key)
      const namesake = node.ID === '' ? undefined : [...(nodes.bucket('id', foldCase(node.ID)) ?? [])][0]
      const renamed = namesake !== undefined && namesake.key !== key ? namesake.value : undefined
      // Delete in a single transaction (not `bulk`), because the calling function has read the node's children in order
      // to move them to the renamed node.
      if (renamed) deleteNode(renamed.Node, false)
      if (node.ID !== '' && foldCase(node.ID) !== foldCase(old?.value.ID ?? ''))
        plan.takeGuard(nodeIdGuard(foldCase(node.ID)))
      if (old && old.value.Node !== node.Node) updateNodeNameCase(plan, key, node.Node)
      return plan.put(nodes, key, node, { inherit: renamed?.CreateIndex })
    },
  }
}

/** Updates the records that contain a node's name, after the name has changed only in letter case. */
function updateNodeNameCase(plan: WritePlan, key: string, name: string): void {
  const { checks, coordinates } = plan.tables()
  plan.relyOnGuard(nodeGuard(key))
  for (const row of [...(checks.bucket('node', key) ?? [])]) plan.put(checks, row.key, { ...row.value, Node: name })
  for (const row of [...(coordinates.bucket('node', key) ?? [])]) {
    plan.put(coordinates, row.key, { ...row.value, Node: name })
  }
}

function serviceWrites(plan: WritePlan): Pick<CatalogWriters, 'putService' | 'deleteService'> {
  return {
    putService(node, service) {
      const { services } = plan.tables()
      requireNode(plan, node)
      const key = serviceKey(node, service.ID)
      const old = services.get(key)
      const changed = plan.put(services, key, service)
      if (old === undefined) addToNode(plan, nodeKey(node))
      else if (changed) propagateToChecks(plan, node, old.value, service)
      return changed
    },
    deleteService(node, id) {
      const { services, checks } = plan.tables()
      const key = serviceKey(node, id)
      plan.see(services.recordTopic(key))
      if (services.get(key) === undefined) return false
      plan.relyOnGuard(nodeGuard(nodeKey(node)))
      if (id !== '') {
        invalidateSessionsOfInstance(plan, node, id)
        deleteAll(plan, checks, 'instance', checksByInstanceKey(node, id))
      }
      return plan.delete(services, key)
    },
  }
}

/** Copies a service's changed name and tags to its checks. */
function propagateToChecks(plan: WritePlan, node: string, old: NodeService, service: NodeService): void {
  const tags = (from: NodeService) => from.Tags?.join('\0') ?? null
  if (service.ID === '' || (old.Service === service.Service && tags(old) === tags(service))) return
  const { checks } = plan.tables()
  plan.relyOnGuard(nodeGuard(nodeKey(node)))
  for (const row of [...(checks.bucket('instance', checksByInstanceKey(node, service.ID)) ?? [])]) {
    plan.put(checks, row.key, { ...row.value, ServiceName: service.Service, ServiceTags: service.Tags })
  }
}

function checkWrites(plan: WritePlan): Pick<CatalogWriters, 'putCheck' | 'deleteCheck'> {
  /** Fills in the fields that a check copies from its node and service. @throws STATE_MISSING_SERVICE */
  const complete = (check: HealthCheck, node: Row<Node>): HealthCheck => {
    const named = { ...check, Node: node.value.Node }
    if (check.ServiceID === '') return named
    const { services } = plan.tables()
    const key = serviceKey(node.key, check.ServiceID)
    plan.see(services.recordTopic(key))
    const service = services.get(key)?.value
    if (service === undefined) throw stateError('STATE_MISSING_SERVICE', {})
    return { ...named, ServiceName: service.Service, ServiceTags: service.Tags }
  }
  return {
    putCheck(check) {
      const { checks } = plan.tables()
      const node = requireNode(plan, check.Node)
      const key = healthCheckRecordKey(check.Node, check.CheckID)
      const old = checks.get(key)
      if (old?.value.ServiceID !== check.ServiceID) addToNode(plan, node.key)
      // Invalidate sessions only when an existing check turns critical. No session can depend on a check that is new or
      // already critical.
      if (check.Status === 'critical' && old !== undefined && old.value.Status !== 'critical') {
        invalidateSessionsOfCheck(plan, node.key, key)
      }
      const changed = plan.put(checks, key, complete(check, node))
      // The check may appear unchanged only because this server's tables are stale. Track the read, so that the commit
      // conflicts if another server has changed the check.
      if (!changed) plan.see(checks.recordTopic(key))
      return changed
    },
    deleteCheck(node, checkId) {
      const { checks } = plan.tables()
      const key = healthCheckRecordKey(node, checkId)
      if (checks.get(key) !== undefined) invalidateSessionsOfCheck(plan, nodeKey(node), key)
      return plan.delete(checks, key)
    },
  }
}
