/**
 * Catalog.Register and Catalog.Deregister: validation, normalization and writing of catalog entries.
 *
 * A registration is fully validated first and then written in one transaction. ACLs are checked up front and again
 * inside the transaction, because the required permissions depend on the existing entry, which may have changed in
 * between.
 */

import { isUnspecifiedIp } from '#base'
import { inferCheckKind } from '#checks'
import {
  DEFAULT_WEIGHTS,
  DeregisterRequest,
  Empty,
  type HealthCheck,
  Node,
  type NodeService,
  RegisterRequest,
} from '#codec'
import { findIntroducedRegistrationProblem, isAgentNode, isControllerNode } from '#mesh'
import type { WriteTx } from '#state'
import { authorizeVirtualAddresses } from '../address-claims.ts'
import { endpointError } from '../errors.ts'
import { defineWriteOperation } from '../operation.ts'
import { authorizeCatalogRegistration, authorizeDeregistration, SERF_HEALTH_CHECK_ID } from './registration-acl.ts'
import { withAllocatedVirtualIps } from './virtual-ips.ts'

/** Maximum health checks in one registration. More would not fit in one transaction. */
const MAX_CHECKS_PER_REQUEST = 60

function invalid(text: string): Error {
  return endpointError('INVALID_REQUEST', { text })
}

/** Registers a node and, optionally, a service and checks. Other entries on the node are left unchanged. */
export const register = defineWriteOperation({
  name: 'Catalog.Register',
  args: RegisterRequest,
  reply: Empty,
  scope: 'datacenter',
  authorize: (args, permissions, { readState: look }) =>
    look((tx) => authorizeCatalogRegistration(permissions, args, tx)),
  async run(context, args) {
    validateNodeRegistration(args)
    const service = args.Service === null ? undefined : normalizeServiceRegistration(args.Service)
    const checks = completeChecks(args)
    await context.state.write((tx) => {
      authorizeCatalogRegistration(context.permissions, args, tx)
      const name = writeNode(tx, args, context.datacenter)
      if (service !== undefined) {
        const before = tx.services.get(name, service.ID)
        authorizeVirtualAddresses(context.permissions, context.acl, service, before)
        rejectUnspecifiedAddress(service, before?.Address)
        // Skip validation when the request comes from the agent that runs in this server. That agent syncs services
        // that it has already accepted, possibly under an earlier Hanse version.
        if (context.remoteAddress !== '') rejectInvalidProxy(service, before, context.datacenter)
        tx.putService(name, withAllocatedVirtualIps(tx, service))
      }
      for (const check of checks) tx.putCheck({ ...check, Node: name })
    })
    return Empty.of()
  },
})

/** Rejects a registration with a missing node name or address, or a malformed node ID. */
export function validateNodeRegistration(args: RegisterRequest): void {
  if (args.Node === '') throw invalid('Must provide node')
  if (args.Address === '' && !args.SkipNodeUpdate) throw invalid('Must provide address if SkipNodeUpdate is not set')
  if (args.ID !== '') checkNodeId(args.ID)
}

const UUID_LENGTH = 36

function checkNodeId(id: string): void {
  if (id.length !== UUID_LENGTH) throw invalid('Bad node ID: uuid string is wrong length')
  if (!/^[^-]{8}-[^-]{4}-[^-]{4}-[^-]{4}-[^-]{12}$/.test(id)) throw invalid('Bad node ID: uuid is improperly formatted')
  const bad = /[^0-9a-fA-F-]/u.exec(id)?.[0]
  if (bad !== undefined) throw invalid(`Bad node ID: encoding/hex: invalid byte: ${runeName(bad)}`)
}

/** Formats a character as Go prints a rune: U+007A 'z'. */
function runeName(character: string): string {
  const code = character.codePointAt(0) ?? 0
  return `U+${code.toString(16).toUpperCase().padStart(4, '0')} '${character}'`
}

/** Validates a service registration and fills in the default ID and weights. */
export function normalizeServiceRegistration(service: NodeService): NodeService {
  if (service.Service === '') {
    throw invalid('Must provide service name (Service.Service) when service ID is provided')
  }
  if (service.Kind === 'connect-proxy' && service.Proxy.DestinationServiceName === '') {
    throw invalid('Proxy.DestinationServiceName must be non-empty for Connect proxy services')
  }
  const weights = service.Weights
  if (weights !== null && (weights.Passing < 0 || weights.Warning < 0)) {
    throw invalid(`Invalid weight definition for service "${service.Service}": weights must not be negative`)
  }
  return {
    ...service,
    ID: service.ID === '' ? service.Service : service.ID,
    // Go clients send zeros for weights that the user has not set. As in Consul, `Passing` decides for both.
    Weights: weights?.Passing ? weights : DEFAULT_WEIGHTS,
  }
}

/**
 * Rejects a proxy registration that Envoy would reject, unless the existing registration already has the same problem.
 */
export function rejectInvalidProxy(service: NodeService, before: NodeService | undefined, datacenter: string): void {
  const problem = findIntroducedRegistrationProblem(service, before, datacenter)
  if (problem !== undefined) throw invalid(`Invalid ${service.Kind ? 'proxy' : 'service'} "${service.ID}": ${problem}`)
}

/**
 * Rejects the unspecified address (0.0.0.0), which cannot be dialed, unless the service is already registered with it.
 */
