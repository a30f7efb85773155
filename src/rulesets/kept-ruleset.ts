/**
 * Caches one proxy's config and its watches while there are clients for it, and rebuilds the config when an input
 * changes.
 */
import { createHash } from 'node:crypto'
import { meshError, type ProxyRuleset, rulesetJson } from '#mesh'
import type { ServiceInstance } from '#state'
import { Building } from './building.ts'
import type { RulesetDependencies, RulesetServer } from './dependencies.ts'
import { EntranceParts } from './entrance-parts.ts'
import { ExitParts } from './exit-parts.ts'
import { GatewayParts } from './gateway-parts.ts'
import { PartFactory, type PartOwner, type RulesetCommons } from './part-factory.ts'
import { SidecarParts } from './sidecar-parts.ts'

/** A proxy config and its content hash. Keeps its object identity until something changes. */
export class RulesetAnswer {
  readonly ruleset: ProxyRuleset
  #json: unknown
  #hash: string | undefined

  constructor(ruleset: ProxyRuleset) {
    this.ruleset = ruleset
  }

  /** The config as a JSON value. */
  get json(): unknown {
    this.#json ??= rulesetJson(this.ruleset)
    return this.#json
  }

  /** A content hash: equal configs have the same hash on every server. */
  get hash(): string {
    this.#hash ??= createHash('sha256').update(JSON.stringify(this.json)).digest('hex').slice(0, 16)
    return this.#hash
  }
}

/** Builds one proxy's config for one token, and rebuilds it after each change. */
export class KeptRuleset {
  readonly #factory: PartFactory
  #sidecar: SidecarParts | undefined
  #gateway: GatewayParts | undefined
  #entrance: EntranceParts | undefined
  #exit: ExitParts | undefined
  #proxy: ServiceInstance | undefined
  readonly #building = new Building<RulesetAnswer>()
  readonly #waiting = new Set<() => void>()

  /** @param asker - the token whose permissions determine which instances the proxy sees */
  constructor(
    here: RulesetServer,
    dependencies: RulesetDependencies,
    commons: RulesetCommons,
    asker: Omit<PartOwner, 'onChange'>,
  ) {
    this.#factory = new PartFactory(here, dependencies, commons, { ...asker, onChange: () => this.#change() })
  }

  /**
   * Returns the current config.
   *
   * @throws RULESET_INCOMPLETE, CA_NOT_READY, or the error of a failed watch
   */
  get(proxy: ServiceInstance): Promise<RulesetAnswer> {
    if (proxy.service !== this.#proxy?.service || proxy.node !== this.#proxy.node) this.#building.change()
    this.#proxy = proxy
    return this.#building.get(() => this.#build(proxy))
  }

  /**
   * Subscribes to changes.
   *
   * @returns a function that unsubscribes
   */
  onChange(callback: () => void): () => void {
    const each = () => callback()
    this.#waiting.add(each)
    return () => this.#waiting.delete(each)
  }

  /** Stops all watches. */
  end(): void {
    for (const parts of [this.#sidecar, this.#gateway, this.#entrance, this.#exit]) parts?.end()
  }

  #change(): void {
    this.#building.change()
    for (const callback of this.#waiting) callback()
  }

  async #build(proxy: ServiceInstance): Promise<RulesetAnswer> {
    return new RulesetAnswer(await this.#rulesetOf(proxy))
  }

  #rulesetOf(proxy: ServiceInstance): Promise<ProxyRuleset> {
    const { Kind, ID } = proxy.service
    if (Kind === 'connect-proxy') {
      this.#sidecar ??= new SidecarParts(this.#factory)
      return this.#sidecar.build(proxy)
    }
    if (Kind === 'mesh-gateway') {
      this.#gateway ??= new GatewayParts(this.#factory)
      return this.#gateway.build(proxy)
    }
    if (Kind === 'ingress-gateway' || Kind === 'api-gateway') {
      this.#entrance ??= new EntranceParts(this.#factory)
      return this.#entrance.build(Kind, proxy)
    }
    if (Kind === 'terminating-gateway') {
      this.#exit ??= new ExitParts(this.#factory)
      return this.#exit.build(proxy)
    }
    const what = `it is registered with kind "${Kind}", which is not a proxy or gateway`
    throw meshError('RULESET_INCOMPLETE', { proxy: ID, what })
  }
}
