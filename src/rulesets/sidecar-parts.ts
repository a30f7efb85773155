/**
 * Watches the inputs of one sidecar and builds its proxy config.
 *
 * Each input and what it depends on:
 * - inputs shared with other sidecars: see alike-parts.ts
 * - telemetry collector: the registration, defaults; see upstream-parts.ts
 * - prepared query upstreams: their results; see query-parts.ts
 * - the application's health checks: the catalog, if the sidecar exposes them
 * - the config without clusters: all of the above except endpoints
 */
import { MadeOnce } from '#base'
import type { HealthCheck, NodeService } from '#codec'
import {
  applicationId,
  type BuiltUpstream,
  collectorQuestion,
  exposesChecks,
  type RulesetCluster,
  type SidecarRuleset,
  sidecarClusters,
  sidecarRules,
  type UpstreamContext,
  type UpstreamQuestion,
} from '#mesh'
import type { ServiceInstance } from '#state'
import { type AlikeParts, alikeParts } from './alike-parts.ts'
import type { PartFactory } from './part-factory.ts'
import { DerivedPart, type TablePart } from './parts.ts'
import { QueryParts } from './query-parts.ts'
import { UpstreamParts } from './upstream-parts.ts'

const NO_CHECKS: readonly HealthCheck[] = []
/** Memoized by all upstreams, which many sidecars share. */
const clusters = new MadeOnce<readonly RulesetCluster[]>()

/** The watches for one sidecar. */
export class SidecarParts {
  readonly #factory: PartFactory
  #alike: { readonly proxy: NodeService; readonly use: ReturnType<typeof alikeParts> } | undefined
  readonly #rules = new DerivedPart<Omit<SidecarRuleset, 'Clusters'>>()
  readonly #queries: QueryParts
  readonly #collects = new DerivedPart<UpstreamQuestion | undefined>()
  /** Created lazily, because few sidecars need them. */
  #checks: TablePart<readonly HealthCheck[]> | undefined
  #collector: UpstreamParts | undefined

  constructor(factory: PartFactory) {
    this.#factory = factory
    this.#queries = new QueryParts(factory)
  }

  /**
   * @throws CA_NOT_READY until the CA is initialized; RULESET_INCOMPLETE if the registration has no destination service
   */
  async build({ node, service: proxy }: ServiceInstance): Promise<SidecarRuleset> {
    const { datacenter, defaultAllow } = this.#factory.here
    const alike = await this.#alikeOf(proxy).get()
    const { said, transparent } = alike
    const context = { datacenter, trustDomain: said.trustDomain, proxy, defaults: said.defaults }
    const checks = this.#checksOf(context, node.Node)
    const [collector, queries] = await Promise.all([
      this.#collectorOf(context),
      this.#queries.build(context, node.Node),
    ])
    const upstreams = [...alike.upstreams, ...queries]
    const rules = this.#rules.get(
      [said, proxy, node, checks, collector?.upstream, ...queries.map(({ upstream }) => upstream)],
      () => {
        const roots = (said.authority?.Roots ?? []).map(({ RootCert }) => RootCert)
        const made = sidecarRules({
          ...{ ...said, ...context, node, upstreams, collector, transparent, checks, defaultAllow, roots },
        })
        return { ...made, Unsupported: [...made.Unsupported, ...said.unseen, ...(this.#collector?.unseen ?? [])] }
      },
    )
    const Clusters = clusters.get([alike, ...queries, ...(collector ? [collector] : [])], () =>
      sidecarClusters({ transparent, upstreams, collector }),
    )
    return { ...rules, Clusters }
  }

  /** Stops all watches. */
  end(): void {
    for (const part of [this.#alike?.use, this.#queries, this.#checks, this.#collector]) part?.end()
  }

  #alikeOf(proxy: NodeService): AlikeParts {
    const before = this.#alike
    if (before?.proxy === proxy) return before.use.part
    const use = alikeParts(this.#factory, proxy)
    this.#alike = { proxy, use }
    before?.use.end()
    return use.part
  }

  #checksOf(context: UpstreamContext, node: string): readonly HealthCheck[] {
    const { proxy, defaults } = context
    if (!exposesChecks(context)) {
      this.#checks?.end()
      return NO_CHECKS
    }
    this.#checks ??= this.#factory.table()
    return this.#checks.get([node, proxy, defaults], (tx) => tx.checks.forInstance(node, applicationId(proxy)))
  }

  async #collectorOf(context: UpstreamContext): Promise<BuiltUpstream | undefined> {
    const { trustDomain, proxy, defaults } = context
    const question = this.#collects.get([trustDomain, proxy, defaults], () => collectorQuestion(context))
    if (question) this.#collector ??= new UpstreamParts(this.#factory)
    const [collector] = (await this.#collector?.build(question ? [question] : [])) ?? []
    return collector
  }
}
