/**
 * Who may bring nodes, services and checks into the catalog, and take them out: the one decision for every way in, which
 * are the catalog's operations, transactions, and what is registered with an agent.
 *
 * A record speaks for more than its own name. A proxy is where its destination's callers are sent, so it needs the right
 * to write the destination too. A mesh gateway is told to every datacenter, so `service:write` is enough only for the
 * name that gateways have by custom, which no workload is called; any other name needs `mesh:write`. What takes the place
 * of another record needs the right to write that one as well.
 */
import { manageAll } from '#acl'
import { foldCase } from '#base'
import type { HealthCheck, Node, NodeService, RegisterRequest } from '#codec'
import type { ReadTx } from '#state'
import type { Rights } from '../rights.ts'

/** The service name of mesh gateways where none is configured. */
const GATEWAY_SERVICE = 'mesh-gateway'
/** The check that says whether a node's agent is alive. */
export const SERF_HEALTH = 'serfHealth'
/** Checks that speak of a node, whatever service they say they are of. */
const CHECKS_OF_NODES: ReadonlySet<string> = new Set([SERF_HEALTH, '_node_maintenance'])

type ServiceRecord = Pick<NodeService, 'ID' | 'Kind' | 'Service' | 'Port' | 'Proxy'>
type CheckRecord = Pick<HealthCheck, 'CheckID' | 'ServiceID' | 'ServiceName'>
/** What an alias check shows the state of, with the outputs of its checks. */
export interface Followed {
  readonly node: string
  /** Its name; "": the node itself. */
  readonly service: string
}

/** What is on a node now: the records whose place a new one would take. */
export interface NodeRecords {
  /** The node, as it is spelled there. */
  readonly node: string
  services(id: string): readonly ServiceRecord[]
  checks(id: string): readonly CheckRecord[]
}

/** Services and checks that are to be put on a node, with their IDs filled in. */
export interface Registration {
  readonly services: readonly ServiceRecord[]
  readonly checks: readonly (CheckRecord & { readonly follows?: Followed | undefined })[]
  readonly held: NodeRecords
}

/** What the catalog has of a node. */
export function heldIn(tx: ReadTx, node: string): NodeRecords {
  const known = <T>(record: T | undefined): readonly T[] => (record === undefined ? [] : [record])
  return {
    node: tx.nodes.get(node)?.Node ?? node,
    services: (id) => known(tx.services.get(node, id)),
    checks: (id) => known(tx.checks.get(node, id)),
  }
}

/** Refuses callers that may not register a service or get its certificate. @throws HanseError PERMISSION_DENIED */
export function requireServiceWrite(rights: Rights, name: string): void {
  rights.need(rights.allows.serviceWrite(name), 'service:write', name)
}

/** Refuses callers that may not write a node. @throws HanseError PERMISSION_DENIED */
export function requireNodeWrite(rights: Rights, name: string): void {
  rights.need(rights.allows.nodeWrite(name), 'node:write', name)
}

/** Refuses callers that may not register all of this. @throws HanseError PERMISSION_DENIED */
export function requireRightsToRegister(rights: Rights, registration: Registration): void {
  requireRightsToServices(rights, registration)
  requireRightsToChecks(rights, registration)
}

function requireRightsToServices(rights: Rights, { services, held }: Registration): void {
  for (const service of services) {
    requireServiceWrite(rights, service.Service)
    if (service.Proxy.DestinationServiceName !== '') requireServiceWrite(rights, service.Proxy.DestinationServiceName)
    if (service.Kind === 'mesh-gateway' && service.Service !== GATEWAY_SERVICE) {
      rights.need(rights.allows.meshWrite(), 'mesh:write')
    }
    for (const { Service } of held.services(service.ID)) requireServiceWrite(rights, Service)
  }
}

/**
 * Refuses an alias of something that the caller may not read: the alias would show its state to everybody who may read
 * the alias.
 */
function requireRightsToSee(rights: Rights, { node, service }: Followed): void {
  if (service === '') rights.need(rights.allows.nodeRead(node), 'node:read', node)
  else rights.need(rights.allows.serviceRead(service), 'service:read', service)
}

function requireRightsToChecks(rights: Rights, { services, checks, held }: Registration): void {
  const ownerOf = (check: CheckRecord): string => {
    if (check.ServiceID === '' || CHECKS_OF_NODES.has(check.CheckID)) return ''
    const service = services.find(({ ID }) => ID === check.ServiceID) ?? held.services(check.ServiceID)[0]
    return service?.Service ?? check.ServiceName
  }
  for (const check of checks) {
    if (check.follows) requireRightsToSee(rights, check.follows)
    for (const owner of new Set([...held.checks(check.CheckID), check].map(ownerOf))) {
      if (owner === '') requireNodeWrite(rights, held.node)
      else requireServiceWrite(rights, owner)
    }
  }
}

/**
 * Refuses callers that may not do a whole registration with the catalog. What changes a node needs `node:write` for it, and for
 * the node that has had its ID so far, which would be renamed.
 *
 * @throws HanseError PERMISSION_DENIED
 */
export function requireRightsToRegisterNode(rights: Rights, args: RegisterRequest, tx: ReadTx): void {
  if (rights.allows === manageAll) return
  const services = args.Service === null ? [] : [{ ...args.Service, ID: args.Service.ID || args.Service.Service }]
  const checks = (args.Checks ?? []).concat(args.Check ?? [])
  const registration = {
    services,
    checks: checks.map((check) => ({ ...check, CheckID: check.CheckID || check.Name })),
    held: heldIn(tx, args.Node),
  }
  requireRightsToServices(rights, registration)
  const known = tx.nodes.get(args.Node)
  if (changesNode(args, known)) {
    const renamed = args.ID === '' ? undefined : tx.nodes.byId(args.ID)
    for (const name of new Set([args.Node, (known ?? renamed)?.Node, renamed?.Node])) {
      if (name !== undefined) requireNodeWrite(rights, name)
    }
  }
  requireRightsToChecks(rights, registration)
}

/** Whether a registration says anything new of its node. */
function changesNode(args: RegisterRequest, known: Node | undefined): boolean {
  if (known === undefined) return true
  if (args.SkipNodeUpdate) return false
  const { ID, Node: name, Address, TaggedAddresses, NodeMeta, Locality } = args
  const said = [name, Address, TaggedAddresses, NodeMeta, Locality, foldCase(ID) || known.ID]
  const holds = [known.Node, known.Address, known.TaggedAddresses, known.Meta, known.Locality, known.ID]
  return JSON.stringify(said) !== JSON.stringify(holds)
}

/**
 * Refuses callers that may not take something out of the catalog. To write the node is enough for everything on it, to write a
 * service for the service and its checks. What does not exist has no owner, so it needs the right to write the node.
 *
 * @param gone - the service or the check that is to go; neither: the node itself
 * @throws HanseError PERMISSION_DENIED
 */
export function requireRightsToDeregister(
  rights: Rights,
  gone: { readonly Node: string; readonly ServiceID?: string; readonly CheckID?: string },
  tx: ReadTx,
): void {
  const { ServiceID = '', CheckID = '' } = gone
  const node = tx.nodes.get(gone.Node)?.Node ?? gone.Node
  if (rights.allows.nodeWrite(node)) return
  const id = ServiceID || (tx.checks.get(node, CheckID)?.ServiceID ?? '')
  const service = id === '' || CHECKS_OF_NODES.has(CheckID) ? undefined : tx.services.get(node, id)
  if (service === undefined) requireNodeWrite(rights, node)
  else requireServiceWrite(rights, service.Service)
}
