/**
 * Watches RouteAuthFilters and GatewayPolicies, looks up their providers on the servers, and writes their status.
 */
import { isDeepStrictEqual } from 'node:util'
import { type HttpClient, readEffectiveEntries } from '#client'
import type { InformerDependencies } from '../../api/informer.ts'
import { formatKubeTimestamp } from '../../api/resources.ts'
import {
  authFilterConditions,
  GATEWAY_POLICIES,
  type GatewayPolicy,
  gatewayPolicyConditions,
  type JwtPolicyInputs,
  ROUTE_AUTH_FILTERS,
  type RouteAuthFilter,
} from '../../gateway-api/jwt-policies.ts'
import type { GatewayPlan } from '../../gateway-api/plan.ts'
import type { ParentKeys } from '../../gateway-api/route-status.ts'
import { withTransitionTimes } from '../../gateway-api/statuses.ts'
import type { GatewayApiInformers, OptionalCrdInformer } from './gateway-api-informers.ts'
import { writeStatusIfChanged } from './gateway-status-writer.ts'

export class JwtPolicyReconciler {
  readonly #dependencies: InformerDependencies
  readonly #onChange: () => void
  readonly #filters: OptionalCrdInformer<RouteAuthFilter>
  readonly #policies: OptionalCrdInformer<GatewayPolicy>
  #providers: ReadonlySet<string> | undefined

  constructor(dependencies: InformerDependencies, informers: GatewayApiInformers) {
    this.#dependencies = dependencies
    this.#onChange = informers.onChange
    this.#filters = informers.discover(ROUTE_AUTH_FILTERS)
    this.#policies = informers.discover(GATEWAY_POLICIES)
  }

  inputs(): JwtPolicyInputs {
    const providers = this.#providers
    return {
      authFilters: this.#filters.all,
      gatewayPolicies: this.#policies.all,
      hasJwtProvider: (name) => providers?.has(name),
    }
  }

  /** Whether a status waits for readProviders(). */
  get needsProviders(): boolean {
    return this.#providers === undefined && this.#isUsed
  }

  get #isUsed(): boolean {
    return this.#filters.all.length + this.#policies.all.length > 0
  }

  async readProviders(client: HttpClient): Promise<void> {
    const before = this.#providers
    const entries = this.#isUsed ? await readEffectiveEntries(client, 'jwt-provider') : undefined
    this.#providers = entries && new Set(entries.flatMap(({ Entry }) => ('Name' in Entry ? Entry.Name : [])))
    if (!isDeepStrictEqual(before, this.#providers)) this.#onChange()
  }

  /**
   * @param gateways - the Gateways whose records the servers have answered; undefined while a write is under way
   * @param theirs - the Gateways of other Helm releases
   * @throws the first error, after trying all objects
   */
  async updateStatus(gateways: readonly GatewayPlan[] | undefined, theirs: ParentKeys): Promise<void> {
    if (this.#providers === undefined) return
    const { api, clock } = this.#dependencies
    const [objects, now] = [this.inputs(), formatKubeTimestamp(clock.wallMs())]
    const isOwn = ({ metadata, spec }: GatewayPolicy) =>
      !theirs.has(`Gateway/${metadata.namespace}/${spec.targetRef.name}`)
    const updates = [
      ...this.#filters.all.map((each) => [ROUTE_AUTH_FILTERS, each, authFilterConditions(each, objects)] as const),
      ...this.#policies.all
        .filter(isOwn)
        .flatMap((each) =>
          gateways ? [[GATEWAY_POLICIES, each, gatewayPolicyConditions(each, gateways, objects)] as const] : [],
        ),
    ]
    let failure: Error | undefined
    for (const [resource, object, wanted] of updates) {
      const conditions = withTransitionTimes(wanted, object.status?.conditions, {
        now,
        generation: object.metadata.generation ?? 0,
      })
      const error = await writeStatusIfChanged(api, resource, object, { conditions })
      failure ??= error
    }
    if (failure) throw failure
  }
}
