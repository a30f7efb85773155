/**
 * The stages that render a proxy's outbound resources, in parts: each upstream cluster, the other
 * clusters, and the listeners with their routes. pipeline.ts explains the order of the stages.
 *
 * Each part is a pure function of its arguments, so sharing/ can give its result to many proxies.
 */

import type { ResolvedCluster, ResolvedUpstream, SidecarConfig, TransparentProxyRules } from '#mesh'
import { renderAddressTables } from './address-tables.ts'
import { findResourceReferences } from './delta/references.ts'
import type { Nack } from './delta/types.ts'
import { withDenialLogs } from './denials/denial-logs.ts'
import { withEgressLogs } from './egress-logs.ts'
import { withOutboundExtensions } from './extensions/apply.ts'
import { withIssuerChecks } from './issuer-checks.ts'
import { withCustomUpstreamClusters, withCustomUpstreamListeners } from './resources/escape-hatches.ts'
import { gatewayRoutesOf } from './resources/gateways/ingress.ts'
import { withHopSettings, withListenerSockets } from './resources/hop-settings.ts'
import { NO_RESOURCES, type ProxyResources } from './resources/kinds.ts'
import { type ProxyTelemetry, withListenerSettings } from './resources/listener-settings.ts'
import { type StickyCluster, withOwnMemberOrder } from './resources/outbound/cluster-set.ts'
import {
  clusterEndpoints,
  clusterUses,
  peerRootsSecrets,
  renderUpstreamCluster,
} from './resources/outbound/clusters.ts'
import { externalDestinationEndpoints } from './resources/outbound/destinations.ts'
import { withIgnoredMarks } from './resources/outbound/ignored-marks.ts'
import { allUpstreams } from './resources/outbound/outbound.ts'
import {
  hasInstanceEndpoints,
  meshGatewayClusters,
  withGatewayMetadata,
  withMeshGatewayListener,
} from './resources/outbound/remote-instances.ts'
import { type PodsTarget, podsCluster, transparentProxyClusters } from './resources/outbound/transparent.ts'
import { outboundListenerResources } from './resources/render.ts'
import type { RenderContext } from './resources/render-context.ts'
import {
  type CallerConfig,
  type ClusterDestinations,
  type ClusterSettings,
  type ClusterUse,
  type OutboundConfig,
  type OutboundSettings,
  outboundIdentityOf,
  outboundSettingsOf,
  type UpstreamSet,
  upstreamSetOf,
} from './resources/sidecar-parts.ts'
import { withHybridKeyExchange } from './resources/tls/key-exchange.ts'
import { withSessionCaches } from './resources/tls/resumption.ts'
import { withRouteRbac } from './revocation/route-rbac.ts'
import { withUpstreamDrain } from './revocation/upstream-drain.ts'
import { withConstantListenerFields } from './stability/listener-fields.ts'
import { isInspectingListener, withOwnSockets } from './stability/named-destinations.ts'
import { type ListenerVersions, withRetainedChains } from './stability/retained-chains.ts'
import { run, type Stage, when } from './stages.ts'
import { withAllTrustDomains } from './trust-domains.ts'

/** The inputs of an outbound part, other than its config. */
export type OutboundContext = Omit<RenderContext, 'group' | 'onProblem' | 'usedExtensions'>

/** The results of an outbound part that each proxy completes for itself. It is small, and often empty. */
export interface Handover {
  /** The resources whose final form depends on the proxy. */
  readonly resources: ProxyResources
  readonly sticky: readonly StickyCluster[]
  /** See {@link RenderContext.usedExtensions}. */
  readonly usedExtensions: readonly string[]
  readonly problems: readonly Nack[]
}

/** A rendered outbound part. */
export interface OutboundPart {
  readonly resources: ProxyResources
  readonly handover: Handover
  /** For the listeners, whose chain history records them. */
  readonly aliases?: TransparentProxyRules['Aliases']
}

/** The handover of a part that is complete. */
export const NO_HANDOVER: Handover = { resources: NO_RESOURCES, sticky: [], usedExtensions: [], problems: [] }

/** Completes the resources of a handover for one proxy. */
export function completeHandover(config: CallerConfig, { resources, sticky }: Handover): ProxyResources {
  const own = withOwnSockets(config, resources)
  return { ...own, clusters: [...own.clusters, ...sticky.map((each) => withOwnMemberOrder(config, each))] }
}

function renderPart<Config, Context extends OutboundContext>(
  stages: readonly Stage<Config, Context & RenderContext>[],
  config: Config,
  context: Context,
  usedBefore: readonly string[] = [],
): OutboundPart {
  const problems: Nack[] = []
  const usedExtensions = new Set(usedBefore)
  const onProblem = (problem: Nack) => void problems.push(problem)
  const resources = run(stages, config, NO_RESOURCES, { ...context, onProblem, usedExtensions })
  if (problems.length + usedExtensions.size === 0) return { resources, handover: NO_HANDOVER }
  return { resources, handover: { ...NO_HANDOVER, usedExtensions: [...usedExtensions], problems } }
}

