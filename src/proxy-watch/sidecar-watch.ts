/**
 * Watches the inputs of one sidecar and builds its proxy config.
 *
 * Each input and what it depends on:
 * - inputs shared with other sidecars: see shared-sidecar-inputs.ts
 * - telemetry collector: the registration, defaults; see upstream-watch.ts
 * - prepared query upstreams: their results; see prepared-query-watch.ts
 * - the application's health checks: the catalog, if the sidecar exposes them
 * - additional registrations: see additional-services-watch.ts
 * - the sidecar's own config: all of the above except endpoints and implicit upstreams
 */
import { countRecomputation, ObjectIdentityMemo } from '#base'
import type { HealthCheck, Node, NodeService } from '#codec'
import {
  buildOwnSidecarConfig,
  clusterOfInstance,
  destinationServiceId,
  exposesChecks,
  instanceLocality,
  localityWarnings,
  mergeClusters,
  NO_TRANSPARENT_PROXY,
  type OwnSidecarConfig,
  podFactsIn,
  type ResolvedCluster,
  rankEndpointsByLocality,
  type SidecarConfig,
  type TransparentProxyRules,
  telemetryCollectorQuery,
  type UpstreamContext,
  type UpstreamQuery,
  type UpstreamWithClusters,
  withoutOwnAddresses,
} from '#mesh'
import type { AuthorizedProxy } from './additional-proxies.ts'
import { AdditionalServicesWatch } from './additional-services-watch.ts'
import { InboundDefaultsWatch } from './inbound-defaults-watch.ts'
import { listenerBudgetOf } from './listener-budget.ts'
import { PlaintextWatch } from './plaintext-watch.ts'
import { PreparedQueryWatch } from './prepared-query-watch.ts'
import {
  acquireSharedSidecarInputs,
  differOnlyInClusters,
  type SharedSidecarSnapshot,
} from './shared-sidecar-inputs.ts'
import type { OnChange } from './shared-watches.ts'
import { UpstreamWatch } from './upstream-watch.ts'
import type { WatchFactory } from './watch-factory.ts'
import { Memo, type StateWatch } from './watches.ts'

type SharedInputsRef = ReturnType<typeof acquireSharedSidecarInputs>

const NO_CHECKS: readonly HealthCheck[] = []
type Clusters = readonly ResolvedCluster[]

const merged = new ObjectIdentityMemo<Clusters>()

/** Returns a sidecar's clusters: those of its upstream set, as the same object, unless it has other upstreams too. */
function clustersOf(shared: SharedSidecarSnapshot, own: readonly UpstreamWithClusters[]): Clusters {
  const { set, upstreams } = shared
  if (set && upstreams.length + own.length === 0) return set.clusters
  return merged.get([shared, ...own], () =>
    mergeClusters([...(set?.clusters ?? []), ...[...upstreams, ...own].flatMap(({ clusters }) => clusters)]),
  )
}

/** What a sidecar's clusters and transparent proxy rules were last built from. */
interface ClusterInputs {
  shared: SharedSidecarSnapshot
  readonly own: readonly UpstreamWithClusters[]
  readonly place: ReturnType<typeof instanceLocality>
  readonly warnings: string
  readonly node: Node
  readonly proxy: NodeService
  readonly isMigrating: boolean
}

/** The watches for one sidecar. */
export class SidecarWatch {
  readonly #factory: WatchFactory
  readonly #onSharedChange: OnChange
  #clusterInputs: ClusterInputs | undefined
  #shared: { readonly proxy: NodeService; readonly use: SharedInputsRef } | undefined
  readonly #rules = new Memo<OwnSidecarConfig>()
  readonly #transparent = new Memo<TransparentProxyRules>()
  readonly #queries: PreparedQueryWatch
  readonly #plaintext: PlaintextWatch
  readonly #collectorQuery = new Memo<UpstreamQuery | undefined>()
  /**
   * The watches on the application's health checks and on the telemetry collector. Both are created lazily, because few
   * sidecars need them.
   */
  #checks: StateWatch<readonly HealthCheck[]> | undefined
  #collector: UpstreamWatch | undefined
  /** These watches are created only if the sidecar has additional registrations, or a port that declares a protocol. */
  #additional: AdditionalServicesWatch | undefined
  #protocol: InboundDefaultsWatch | undefined
  #listenerRules: TransparentProxyRules | undefined

  /** @param onSharedChange - called instead of the factory's callback for the inputs that sidecars share */
  constructor(factory: WatchFactory, onSharedChange: OnChange) {
    this.#onSharedChange = onSharedChange
    this.#factory = factory
    this.#queries = new PreparedQueryWatch(factory)
    this.#plaintext = new PlaintextWatch(factory)
  }

