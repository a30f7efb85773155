/**
 * Turns the successive configs of one proxy into tables of encoded resources. Its outbound resources come from
 * outbound-view.ts. The proxy's own resources come from own-renderer.ts, and only if their inputs have changed.
 */
import { isDeepStrictEqual } from 'node:util'
import type { ProxyConfig, SidecarConfig } from '#mesh'
import { EMPTY_TABLE, LayeredTable, type ResourceTable } from '../delta/resource-table.ts'
import type { EncodedResources, ResourceFallbackPolicy } from '../delta/types.ts'
import { listenerContextOf, withoutOptionalExtensions } from '../pipeline.ts'
import { Refusals } from '../refusals.ts'
import type { ResourceKind } from '../resources/kinds.ts'
import { sidecarLeafSecrets } from '../resources/render.ts'
import { type CallerConfig, inboundConfigOf, upstreamSetOf } from '../resources/sidecar-parts.ts'
import type { SharedHandover } from './encoded-part.ts'
import { handoversOf, type OutboundTables, OutboundView } from './outbound-view.ts'
import {
  adoptOwn,
  type OwnResources,
  type RenderedConfig,
  type RendererDependencies,
  type RendererOptions,
  renderOwn,
  withoutCallerNames,
} from './own-renderer.ts'
import { lacksAny } from './render-record.ts'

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
  #own: OwnResources | undefined
  /** The own secrets, with a sidecar's leaf certificates. */
  #secrets = EMPTY_TABLE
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

  /** Whether the proxy's own resources were adopted from an earlier stream, and not rendered. */
  get hasAdopted(): boolean {
    return this.#own?.deferred !== undefined
  }

  /** Replaces adopted resources with rendered ones, which the next render() returns. */
  renderAdopted(): void {
    if (!this.#own?.deferred || !this.#config) return
    const { deferred, ...own } = this.#own
    this.#own = { ...own, resources: deferred.run() }
    this.#secrets = this.#withLeafs(this.#config, this.#own.resources)
  }

  /** Whether Envoy needs one of the proxy's own resources of this type. */
  lacksOwn(kind: ResourceKind): boolean {
    return this.#own !== undefined && lacksAny(this.#dependencies.stream, this.#own.resources, kind)
  }

  /** Returns the resources of a config. A table stays the same object if none of its inputs has changed. */
  render(complete: ProxyConfig, policy: ResourceFallbackPolicy): RenderedConfig {
    const config = this.#options.isFallback ? withoutOptionalExtensions(complete) : complete
    const change = changeBetween(this.#config, config, this.#own?.readsCallerNames ?? true)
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
    if (own !== this.#own || !hasSameLeafs(this.#config, config)) this.#secrets = this.#withLeafs(config, own.resources)
    this.#resources = this.#layered(outbound, { ...this.#withRefusals(config, own.resources), secrets: this.#secrets })
    this.#config = config
    this.#view = view
    this.#outbound = outbound
    this.#own = own
    this.#isOwnValid = true
    this.#isHistoryValid = true
    return { resources: this.#resources, problems: own.problems }
  }

  /**
   * A shortcut for render(), for a sidecar's config that differs from the last one only in `Clusters` and `Transparent`.
   * Returns undefined if that changes more than CDS and EDS resources and address tables.
   */
  renderClusters(config: ProxyConfig): EncodedResources | undefined {
    const before = this.#outbound
    const isValid = this.#isOwnValid && this.#isHistoryValid && config.Kind === 'connect-proxy'
    if (!isValid || !before || !this.#view || !this.#own || !this.#resources) return undefined
    if (!this.#hasSameSet(config)) return undefined
    const outbound = this.#view.tablesOf(config, before.listeners, this.#dependencies.stream)
    if (outbound.clusters.structure !== before.clusters.structure) return undefined
    const { clusters, endpoints, extensionConfigs } = this.#withRefusals(config, this.#own.resources)
    this.#resources = {
      ...this.#resources,
      clusters: relayered(this.#resources.clusters, outbound.clusters.clusters, clusters),
      endpoints: relayered(this.#resources.endpoints, outbound.clusters.endpoints, endpoints),
      extensionConfigs: relayered(this.#resources.extensionConfigs, outbound.addresses, extensionConfigs),
    }
    this.#config = config
    this.#outbound = outbound
    return this.#resources
  }

  #hasSameSet(config: SidecarConfig): boolean {
    const last = this.#config
    if (last?.Kind !== 'connect-proxy') return false
    return (
      last.Transparent === config.Transparent ||
      upstreamSetOf(last, this.#options) === upstreamSetOf(config, this.#options)
    )
  }

  #viewOf(config: CallerConfig, change: Change): OutboundView {
    if (change === 'clusters' && this.#view) return this.#view
    const { encoder, metrics } = this.#dependencies
    const context = listenerContextOf(config, { ...this.#options, messages: encoder.messages })
    // Shared renderers outlive this stream, so they must not refer to it.
    return new OutboundView(config, context, { encoder, metrics })
  }

  #renderOwn(config: ProxyConfig, handovers: readonly SharedHandover[], policy: ResourceFallbackPolicy): OwnResources {
    const inputs = { options: this.#options, config: ownConfigOf(config), handovers }
    const adopted = this.#own ? undefined : adoptOwn(inputs, this.#dependencies)
    if (adopted) return adopted
    this.#own?.deferred?.run()
    return renderOwn(inputs, this.#dependencies, { config: this.#config, resources: this.#resources, policy })
  }

  #withLeafs(config: ProxyConfig, { secrets }: EncodedResources): ResourceTable {
    if (config.Kind !== 'connect-proxy') return secrets
    const leafs = sidecarLeafSecrets(config).map((each) => this.#dependencies.encoder.encodeOne('secrets', each))
    return new Map([...leafs.map((each) => [each.name, each] as const), ...secrets])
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
    const { clusters, listeners, addresses } = outbound ?? {}
    const layer = (kind: ResourceKind, shared = EMPTY_TABLE) => relayered(this.#resources?.[kind], shared, own[kind])
    return {
      secrets: layer('secrets', clusters?.secrets),
      clusters: layer('clusters', clusters?.clusters),
      endpoints: layer('endpoints', clusters?.endpoints),
      listeners: layer('listeners', listeners?.listeners),
      extensionConfigs: layer('extensionConfigs', addresses),
      routes: layer('routes', listeners?.routes),
    }
  }
}

const NO_LEAF = { CertPEM: '', PrivateKeyPEM: '', ValidBefore: '' }

/** Each server issues its own leaf certificates, so a sidecar's other resources are rendered without them. */
function ownConfigOf(config: ProxyConfig): ProxyConfig {
  if (config.Kind !== 'connect-proxy') return config
  const [first, ...others] = config.Services.map((service) => ({ ...service, Leaf: NO_LEAF }))
  return { ...inboundConfigOf(config), Services: [first!, ...others] }
}

const hasSameLeafs = (before: ProxyConfig | undefined, now: ProxyConfig): boolean =>
  before?.Kind !== 'connect-proxy' ||
  now.Kind !== 'connect-proxy' ||
  now.Services.every(({ Leaf }, at) => Leaf === before.Services[at]?.Leaf)

/** The most that can have changed: a proxy's clusters, its outbound resources and leaf certificates, or all resources. */
type Change = 'clusters' | 'outbound' | 'all'

function changeBetween(before: ProxyConfig | undefined, now: ProxyConfig, readsCallerNames: boolean): Change {
  if (before === now) return 'clusters'
  if (!before || !('Clusters' in before && 'Clusters' in now)) return 'all'
  const keys = [...Object.keys(before), ...Object.keys(now)] as (keyof CallerConfig | 'Vacant')[]
  if (keys.every((key) => key === 'Clusters' || key === 'Vacant' || before[key] === now[key])) return 'clusters'
  if (before.Kind !== 'connect-proxy' || now.Kind !== 'connect-proxy') return 'all'
  const inputsOf = (config: ProxyConfig) => ownConfigOf(readsCallerNames ? config : withoutCallerNames(config))
  return isDeepStrictEqual(inputsOf(before), inputsOf(now)) ? 'outbound' : 'all'
}