/** The stages that follow everything that users configure. */
const FINAL_CLUSTER_STAGES: readonly Stage<ClusterSettings, RenderContext>[] = [
  withSessionCaches,
  withIssuerChecks,
  withAllTrustDomains,
  when(({ isFallback }) => !isFallback, [withHybridKeyExchange]),
  // After the stages that change TLS settings, because it wraps transport sockets.
  withGatewayMetadata,
  withHopSettings,
]

/** Returns how a set's upstreams use each of their clusters. */
export const clusterUsesOf = (set: UpstreamSet): ReadonlyMap<string, ClusterUse> =>
  set.gateway
    ? clusterUses(set.gateway.Upstreams, gatewayRoutesOf(set.gateway.Listeners))
    : clusterUses(allUpstreams(set))

/** The inputs of one upstream cluster. */
export interface UpstreamClusterConfig extends ClusterSettings {
  readonly cluster: ResolvedCluster
  readonly use: ClusterUse
  /** The explicit upstreams that have an escape hatch for the cluster. */
  readonly overriding: readonly ResolvedUpstream[]
}

const UPSTREAM_CLUSTER_STAGES: readonly Stage<UpstreamClusterConfig, RenderContext>[] = [
  (config, none, context) => ({
    ...none,
    secrets: peerRootsSecrets(config.cluster),
    clusters: renderUpstreamCluster(config, config.cluster, config.use, context),
    endpoints: clusterEndpoints(config.cluster, context.envoy),
  }),
  withHopSettings,
  withIgnoredMarks,
  ({ overriding, cluster }, ...rest) => withCustomUpstreamClusters(overriding, cluster, ...rest),
  ({ Kind, extended, use, cluster }, ...rest) =>
    withOutboundExtensions(
      {
        ...extended,
        upstreams: use.upstreams,
        clusters: [cluster],
        lambda: Kind === 'connect-proxy' ? 'apply' : 'skip',
      },
      ...rest,
    ),
  ...FINAL_CLUSTER_STAGES,
  withoutUnusedEndpoints,
]

/**
 * A remote target has two forms of endpoints, and every stream would store an exception for the one that Envoy does not
 * subscribe to. While a target is pending, Envoy may still have the other form of its cluster.
 */
function withoutUnusedEndpoints({ cluster }: UpstreamClusterConfig, resources: ProxyResources): ProxyResources {
  if (!cluster.Targets.some(hasInstanceEndpoints) || cluster.Targets.some(({ Pending }) => Pending)) return resources
  const used = new Set(resources.clusters.map(({ name, eds_cluster_config: eds }) => eds?.service_name || name))
  return { ...resources, endpoints: resources.endpoints.filter(({ cluster_name }) => used.has(cluster_name)) }
}

/** Renders the Envoy clusters and endpoints of one upstream cluster. */
export function renderClusterPart(config: UpstreamClusterConfig, context: OutboundContext): OutboundPart {
  const part = renderPart(UPSTREAM_CLUSTER_STAGES, config, context)
  const { Name, Targets, ClusterSet } = config.cluster
  const aggregate = ClusterSet === 'sticky' && part.resources.clusters.find(({ name }) => name === Name)
  if (!aggregate) return part
  const members = Targets.map(({ Name, Datacenter, Gateway }) => ({ Name, Datacenter, Gateway }))
  return {
    resources: { ...part.resources, clusters: part.resources.clusters.filter((each) => each !== aggregate) },
    handover: { ...part.handover, sticky: [{ aggregate, members }] },
  }
}

const TRANSPARENT_CLUSTER_STAGES: readonly Stage<ClusterSettings & UpstreamSet, RenderContext>[] = [
  (config, none) => ({
    ...none,
    clusters: transparentProxyClusters(config),
    endpoints: externalDestinationEndpoints(config),
  }),
  withHopSettings,
  ({ Upstreams }, ...rest) => withCustomUpstreamClusters(Upstreams, undefined, ...rest),
  ...FINAL_CLUSTER_STAGES,
]

/** Renders the clusters that no discovery chain has: those for passthrough and external destinations. */
export const renderTransparentPart = (config: ClusterSettings & UpstreamSet, context: OutboundContext): OutboundPart =>
  renderPart(TRANSPARENT_CLUSTER_STAGES, config, context)

type PodsConfig = ClusterSettings & { readonly pods: PodsTarget }

const PODS_CLUSTER_STAGES: readonly Stage<PodsConfig, RenderContext>[] = [
  (config, none, context) => ({ ...none, clusters: [podsCluster(config, config.pods, context.envoy.addressTables)] }),
  withHopSettings,
  ...FINAL_CLUSTER_STAGES,
]

/** Renders the cluster for the pod IPs of one service's port. */
export const renderPodsPart = (config: PodsConfig, context: OutboundContext): OutboundPart =>
  renderPart(PODS_CLUSTER_STAGES, config, context)

