/**
 * Turns the successive configs of one proxy into tables of encoded resources. Its outbound resources come from
 * outbound-view.ts. The proxy's own resources are rendered here, and only if their inputs have changed.
 */
import { isDeepStrictEqual } from 'node:util'
import { countRecomputation } from '#base'
import type { ProxyConfig } from '#mesh'
import { encodeLanes } from '../delta/lane-versions.ts'
import { EMPTY_TABLE, LayeredTable, type ResourceTable } from '../delta/resource-table.ts'
import type { EncodedResources, Nack, ResourceFallbackPolicy } from '../delta/types.ts'
import { listenerContextOf, type PipelineOptions, renderOwnResources, withoutOptionalExtensions } from '../pipeline.ts'
import { Refusals } from '../refusals.ts'
import { joinResources, type ResourceKind } from '../resources/kinds.ts'
import { type CallerConfig, inboundConfigOf } from '../resources/sidecar-parts.ts'
import { usesLanes } from '../revocation/lanes/lanes.ts'
import { LaneLedger } from '../revocation/lanes/ledger.ts'
import type { ConnectionRevoker } from '../revocation/revocation.ts'
import type { ListenerVersions } from '../stability/retained-chains.ts'
import type { SharedHandover, SharingDependencies } from './encoded-part.ts'
import { handoversOf, type OutboundTables, OutboundView } from './outbound-view.ts'

/** The inputs that stay the same for the life of a stream. */
export type RendererOptions = Pick<
  PipelineOptions,
  'envoy' | 'hostAddresses' | 'defaults' | 'telemetryDefaults' | 'isFallback'
>

/** The server's encoder, and the state of the Envoy. */
export interface RendererDependencies extends SharingDependencies {
  readonly revoker: ConnectionRevoker
  readonly stream: { readonly listenerVersions: ListenerVersions }
}

/** The encoded resources for one Envoy, and the resources that failed to render. */
export interface RenderedConfig {
  readonly resources: EncodedResources
  /** The same object until the proxy's own resources are rendered again. */
  readonly problems: readonly Nack[]
}

const relayered = (before: ResourceTable | undefined, shared: ResourceTable, own: ResourceTable): ResourceTable =>
  before instanceof LayeredTable && before.overrides === own ? before.withBase(shared) : new LayeredTable(shared, own)

/** Renders for one stream. It retains bytes and the last config, but no rendered resource. */
export class ProxyRenderer {
  readonly #options: RendererOptions
  readonly #dependencies: RendererDependencies
  readonly #refusals = new Refusals()
  #refusalEndpoints = EMPTY_TABLE
  #config: ProxyConfig | undefined
  #view: OutboundView | undefined
  #outbound: OutboundTables | undefined
  #own: RenderedConfig | undefined
  #resources: EncodedResources | undefined
  #isOwnValid = false
  #isHistoryValid = false

  constructor(options: RendererOptions, dependencies: RendererDependencies) {
    this.#options = options
    this.#dependencies = dependencies
  }

  /** Makes the next render repeat the proxy's own resources, whose lanes or retained clusters have changed. */
  invalidateOwn(): void {
    this.#isOwnValid = false
  }

