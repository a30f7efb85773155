/**
 * ACL checks for registering and deregistering nodes, services and checks. The catalog operations, transactions and
 * agent registrations all use them.
 *
 * Some registrations need more than write permission on the registered name:
 * - A proxy receives its destination's traffic, so it also requires write permission on the destination.
 * - A mesh gateway is advertised to every datacenter. `service:write` is enough only for the conventional gateway name,
 *   which no workload uses; any other name requires `mesh:write`.
 * - A registration that grants permissions to a Kubernetes pod also requires `node:write`.
 * - A proxy with earlier names gets their intentions, and uses up a limit of the datacenter, so it requires `mesh:write`.
 * - A record that replaces another also requires write permission on the replaced record.
 */
import { allowAllAuthorizer } from '#acl'
import { foldCase } from '#base'
import type { HealthCheck, Node, NodeService, RegisterRequest } from '#codec'
import { podFactsOf } from '#mesh'
import type { ReadTx } from '#state'
import { grantsPodPermissions, usesPodBoundTokens } from '../acl/pod-permissions.ts'
import type { AclPermissions } from '../permissions.ts'

/** The default service name of mesh gateways. */
const GATEWAY_SERVICE = 'mesh-gateway'
/** ID of the check that reports whether a node's agent is alive. */
export const SERF_HEALTH_CHECK_ID = 'serfHealth'
/** IDs of the checks that are always node checks, even if their registration names a service. */
const NODE_CHECK_IDS: ReadonlySet<string> = new Set([SERF_HEALTH_CHECK_ID, '_node_maintenance'])

type ServiceRecord = Pick<NodeService, 'ID' | 'Kind' | 'Service' | 'Port' | 'Proxy'> &
  Partial<Pick<NodeService, 'Meta' | 'TaggedAddresses'>>
type CheckRecord = Pick<HealthCheck, 'CheckID' | 'ServiceID' | 'ServiceName'>
/** The node or service whose status and check output an alias check mirrors. */
export interface AliasCheckTarget {
  readonly node: string
  /** The service name, or "" for the node itself. */
  readonly service: string
}

/** The existing records on a node, which a new registration could replace. */
export interface ExistingNodeRecords {
  /** The node name, in the letter case in which the catalog stores it. */
  readonly node: string
  services(id: string): readonly ServiceRecord[]
  checks(id: string): readonly CheckRecord[]
  /** Whether the datacenter has or can issue pod-bound ACL tokens. Assumed true if this method is not provided. */
  hasPodBindings?(): boolean
}

/** The services and checks to register on a node, with their IDs filled in. */
export interface RegistrationToAuthorize {
  readonly services: readonly ServiceRecord[]
  readonly checks: readonly (CheckRecord & { readonly follows?: AliasCheckTarget | undefined })[]
  readonly held: ExistingNodeRecords
}

/** Returns a node's existing records in the catalog. */
export function readExistingNodeRecords(tx: ReadTx, node: string): ExistingNodeRecords {
  const known = <T>(record: T | undefined): readonly T[] => (record === undefined ? [] : [record])
  return {
    node: tx.nodes.get(node)?.Node ?? node,
    services: (id) => known(tx.services.get(node, id)),
    checks: (id) => known(tx.checks.get(node, id)),
    hasPodBindings: () => usesPodBoundTokens(tx),
  }
}

/**
 * Requires `service:write`, which is needed to register a service or get its certificate. @throws HanseError
 * PERMISSION_DENIED
 */
export function requireServiceWrite(permissions: AclPermissions, name: string): void {
  permissions.need(permissions.allows.serviceWrite(name), 'service:write', name)
}

/** Requires `node:write`. @throws HanseError PERMISSION_DENIED */
export function requireNodeWrite(permissions: AclPermissions, name: string): void {
  permissions.need(permissions.allows.nodeWrite(name), 'node:write', name)
}

/** Requires permission to register all of these services and checks. @throws HanseError PERMISSION_DENIED */
export function authorizeRegistration(permissions: AclPermissions, registration: RegistrationToAuthorize): void {
  authorizeServices(permissions, registration)
  authorizeChecks(permissions, registration)
}

function hasEarlierNames(service: ServiceRecord): boolean {
  const { earlierIdentities, earlierDestinations } = podFactsOf(service)
  return earlierIdentities.length + earlierDestinations.length > 0
}

/** Whether registering a service needs `mesh:write`, which Consul does not require. */
export const isRenamedMeshGateway = ({ Kind, Service }: ServiceRecord): boolean =>
  Kind === 'mesh-gateway' && Service !== GATEWAY_SERVICE

