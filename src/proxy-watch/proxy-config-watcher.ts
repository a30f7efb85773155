/**
 * Serves proxy configs: authorization, blocking queries and caching.
 *
 * A sidecar's config contains its service's private key. The token is checked against the same registration that the
 * config is built from, before the first build and each time a config is returned. The token is checked in the same way
 * for each registration in the sidecar's `additional_proxy_ids`. Configs stay cached for a while after a request,
 * because a proxy sends its next request as soon as it has a response.
 *
 * Beside a client agent, as beside Consul's, Envoy's token only proves that it may act as the proxy. The config is built
 * with the token of the proxy's registration, which must pass the same check. If it does not, for example because it
 * has expired, Envoy's own token takes its place, so that the proxy still gets new denies.
 */

import { errorMessageOf, HanseError, type Timer, waitForAbort } from '#base'
import { Node, NodeService } from '#codec'
import { type AclPermissions, requireServiceWrite } from '#endpoints'
import { additionalProxyIds, meshError, type ProxyConfig, registrationDigest } from '#mesh'
import { RateLimitedLog } from '#net'
import type { ServiceInstance, StateReadResult } from '#state'
import { authorizeAdditionalProxies, type RegisteredProxy, withAdditionalProxies } from './additional-proxies.ts'
import { CachedProxyConfig, type CallerDetail, type ProxyConfigSnapshot } from './cached-config.ts'
import { ConfigProgress } from './config-progress.ts'
import type { ProxyWatchDependencies, ProxyWatchServer } from './dependencies.ts'
import { ProxyDisconnections } from './disconnections.ts'
import { type InputIndexes, watchInputIndexes } from './input-indexes.ts'
import { ProxyKeyAuditor } from './key-audit.ts'
import { PendingChanges, RebuildScheduler } from './rebuild-scheduler.ts'
import { type ProxySubscriber, ProxySubscribers } from './subscribers.ts'
import { ProxyTrustLedger, type TrustLedgerSession } from './trust-ledger.ts'
import { findTunnelGateway } from './tunnel-agent-watch.ts'
import { createWatchPools, WatchFactory, type WatchOwner } from './watch-factory.ts'

/** How long a cached config is kept up to date after its last request has finished. */
const IDLE_TTL_MS = 30_000
/** How long a built-in proxy's first config request waits for endpoints that have not been fetched yet. */
const PENDING_WAIT_MS = 3_000
/** Maximum number of cached configs that no request is currently using. */
const MAX_IDLE_CONFIGS = 1_000

const NOT_POLLING = 'it has stopped requesting its configuration'

/** A registered proxy. `node` defaults to this server's node. */
export type RegisteredProxyRef = {
  readonly id: string
  readonly node?: string | undefined
  /** If set, a registration with another registrationDigest() counts as not registered yet. */
  readonly digest?: string | undefined
}
/**
 * Identifies a proxy. A registered proxy is identified by its ID. A mesh gateway that is not registered yet is
 * identified by its service name. Its LAN address then tells which registration it has, if any.
 */
export type ProxyRef =
  | RegisteredProxyRef
  | {
      readonly meshGateway: string
      readonly address?: string | undefined
      /** Selects the config of the gateway's tunnel agent. The gateway must be registered. */
      readonly isTunnelAgent?: boolean
    }

const isTunnelAgent = (name: ProxyRef): boolean => 'meshGateway' in name && name.isTunnelAgent === true

/** The client that requests a proxy config: its token and abort signal. */
export interface ProxyConfigClient {
  readonly signal: AbortSignal
  readonly token: string
  /** The token that the config is built with, if it is not `token`. */
  readonly registrationToken?: string | undefined
  /** The client's address, for the audit log. */
  readonly remoteAddress?: string
  /** Whether the config is for an xDS stream. */
  readonly isEnvoy?: boolean
  /** Whether the config must list its `KnownCallers`. */
  readonly hasLanes?: boolean
  /** Receives the changes and builds. The client reports what it sends, and what the proxy acknowledges. */
  readonly progress?: ConfigProgress
  /**
   * Offers a config that differs from the last one only in `Clusters` and the pods of `Transparent`. If this returns
   * true, follow() does not yield it. The last snapshot is updated either way.
   */
  readonly onClusters?: (config: ProxyConfig) => boolean
  /** Called after each authorization, before the config is built. It may throw to refuse the proxy. */
  readonly admit?: ((proxy: ServiceInstance, isReadOnly: boolean) => void) | undefined
}

