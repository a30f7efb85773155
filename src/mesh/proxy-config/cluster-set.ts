/**
 * Upstreams for a port of a ServiceImport. The discovery chain has one resolver node, with one target for each
 * datacenter that exports the port.
 *
 * Routers, splitters, redirects and failover policies do not apply, because they could route to a service or datacenter
 * that has not been exported. Other datacenters are always reached through mesh gateways, because pod addresses may
 * overlap.
 */
import {
  type ClusterSetService,
  type CompiledDiscoveryChain,
  type DiscoveryGraphNode,
  type DiscoveryTarget,
  MeshGatewayMode,
} from '#codec'
import { filterForUnsplitCalls } from '../chains/unsplit-calls.ts'
import type { ConfigEntrySource } from '../entries/entry-source.ts'
import { findSniProblem } from '../entries/envoy/values.ts'
import { discoveryTargetId, serviceSni, sniForEndpointSelector } from '../names.ts'
import type { ClusterSetLbPolicy, ResolvedUpstream } from './types.ts'
import {
  type ServiceImportPortSelection,
  type ServicePortSettings,
  servicePortSettings,
  type UpstreamQuery,
} from './upstreams.ts'

type Exporter = ServiceImportPortSelection['exporters'][number]

const LOCAL_DISTRIBUTIONS: ReadonlySet<string> = new Set(['PreferClose', 'PreferSameZone', 'PreferSameNode'])

/**
 * Returns the exporting datacenters and load balancing settings for one port of a ServiceImport; undefined if the
 * import has no such TCP port.
 *
 * @param identifiesCaller - whether the proxy's source IP identifies a single client, as session affinity requires
 */
export function resolveServiceImportPort(
  { Ports, Exporters, TrafficDistribution: distribution, SessionAffinity }: ClusterSetService,
  port: number,
  identifiesCaller: boolean,
): ServiceImportPortSelection | undefined {
  if (!Ports?.includes(port)) return undefined
  const exporters = (Exporters ?? []).flatMap(({ Datacenter, Ports: own }) => {
    const found = own?.find(({ Port }) => Port === port)
    return found ? [{ ...found, Datacenter }] : []
  })
  return { port, exporters, distribution, hasAffinity: SessionAffinity && identifiesCaller }
}

/**
 * Returns the upstream ID suffix for a ServiceImport port. The suffix does not depend on which datacenters export the
 * port.
 */
export const serviceImportUpstreamIdSuffix = ({ port, hasAffinity }: ServiceImportPortSelection): string =>
  `?clusterset=${port}${hasAffinity ? '?affinity' : ''}`

/**
 * Placeholder port name for a datacenter that does not export the port. The name is invalid, so it matches no instance.
 */
const NOT_EXPORTED = '-'

/** Returns the name under which the sidecars in an exporting datacenter serve a ServiceImport's port. */
export const exportedPortName = ({ exporters }: ServiceImportPortSelection, datacenter: string): string =>
  exporters.find(({ Datacenter }) => Datacenter === datacenter)?.Name ?? NOT_EXPORTED

const POLICY_PREFIX = 'clusterset-'
const POLICIES: readonly ClusterSetLbPolicy[] = ['balanced', 'local-first', 'sticky']

const policyFor = ({ distribution, hasAffinity }: ServiceImportPortSelection): ClusterSetLbPolicy =>
  hasAffinity ? 'sticky' : LOCAL_DISTRIBUTIONS.has(distribution) ? 'local-first' : 'balanced'

/**
 * Returns the policy for choosing among the datacenters that export a service; undefined if the node is not a
 * ServiceImport's resolver node.
 */
export const getClusterSetLbPolicy = ({ Resolver }: DiscoveryGraphNode): ClusterSetLbPolicy | undefined =>
  POLICIES.find((policy) => Resolver?.Failover?.Policy?.Mode === `${POLICY_PREFIX}${policy}`)

/** Whether an upstream calls a ServiceImport. */
export const isServiceImportUpstream = (upstream: ResolvedUpstream | undefined): boolean =>
  Object.values(upstream?.Chain.Nodes ?? {}).some((node) => node && getClusterSetLbPolicy(node))

/**
 * Connect attempts for a call to a ServiceImport. Envoy cannot direct a retry to another member of an aggregate
 * cluster, so a call may fail once at each gateway for each exporter that is down or has no ready pod. The number is
 * constant, because changing it would make Envoy drain open TCP connections.
 */
export const SERVICE_IMPORT_CONNECT_ATTEMPTS = 10

/**
 * Default connect timeout when several datacenters export the service. A call to an unreachable datacenter waits this
 * long before failing over.
 */