  /** Makes the next render read a listener's filter chains from the version that Envoy has. */
  invalidateHistory(listener: string): void {
    if (this.#own?.resources.listeners.has(listener)) this.#isOwnValid = false
    else this.#isHistoryValid = false
  }

  /** Returns the resources of a config. A table stays the same object if none of its inputs has changed. */
  render(complete: ProxyConfig, policy: ResourceFallbackPolicy): RenderedConfig {
    const config = this.#options.isFallback ? withoutOptionalExtensions(complete) : complete
    const change = changeBetween(this.#config, config)
    const view = 'Clusters' in config ? this.#viewOf(config, change) : undefined
    const listeners = this.#isHistoryValid ? this.#outbound?.listeners : undefined
    const outbound = 'Clusters' in config ? view?.tablesOf(config, listeners, this.#dependencies.stream) : undefined
    const handovers = outbound ? handoversOf(outbound) : []
    const isOwnValid =
      this.#isOwnValid &&
      change !== 'all' &&
      // A gateway's own listeners drain the connections to revoked datacenters.
      (config.Kind === 'connect-proxy' ||
        this.#outbound?.clusters.forListeners.key === outbound?.clusters.forListeners.key) &&
      (!this.#outbound || isDeepStrictEqual(handoversOf(this.#outbound), handovers))
    const own = (isOwnValid && this.#own) || this.#renderOwn(config, handovers, policy)
    this.#resources = this.#layered(outbound, this.#withRefusals(config, own.resources))
    this.#config = config
    this.#view = view
    this.#outbound = outbound
    this.#own = own
    this.#isOwnValid = true
    this.#isHistoryValid = true
    return { resources: this.#resources, problems: own.problems }
  }

  /**
   * A shortcut for render(), for a sidecar's config that differs from the last one only in `Clusters`. Returns undefined
   * if that changes more than CDS and EDS resources.
   */
  renderClusters(config: ProxyConfig): EncodedResources | undefined {
    const before = this.#outbound
    const isValid = this.#isOwnValid && this.#isHistoryValid && config.Kind === 'connect-proxy'
    if (!isValid || !before || !this.#view || !this.#own || !this.#resources) return undefined
    const outbound = this.#view.tablesOf(config, before.listeners, this.#dependencies.stream)
    if (outbound.clusters.structure !== before.clusters.structure) return undefined
    const { clusters, endpoints } = this.#withRefusals(config, this.#own.resources)
    this.#resources = {
      ...this.#resources,
      clusters: relayered(this.#resources.clusters, outbound.clusters.clusters, clusters),
      endpoints: relayered(this.#resources.endpoints, outbound.clusters.endpoints, endpoints),
    }
    this.#config = config
    this.#outbound = outbound
    return this.#resources
  }

  #viewOf(config: CallerConfig, change: Change): OutboundView {
    if (change === 'clusters' && this.#view) return this.#view
    const { encoder, metrics } = this.#dependencies
    const context = listenerContextOf(config, { ...this.#options, messages: encoder.messages })
    // Shared renderers outlive this stream, so they must not refer to it.
    return new OutboundView(config, context, { encoder, metrics })
  }

  #renderOwn(
    config: ProxyConfig,
    handovers: readonly SharedHandover[],
    policy: ResourceFallbackPolicy,
  ): RenderedConfig {
    const { encoder, metrics, revoker, stream } = this.#dependencies
    const { envoy, isFallback } = this.#options
    countRecomputation(metrics, 'proxy_resources')
    const problems: Nack[] = []
    const onProblem = (problem: Nack) => void problems.push(problem)
    if (!isFallback) revoker.useLanes(usesLanes(config, envoy) ? (revoker.lanes ?? new LaneLedger()) : undefined)
    const rendered = renderOwnResources(config, handovers, {
      ...this.#options,
      messages: encoder.messages,
      onProblem,
      lanes: revoker.lanes,
      listenerVersions: stream.listenerVersions,
      ...(!isFallback && { stream: { revoker, previous: this.#config } }),
    })
    const all = joinResources([rendered, ...handovers.flatMap(({ unencodable }) => unencodable ?? [])])
    if (isFallback) return { resources: encoder.encode(all, undefined, onProblem), problems }
    const lanes = encodeLanes(revoker.lanes?.lanes ?? [], encoder.messages)
    const clusters = all.clusters.filter(({ name = '' }) => !lanes.has(name))
    const encoded = encoder.encode({ ...all, clusters }, this.#resources, onProblem, policy)
    return { resources: { ...encoded, clusters: new Map([...encoded.clusters, ...lanes]) }, problems }
  }

  /** Adds the refused addresses, which change with the endpoints of upstreams, without rendering anything else. */
  #withRefusals(config: ProxyConfig, own: EncodedResources): EncodedResources {
    if (!this.#options.envoy.refusesUnavailable) return own
    const { encoder, metrics } = this.#dependencies
    const changed = this.#refusals.update(config)?.map((each) => encoder.encodeOne('endpoints', each))
    if (changed) this.#refusalEndpoints = new Map(changed.map((each) => [each.name, each]))
    if (changed && this.#refusals.isOverLimit)
      metrics?.count('hanse.catalog.limit_reached', 1, { limit: 'refused_addresses' })
    const added = this.#refusalEndpoints
    return { ...own, endpoints: own.endpoints.size === 0 ? added : new Map([...own.endpoints, ...added]) }
  }

  /** The bottom layer has only shared resources, even if there are none (delta/reference-tables.ts). */
  #layered(outbound: OutboundTables | undefined, own: EncodedResources): EncodedResources {
    const { clusters, listeners } = outbound ?? {}
    const layer = (kind: ResourceKind, shared = EMPTY_TABLE) => relayered(this.#resources?.[kind], shared, own[kind])
    return {
      secrets: layer('secrets', clusters?.secrets),
      clusters: layer('clusters', clusters?.clusters),
      endpoints: layer('endpoints', clusters?.endpoints),
      listeners: layer('listeners', listeners?.listeners),
      extensionConfigs: own.extensionConfigs,
      routes: layer('routes', listeners?.routes),
    }
  }
}

/** The most that can have changed: a proxy's clusters, all of its outbound resources, or all resources. */
type Change = 'clusters' | 'outbound' | 'all'

function changeBetween(before: ProxyConfig | undefined, now: ProxyConfig): Change {
  if (before === now) return 'clusters'
  if (!before || !('Clusters' in before && 'Clusters' in now)) return 'all'
  const keys = [...Object.keys(before), ...Object.keys(now)] as (keyof CallerConfig | 'Vacant')[]
  if (keys.every((key) => key === 'Clusters' || key === 'Vacant' || before[key] === now[key])) return 'clusters'
  if (before.Kind !== 'connect-proxy' || now.Kind !== 'connect-proxy') return 'all'
  return isDeepStrictEqual(inboundConfigOf(before), inboundConfigOf(now)) ? 'outbound' : 'all'
}