/** Options of a blocking query for a proxy config. */
export interface ProxyConfigOptions extends ProxyConfigClient {
  /** Whether the proxy already has this config. If so, the request blocks until the config changes. */
  readonly isKnown: (snapshot: ProxyConfigSnapshot) => boolean
  readonly waitMs: number
  /**
   * Whether this may be the proxy's first config. A proxy without a config has no earlier endpoints to fall back on, so
   * the request waits briefly for pending endpoints.
   */
  readonly isFirst?: boolean
  /** Whether the built-in sidecar enforces the issuer policy. Sidecars of earlier releases do not. */
  readonly checksIssuers?: boolean
}

interface CacheEntry {
  readonly key: string
  readonly proxyConfig: CachedProxyConfig
  refCount: number
}

/** The permissions of the client's token, and of the token that its config is built with. */
interface Grant {
  readonly caller: AclPermissions
  readonly rights: AclPermissions
  /** The token that has `rights`. */
  readonly token: string
  readonly key: string
}

const isNamed = (service: NodeService | undefined, digest: string | undefined): service is NodeService =>
  service !== undefined && (digest === undefined || registrationDigest(service) === digest)

const representedService = ({ Kind, Service, Proxy: sidecar }: NodeService): string =>
  Kind === 'connect-proxy' ? sidecar.DestinationServiceName : Service

/** Returns the ID under which a built-in mesh gateway is a subscriber. Its node is empty. */
export const gatewaySubscriberId = ({ meshGateway, address }: Exclude<ProxyRef, RegisteredProxyRef>): string =>
  address ? `${meshGateway}@${address}` : ''

const hasPending = (proxyConfig: ProxyConfig): boolean =>
  'Clusters' in proxyConfig && proxyConfig.Clusters.some(({ Targets }) => Targets.some(({ Pending }) => Pending))

/** Passes a change of endpoints straight to an authorized client. Returns false if the change needs a build. */
function offerClusters(cached: CachedProxyConfig, snapshot: ProxyConfigSnapshot, client: ProxyConfigClient): boolean {
  if (!client.onClusters || !cached.refresh(snapshot)) return false
  client.progress?.building()
  return client.onClusters(snapshot.proxyConfig)
}

/** Builds, caches and serves the configs of the proxies in the catalog. */
export class ProxyConfigWatcher {
  readonly #here: ProxyWatchServer
  readonly #dependencies: ProxyWatchDependencies
  /** Keyed by proxy, token and the token's permissions. */
  readonly #cache = new Map<string, CacheEntry>()
  /** The cached configs that no request is using, in LRU order, with their eviction timers. */
  readonly #idle = new Map<CacheEntry, Timer>()
  readonly #subscribers: ProxySubscribers
  readonly #pools = createWatchPools()
  readonly #scheduler: RebuildScheduler
  readonly #warnings: RateLimitedLog
  readonly trust: ProxyTrustLedger
  readonly disconnections: ProxyDisconnections