const FAILOVER_CONNECT_TIMEOUT_NS = 2_000_000_000

/**
 * Compiles the discovery chain for one port of a ServiceImport.
 *
 * @param compile - compiles the chain of the service's default port in this datacenter
 */
export function compileServiceImportChain(
  entries: ConfigEntrySource,
  { chain: request }: Pick<UpstreamQuery, 'chain'>,
  selection: ServiceImportPortSelection,
  compile: (source: ConfigEntrySource, settings: ServicePortSettings) => CompiledDiscoveryChain,
): CompiledDiscoveryChain {
  const { service, datacenter: here, trustDomain } = request
  const { port, exporters, hasAffinity } = selection
  const source = withoutRerouting(entries)
  const candidates = exporters.map((exporter) => compile(source, servicePortSettings(exporter, hasAffinity)))
  // If the exporting datacenters disagree on the protocol, fall back to TCP, which works with all of them.
  const agreed = candidates.every(({ Protocol }) => Protocol === candidates[0]!.Protocol) ? candidates[0] : undefined
  const base = agreed ?? compile(source, { protocol: 'tcp', isMain: false, hasAffinity })
  const [key, node] = Object.entries(base.Nodes!).find(([, each]) => each?.Resolver)!
  const resolver = node!.Resolver!
  const local = base.Targets![resolver.Target]!
  const isLocal = ({ Datacenter }: Exporter) => Number(Datacenter === here)
  // Another exporter has its own splitter, which its mesh gateways consider in the same way.
  const Filter = local.Subset.Filter || filterForUnsplitCalls(entries, service)
  const own = { ...local, Subset: { ...local.Subset, Filter } }
  const usable = exporters
    .toSorted((a, b) => isLocal(b) - isLocal(a))
    .map((exporter) => exporterTarget(isLocal(exporter) ? own : local, exporter, trustDomain))
    .filter(({ SNI }) => !findSniProblem(SNI))
  // A chain needs at least one target, so fall back to the local target. That target has no endpoints unless this
  // datacenter exports the port.
  const targets = usable.length > 0 ? usable : [local]
  const [Target = '', ...Targets] = targets.map(({ ID }) => ID)
  const hasOwnTimeout = request.overrideConnectTimeoutNs || source.get('service-resolver', service)?.ConnectTimeout
  const merged: DiscoveryGraphNode = {
    ...node!,
    // Name the cluster after this resolver node instead of its first target. Adding an exporter then does not rename
    // the cluster, which would drain the listener.
    Name: serviceSni(trustDomain, { service, subset: '', datacenter: here }),
    Resolver: {
      ...{ ...resolver, Target, Default: false },
      ConnectTimeout: hasOwnTimeout || Targets.length === 0 ? resolver.ConnectTimeout : FAILOVER_CONNECT_TIMEOUT_NS,
      Failover: { Targets, Policy: { Mode: `${POLICY_PREFIX}${policyFor(selection)}`, Regions: null }, Regions: null },
    },
  }
  return {
    ...base,
    Default: false,
    CustomizationHash: [`clusterset_${port}`, base.CustomizationHash].filter((part) => part !== '').join('_'),
    Nodes: { ...base.Nodes, [key]: merged },
    Targets: Object.fromEntries(targets.map((target) => [target.ID, target])),
  }
}

function exporterTarget(
  local: DiscoveryTarget,
  { Datacenter: datacenter, Name: port }: Exporter,
  trustDomain: string,
): DiscoveryTarget {
  const name = { service: local.Service, subset: local.ServiceSubset, datacenter }
  return {
    ...local,
    ID: discoveryTargetId({ ...name, peer: '' }),
    Datacenter: datacenter,
    MeshGateway: MeshGatewayMode.of({ Mode: local.MeshGateway.Mode === 'remote' ? 'remote' : 'local' }),
    SNI: sniForEndpointSelector(trustDomain, { ...name, host: '', port }),
    Name: serviceSni(trustDomain, name),
  }
}

/** Returns a view of the config entries without the settings that reroute traffic, such as splits and redirects. */
function withoutRerouting(source: ConfigEntrySource): ConfigEntrySource {
  const get: ConfigEntrySource['get'] = (kind, name) => {
    if (kind === 'service-router' || kind === 'service-splitter') return undefined
    const entry = source.get(kind, name)
    if (entry && kind === 'service-resolver') return { ...entry, Redirect: null, Failover: null }
    return entry && kind === 'service-defaults' ? { ...entry, ExternalSNI: '' } : entry
  }
  return { get, all: (kind) => source.all(kind) }
}
