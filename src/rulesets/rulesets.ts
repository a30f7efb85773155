/**
 * Serves proxy configs: authorization, blocking queries and caching.
 *
 * A sidecar's config contains its service's private key. The token is checked against the same registration that the
 * config is built from, both before each build and before the config is returned. Configs stay cached for a while after
 * a request, because a proxy sends its next request as soon as it has a response.
 */
import { aborted, sleep, type Timer } from '#base'
import { Node, NodeService } from '#codec'
import { type Rights, requireServiceWrite } from '#endpoints'
import { meshError, type ProxyRuleset } from '#mesh'
import type { Reading, ServiceInstance } from '#state'
import type { RulesetDependencies, RulesetServer } from './dependencies.ts'
import { Following, type RulesetFollower } from './following.ts'
import { KeptRuleset, type RulesetAnswer } from './kept-ruleset.ts'
import { rulesetCommons } from './part-factory.ts'

/** Debounce interval: changes that arrive together cause one rebuild. */
const SETTLE_MS = 10
/** How long a config without clients is kept up to date. */
const IDLE_MS = 30_000
/** How long a built-in proxy's first config waits for pending endpoints. */
const PENDING_MS = 3_000
/** Maximum number of cached configs without clients. */
const MAX_IDLE = 1_000

/** A registered proxy. `node` defaults to this server's node. */
export type NamedProxy = { readonly id: string; readonly node?: string | undefined }
/** Identifies a proxy: a registered one, or a mesh gateway that is not registered yet, by its service name. */
export type ProxyName = NamedProxy | { readonly meshGateway: string }

/** The client that requests a proxy config: its token and abort signal. */
export interface RulesetAsker {
  readonly signal: AbortSignal
  readonly token: string
  /** Whether the config is for an xDS stream. */
  readonly isEnvoy?: boolean
}

/** Options of a blocking query for a proxy config. */
export interface RulesetOptions extends RulesetAsker {
  /** Whether the proxy already has this config, in which case the request blocks until it changes. */
  readonly isKnown: (answer: RulesetAnswer) => boolean
  readonly waitMs: number
  /**
   * Whether the proxy may have no earlier endpoints to keep, so that the request should wait briefly for pending ones.
   */
  readonly isFirst?: boolean
}

interface AskedRuleset {
  readonly key: string
  readonly ruleset: KeptRuleset
  askers: number
}

const hasPending = (ruleset: ProxyRuleset): boolean =>
  'Clusters' in ruleset && ruleset.Clusters.some(({ Targets }) => Targets.some(({ Pending }) => Pending))

/** Builds, caches and serves the configs of the proxies in the catalog. */
export class Rulesets {
  readonly #here: RulesetServer
  readonly #dependencies: RulesetDependencies
  /** Keyed by proxy, token and the token's permissions. */
  readonly #held = new Map<string, AskedRuleset>()
  /** The cached configs without clients in LRU order, with their eviction timers. */
  readonly #idle = new Map<AskedRuleset, Timer>()
  readonly #following: Following
  readonly #commons = rulesetCommons()

  constructor(here: RulesetServer, dependencies: RulesetDependencies) {
    this.#here = here
    this.#dependencies = dependencies
    this.#following = new Following(dependencies.clock)
  }

  /** Lists the proxies that are watching their config on this server. */
  followers(): readonly RulesetFollower[] {
    return this.#following.list()
  }

  /**
   * Returns a proxy's config: immediately if the proxy does not have it yet, otherwise when it changes or the wait
   * expires.
   *
   * @throws UNKNOWN_PROXY; PERMISSION_DENIED or ACL_NOT_FOUND if the token may not write a sidecar's service or read a
   *   gateway's; CA_NOT_READY until the CA is initialized; RULESET_INCOMPLETE if the service is not a proxy
   */
  async get(name: ProxyName, { isKnown, waitMs, isFirst = false, ...asker }: RulesetOptions): Promise<RulesetAnswer> {
    const { clock } = this.#dependencies
    const deadline = clock.nowMs() + (isFirst ? PENDING_MS : waitMs)
    const leftMs = () => deadline - clock.nowMs()
    for await (const answer of this.follow(name, asker, leftMs)) {
      const waits = isFirst ? hasPending(answer.ruleset) : isKnown(answer)
      if (!waits || leftMs() <= 0 || asker.signal.aborted) return answer
    }
    throw asker.signal.reason
  }

