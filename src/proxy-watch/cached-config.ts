/**
 * Caches one proxy's config, and keeps the watches on its inputs running, for as long as clients request the config.
 * Rebuilds the config when an input changes. A change of a sidecar's endpoints only replaces its clusters.
 */

import { createHash } from 'node:crypto'
import { meshError, type ProxyConfig, proxyConfigToJson, withBlocks, withIssuerPolicy, withRenamedCallers } from '#mesh'
import { type AuthorizedProxy, isSameProxy } from './additional-proxies.ts'
import { AsyncMemo } from './async-memo.ts'
import { useCallerRestrictions } from './caller-restrictions.ts'
import type { ProxyWatchDependencies, ProxyWatchServer } from './dependencies.ts'
import { InboundPeersWatch } from './inbound-peers-watch.ts'
import { IngressWatch } from './ingress-watch.ts'
import { followsNameMigration } from './known-callers.ts'
import { MeshGatewayWatch } from './mesh-gateway-watch.ts'
import { SidecarWatch } from './sidecar-watch.ts'
import { TerminatingGatewayWatch } from './terminating-gateway-watch.ts'
import { TunnelAgentWatch } from './tunnel-agent-watch.ts'
import { type SharedWatchPools, WatchFactory, type WatchOwner } from './watch-factory.ts'
import type { WatchHandle } from './watches.ts'

/** A proxy config and its content hash. The same object is returned until an input of the config changes. */
export class ProxyConfigSnapshot {
  #proxyConfig: ProxyConfig
  /** The same object for successive configs that differ only in `Clusters`, and in the pods of `Transparent`. */
  readonly structure: object
  #json: unknown
  #hash: string | undefined

  constructor(proxyConfig: ProxyConfig, structure: object) {
    this.structure = structure
    this.#proxyConfig = proxyConfig
  }

  get proxyConfig(): ProxyConfig {
    return this.#proxyConfig
  }

  /** Takes a config with newer clusters. A new snapshot would leave the old clusters in the frames that wait for one. */
  update(proxyConfig: ProxyConfig): void {
    this.#proxyConfig = proxyConfig
    this.#json = undefined
    this.#hash = undefined
  }

  /** The config as a JSON value. */
  get json(): unknown {
    this.#json ??= proxyConfigToJson(this.proxyConfig)
    return this.#json
  }

  /** A content hash: equal configs have the same hash on every server. */
  get hash(): string {
    this.#hash ??= createHash('sha256').update(JSON.stringify(this.json)).digest('hex').slice(0, 16)
    return this.#hash
  }
}

/** How much a config tells about the possible callers. */
export type CallerDetail = 'none' | 'datacenters' | 'names'

interface ReusableConfig {
  /** The last config, without the issuer policy; undefined until its build has succeeded. */
  config: ProxyConfig | undefined
  readonly structure: object
}

/** Builds one proxy's config for one token, and rebuilds it after each change. */
export class CachedProxyConfig {
  readonly #factory: WatchFactory
  readonly #restrictions: ReturnType<typeof useCallerRestrictions>
  readonly #callers: ReturnType<WatchFactory['knownCallers']> | undefined
  readonly #namesakes: WatchHandle | undefined
  #followsMigration = false
  #sidecar: SidecarWatch | undefined
  #meshGateway: MeshGatewayWatch | TunnelAgentWatch | undefined
  #ingress: IngressWatch | undefined
  #terminatingGateway: TerminatingGatewayWatch | undefined
  #peers: InboundPeersWatch | undefined
  #proxy: AuthorizedProxy | undefined
  /** Undefined once an input other than the shared ones has changed. */
  #reusable: ReusableConfig | undefined
  #isEnded = false
  readonly #building = new AsyncMemo<ProxyConfigSnapshot>()
  readonly #waiting = new Set<WatchOwner['onChange']>()

