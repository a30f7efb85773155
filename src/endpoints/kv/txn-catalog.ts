/**
 * Transaction operations on nodes, services, checks and sessions. They have the validation and ACL checks of
 * Catalog.Register and Catalog.Deregister, plus check-and-set.
 */
import { RegisterRequest, type TxnCheckOp, type TxnNodeOp, type TxnServiceOp, type TxnSessionOp } from '#codec'
import type { ReadTx, WriteTx } from '#state'
import { authorizeVirtualAddresses } from '../address-claims.ts'
import {
  normalizeCheckRegistration,
  normalizeServiceRegistration,
  rejectInvalidProxy,
  rejectUnspecifiedAddress,
  validateNodeRegistration,
  writeNode,
} from '../catalog/catalog-write.ts'
import {
  authorizeDeregistration,
  authorizeRegistration,
  readExistingNodeRecords,
  requireNodeWrite,
} from '../catalog/registration-acl.ts'
import { withAllocatedVirtualIps } from '../catalog/virtual-ips.ts'
import { type TxnContext, type TxnOpResults, txnOpError, unknownTxnVerbError } from './txn-context.ts'

/** Write verbs for nodes, services and checks. */
const WRITES: ReadonlySet<string> = new Set(['set', 'cas', 'delete', 'delete-cas'])

/** Returns whether a verb changes a node, service or check. */
export function isCatalogWriteOp({ Verb }: { readonly Verb: string }): boolean {
  return WRITES.has(Verb)
}

/**
 * Enforces the `cas` and `delete-cas` verbs.
 * @throws HanseError if a check-and-set index differs from the stored index; 0 means that the record must not exist
 */
function checkIndex(verb: string, known: number | undefined, given: number, what: string): void {
  if (verb === 'cas' && (known ?? 0) !== given) throw txnOpError(`failed to set ${what}, index is stale`)
  if (verb === 'delete-cas' && known !== undefined && known !== given) {
    throw txnOpError(`failed to delete ${what}, index is stale`)
  }
}

/** Finds a node by ID or name. The ID takes precedence. */
function findNode(tx: ReadTx, { Node }: TxnNodeOp) {
  const name =
    (Node.ID === '' ? undefined : tx.nodes.byId(Node.ID))?.Node ?? (Node.ID === '' || Node.Node ? Node.Node : '')
  return { name, known: tx.nodes.get(name) }
}

/** Reads a node. The transaction fails if the node does not exist. */
export function runNodeReadOp(tx: ReadTx, op: TxnNodeOp, { permissions }: TxnContext): TxnOpResults {
  if (op.Verb !== 'get') throw unknownTxnVerbError('Node', op.Verb)
  const { name, known } = findNode(tx, op)
  permissions.need(permissions.allows.nodeRead(name), 'node:read', name)
  if (known === undefined) throw txnOpError(`node ${JSON.stringify(name)} doesn't exist`)
  return [{ Node: known }]
}

/** Writes or deletes a node, with check-and-set if the verb requires it. */
export function runNodeWriteOp(tx: WriteTx, op: TxnNodeOp, { permissions, datacenter }: TxnContext): TxnOpResults {
  const { name, known } = findNode(tx, op)
  for (const each of new Set([name, op.Node.Node, known?.Node ?? ''])) {
    if (each !== '') requireNodeWrite(permissions, each)
  }
  if (name === '') throw txnOpError('Must provide node')
  checkIndex(op.Verb, known?.ModifyIndex, op.Node.ModifyIndex, `node ${JSON.stringify(name)}`)
  if (op.Verb.startsWith('delete')) {
    tx.deleteNode(name)
    return []
  }
  const { ID, Node, Address, TaggedAddresses, Meta, Locality } = op.Node
  const args = RegisterRequest.of({ ID, Node, Address, TaggedAddresses, NodeMeta: Meta, Locality })
  validateNodeRegistration(args)
  const written = tx.nodes.get(writeNode(tx, args, datacenter))
  return written === undefined ? [] : [{ Node: written }]
}

const serviceIdOf = ({ Service }: TxnServiceOp): string => Service.ID || Service.Service
const serviceName = (op: TxnServiceOp): string =>
  `service ${JSON.stringify(serviceIdOf(op))} on node ${JSON.stringify(op.Node)}`

/** Reads a service instance. The transaction fails if the instance does not exist. */
export function runServiceReadOp(tx: ReadTx, op: TxnServiceOp, { permissions }: TxnContext): TxnOpResults {
  if (op.Verb !== 'get') throw unknownTxnVerbError('Service', op.Verb)
  const known = tx.services.get(op.Node, serviceIdOf(op))
  const named = known?.Service ?? op.Service.Service
  permissions.need(permissions.allows.serviceRead(named), 'service:read', named)
  if (known === undefined) throw txnOpError(`${serviceName(op)} doesn't exist`)
  return [{ Service: known }]
}

