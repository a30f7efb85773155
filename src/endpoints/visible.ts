/**
 * ACL filters for catalog results, shared by several operations.
 *
 * An instance is visible if both its node and its service are readable. A check is visible if its node and, for a
 * service check, its service are readable. Hidden records are omitted without an error.
 */
import { isUuid, type Reach } from '#acl'
import type { CheckServiceNode, HealthCheck, NodeInfo, ServiceSpecificRequest } from '#codec'
import { type FilteredReply, keep, type Rights, type SharedRights } from './rights.ts'

export function seesInstance({ allows }: SharedRights, node: string, service: string): boolean {
  return allows.nodeRead(node) && allows.serviceRead(service)
}

/** Requires `service:read` on the requested service. @throws HanseError PERMISSION_DENIED */
export function requireServiceRead({ ServiceName }: ServiceSpecificRequest, rights: Rights): void {
  rights.need(rights.allows.serviceRead(ServiceName), 'service:read', ServiceName)
}

export function seesCheck({ allows }: SharedRights, check: HealthCheck): boolean {
  return allows.nodeRead(check.Node) && (check.ServiceName === '' || allows.serviceRead(check.ServiceName))
}

/** Returns whether the token may see a `CheckServiceNode`. */
export function seesCheckedInstance(rights: SharedRights, { Node, Service }: CheckServiceNode): boolean {
  return seesInstance(rights, Node?.Node ?? '', Service?.Service ?? '')
}

/**
 * Returns how much of a node the token may see. A lookup by ID counts as full access, because IDs cannot be guessed.
 */
export function nodeReach({ Node }: { readonly Node: string }, { allows }: SharedRights): Reach {
  return isUuid(Node) ? 'all' : allows.reach('node', Node)
}

/** Returns how much of the whole catalog the token may see. */
export function anyReach({ allows }: SharedRights): Reach {
  return allows.nodeReadAll() && allows.serviceReadAll() ? 'all' : 'some'
}

/** Returns how much of a named service the token may see. */
export function serviceReach({ ServiceName }: { readonly ServiceName: string }, { allows }: SharedRights): Reach {
  return allows.reach('service', ServiceName)
}

export function visibleChecks<R extends { readonly HealthChecks: readonly HealthCheck[] | null }>(
  reply: R,
  rights: SharedRights,
): FilteredReply<R> {
  const { items, filtered } = keep(reply.HealthChecks, (check) => seesCheck(rights, check))
  return { reply: filtered ? { ...reply, HealthChecks: items } : reply, filtered }
}

export function visibleInstances<R extends { readonly Nodes: readonly CheckServiceNode[] | null }>(
  reply: R,
  rights: SharedRights,
): FilteredReply<R> {
  const { items, filtered } = keep(reply.Nodes, (instance) => seesCheckedInstance(rights, instance))
  return { reply: filtered ? { ...reply, Nodes: items } : reply, filtered }
}

/** Removes the nodes, services and checks that the token may not see. */
export function visibleNodeInfos<R extends { readonly Dump: readonly NodeInfo[] | null }>(
  reply: R,
  rights: SharedRights,
): FilteredReply<R> {
  const nodes = keep(reply.Dump, ({ Node }) => rights.allows.nodeRead(Node))
  let filtered = nodes.filtered
  const Dump =
    nodes.items?.map((info) => {
      const services = keep(info.Services, ({ Service }) => rights.allows.serviceRead(Service))
      const checks = keep(info.Checks, (check) => seesCheck(rights, check))
      filtered ||= services.filtered || checks.filtered
      return services.filtered || checks.filtered ? { ...info, Services: services.items, Checks: checks.items } : info
    }) ?? null
  return { reply: filtered ? { ...reply, Dump } : reply, filtered }
}
