/**
 * Watches the inputs of one ingress or API gateway and builds its proxy config.
 *
 * Each input and what it depends on:
 * - defaults: proxy-defaults, service-defaults
 * - plan (listeners and upstream queries): the registration, the gateway's config entries, defaults, trust domain
 * - upstreams: the queries; see upstream-parts.ts
 * - leaf certificate and roots: this server's certificates and the CA
 */
import { trustDomainOf } from '#ca'
import type { Mesh, ServiceConfigResponse } from '#codec'
import { entrySource, linksOf } from '#endpoints'
import {
  apiGatewayListeners,
  apiGatewayPlan,
  buildEntranceRuleset,
  type EntrancePlan,
  type EntranceRuleset,
  ingressPlan,
  resolveServiceConfig,
  type UpstreamContext,
} from '#mesh'
import type { ReadTx, ServiceInstance, StoredRoots } from '#state'
import { LeafParts } from './leaf-parts.ts'
import type { PartFactory } from './part-factory.ts'
import type { TablePart } from './parts.ts'
import { UpstreamParts } from './upstream-parts.ts'

/** The watches for one ingress or API gateway. */
export class EntranceParts {
  readonly #factory: PartFactory
  readonly #authority: TablePart<StoredRoots | undefined>
  readonly #defaults: TablePart<ServiceConfigResponse>
  readonly #mesh: TablePart<Mesh | undefined>
  readonly #plan: TablePart<EntrancePlan>
  readonly #upstreams: UpstreamParts
  readonly #leafs: LeafParts

  constructor(factory: PartFactory) {
    this.#factory = factory
    this.#authority = factory.table()
    this.#defaults = factory.table()
    this.#mesh = factory.table()
    this.#plan = factory.table()
    this.#upstreams = new UpstreamParts(factory)
    this.#leafs = new LeafParts(factory)
  }

  /** @throws CA_NOT_READY until the CA is initialized */
  async build(kind: EntranceRuleset['Kind'], { node, service: proxy }: ServiceInstance): Promise<EntranceRuleset> {
    const { datacenter } = this.#factory.here
    const authority = this.#authority.get([], (tx) => tx.caRoots())
    const trustDomain = trustDomainOf(authority?.ClusterID ?? '')
    const defaults = this.#defaults.get([proxy.Service], (tx) =>
      resolveServiceConfig(entrySource(tx), { service: proxy.Service, mode: '', meshGatewayMode: '', upstreams: [] }),
    )
    const context = { datacenter, trustDomain, proxy, defaults, node }
    const plan = this.#plan.get([trustDomain, proxy, defaults, node], (tx) => planOf(tx, kind, context))
    this.#leafs.keepOnly([proxy.Service])
    const [leaf, upstreams] = await Promise.all([this.#leafs.get(proxy.Service), this.#upstreams.build(plan.questions)])
    const roots = (authority?.Roots ?? []).map(({ RootCert }) => RootCert)
    const mesh = this.#mesh.get([], (tx) => tx.configEntries.get('mesh', 'mesh'))
    const ruleset = buildEntranceRuleset({ ...context, kind, plan, upstreams, leaf, roots, mesh })
    return { ...ruleset, Unsupported: [...ruleset.Unsupported, ...this.#upstreams.unseen] }
  }

  /** Stops all watches. */
  end(): void {
    const tables = [this.#authority, this.#defaults, this.#mesh, this.#plan]
    for (const part of [...tables, this.#upstreams, this.#leafs]) part.end()
  }
}

function planOf(
  tx: ReadTx,
  kind: EntranceRuleset['Kind'],
  context: UpstreamContext & Pick<ServiceInstance, 'node'>,
): EntrancePlan {
  const { Service: name } = context.proxy
  if (kind === 'api-gateway') {
    return apiGatewayPlan({ ...context, listeners: apiGatewayListeners(entrySource(tx), name) })
  }
  const links = linksOf(tx, name).filter(({ GatewayKind }) => GatewayKind === kind)
  return ingressPlan({ ...context, entry: tx.configEntries.get(kind, name), links })
}
