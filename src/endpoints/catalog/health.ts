/**
 * Health.*: queries for service instances with their health checks, and for health checks alone.
 */
import {
  type CheckServiceNode,
  ChecksInStateRequest,
  type HealthCheck,
  IndexedCheckServiceNodes,
  IndexedHealthChecks,
  NodeSpecificRequest,
  ServiceSpecificRequest,
} from '#codec'
import type { ReadTx } from '#state'
import {
  aclReadCoverageForCatalog,
  aclReadCoverageForNode,
  aclReadCoverageForService,
  authorizeCentralConfig,
  filterChecksByAcl,
  filterInstancesByAcl,
} from '../acl-filters.ts'
import { withCentralConfig } from '../config/central-config.ts'
import { endpointError } from '../errors.ts'
import { checkServiceNodeFilterFields, healthCheckFilterFields } from '../filter-fields.ts'
import type { FilterAndSortContext } from '../operation.ts'
import { type CatalogView, catalogOf, defineCatalogRead } from '../peering/imported-catalog.ts'
import { applyFilterExpression, createTagMatcher, matchesMetadataFilter, sortByNetworkDistance } from '../selection.ts'
import { linkedGatewayInstances, listMeshCapableInstances } from './gateway-links.ts'

/** Values of `HealthFilterType`. */
const EXCLUDE_CRITICAL = 1
const ONLY_PASSING = 2

export const serviceNodes = defineCatalogRead({
  name: 'Health.ServiceNodes',
  args: ServiceSpecificRequest,
  reply: IndexedCheckServiceNodes,
  scope: 'datacenter',
  check: requireService,
  authorize: (args, permissions) => authorizeCentralConfig(args, permissions),
  query: (tx, args) => IndexedCheckServiceNodes.of({ Nodes: instancesFor(tx, args) }),
  filter(reply, permissions, args) {
    // A sidecar or gateway reveals the service behind it, so the token must be able to read that service.
    if (!(args.Connect || args.Ingress) || permissions.allows.serviceRead(args.ServiceName))
      return filterInstancesByAcl(reply, permissions)
    return { reply: { ...reply, Nodes: [] }, filtered: true }
  },
  reach: aclReadCoverageForService,
  select(reply, args, context) {
    const hasTags = createTagMatcher(args)
    const isHealthy = healthTest(args.HealthFilterType)
    const wanted = (reply.Nodes ?? []).filter(
      ({ Node, Service, Checks }) =>
        matchesMetadataFilter(args.NodeMetaFilters, Node?.Meta ?? null) &&
        hasTags(Service?.Tags ?? null) &&
        isHealthy(Checks),
    )
    const kept = applyFilterExpression(wanted, args.Filter, checkServiceNodeFilterFields)
    return { ...reply, Nodes: sortByNetworkDistance(kept, args.Source, context, (each) => each.Node?.Node ?? '') }
  },
})

type InstanceQuery = Pick<
  ServiceSpecificRequest,
  'Ingress' | 'PeerName' | 'ServiceName' | 'Connect' | 'MergeCentralConfig'
>

function instancesFor(tx: ReadTx, args: InstanceQuery): readonly CheckServiceNode[] {
  if (args.PeerName !== '')
    return args.Ingress ? [] : catalogOf(tx, args.PeerName).instances(args.ServiceName, { connect: args.Connect })
  if (args.Ingress) return linkedGatewayInstances(tx, 'ingress-gateway', args.ServiceName)
  const instances = args.Connect ? listMeshCapableInstances(tx, args.ServiceName) : tx.instances(args.ServiceName)
  if (!args.MergeCentralConfig) return instances
  return instances.map((instance) =>
    instance.Service === null ? instance : { ...instance, Service: withCentralConfig(tx, instance.Service) },
  )
}

function healthTest(type: number): (checks: readonly HealthCheck[] | null) => boolean {
  if (type === ONLY_PASSING) return (checks) => checks?.every(({ Status }) => Status === 'passing') ?? true
  if (type === EXCLUDE_CRITICAL) return (checks) => checks?.every(({ Status }) => Status !== 'critical') ?? true
  return () => true
}

/** Lists the checks of a service's instances, excluding node checks. */
export const serviceChecks = defineCatalogRead({
  name: 'Health.ServiceChecks',
  args: ServiceSpecificRequest,
  reply: IndexedHealthChecks,
  scope: 'datacenter',
  check: requireService,
  query: (tx, { ServiceName, PeerName }) =>
    IndexedHealthChecks.of({ HealthChecks: catalogOf(tx, PeerName).checks.ofService(ServiceName) }),
  filter: filterChecksByAcl,
  reach: aclReadCoverageForService,
  select: selectChecks,
})

/** Lists all checks of a node and its services. */
export const nodeChecks = defineCatalogRead({
  name: 'Health.NodeChecks',
  onServed: ({ Node }, ports) => ports.takeover?.noteSync(Node),
  args: NodeSpecificRequest,
  reply: IndexedHealthChecks,
  scope: 'datacenter',
  check(args) {
    if (args.Node === '') throw endpointError('INVALID_REQUEST', { text: 'Must provide node' })
  },
  query: (tx, { Node, PeerName }) =>
    IndexedHealthChecks.of({ HealthChecks: catalogOf(tx, PeerName).checks.ofNode(Node) }),
  filter: filterChecksByAcl,
  reach: aclReadCoverageForNode,
  select: (reply, { Filter }) => ({
    ...reply,
    HealthChecks: applyFilterExpression(reply.HealthChecks ?? [], Filter, healthCheckFilterFields),
  }),
})

/** Lists the checks in a given state. "any" matches all checks, and an unknown state matches none. */
export const checksInState = defineCatalogRead({
  name: 'Health.ChecksInState',
  args: ChecksInStateRequest,
  reply: IndexedHealthChecks,
  scope: 'datacenter',
  query: (tx, { State, PeerName }) =>
    IndexedHealthChecks.of({ HealthChecks: catalogOf(tx, PeerName).checks.inState(State) }),
  filter: filterChecksByAcl,
  // Do not reveal whether checks hidden by ACLs are in this state.
  reach: (_, permissions) => aclReadCoverageForCatalog(permissions),
  among: (tx) => void tx.checks.inState('any'),
  select: selectChecks,
})

function selectChecks(
  reply: IndexedHealthChecks,
  args: Pick<ServiceSpecificRequest, 'NodeMetaFilters' | 'Filter' | 'Source' | 'PeerName'>,
  context: FilterAndSortContext,
): IndexedHealthChecks {
  const checks = onNodesWith(catalogOf(context.tx, args.PeerName), reply.HealthChecks ?? [], args.NodeMetaFilters)
  const kept = applyFilterExpression(checks, args.Filter, healthCheckFilterFields)
  return { ...reply, HealthChecks: sortByNetworkDistance(kept, args.Source, context, ({ Node }) => Node) }
}

function requireService(args: ServiceSpecificRequest): void {
  if (args.ServiceName === '') throw endpointError('INVALID_REQUEST', { text: 'Must provide service name' })
}

function onNodesWith(
  { nodes }: CatalogView,
  checks: readonly HealthCheck[],
  wanted: Readonly<Record<string, string>> | null,
): readonly HealthCheck[] {
  if (wanted === null || Object.keys(wanted).length === 0) return checks
  return checks.filter(({ Node }) => matchesMetadataFilter(wanted, nodes.get(Node)?.Meta ?? null))
}