  /**
   * Builds the sidecar's proxy config.
   *
   * @throws CA_NOT_READY until the CA is initialized; RULESET_INCOMPLETE if the registration has no destination service
   */
  async build({
    node,
    service: proxy,
    additional: listed,
    warnings: ofProxy,
  }: AuthorizedProxy): Promise<SidecarConfig> {
    const { datacenter, defaultAllow } = this.#factory.here
    countRecomputation(this.#factory.dependencies.metrics, 'sidecar')
    if (listed.length > 0) this.#additional ??= new AdditionalServicesWatch(this.#factory)
    const [shared] = await Promise.all([this.#sharedInputs(proxy), this.#additional?.get(listed)])
    // Again after the waits. Otherwise, a deny that has moved from the identity to a Service would be missing from both.
    const additional = await this.#additional?.get(listed)
    const serviceProtocol = this.#protocolOf(proxy)
    const { serviceInputs, set, vacant } = shared
    this.#chargeForListener(set?.listenerRules)
    const context = { datacenter, trustDomain: serviceInputs.trustDomain, proxy, defaults: serviceInputs.defaults }
    const checks = this.#checksOf(context, node.Node)
    const [collector, queries] = await Promise.all([
      this.#collectorOf(context),
      this.#queries.build(context, node.Node),
    ])
    const upstreams = [...shared.upstreams, ...queries]
    const own = collector ? [...queries, collector] : queries
    const unranked = clustersOf(shared, own)
    const place = instanceLocality(node, proxy)
    const ofLocality = localityWarnings(unranked, place)
    const warnings = [...ofProxy, ...ofLocality]
    const Plaintext = this.#plaintext.get(proxy, listed, [context, ...(additional?.inputs ?? [])])
    const rules = this.#rules.get(
      [
        ...[serviceInputs, proxy, node, checks, collector?.upstream, ...queries.map(({ upstream }) => upstream)],
        ...[Plaintext, serviceProtocol, ...(additional?.key ?? []), ...warnings],
      ],
      () => {
        const roots = (serviceInputs.caRoots?.Roots ?? []).map(({ RootCert }) => RootCert)
        const made = buildOwnSidecarConfig({
          ...{ ...serviceInputs, ...context, node, upstreams, collector, checks, defaultAllow, roots },
          ...{ isTransparent: set !== undefined, serviceProtocol, additional: additional?.inputs ?? [] },
        })
        return {
          ...made,
          ...(Plaintext && { Plaintext }),
          Unsupported: [
            ...made.Unsupported,
            ...serviceInputs.warnings,
            ...warnings,
            ...(this.#collector?.warnings ?? []),
          ],
        }
      },
    )
    const { isMigrating } = podFactsIn(rules.Config)
    this.#clusterInputs = { shared, own, place, warnings: ofLocality.join(), node, proxy, isMigrating }
    const Transparent = this.#transparentOf(this.#clusterInputs)
    const Clusters = rankEndpointsByLocality(unranked, place)
    return { ...rules, Transparent, Clusters, ...(vacant?.[0] && { Vacant: vacant }) }
  }

  /** Brings the shared inputs of the last build up to date. */
  buildShared(): Promise<unknown> | undefined {
    return this.#shared?.use.get()
  }

  /** Undefined if the shared inputs need a build, or if more than clusters and address tables have changed since the last build(). */
  currentOutbound(): Pick<SidecarConfig, 'Clusters' | 'Transparent'> | undefined {
    const inputs = this.#clusterInputs
    const shared = this.#shared?.use.refresh()
    if (!inputs || !shared || !differOnlyInClusters(inputs.shared, shared)) return undefined
    inputs.shared = shared
    const unranked = clustersOf(shared, inputs.own)
    if (localityWarnings(unranked, inputs.place).join() !== inputs.warnings) return undefined
    return { Clusters: rankEndpointsByLocality(unranked, inputs.place), Transparent: this.#transparentOf(inputs) }
  }

  /** Stops all watches. */
  end(): void {
    for (const part of [
      this.#shared?.use,
      this.#queries,
      this.#plaintext,
      this.#checks,
      this.#collector,
      this.#additional,
      this.#protocol,
    ])
      part?.end()
  }

  #transparentOf({ shared: { set }, node, proxy, isMigrating }: ClusterInputs): TransparentProxyRules {
    const outbound = isMigrating ? set?.migrationRules() : set?.rules
    return this.#transparent.get([outbound, proxy, node], () =>
      outbound ? withoutOwnAddresses(outbound, node, proxy) : NO_TRANSPARENT_PROXY,
    )
  }

  #chargeForListener(rules: TransparentProxyRules | undefined): void {
    if (rules === this.#listenerRules) return
    const chains = rules ? rules.Upstreams.length + rules.Pods.length : 0
    if (this.#listenerRules) listenerBudgetOf(this.#factory.dependencies).charge(chains)
    this.#listenerRules = rules
  }

  #sharedInputs(proxy: NodeService): Promise<SharedSidecarSnapshot> {
    const before = this.#shared
    if (before?.proxy === proxy) return before.use.get()
    const use = acquireSharedSidecarInputs(this.#factory.withOnChange(this.#onSharedChange), proxy)
    this.#shared = { proxy, use }
    // Released last, so that the watches that both use keep their state.
    return use.get().finally(() => before?.use.end())
  }

  /**
   * Returns the protocol in service-defaults. It is needed only to override a port's protocol, so it is watched only if
   * a port declares a protocol.
   */
  #protocolOf(proxy: NodeService): string {
    if (proxy.Proxy.LocalServicePorts?.some(({ Protocol }) => Protocol !== ''))
      this.#protocol ??= new InboundDefaultsWatch(this.#factory)
    return this.#protocol?.get([proxy.Proxy.DestinationServiceName])[0]?.serviceProtocol ?? ''
  }

  #checksOf(context: UpstreamContext, node: string): readonly HealthCheck[] {
    const { proxy, defaults } = context
    if (!exposesChecks(context)) {
      this.#checks?.end()
      return NO_CHECKS
    }
    this.#checks ??= this.#factory.stateWatch()
    return this.#checks.get([node, proxy, defaults], (tx) => tx.checks.forInstance(node, destinationServiceId(proxy)))
  }

  async #collectorOf(context: UpstreamContext): Promise<UpstreamWithClusters | undefined> {
    const { trustDomain, proxy, defaults } = context
    const question = this.#collectorQuery.get([trustDomain, proxy, defaults], () => telemetryCollectorQuery(context))
    if (question) this.#collector ??= new UpstreamWatch(this.#factory)
    const [collector] = (await this.#collector?.build(question ? [question] : [], clusterOfInstance(proxy))) ?? []
    return collector
  }
}