function authorizeServices(permissions: AclPermissions, { services, held: existing }: RegistrationToAuthorize): void {
  for (const service of services) {
    requireServiceWrite(permissions, service.Service)
    if (service.Proxy.DestinationServiceName !== '')
      requireServiceWrite(permissions, service.Proxy.DestinationServiceName)
    if (isRenamedMeshGateway(service) || hasEarlierNames(service)) {
      permissions.need(permissions.allows.meshWrite(), 'mesh:write')
    }
    for (const { Service } of existing.services(service.ID)) requireServiceWrite(permissions, Service)
    if (grantsPodPermissions(existing.node, service.Meta) && !permissions.allows.nodeWrite(existing.node)) {
      permissions.need(existing.hasPodBindings?.() === false, 'node:write', existing.node)
    }
  }
}

/**
 * Requires read permission on an alias check's target, because the alias exposes the target's status to anyone who can
 * read the alias.
 */
function authorizeAlias(permissions: AclPermissions, { node, service }: AliasCheckTarget): void {
  if (service === '') permissions.need(permissions.allows.nodeRead(node), 'node:read', node)
  else permissions.need(permissions.allows.serviceRead(service), 'service:read', service)
}

function authorizeChecks(
  permissions: AclPermissions,
  { services, checks, held: existing }: RegistrationToAuthorize,
): void {
  const ownerOf = (check: CheckRecord): string => {
    if (check.ServiceID === '' || NODE_CHECK_IDS.has(check.CheckID)) return ''
    const service = services.find(({ ID }) => ID === check.ServiceID) ?? existing.services(check.ServiceID)[0]
    return service?.Service ?? check.ServiceName
  }
  for (const check of checks) {
    if (check.follows) authorizeAlias(permissions, check.follows)
    for (const owner of new Set([...existing.checks(check.CheckID), check].map(ownerOf))) {
      if (owner === '') requireNodeWrite(permissions, existing.node)
      else requireServiceWrite(permissions, owner)
    }
  }
}

/**
 * Authorizes a whole catalog registration. Changing a node requires `node:write` on that node. If the requested node ID
 * belongs to a node with another name, that node would be renamed, so `node:write` is required on it too.
 *
 * @throws HanseError PERMISSION_DENIED
 */
export function authorizeCatalogRegistration(permissions: AclPermissions, args: RegisterRequest, tx: ReadTx): void {
  if (permissions.allows === allowAllAuthorizer) return
  const services = args.Service === null ? [] : [{ ...args.Service, ID: args.Service.ID || args.Service.Service }]
  const checks = (args.Checks ?? []).concat(args.Check ?? [])
  const registration = {
    services,
    checks: checks.map((check) => ({ ...check, CheckID: check.CheckID || check.Name })),
    held: readExistingNodeRecords(tx, args.Node),
  }
  authorizeServices(permissions, registration)
  const known = tx.nodes.get(args.Node)
  if (changesNode(args, known)) {
    const renamed = args.ID === '' ? undefined : tx.nodes.byId(args.ID)
    for (const name of new Set([args.Node, (known ?? renamed)?.Node, renamed?.Node])) {
      if (name !== undefined) requireNodeWrite(permissions, name)
    }
  }
  authorizeChecks(permissions, registration)
}

/** Returns whether a registration would change the node's record in the catalog. */
function changesNode(args: RegisterRequest, known: Node | undefined): boolean {
  if (known === undefined) return true
  if (args.SkipNodeUpdate) return false
  const { ID, Node: name, Address, TaggedAddresses, NodeMeta, Locality } = args
  const requested = [name, Address, TaggedAddresses, NodeMeta, Locality, foldCase(ID) || known.ID]
  const current = [known.Node, known.Address, known.TaggedAddresses, known.Meta, known.Locality, known.ID]
  return JSON.stringify(requested) !== JSON.stringify(current)
}

/**
 * Authorizes a catalog deregistration. `node:write` covers everything on the node, and `service:write` covers a service
 * and its checks. A missing entry has no owner, so it requires `node:write`.
 *
 * @param target - the service or check to remove; the node itself if neither is set
 * @throws HanseError PERMISSION_DENIED
 */
export function authorizeDeregistration(
  permissions: AclPermissions,
  target: { readonly Node: string; readonly ServiceID?: string; readonly CheckID?: string },
  tx: ReadTx,
): void {
  const { ServiceID = '', CheckID = '' } = target
  const node = tx.nodes.get(target.Node)?.Node ?? target.Node
  if (permissions.allows.nodeWrite(node)) return
  const id = ServiceID || (tx.checks.get(node, CheckID)?.ServiceID ?? '')
  const service = id === '' || NODE_CHECK_IDS.has(CheckID) ? undefined : tx.services.get(node, id)
  if (service === undefined) requireNodeWrite(permissions, node)
  else requireServiceWrite(permissions, service.Service)
}