export function rejectUnspecifiedAddress({ Address }: NodeService, before: string | undefined): void {
  if (isUnspecifiedIp(Address) && Address !== before) throw invalid('Invalid service address')
}

function completeChecks(args: RegisterRequest): readonly HealthCheck[] {
  const given = args.Check === null ? (args.Checks ?? []) : [...(args.Checks ?? []), args.Check]
  if (given.length > MAX_CHECKS_PER_REQUEST) {
    throw invalid(
      `Cannot register node "${args.Node}": ${given.length} checks are given and the limit is ${MAX_CHECKS_PER_REQUEST}`,
    )
  }
  return given.map((check) => normalizeCheckRegistration(check, args.Node))
}

/** Validates a health check registration and fills in the default ID, node, status and type. */
export function normalizeCheckRegistration(check: HealthCheck, node: string): HealthCheck {
  const CheckID = check.CheckID === '' ? check.Name : check.CheckID
  if (CheckID === '') throw invalid(`Cannot register check of node "${node}": it has neither CheckID nor Name`)
  if (check.Node !== '' && check.Node.toLowerCase() !== node.toLowerCase()) {
    throw invalid(`check's node "${check.Node}" does not match request's node "${node}"`)
  }
  return { ...check, CheckID, Node: node, Status: check.Status || 'critical', Type: check.Type || typeOf(check) }
}

/** As in Consul, a definition that lacks its interval or TTL has no type. */
function typeOf({ Definition }: HealthCheck): string {
  const kind = inferCheckKind({ ...Definition, Args: null })
  const period = kind === 'ttl' ? Definition.TTL : Definition.Interval
  return kind === 'alias' || period > 0 ? kind : ''
}

/**
 * Writes the node record, unless the node already exists and the request sets `SkipNodeUpdate`. @returns the node name
 */
export function writeNode(tx: WriteTx, args: RegisterRequest, datacenter: string): string {
  const known = tx.nodes.get(args.Node)
  if (known !== undefined) rejectOtherOwner(known, args)
  if (known !== undefined && args.SkipNodeUpdate) return known.Node
  rejectNameConflict(known, tx, args)
  const renamed = args.ID === '' ? undefined : tx.nodes.byId(args.ID)
  const moving = renamed !== undefined && renamed.Node !== args.Node ? entriesOfNode(tx, renamed.Node) : undefined
  tx.putNode(
    Node.of({
      ID: args.ID === '' ? (known?.ID ?? '') : args.ID.toLowerCase(),
      Node: args.Node,
      Address: args.Address,
      Datacenter: datacenter,
      TaggedAddresses: args.TaggedAddresses,
      Meta: args.NodeMeta,
      Locality: args.Locality,
    }),
  )
  for (const service of moving?.services ?? []) tx.putService(args.Node, service)
  for (const check of moving?.checks ?? []) tx.putCheck({ ...check, Node: args.Node })
  return args.Node
}

/** Returns a node's services and checks, so that they can be moved when the node is renamed. */
function entriesOfNode(
  tx: WriteTx,
  node: string,
): { services: readonly NodeService[]; checks: readonly HealthCheck[] } {
  return { services: tx.services.ofNode(node), checks: tx.checks.ofNode(node) }
}

/** Keeps an agent and a Kubernetes controller from sharing a node, on which each would remove the other's services. */
function rejectOtherOwner(known: Node, { ID, NodeMeta }: RegisterRequest): void {
  const taken = (reason: string) => invalid(`Cannot register node "${known.Node}": ${reason}`)
  if (isControllerNode(known) && isAgentNode({ ID }))
    throw taken('it belongs to a Kubernetes controller; give the agent another node_name')
  if (isAgentNode(known) && isControllerNode({ ID, Meta: NodeMeta }))
    throw taken('it belongs to an agent; give the agent another node_name')
}

/** Rejects a registration whose node name already belongs to a live node with a different node ID. */
function rejectNameConflict(known: Node | undefined, tx: WriteTx, args: RegisterRequest): void {
  if (known === undefined || known.ID === '' || args.ID === '' || known.ID === args.ID.toLowerCase()) return
  const alive = tx.checks.get(known.Node, SERF_HEALTH_CHECK_ID)
  if (alive === undefined || alive.Status === 'critical') return
  throw invalid(
    `Error while renaming Node ID: "${args.ID}": Node name ${args.Node} is reserved by node ${known.ID} with name ${known.Node} (${known.Address})`,
  )
}

/** Removes a service, a check or a whole node from the catalog. Removing a missing entry is not an error. */
export const deregister = defineWriteOperation({
  name: 'Catalog.Deregister',
  args: DeregisterRequest,
  reply: Empty,
  scope: 'datacenter',
  authorize: (args, permissions, { readState: look }) => look((tx) => authorizeDeregistration(permissions, args, tx)),
  async run(context, args) {
    if (args.Node === '') throw invalid('Must provide node')
    await context.state.write((tx) => {
      authorizeDeregistration(context.permissions, args, tx)
      if (args.ServiceID !== '') tx.deleteService(args.Node, args.ServiceID)
      else if (args.CheckID !== '') tx.deleteCheck(args.Node, args.CheckID)
      else tx.deleteNode(args.Node)
    })
    return Empty.of()
  },
})