  /**
   * Yields a proxy's config, and again after each change or timeout, until the signal aborts. The token is checked
   * again each time, even if the config is unchanged.
   *
   * @param waitMs - returns how long to wait for the next change
   * @throws the same errors as get()
   */
  async *follow(
    name: ProxyName,
    { signal, token, isEnvoy }: RulesetAsker,
    waitMs: () => number,
  ): AsyncGenerator<RulesetAnswer, void> {
    const { clock, endpoints } = this.#dependencies
    for (;;) {
      const changed = Promise.withResolvers<void>()
      const onChange = () => changed.resolve()
      const { value: proxy, watch } = this.#find(name)
      const rights = await this.#refuseStrangers(proxy.service, token)
      const held = this.#hold(name, token, rights.key)
      const ends = [watch.onFire(onChange), held.ruleset.onChange(onChange), () => this.#release(held)]
      try {
        const answer = await held.ruleset.get(proxy)
        // Check again: the build may have waited for the certificate and the upstreams.
        await this.#refuseStrangers(proxy.service, token)
        ends.push(endpoints.onRightsChange(token, onChange), this.#follows(proxy))
        yield answer
        if (signal.aborted) return
        ends.push(this.#following.waits(proxy.service.ID, proxy.node.Node, answer.ruleset, isEnvoy))
        const timer = clock.after(waitMs(), onChange)
        signal.addEventListener('abort', onChange, { once: true })
        ends.push(
          () => timer.cancel(),
          () => signal.removeEventListener('abort', onChange),
        )
        await changed.promise
      } finally {
        for (const end of ends) end()
      }
      await sleep(clock, SETTLE_MS)
    }
  }

  /**
   * Identifies the holder of a token that could be a proxy's, before it is known which proxy is asking.
   *
   * @returns the token's accessor; empty for anonymous clients that may write services; undefined for a token that may write none
   */
  async writerOf(token: string): Promise<string | undefined> {
    try {
      const { allows, authenticated, accessor } = await this.#dependencies.endpoints.rightsOf(token)
      if (!allows.serviceWriteAny()) return undefined
      return authenticated ? accessor : ''
    } catch {
      // follow() reports why the token cannot be resolved.
      return undefined
    }
  }

  /** Resolves when the proxy is in the catalog, or when `signal` aborts. */
  async registered({ id, node = this.#here.nodeName }: NamedProxy, signal: AbortSignal): Promise<void> {
    for (;;) {
      const changed = new AbortController()
      const { value: service, watch } = this.#dependencies.state.read((tx) => tx.services.get(node, id))
      if (service || signal.aborted) return
      const end = watch.onFire(() => changed.abort())
      await aborted(AbortSignal.any([signal, changed.signal]))
      end()
    }
  }

  /**
   * Handles a sidecar's shutdown notification. Resolves when the catalog is updated.
   *
   * @throws UNKNOWN_PROXY; PERMISSION_DENIED or ACL_NOT_FOUND if the token may not write its service
   */
  async stops(id: string, token: string): Promise<void> {
    await this.#refuseStrangers(this.#find({ id }).value.service, token)
    this.#following.stops(id, this.#here.nodeName)
    await this.#dependencies.presence.stops(id)
  }

  /** Stops all watches. */
  close(): void {
    this.#following.close()
    for (const held of this.#held.values()) this.#drop(held)
  }

  /** @throws UNKNOWN_PROXY */
  #find(name: ProxyName): Reading<ServiceInstance> {
    return this.#dependencies.state.read((tx) => {
      if ('meshGateway' in name) {
        const service = NodeService.of({ Kind: 'mesh-gateway', Service: name.meshGateway })
        return { node: Node.of(), service }
      }
      const nodeName = name.node ?? this.#here.nodeName
      const node = tx.nodes.get(nodeName)
      const service = tx.services.get(nodeName, name.id)
      if (!node || !service) throw meshError('UNKNOWN_PROXY', { id: name.id, node: nodeName })
      return { node, service }
    })
  }

  /**
   * Checks the token. Read access is enough for a mesh gateway: its config has no private key and only data that its
   * token may read.
   *
   * @throws PERMISSION_DENIED, ACL_NOT_FOUND
   */
  async #refuseStrangers({ Kind, Service, Proxy: sidecar }: NodeService, token: string): Promise<Rights> {
    const rights = await this.#dependencies.endpoints.rightsOf(token)
    if (Kind === 'mesh-gateway') rights.need(rights.allows.serviceRead(Service), 'service:read', Service)
    else requireServiceWrite(rights, Kind === 'connect-proxy' ? sidecar.DestinationServiceName : Service)
    return rights
  }

  /**
   * Reports that a sidecar on this node is watching its config.
   *
   * @returns a function to call when the request finishes
   */
  #follows({ node, service }: ServiceInstance): () => void {
    const isOurs = service.Kind === 'connect-proxy' && node.Node === this.#here.nodeName
    return isOurs ? this.#dependencies.presence.asks(service.ID) : () => {}
  }

  #hold(name: ProxyName, token: string, rightsKey: string): AskedRuleset {
    const key = `${JSON.stringify(name)} ${token} ${rightsKey}`
    const held = this.#held.get(key) ?? { key, ruleset: this.#keep({ token, rightsKey }), askers: 0 }
    this.#held.set(key, held)
    this.#idle.get(held)?.cancel()
    this.#idle.delete(held)
    held.askers++
    return held
  }

  #keep(asker: { readonly token: string; readonly rightsKey: string }): KeptRuleset {
    return new KeptRuleset(this.#here, this.#dependencies, this.#commons, asker)
  }

  #release(held: AskedRuleset): void {
    if (--held.askers > 0 || !this.#held.has(held.key)) return
    this.#idle.set(
      held,
      this.#dependencies.clock.after(IDLE_MS, () => this.#drop(held)),
    )
    const [longest] = this.#idle.keys()
    if (longest && this.#idle.size > MAX_IDLE) this.#drop(longest)
  }

  #drop(held: AskedRuleset): void {
    this.#idle.get(held)?.cancel()
    this.#idle.delete(held)
    this.#held.delete(held.key)
    held.ruleset.end()
  }
}
