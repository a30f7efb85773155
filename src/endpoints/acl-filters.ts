/**
 * ACL filters for catalog results, shared by several operations.
 *
 * An instance is visible if both its node and its service are readable. A check is visible if its node and, for a
 * service check, its service are readable. Hidden records are omitted without an error.
 */
import { isUuid, type ReadPermissionScope } from '#acl'
import type { CheckServiceNode, HealthCheck, NodeInfo, ServiceSpecificRequest } from '#codec'
import {
  type AclFilteredReply,
  type AclPermissions,
  filterVisibleItems,
  type TokenAgnosticPermissions,
} from './permissions.ts'

export function canReadInstance({ allows }: TokenAgnosticPermissions, node: string, service: string): boolean {
  return allows.nodeRead(node) && allows.serviceRead(service)
}

/** Requires `service:read` on the requested service. @throws HanseError PERMISSION_DENIED */
export function requireServiceRead({ ServiceName }: ServiceSpecificRequest, permissions: AclPermissions): void {
  permissions.need(permissions.allows.serviceRead(ServiceName), 'service:read', ServiceName)
}

/** Like `requireServiceRead()`, for a result that config entries or intentions determine. */
export function requireServiceConfigRead({ ServiceName }: ServiceSpecificRequest, permissions: AclPermissions): void {
  permissions.needServiceConfig(ServiceName)
}

/** Guards `merge-central-config`, which adds the content of config entries to a catalog read. */
export function authorizeCentralConfig(
  args: { readonly MergeCentralConfig: boolean },
  permissions: AclPermissions,
): void {
  if (args.MergeCentralConfig && !permissions.allows.serviceWriteAny()) permissions.needMoreThanCatalog()
}

export function canReadCheck({ allows }: TokenAgnosticPermissions, check: HealthCheck): boolean {
  return allows.nodeRead(check.Node) && (check.ServiceName === '' || allows.serviceRead(check.ServiceName))
}

/** Returns whether the token may see a `CheckServiceNode`. */
export function canReadCheckServiceNode(
  permissions: TokenAgnosticPermissions,
  { Node, Service }: CheckServiceNode,
): boolean {
  return canReadInstance(permissions, Node?.Node ?? '', Service?.Service ?? '')
}

/**
 * Returns whether the token may see all, some or none of a node's records. A lookup by node ID counts as full access,
 * because IDs cannot be guessed.
 */
export function aclReadCoverageForNode(
  { Node }: { readonly Node: string },
  { allows }: TokenAgnosticPermissions,
): ReadPermissionScope {
  return isUuid(Node) ? 'all' : allows.readCoverage('node', Node)
}

/** Returns whether the token may see the whole catalog (`all`) or only part of it (`some`). */
export function aclReadCoverageForCatalog({ allows }: TokenAgnosticPermissions): ReadPermissionScope {
  return allows.nodeReadAll() && allows.serviceReadAll() ? 'all' : 'some'
}

/** Returns whether the token may see all, some or none of a service's instances. */
export function aclReadCoverageForService(
  { ServiceName }: { readonly ServiceName: string },
  { allows }: TokenAgnosticPermissions,
): ReadPermissionScope {
  return allows.readCoverage('service', ServiceName)
}

export function filterChecksByAcl<R extends { readonly HealthChecks: readonly HealthCheck[] | null }>(
  reply: R,
  permissions: TokenAgnosticPermissions,
): AclFilteredReply<R> {
  const { items, filtered } = filterVisibleItems(reply.HealthChecks, (check) => canReadCheck(permissions, check))
  return { reply: filtered ? { ...reply, HealthChecks: items } : reply, filtered }
}

export function filterInstancesByAcl<R extends { readonly Nodes: readonly CheckServiceNode[] | null }>(
  reply: R,
  permissions: TokenAgnosticPermissions,
): AclFilteredReply<R> {
  const { items, filtered } = filterVisibleItems(reply.Nodes, (instance) =>
    canReadCheckServiceNode(permissions, instance),
  )
  return { reply: filtered ? { ...reply, Nodes: items } : reply, filtered }
}

/** Removes the nodes, services and checks that the token may not see. */
export function filterNodeInfosByAcl<R extends { readonly Dump: readonly NodeInfo[] | null }>(
  reply: R,
  permissions: TokenAgnosticPermissions,
): AclFilteredReply<R> {
  const nodes = filterVisibleItems(reply.Dump, ({ Node }) => permissions.allows.nodeRead(Node))
  let filtered = nodes.filtered
  const Dump =
    nodes.items?.map((info) => {
      const services = filterVisibleItems(info.Services, ({ Service }) => permissions.allows.serviceRead(Service))
      const checks = filterVisibleItems(info.Checks, (check) => canReadCheck(permissions, check))
      filtered ||= services.filtered || checks.filtered
      return services.filtered || checks.filtered ? { ...info, Services: services.items, Checks: checks.items } : info
    }) ?? null
  return { reply: filtered ? { ...reply, Dump } : reply, filtered }
}