  constructor(here: ProxyWatchServer, dependencies: ProxyWatchDependencies) {
    this.#here = here
    this.#dependencies = dependencies
    this.disconnections = new ProxyDisconnections(dependencies)
    this.#subscribers = new ProxySubscribers(dependencies.clock, ({ id, node, isEnvoy, progress }) => {
      if (!isEnvoy) this.disconnections.record(node, id, NOT_POLLING, progress)
    })
    this.#warnings = new RateLimitedLog(dependencies.log, dependencies.clock)
    this.#scheduler = new RebuildScheduler(dependencies.clock)
    this.trust = new ProxyTrustLedger(dependencies.clock)
  }

  /** Lists the proxies that are watching their config on this server. */
  subscribers(): readonly ProxySubscriber[] {
    return this.#subscribers.list()
  }

  /** Whether a route is held back until another datacenter's mesh gateways know its new subset. */
  get holdsRoutes(): boolean {
    return this.#pools.heldChains.size > 0
  }

  /** Starts to track a new connection of a proxy. */
  progressOf({ id, node = this.#here.nodeName }: RegisteredProxyRef): ConfigProgress {
    return new ConfigProgress(this.#dependencies, this.disconnections.sinceMs(node, id))
  }

  /** Records why a proxy's connection has ended. */
  disconnected({ id, node = this.#here.nodeName }: RegisteredProxyRef, progress: ConfigProgress, reason: string): void {
    this.disconnections.record(node, id, reason, progress)
  }

  /** Records that an authorized proxy has ended its connection itself. */
  exited({ id, node = this.#here.nodeName }: RegisteredProxyRef, reason: string): void {
    this.disconnections.exited(node, id, reason)
  }

  /**
   * Returns a proxy's config: immediately if the proxy does not have it yet, otherwise when the config changes or the
   * wait expires.
   *
   * @throws UNKNOWN_PROXY; PERMISSION_DENIED or ACL_NOT_FOUND if the token lacks `service:write` on the proxy's service
   *   (`service:read` for a mesh gateway); CA_NOT_READY until the CA is initialized; RULESET_INCOMPLETE if the service
   *   is not a proxy
   */
  async get(
    name: ProxyRef,
    { isKnown, waitMs, isFirst = false, checksIssuers = false, ...client }: ProxyConfigOptions,
  ): Promise<ProxyConfigSnapshot> {
    const { clock } = this.#dependencies
    const deadline = clock.nowMs() + (isFirst ? PENDING_WAIT_MS : waitMs)
    const leftMs = () => deadline - clock.nowMs()
    let session: TrustLedgerSession | undefined
    const progress = 'id' in name ? this.progressOf(name) : new ConfigProgress(this.#dependencies)
    try {
      for await (const snapshot of this.follow(name, { ...client, progress }, leftMs)) {
        progress.sent()
        const { proxyConfig } = snapshot
        const waits = isFirst ? hasPending(proxyConfig) : isKnown(snapshot)
        if (proxyConfig.Kind === 'connect-proxy') session ??= this.trust.open(proxyConfig.ProxyID, proxyConfig.Node)
        if ('meshGateway' in name && name.isTunnelAgent)
          session ??= this.trust.open(proxyConfig.ProxyID, gatewaySubscriberId(name))
        // Record the config as applied, because a sidecar sends a config's hash only after applying the config.
        if (waits && !isFirst) {
          session?.applied(proxyConfig, checksIssuers || isTunnelAgent(name))
          progress.acknowledged()
        }
        if (!waits || leftMs() <= 0 || client.signal.aborted) return snapshot
      }
    } catch (error) {
      if ('id' in name && !client.signal.aborted)
        this.disconnected(name, progress, `the server refused its request: ${errorMessageOf(error)}`)
      throw error
    } finally {
      progress.changed()
      session?.end()
    }
    throw client.signal.reason
  }

  /**
   * Yields a proxy's config immediately and again after each change or timeout, until the signal aborts. The token is
   * checked again each time, even if the config is unchanged.
   *
   * @param waitMs - returns the time until the next timeout
   * @throws the same errors as get()
   */
  async *follow(
    name: ProxyRef,
    client: ProxyConfigClient,
    waitMs: () => number,
  ): AsyncGenerator<ProxyConfigSnapshot, void> {
    const { signal, token, registrationToken = token, remoteAddress, isEnvoy, hasLanes, admit } = client
    const { progress = new ConfigProgress(this.#dependencies) } = client
    const { clock, endpoints } = this.#dependencies
    const auditor = endpoints.audit && new ProxyKeyAuditor(endpoints, name, { token, remoteAddress, isEnvoy })
    const changes = new PendingChanges(this.#scheduler)
    const onChange = (isUrgent?: boolean) => {
      progress.changed()
      changes.add(isUrgent)
    }
    // The watches below outlive a rebuild. They are set up again only if the registration or the token has changed.
    let isCurrent: boolean
    // Not urgent, or rolling pods would delay denies. No config is returned without a new check of the token.
    const restart = () => {
      isCurrent = false
      onChange()
    }
    for (;;) {
      isCurrent = true
      const { value: registered, watch } = this.#find(name)
      const grant = await this.#authorizeCurrent(name, registered, client, auditor)
      if (!grant) continue
      const { caller, rights } = grant
      const { Kind, Service } = registered.service
      const isReadOnly = Kind === 'mesh-gateway' && !rights.allows.serviceWrite(Service)
      admit?.(registered, isReadOnly)
      const ownId = 'meshGateway' in name ? gatewaySubscriberId(name) : registered.service.ID
      // A reader of a gateway's config must not pass for that gateway.
      const id = isReadOnly && !isEnvoy ? '' : ownId
      const proxy = authorizeAdditionalProxies(registered, caller, rights)
      const callers = !hasLanes ? 'none' : rights.allows.serviceReadAll() ? 'names' : 'datacenters'
      const entry = this.#acquire(name, grant, callers)
      const ends = [
        watch.onFire(restart),
        ...[...new Set([token, registrationToken])].map((each) => endpoints.onPermissionsChange(each, restart)),
        entry.proxyConfig.onChange(onChange),
      ]
      signal.addEventListener('abort', restart, { once: true })
      let timer: Timer | undefined
      let endPresence: (() => void) | undefined
      let untrack: (() => void) | undefined
      let structure: object | undefined
      // New clusters bring no new private key, so it is enough that the registration and permissions are the same.
      const isStillGranted = () => isCurrent && this.#hasPermissions(client, grant)
      try {
        while (isCurrent) {
          progress.building()
          const snapshot = await entry.proxyConfig.get(proxy)
          // Check the token again: its permissions may have changed while the build waited for the certificate and the
          // upstreams.
          if (snapshot.structure !== structure || !isStillGranted()) {
            const grantNow = await this.#authorizeCurrent(name, registered, client, auditor)
            if (grantNow?.key !== grant.key) break
            if (!endPresence && !signal.aborted) this.disconnections.admitted(proxy)
            endPresence ??= this.#reportPresence(proxy)
            auditor?.granted(grantNow.caller, snapshot.proxyConfig)
            structure = snapshot.structure
          }
          yield snapshot
          if (signal.aborted) return
          const untrackPrevious = untrack
          // A tunnel agent is not a proxy, and must not pass for its gateway.
          if (!isTunnelAgent(name)) untrack = this.#subscribers.track(id, proxy.node.Node, snapshot, progress, isEnvoy)
          untrackPrevious?.()
          timer ??= clock.after(waitMs(), restart)
          await changes.next(() => isStillGranted() && offerClusters(entry.proxyConfig, snapshot, client))
          // An aborted blocking query still gets a response, but a closed stream does not.
          if (isEnvoy && signal.aborted) return
        }
      } finally {
        timer?.cancel()
        signal.removeEventListener('abort', restart)
        for (const end of [...ends, endPresence, untrack]) end?.()
        this.#release(entry)
      }
    }
  }

  /**
   * Identifies a client by its ACL token, before the client has sent its proxy ID. The token must have `service:write`
   * on at least one service.
   *
   * @returns the token's accessor ID, which is empty for an anonymous client; undefined if the token lacks
   *   `service:write`
   */
  async writerOf(token: string): Promise<string | undefined> {
    try {
      const { allows, authenticated, accessor } = await this.#dependencies.endpoints.permissionsOf(token)
      if (!allows.serviceWriteAny()) return undefined
      return authenticated ? accessor : ''
    } catch {
      // The token cannot be resolved. Ignore the error here, because follow() reports it later.
      return undefined
    }
  }

  /**
   * Watches when the inputs of a proxy that waits to start last changed.
   *
   * @param isResuming - whether the proxy has an earlier config. A CA rotation and `-wait` then wait for it
   * @returns undefined unless the token may act as that proxy
   */
  async watchWaiting(name: RegisteredProxyRef, token: string, isResuming = false): Promise<InputIndexes | undefined> {
    try {
      const rights = await this.#dependencies.endpoints.permissionsOf(token)
      const proxy = this.#find(name).value
      if (proxy.service.Kind === '' || !rights.allows.serviceWrite(representedService(proxy.service))) return undefined
      const owner = { token: '', rightsKey: rights.key, allows: rights.allows, onChange: () => {} }
      const factory = new WatchFactory(this.#here, this.#dependencies, this.#pools, owner)
      const inputs = watchInputIndexes(factory, authorizeAdditionalProxies(proxy, rights))
      if (!isResuming) return inputs
      this.disconnections.waiting(proxy.node.Node, proxy.service.ID)
      if (proxy.service.Kind === 'mesh-gateway') return inputs
      const session = this.trust.open(proxy.service.ID, proxy.node.Node)
      session.resumed()
      const end = () => {
        inputs.end()
        session.end()
      }
      return { ...inputs, end }
    } catch {
      // follow() reports an unknown proxy or token.
      return undefined
    }
  }

  /** Resolves when the proxy is in the catalog, or when `signal` aborts. */
  async waitUntilRegistered(
    { id, node = this.#here.nodeName, digest }: RegisteredProxyRef,
    signal: AbortSignal,
  ): Promise<void> {
    for (;;) {
      const changed = new AbortController()
      const { value: service, watch } = this.#dependencies.state.read((tx) => tx.services.get(node, id))
      if (isNamed(service, digest) || signal.aborted) return
      const end = watch.onFire(() => changed.abort())
      await waitForAbort(AbortSignal.any([signal, changed.signal]))
      end()
    }
  }

  /**
   * Handles a sidecar's shutdown notification, which a client agent sends for an Envoy. Resolves when the catalog is
   * updated.
   *
   * @throws UNKNOWN_PROXY; PERMISSION_DENIED or ACL_NOT_FOUND if the token lacks `service:write` on the sidecar's
   *   service
   */
  async markStopping(name: RegisteredProxyRef, token: string): Promise<void> {
    const { node, service } =
      this.disconnections.formerRegistration(name.node ?? this.#here.nodeName, name.id) ?? this.#find(name).value
    await this.#authorize(service, token)
    this.#subscribers.remove(service.ID, node.Node)
    this.exited(name, 'it has closed its connection')
    // A client agent marks its own sidecars.
    if (node.Node === this.#here.nodeName) await this.#dependencies.presence.markStopping(name.id)
  }

  /**
   * Returns the registration of a sidecar to a client that may act as that sidecar.
   *
   * @throws UNKNOWN_PROXY; PERMISSION_DENIED or ACL_NOT_FOUND if the token lacks `service:write` on the sidecar's
   *   service
   */
  async authorizedSidecar(name: RegisteredProxyRef, token: string): Promise<ServiceInstance> {
    const { node, service } = this.#find(name).value
    if (service.Kind !== 'connect-proxy') throw meshError('UNKNOWN_PROXY', { id: name.id, node: node.Node })
    await this.#authorize(service, token)
    return { node, service }
  }

  /** Stops all watches. */
  close(): void {
    this.#subscribers.close()
    this.trust.close()
    for (const entry of this.#cache.values()) this.#evict(entry)
  }

  /** Reads a proxy's registration from the catalog. Throws UNKNOWN_PROXY if it does not exist. */
  #find(name: ProxyRef): StateReadResult<RegisteredProxy> {
    return this.#dependencies.state.read((tx) => {
      if ('meshGateway' in name) {
        if (name.isTunnelAgent) return findTunnelGateway(tx, name.meshGateway, name.address)
        const service = NodeService.of({ Kind: 'mesh-gateway', Service: name.meshGateway })
        return { node: Node.of(), service }
      }
      const nodeName = name.node ?? this.#here.nodeName
      const node = tx.nodes.get(nodeName)
      const service = tx.services.get(nodeName, name.id)
      if (!node || !isNamed(service, name.digest)) throw meshError('UNKNOWN_PROXY', { id: name.id, node: nodeName })
      return withAdditionalProxies(tx, { node, service })
    })
  }

  /**
   * Like #grant(), but tolerates a registration that has changed since it was read. A pod's permissions are derived
   * from the catalog, so one catalog write can both change the proxy's service and revoke the permission for its
   * previous service.
   *
   * @returns undefined if the registration must be read again
   * @throws PERMISSION_DENIED, ACL_NOT_FOUND, UNKNOWN_PROXY
   */
  async #authorizeCurrent(
    name: ProxyRef,
    { service }: ServiceInstance,
    client: ProxyConfigClient,
    auditor: ProxyKeyAuditor | undefined,
  ): Promise<Grant | undefined> {
    const isCurrent = () => 'meshGateway' in name || this.#find(name).value.service === service
    try {
      const grant = await this.#grant(service, client)
      if (isTunnelAgent(name)) requireServiceWrite(grant.caller, service.Service)
      // Retry if the registration has changed. Checking a stale `additional_proxy_ids` list against newer permissions
      // could drop a service that the sidecar still serves.
      return additionalProxyIds(service) === undefined || isCurrent() ? grant : undefined
    } catch (error) {
      if (!isCurrent()) return undefined
      auditor?.denied(error)
      throw error
    }
  }

  /** Whether the client's tokens are known to have the permissions of a grant. */
  #hasPermissions({ token, registrationToken }: ProxyConfigClient, { caller, rights }: Grant): boolean {
    const { endpoints } = this.#dependencies
    if (!endpoints.hasPermissions(token, caller)) return false
    return registrationToken === undefined || endpoints.hasPermissions(registrationToken, rights)
  }

  /** Checks the client's tokens. @throws PERMISSION_DENIED, ACL_NOT_FOUND */
  async #grant(service: NodeService, { token, registrationToken }: ProxyConfigClient): Promise<Grant> {
    const caller = await this.#authorize(service, token)
    const own = { caller, rights: caller, token, key: caller.key }
    if (registrationToken === undefined) return own
    // Reading a mesh gateway is enough only for what the caller's own token may read.
    requireServiceWrite(caller, representedService(service))
    try {
      const rights = await this.#authorize(service, registrationToken)
      return { caller, rights, token: registrationToken, key: `${caller.key} ${rights.key}` }
    } catch (error) {
      if (!(error instanceof HanseError && error.status === 403)) throw error
      const facts = { proxy: service.ID, error: error.message }
      this.#warnings.warn(
        service.ID,
        "the token of a proxy's registration is denied: using the proxy's own token",
        facts,
      )
      return own
    }
  }

  /**
   * Checks that the token may read a proxy's config. `service:read` is enough for a mesh gateway, because a mesh
   * gateway's config has no private key and contains only data that the token may read.
   *
   * @throws PERMISSION_DENIED, ACL_NOT_FOUND
   */
  async #authorize(service: NodeService, token: string): Promise<AclPermissions> {
    const { Kind, Service } = service
    const rights = await this.#dependencies.endpoints.permissionsOf(token)
    if (Kind === 'mesh-gateway') rights.needServiceConfig(Service)
    else requireServiceWrite(rights, representedService(service))
    return rights
  }

  /**
   * Reports that a sidecar on this node is watching its config.
   *
   * @returns a function to call when the request finishes
   */
  #reportPresence({ node, service }: ServiceInstance): () => void {
    const isOurs = service.Kind === 'connect-proxy' && node.Node === this.#here.nodeName
    return isOurs ? this.#dependencies.presence.trackRequest(service.ID) : () => {}
  }

  #acquire(
    name: ProxyRef,
    { token, key: grantKey, rights: { key: rightsKey, allows } }: Grant,
    callers: CallerDetail,
  ): CacheEntry {
    const key = `${JSON.stringify(name)} ${token} ${grantKey} ${callers}`
    const entry = this.#cache.get(key) ?? {
      key,
      proxyConfig: this.#create(name, { token, rightsKey, allows }, callers),
      refCount: 0,
    }
    this.#cache.set(key, entry)
    this.#idle.get(entry)?.cancel()
    this.#idle.delete(entry)
    entry.refCount++
    return entry
  }

  #create(name: ProxyRef, client: Omit<WatchOwner, 'onChange'>, callers: CallerDetail): CachedProxyConfig {
    return new CachedProxyConfig(this.#here, this.#dependencies, this.#pools, client, callers, isTunnelAgent(name))
  }

  #release(entry: CacheEntry): void {
    if (--entry.refCount > 0 || !this.#cache.has(entry.key)) return
    this.#idle.set(
      entry,
      this.#dependencies.clock.after(IDLE_TTL_MS, () => this.#evict(entry)),
    )
    const [longest] = this.#idle.keys()
    if (longest && this.#idle.size > MAX_IDLE_CONFIGS) this.#evict(longest)
  }

  #evict(entry: CacheEntry): void {
    this.#idle.get(entry)?.cancel()
    this.#idle.delete(entry)
    this.#cache.delete(entry.key)
    entry.proxyConfig.end()
  }
}