type GatewayConfig = ClusterSettings & Pick<SidecarConfig, 'Clusters'>

const GATEWAY_CLUSTER_STAGES: readonly Stage<GatewayConfig, RenderContext>[] = [
  ({ Clusters }, none, { envoy }) => ({ ...none, clusters: meshGatewayClusters(Clusters, envoy) }),
  withHopSettings,
]

/** Renders the clusters of the mesh gateways through which the upstream clusters reach remote instances. */
export const renderGatewayPart = (config: GatewayConfig, context: OutboundContext): OutboundPart =>
  renderPart(GATEWAY_CLUSTER_STAGES, config, context)

/** The inputs of the outbound listeners. `Clusters` may be empty if none routes to a revoked datacenter. */
export type ListenerConfig = OutboundConfig & { readonly Clusters: readonly ClusterDestinations[] }
/** The context of the outbound listeners. */
export type ListenerContext = OutboundContext & { readonly telemetry: ProxyTelemetry }

const LISTENER_STAGES: readonly Stage<ListenerConfig, ListenerContext & RenderContext>[] = [
  (config, _, context) => outboundListenerResources(config, context),
  withHopSettings,
  withListenerSockets,
  withListenerSettings,
  withCustomUpstreamListeners,
  (config, ...rest) =>
    withOutboundExtensions(
      {
        ...config.extended,
        upstreams: allUpstreams(config),
        clusters: [],
        part: config.gateway ? 'none' : 'outbound',
        lambda: 'apply',
      },
      ...rest,
    ),
  when(({ envoy }) => envoy.denialLogs, [withDenialLogs]),
  withIssuerChecks,
  when(({ isFallback }) => !isFallback, [withHybridKeyExchange]),
  withMeshGatewayListener,
  when(({ omitsRevocation }) => !omitsRevocation, [withUpstreamDrain, withRouteRbac]),
  when(({ envoy }) => envoy.retainsChains, [withConstantListenerFields, withEgressLogs]),
  withHopSettings,
]

/**
 * Renders the outbound listeners and their routes, without retained filter chains.
 *
 * @param usedExtensions - from the handovers of the clusters
 */
export function renderListenerPart(
  config: ListenerConfig,
  context: ListenerContext,
  usedExtensions: readonly string[],
): OutboundPart {
  const { resources, handover } = renderPart(LISTENER_STAGES, config, context, usedExtensions)
  const inspecting = resources.listeners.filter(isInspectingListener)
  // A listener's retained chains change its route tables, so both must stay together.
  const tables = new Set(findResourceReferences('listeners', '', inspecting).children)
  const { own = [], shared = [] } = Object.groupBy(resources.routes, ({ name = '' }) =>
    tables.has(name) ? 'own' : 'shared',
  )
  const listeners = resources.listeners.filter((each) => !inspecting.includes(each))
  return {
    resources: { ...NO_RESOURCES, listeners, routes: shared },
    handover: { ...handover, resources: { ...resources, listeners: inspecting, routes: own } },
    aliases: config.Transparent.Aliases,
  }
}

/** Renders all outbound parts of one proxy, without sharing. */
export function renderOutboundParts(
  config: CallerConfig,
  context: ListenerContext,
  listenerVersions: ListenerVersions = new Map(),
): readonly OutboundPart[] {
  const { Clusters } = config
  const all = {
    ...outboundSettingsOf(config),
    ...upstreamSetOf(config, context),
    Clusters,
    Service: outboundIdentityOf(config),
  }
  const uses = clusterUsesOf(all)
  const clusters = Clusters.flatMap((cluster) => {
    const use = uses.get(cluster.Name)
    return use ? renderClusterPart({ ...all, cluster, use, overriding: all.Upstreams }, context) : []
  })
  const used = clusters.flatMap(({ handover }) => handover.usedExtensions)
  const listeners = withChainHistory(all, renderListenerPart(all, context, used), { ...context, listenerVersions })
  const ofPods = all.Transparent.Pods.map((pods) => renderPodsPart({ ...all, pods }, context))
  const extensionConfigs = config.Kind === 'connect-proxy' ? renderAddressTables(all, config.Transparent) : []
  const tables = { resources: { ...NO_RESOURCES, extensionConfigs }, handover: NO_HANDOVER }
  return [
    renderGatewayPart(all, context),
    ...clusters,
    renderTransparentPart(all, context),
    ...ofPods,
    listeners,
    tables,
  ]
}

/** Adds the filter chains that the outbound listeners must retain for an Envoy. */
export const withChainHistory = (
  settings: OutboundSettings,
  part: OutboundPart,
  context: OutboundContext & { readonly listenerVersions: ListenerVersions },
): OutboundPart =>
  context.envoy.retainsChains
    ? { ...part, resources: withRetainedChains(settings, part.resources, { ...context, aliases: part.aliases }) }
    : part
