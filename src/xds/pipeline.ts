/**
 * The stages that turn a proxy config into the xDS resources of one Envoy, in order. Outbound resources
 * pass through the same stages in outbound-pipeline.ts, because proxies share them.
 *
 * An invalid setting disables only the resources that it affects, and is reported as a problem.
 */

import { CALLS_FROM_PEERS, type InboundService, type ProxyConfig } from '#mesh'
import { withCallerIP } from './caller-ip.ts'
import { withDenialLogs } from './denials/denial-logs.ts'
import { withExtensions } from './extensions/apply.ts'
import { withIssuerChecks } from './issuer-checks.ts'
import { completeHandover, type Handover, type ListenerContext, renderOutboundParts } from './outbound-pipeline.ts'
import { withPlaintextPorts } from './plaintext.ts'
import { withPlaintextHttp } from './plaintext-http.ts'
import { Refusals, withRefusalClusters } from './refusals.ts'
import { withTokenChecks } from './resources/authorization/token-checks.ts'
import { withEscapeHatches } from './resources/escape-hatches.ts'
import { withWaitMarker } from './resources/gateways/wait-marker.ts'
import { withHopSettings, withListenerSockets } from './resources/hop-settings.ts'
import { joinPortGroups } from './resources/inbound/join-groups.ts'
import { withLocalSource } from './resources/inbound/local-source.ts'
import { withoutPeers } from './resources/inbound/peer-chains.ts'
import { withTermination } from './resources/inbound/termination.ts'
import { distinctByName, joinResources, NO_RESOURCES, type ProxyResources } from './resources/kinds.ts'
import { type ProxyTelemetry, withListenerSettings } from './resources/listener-settings.ts'
import { renderBaseResources } from './resources/render.ts'
import type { RenderContext } from './resources/render-context.ts'
import { type CallerConfig, inboundConfigOf, outboundIdentityOf } from './resources/sidecar-parts.ts'
import { resolveTelemetry, type TelemetryDefaults } from './resources/telemetry.ts'
import { withHybridKeyExchange } from './resources/tls/key-exchange.ts'
import { withExpiryChecks, withSessionCaches } from './resources/tls/resumption.ts'
import { usesLanes, withLanes } from './revocation/lanes/lanes.ts'
import type { LaneLedger } from './revocation/lanes/ledger.ts'
import type { ConnectionRevoker } from './revocation/revocation.ts'
import { withRouteRbac } from './revocation/route-rbac.ts'
import { withTcpConnectionRevocation } from './revocation/tcp-close.ts'
import { withUpstreamDrain } from './revocation/upstream-drain.ts'
import { withConstantListenerFields } from './stability/listener-fields.ts'
import { type ListenerVersions, withRetainedChains } from './stability/retained-chains.ts'
import { run, type Stage, when } from './stages.ts'
import { withAllTrustDomains } from './trust-domains.ts'

export interface PipelineOptions extends Omit<RenderContext, 'group' | 'memo' | 'usedExtensions'> {
  readonly telemetryDefaults?: TelemetryDefaults | undefined
  readonly listenerVersions?: ListenerVersions
  /** The lanes that the Envoy has. Rendering updates them. */
  readonly lanes?: LaneLedger | undefined
  /** The xDS stream that will send the resources, and the config that it rendered last. */
  readonly stream?: { readonly revoker: ConnectionRevoker; readonly previous: ProxyConfig | undefined }
}

type StageContext = PipelineOptions &
  RenderContext & { readonly telemetry: ProxyTelemetry; readonly handovers: readonly Handover[] }
type ProxyStage = Stage<ProxyConfig, StageContext>

const STAGES: readonly ProxyStage[] = [
  // These stages see one service at a time, so that its extensions cannot change another service's filter chains.
  forEachPortGroup([
    (config, _, context) => renderBaseResources(config, context),
    // Before everything that users configure, which takes precedence.
    withLocalSource,
    withHopSettings,
    withListenerSockets,
    // Before escape hatches, whose listeners have their own logs and tracing.
    withListenerSettings,
    // Before extensions, so that replacing a listener does not remove a required extension.
    withEscapeHatches,
    withExtensions,
  ]),

  // Escape hatches and extensions are done, so they cannot remove what the following stages add.

  // After extensions, which find the JWT filter by its usual name.
  when(({ envoy }) => envoy.completesTokenChecks, [withTokenChecks]),
  // Before issuer checks, which replace the roots by which this stage recognizes mesh TLS. The fallback keeps these
  // logs, because removing a listener's access log would drain all of its filter chains.
  when(({ envoy }) => envoy.denialLogs, [withDenialLogs]),
  // These two recognize mesh TLS in the same way.
  withSessionCaches,
  withExpiryChecks,
  // The last stage that adds filters to mesh listeners, so that no HTTP filter runs for a caller with a forged identity.
  withIssuerChecks,
  when(({ isFallback }) => !isFallback, [withHybridKeyExchange, withTraceCollector]),
  when(
    ({ omitsRevocation }) => !omitsRevocation,
    [
      (config, resources, context) =>
        'Clusters' in config ? withUpstreamDrain(config, resources, context) : resources,
      // After all HTTP filters are final, because open connections obey the copies of the policies that this stage makes.
      withRouteRbac,
      // After the inbound routes have moved to RDS.
      withTermination,
      (config, resources, context) =>
        usesLanes(config, context.envoy)
          ? withLanes(config, resources, context)
          : withTcpConnectionRevocation(config, resources),
      // After route RBAC, because it redirects only routes that are in RDS. Last, because a retained cluster must stay
      // exactly as Envoy has it: Envoy cannot close the connections of a cluster that was replaced.
      withRetainedClusters,
    ],
  ),
  withWaitMarker,
  // After the last stage that matches SPIFFE IDs, and before server names become a matcher.
  withAllTrustDomains,
  // After the stages that enforce intentions, none of which applies to a caller without a certificate.
  withPlaintextPorts,
  when(({ envoy }) => envoy.preservesCallerIP, [withCallerIP]),
  withPlaintextHttp,
  when(({ envoy }) => envoy.refusesUnavailable, [withRefusalClusters]),
  when(({ envoy }) => envoy.retainsChains, [withConstantListenerFields]),
  // Again, for the clusters and listeners that later stages have added.
  withHopSettings,
  // These resources have passed all other stages in outbound-pipeline.ts.
  withHandovers,
  // Last, because a retained filter chain must stay exactly as Envoy has it.
  when(({ envoy }) => envoy.retainsChains, [withRetainedChains]),
]