  /** @param owner - the token whose permissions determine which instances the proxy sees */
  constructor(
    here: ProxyWatchServer,
    dependencies: ProxyWatchDependencies,
    shared: SharedWatchPools,
    owner: Omit<WatchOwner, 'onChange'>,
    callers: CallerDetail,
    isTunnelAgent = false,
  ) {
    this.#factory = new WatchFactory(here, dependencies, shared, {
      ...owner,
      onChange: (isUrgent) => this.#invalidate(isUrgent),
    })
    if (isTunnelAgent) this.#meshGateway = new TunnelAgentWatch(this.#factory)
    this.#restrictions = useCallerRestrictions(this.#factory, () => this.#reusable?.config)
    if (callers !== 'none') this.#callers = this.#factory.knownCallers(callers === 'names')
    // Other proxies are not woken. Their next request still gets the current namesakes, because an Envoy that
    // reconnects may have lanes from a migration that has ended since.
    this.#namesakes = this.#callers?.part.watchNamesakes(() =>
      this.#followsMigration ? this.#invalidate(false) : this.#discard(),
    )
  }

  /**
   * Returns the current config.
   *
   * @throws RULESET_INCOMPLETE, CA_NOT_READY, or the error of a failed watch
   */
  get(proxy: AuthorizedProxy): Promise<ProxyConfigSnapshot> {
    if (!this.#proxy || !isSameProxy(proxy, this.#proxy)) this.#discard()
    this.#proxy = proxy
    return this.#building.get(async () => {
      try {
        const last = this.#reusable
        if (last?.config) await this.#sidecar?.buildShared()
        const config = this.#withCurrentClusters()
        return last && config ? new ProxyConfigSnapshot(config, last.structure) : await this.#build(proxy)
      } finally {
        // The build may have started watches after end().
        if (this.#isEnded) this.end()
      }
    })
  }

  /** Makes a snapshot current. Returns false if that needs a build, or if more than its clusters has changed. */
  refresh(snapshot: ProxyConfigSnapshot): boolean {
    const config = snapshot.structure === this.#reusable?.structure ? this.#withCurrentClusters() : undefined
    if (config) snapshot.update(config)
    return config !== undefined
  }

  /**
   * Subscribes to changes.
   *
   * @returns a function that unsubscribes
   */
  onChange(callback: WatchOwner['onChange']): () => void {
    this.#waiting.add(callback)
    return () => this.#waiting.delete(callback)
  }

  /** Stops all watches. */
  end(): void {
    this.#isEnded = true
    for (const parts of [this.#sidecar, this.#meshGateway, this.#ingress, this.#terminatingGateway]) parts?.end()
    this.#peers?.end()
    this.#restrictions.end()
    this.#namesakes?.end()
    this.#callers?.end()
  }

  #discard(): void {
    this.#reusable = undefined
    this.#building.invalidate()
  }

  #invalidate(isUrgent: boolean | undefined, mayBeEndpoints = false): void {
    if (!mayBeEndpoints) this.#reusable = undefined
    this.#building.invalidate()
    for (const callback of this.#waiting) callback(isUrgent)
  }

  #withCurrentClusters(): ProxyConfig | undefined {
    const last = this.#reusable
    if (last?.config?.Kind !== 'connect-proxy') return undefined
    const outbound = this.#sidecar?.currentOutbound()
    if (!outbound) return undefined
    last.config = { ...last.config, ...outbound }
    return withIssuerPolicy(last.config, this.#restrictions.part.get().policy)
  }

  async #build(proxy: AuthorizedProxy): Promise<ProxyConfigSnapshot> {
    // Set first, so that a change during the build discards it. A queued build may have an outdated registration.
    const result: ReusableConfig = { config: undefined, structure: {} }
    this.#reusable = proxy === this.#proxy ? result : undefined
    const built = await this.#buildConfig(proxy)
    const KnownCallers = this.#callers?.part.current
    const config = KnownCallers && built.Kind !== 'mesh-gateway' ? { ...built, KnownCallers } : built
    const { policy, blocks, renamed, exports } = this.#restrictions.part.get()
    if (exports.length > 0) this.#peers ??= new InboundPeersWatch(this.#factory)
    const exported = this.#peers?.apply(config, exports, this.#callers !== undefined) ?? config
    result.config = withRenamedCallers(withBlocks(exported, blocks), renamed)
    const restricted = withIssuerPolicy(result.config, policy)
    this.#followsMigration = KnownCallers !== undefined && followsNameMigration(restricted)
    return new ProxyConfigSnapshot(restricted, result.structure)
  }

  #buildConfig(proxy: AuthorizedProxy): Promise<ProxyConfig> {
    const { Kind, ID } = proxy.service
    if (Kind === 'connect-proxy') {
      this.#sidecar ??= new SidecarWatch(this.#factory, (isUrgent) => this.#invalidate(isUrgent, !isUrgent))
      return this.#sidecar.build(proxy)
    }
    if (Kind === 'mesh-gateway') {
      this.#meshGateway ??= new MeshGatewayWatch(this.#factory)
      return this.#meshGateway.build(proxy)
    }
    if (Kind === 'ingress-gateway' || Kind === 'api-gateway') {
      this.#ingress ??= new IngressWatch(this.#factory)
      return this.#ingress.build(Kind, proxy)
    }
    if (Kind === 'terminating-gateway') {
      this.#terminatingGateway ??= new TerminatingGatewayWatch(this.#factory)
      return this.#terminatingGateway.build(proxy)
    }
    const what = `it is registered with kind "${Kind}", which is not a proxy or gateway`
    throw meshError('RULESET_INCOMPLETE', { proxy: ID, what })
  }
}
