/**
 * Who may have which ruleset, and how one is waited for.
 *
 * A sidecar's ruleset holds the key of the service that it stands for. Who may have it is decided here, by the same record
 * that the ruleset is made from, each time before one is made and before it goes out. Rulesets stay for a while after they
 * were asked for, since a proxy asks again as soon as it has its answer.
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

/** Changes that come together make one ruleset. */
const SETTLE_MS = 10
/** For how long a ruleset is kept up to date that nobody asks for. */
const IDLE_MS = 30_000
/** How long the first ruleset of a built-in proxy waits for endpoints that are not known yet. */
const PENDING_MS = 3_000
/** Most rulesets that are kept while nobody asks for them. */
const MAX_IDLE = 1_000

/** A proxy that is registered, at this server's node unless it says another. */
export type NamedProxy = { readonly id: string; readonly node?: string | undefined }
/** Whose ruleset is asked for: a proxy that is registered, or a mesh gateway that is not yet, by its service's name. */
export type ProxyName = NamedProxy | { readonly meshGateway: string }

/** Who asks for a ruleset, and until when. */
export interface RulesetAsker {
  readonly signal: AbortSignal
  readonly token: string
  /** Whether the ruleset is for an xDS stream. */
  readonly isEnvoy?: boolean
}

/** How a ruleset is asked for. */
export interface RulesetOptions extends RulesetAsker {
  /** Whether the proxy has a ruleset already: the answer waits until there is another. */
  readonly isKnown: (answer: RulesetAnswer) => boolean
  readonly waitMs: number
  /** Whether the proxy may have no endpoints to keep, so that it should wait a moment for those that are not known yet. */
  readonly isFirst?: boolean
}

interface AskedRuleset {
  readonly key: string
  readonly ruleset: KeptRuleset
  askers: number
}

const hasPending = (ruleset: ProxyRuleset): boolean =>
  'Clusters' in ruleset && ruleset.Clusters.some(({ Targets }) => Targets.some(({ Pending }) => Pending))

/** Gives the proxies of the catalog their rulesets. */
export class Rulesets {
  readonly #here: RulesetServer
  readonly #dependencies: RulesetDependencies
  /** By proxy, token and what the token allows. */
  readonly #held = new Map<string, AskedRuleset>()
  /** Those of them that nobody asks for now, the longest first, with the end of their time. */
  readonly #idle = new Map<AskedRuleset, Timer>()
  readonly #following: Following
  readonly #commons = rulesetCommons()

  constructor(here: RulesetServer, dependencies: RulesetDependencies) {
    this.#here = here
    this.#dependencies = dependencies
    this.#following = new Following(dependencies.clock)
  }

  /** The proxies that have what this server made for them. */
  followers(): readonly RulesetFollower[] {
    return this.#following.list()
  }

  /**
   * The ruleset of a proxy, at once when it does not have it, else when it changes or after the wait.
   *
   * @throws UNKNOWN_PROXY; PERMISSION_DENIED, ACL_NOT_FOUND for who may not write a sidecar's service, or read a gateway's;
   *   CA_NOT_READY while there is no authority; RULESET_INCOMPLETE for what is no proxy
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
   * The ruleset of a proxy, and again after each change or wait: it may be the same then, and rights have been asked for anew. Ends at
   * the end of the signal.
   *
   * @param waitMs - says for how long the next change is waited for
   * @throws what get() throws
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
        // The certificate and the upstreams may have been waited for.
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

  /** Resolves when a proxy is in the catalog, or at the end of `signal`. */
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
   * A sidecar stops. Resolves when the catalog knows.
   *
   * @throws UNKNOWN_PROXY; PERMISSION_DENIED, ACL_NOT_FOUND for who may not write its service
   */
  async stops(id: string, token: string): Promise<void> {
    await this.#refuseStrangers(this.#find({ id }).value.service, token)
    this.#following.stops(id, this.#here.nodeName)
    await this.#dependencies.presence.stops(id)
  }

  /** Follows nothing any more. */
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

  /** A mesh gateway gets no key, and learns only what its token may read. @throws PERMISSION_DENIED, ACL_NOT_FOUND */
  async #refuseStrangers({ Kind, Service, Proxy: sidecar }: NodeService, token: string): Promise<Rights> {
    const rights = await this.#dependencies.endpoints.rightsOf(token)
    if (Kind === 'mesh-gateway') rights.need(rights.allows.serviceRead(Service), 'service:read', Service)
    else requireServiceWrite(rights, Kind === 'connect-proxy' ? sidecar.DestinationServiceName : Service)
    return rights
  }

  /** Says that a sidecar of this node has its rules. @returns what to call when its question is over */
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