/** Returns all resources of an Envoy, from scratch. A stream gets the same from sharing/proxy-renderer.ts. */
export function renderResources(complete: ProxyConfig, options: PipelineOptions): ProxyResources {
  const config = options.isFallback ? withoutOptionalExtensions(complete) : complete
  if (!('Clusters' in config)) return renderOwnResources(config, [], options)
  const parts = renderOutboundParts(config, listenerContextOf(config, options), options.listenerVersions)
  const own = renderOwnResources(
    config,
    parts.map(({ handover }) => handover),
    options,
  )
  const endpoints = (options.envoy.refusesUnavailable && new Refusals().update(config)) || []
  return joinResources([own, { ...NO_RESOURCES, endpoints }, ...parts.map(({ resources }) => resources)])
}

/** Returns the resources that an Envoy shares with no other: all but its outbound parts. */
export function renderOwnResources(
  config: ProxyConfig,
  handovers: readonly Handover[],
  options: PipelineOptions,
): ProxyResources {
  for (const what of 'Unsupported' in config ? config.Unsupported : []) {
    options.onProblem({ kind: 'listeners', names: [], reason: `not supported: ${what}` })
  }
  const telemetry = resolveTelemetry(config, options.telemetryDefaults, options)
  const usedExtensions = new Set(handovers.flatMap((each) => each.usedExtensions))
  const own = config.Kind === 'connect-proxy' ? inboundConfigOf(config) : config
  const served = usesLanes(own, options.envoy) ? own : withoutPeers(own)
  if (served !== own)
    options.onProblem({
      kind: 'listeners',
      names: [],
      reason: `not supported: ${CALLS_FROM_PEERS} with an inbound escape hatch`,
    })
  return run(STAGES, served, NO_RESOURCES, { ...options, telemetry, handovers, usedExtensions })
}

/** Returns the context of a proxy's outbound parts. renderOwnResources() reports its invalid settings. */
export function listenerContextOf(config: CallerConfig, options: Omit<PipelineOptions, 'onProblem'>): ListenerContext {
  const { envoy, messages, isFallback = false, omitsRevocation = false } = options
  const caller = { ...config, Service: outboundIdentityOf(config) }
  const context = { envoy, messages, isFallback, omitsRevocation }
  return {
    ...context,
    telemetry: resolveTelemetry(caller, options.telemetryDefaults, { ...context, onProblem: () => undefined }),
  }
}

function withHandovers(config: ProxyConfig, resources: ProxyResources, context: StageContext): ProxyResources {
  if (!('Clusters' in config)) return resources
  for (const { problems } of context.handovers) for (const problem of problems) context.onProblem(problem)
  const joined = joinResources([resources, ...context.handovers.map((each) => completeHandover(config, each))])
  // An outbound extension must not replace the cluster that an inbound one has added under the same name.
  return { ...joined, clusters: distinctByName([...joined.clusters, ...resources.clusters]) }
}

/** Runs the stages for each port group of a sidecar and joins the results. For a gateway, they run once. */
function forEachPortGroup(stages: readonly ProxyStage[]): ProxyStage {
  return (config, resources, context) =>
    config.Kind === 'connect-proxy'
      ? joinPortGroups(config, context, (scope) => run(stages, config, resources, { ...context, ...scope }))
      : run(stages, config, resources, context)
}

function withTraceCollector(_: ProxyConfig, resources: ProxyResources, { telemetry }: StageContext): ProxyResources {
  return telemetry.collector ? { ...resources, clusters: [...resources.clusters, telemetry.collector] } : resources
}

/** Keeps the clusters of earlier configs that open connections still use. */
function withRetainedClusters(config: ProxyConfig, resources: ProxyResources, context: StageContext): ProxyResources {
  if (!context.stream) return resources
  const { revoker, previous } = context.stream
  const quiet = {
    envoy: context.envoy,
    hostAddresses: context.hostAddresses,
    messages: context.messages,
    onProblem: () => undefined,
  }
  if (previous)
    revoker.configChanged(previous, config, (more) =>
      renderOwnResources(previous, context.handovers, { ...quiet, ...more }),
    )
  return revoker.apply(config, resources)
}

/** Returns the config of the fallback after a NACK. */
export function withoutOptionalExtensions(config: ProxyConfig): ProxyConfig {
  const requiredOnly = <T extends Pick<InboundService, 'Extensions'>>(owner: T): T => ({
    ...owner,
    Extensions: owner.Extensions.filter(({ Required }) => Required),
  })
  if (config.Kind !== 'connect-proxy') return 'Extensions' in config ? requiredOnly(config) : config
  const [first, ...others] = config.Services
  return { ...config, Services: [requiredOnly(first), ...others.map(requiredOnly)] }
}