/** Writes or deletes a service instance, with check-and-set if the verb requires it. */
export function runServiceWriteOp(
  tx: WriteTx,
  op: TxnServiceOp,
  { permissions, acl, datacenter }: TxnContext,
): TxnOpResults {
  if (op.Node === '') throw txnOpError('Must provide node')
  const id = serviceIdOf(op)
  const known = tx.services.get(op.Node, id)
  const deletes = op.Verb.startsWith('delete')
  if (deletes) authorizeDeregistration(permissions, { Node: op.Node, ServiceID: id }, tx)
  else {
    const services = [{ ...op.Service, ID: id }]
    authorizeRegistration(permissions, { services, checks: [], held: readExistingNodeRecords(tx, op.Node) })
    authorizeVirtualAddresses(permissions, acl, op.Service, known)
  }
  checkIndex(op.Verb, known?.ModifyIndex, op.Service.ModifyIndex, serviceName(op))
  if (deletes) {
    tx.deleteService(op.Node, id)
    return []
  }
  const service = normalizeServiceRegistration(op.Service)
  rejectUnspecifiedAddress(service, known?.Address)
  rejectInvalidProxy(service, known, datacenter)
  tx.putService(op.Node, withAllocatedVirtualIps(tx, service))
  const written = tx.services.get(op.Node, id)
  return written === undefined ? [] : [{ Service: written }]
}

const checkIdOf = ({ Check }: TxnCheckOp): string => Check.CheckID || Check.Name
const checkName = (op: TxnCheckOp): string =>
  `check ${JSON.stringify(checkIdOf(op))} on node ${JSON.stringify(op.Check.Node)}`

/** Returns the service that a check belongs to, or an empty string for a node check. */
function serviceOfCheck(tx: ReadTx, op: TxnCheckOp): string {
  const { Node, ServiceID, ServiceName } = tx.checks.get(op.Check.Node, checkIdOf(op)) ?? op.Check
  return ServiceID === '' ? '' : (tx.services.get(Node, ServiceID)?.Service ?? ServiceName)
}

/** Reads a health check. The transaction fails if the check does not exist. */
export function runCheckReadOp(tx: ReadTx, op: TxnCheckOp, { permissions }: TxnContext): TxnOpResults {
  if (op.Verb !== 'get') throw unknownTxnVerbError('Check', op.Verb)
  const service = serviceOfCheck(tx, op)
  if (service === '') permissions.need(permissions.allows.nodeRead(op.Check.Node), 'node:read', op.Check.Node)
  else permissions.need(permissions.allows.serviceRead(service), 'service:read', service)
  const known = tx.checks.get(op.Check.Node, checkIdOf(op))
  if (known === undefined) throw txnOpError(`${checkName(op)} doesn't exist`)
  return [{ Check: known }]
}

/** Writes or deletes a health check, with check-and-set if the verb requires it. */
export function runCheckWriteOp(tx: WriteTx, op: TxnCheckOp, { permissions }: TxnContext): TxnOpResults {
  const { Node, ModifyIndex } = op.Check
  if (Node === '') throw txnOpError('Must provide node')
  const deletes = op.Verb.startsWith('delete')
  const id = checkIdOf(op)
  if (deletes) authorizeDeregistration(permissions, { Node, CheckID: id }, tx)
  else {
    const checks = [{ ...op.Check, CheckID: id }]
    authorizeRegistration(permissions, { services: [], checks, held: readExistingNodeRecords(tx, Node) })
  }
  checkIndex(op.Verb, tx.checks.get(Node, id)?.ModifyIndex, ModifyIndex, checkName(op))
  if (deletes) {
    tx.deleteCheck(Node, id)
    return []
  }
  tx.putCheck(normalizeCheckRegistration(op.Check, Node))
  const written = tx.checks.get(Node, id)
  return written === undefined ? [] : [{ Check: written }]
}

/** Destroys a session. `delete` is the only session verb. */
export function runSessionDeleteOp(
  tx: WriteTx,
  { Verb, Session: { ID } }: TxnSessionOp,
  { permissions }: TxnContext,
): TxnOpResults {
  if (Verb !== 'delete') throw unknownTxnVerbError('Session', Verb)
  const known = tx.sessions.get(ID)
  if (known === undefined) return []
  permissions.need(permissions.allows.sessionWrite(known.Node), 'session:write', known.Node)
  tx.invalidateSession(ID)
  return []
}
