/**
 * Translates RouteAuthFilters and GatewayPolicies to JWT requirements, and computes their conditions. An invalid
 * object becomes a requirement that no token meets. No I/O.
 *
 * Source: https://developer.hashicorp.com/consul/docs/reference/k8s/api-gateway/gatewaypolicy, and `routeauthfilter`.
 */
import { errorMessageOf } from '#base'
import { type ConfigEntry, JwtRequirement, type KubernetesGateway, type KubernetesListener } from '#codec'
import { findJwtRequirementProblem, jwtProviderNames, sealListener, UNMEETABLE_JWT } from '#mesh'
import type { KubeObject, KubeResourceType } from '../api/kube-api.ts'
import { CONSUL_API_GROUP } from '../definitions/custom-resources.ts'
import { isHttpListener } from './listeners.ts'
import { acceptedCondition, type Condition, compareOldestFirst, createCondition, type Gateway } from './objects.ts'
import type { UnknownKindInputs } from './unknown-kinds.ts'

const resource = (plural: string, kind: string): KubeResourceType => ({
  ...{ group: CONSUL_API_GROUP, version: 'v1alpha1', plural, kind, namespaced: true },
})
export const ROUTE_AUTH_FILTERS = resource('routeauthfilters', 'RouteAuthFilter')
export const GATEWAY_POLICIES = resource('gatewaypolicies', 'GatewayPolicy')

/** A listener's requirements are repeated in each of its routes. */
const MAX_REQUIREMENT_BYTES = 8 * 1024

interface WithConditions extends KubeObject {
  readonly status?: { readonly conditions?: readonly Condition[] }
}

export interface RouteAuthFilter extends WithConditions {
  readonly spec?: { readonly jwt?: object }
}

export interface GatewayPolicy extends WithConditions {
  readonly spec: {
    readonly targetRef: { readonly name: string; readonly namespace?: string; readonly sectionName?: string }
    readonly override?: { readonly jwt?: object }
    readonly default?: { readonly jwt?: object }
  }
}

export interface JwtPolicyInputs extends UnknownKindInputs {
  readonly authFilters?: readonly RouteAuthFilter[]
  readonly gatewayPolicies?: readonly GatewayPolicy[]
  /** Whether the servers have a `jwt-provider` entry; undefined while that is not known. */
  readonly hasJwtProvider?: (name: string) => boolean | undefined
}

/** The fields of a Gateway's plan that policies read or change. */
interface GatewayPlan {
  readonly gateway: Gateway
  readonly name: string
  readonly record: KubernetesGateway | undefined
  readonly entry: ConfigEntry | undefined
}

interface Translated {
  readonly requirement: JwtRequirement
  readonly problem?: string
}

function translate(field: string, jwt: object | undefined): Translated {
  try {
    if (JSON.stringify(jwt ?? {}).length > MAX_REQUIREMENT_BYTES)
      throw new Error(`${field} exceeds ${MAX_REQUIREMENT_BYTES} bytes`)
    const requirement = JwtRequirement.fromJson(jwt ?? {}, field, { unknownKeys: 'refuse' })
    if (!requirement.Providers?.length) throw new Error(`${field}.providers is required`)
    const problem = findJwtRequirementProblem(field, requirement)
    return problem === undefined ? { requirement } : { requirement: UNMEETABLE_JWT, problem }
  } catch (error) {
    return { requirement: UNMEETABLE_JWT, problem: errorMessageOf(error) }
  }
}

/** Returns `Accepted` and `ResolvedRefs`. */
function conditionsOf(all: readonly Translated[], { hasJwtProvider }: JwtPolicyInputs): readonly Condition[] {
  const problem = all.find((each) => each.problem)?.problem
  const names = jwtProviderNames(all.map(({ requirement }) => requirement))
  const missing = names.find((name) => hasJwtProvider?.(name) === false)
  return [
    problem ? createCondition('Accepted', false, 'Invalid', problem) : acceptedCondition(),
    missing === undefined
      ? createCondition('ResolvedRefs', true, 'ResolvedRefs')
      : createCondition('ResolvedRefs', false, 'JWTProviderNotFound', `the JWT provider "${missing}" does not exist`),
  ]
}

export const authFilterConditions = ({ spec }: RouteAuthFilter, objects: JwtPolicyInputs) =>
  conditionsOf([translate('spec.jwt', spec?.jwt)], objects)

/** Returns the requirement of the filter that a route refers to, and the route's `ResolvedRefs` condition if it fails. */
export function resolveAuthFilter(namespace: string | undefined, name: string, objects: JwtPolicyInputs) {
  const failure = (reason: string, text: string) =>
    createCondition('ResolvedRefs', false, reason, `RouteAuthFilter "${name}": ${text}`)
  const filter = objects.authFilters?.find(({ metadata }) => metadata.namespace === namespace && metadata.name === name)
  if (!filter) {
    const text = objects.unknown?.has(ROUTE_AUTH_FILTERS.kind) ? 'the controller may not list this kind' : 'not found'
    return { requirement: UNMEETABLE_JWT, problem: failure('FilterNotFound', text) }
  }
  const translated = translate('spec.jwt', filter.spec?.jwt)
  const fault = conditionsOf([translated], objects).find(({ status }) => status === 'False')
  return { requirement: translated.requirement, problem: fault && failure(fault.reason, fault.message) }
}

/** A policy applies only in its own namespace. */
const isFor = ({ metadata, spec }: GatewayPolicy, { gateway }: GatewayPlan): boolean =>
  gateway.metadata.name === spec.targetRef.name &&
  gateway.metadata.namespace === metadata.namespace &&
  (spec.targetRef.namespace || metadata.namespace) === metadata.namespace

const lacksSection = ({ spec: { targetRef } }: GatewayPolicy, { gateway }: GatewayPlan): boolean =>
  Boolean(targetRef.sectionName) && !gateway.spec.listeners.some(({ name }) => name === targetRef.sectionName)

/** A misspelled or renamed listener must not end up unprotected, so such a policy applies to all listeners. */
const appliesTo = (policy: GatewayPolicy, plan: GatewayPlan, { Name }: KubernetesListener): boolean =>
  (policy.spec.targetRef.sectionName || Name) === Name || lacksSection(policy, plan)

function requirementsOf({ spec }: GatewayPolicy, part: 'override' | 'default'): readonly Translated[] {
  const isEmpty = !spec.override && !spec.default
  return spec[part] || (isEmpty && part === 'override') ? [translate(`spec.${part}.jwt`, spec[part]?.jwt)] : []
}

/** Reads only the Gateway's spec, so that a missing Secret or another namespace's ListenerSet closes no listener. */
function coversHttp(policy: GatewayPolicy, plan: GatewayPlan): boolean {
  const { listeners, allowedListeners } = plan.gateway.spec
  const section = listeners.find(({ name }) => name === policy.spec.targetRef.sectionName)
  if (section) return isHttpListener(section)
  return listeners.some(isHttpListener) || (allowedListeners?.namespaces?.from ?? 'None') !== 'None'
}

/**
 * Adds the requirements of a Gateway's policies to its listeners. If several policies apply, all must be met. A policy
 * whose listeners carry no HTTP closes them.
 */
export function withGatewayPolicies<T extends GatewayPlan>(
  plan: T,
  { gatewayPolicies = [], unknown }: JwtPolicyInputs,
): T {
  const { record, entry } = plan
  if (record === undefined) return plan
  const stored = unknown?.consult(GATEWAY_POLICIES.kind) ? unknown.storedGateway(plan.name) : undefined
  const own = gatewayPolicies.filter((policy) => isFor(policy, plan)).sort(compareOldestFirst)
  const unmet = own.filter((policy) => !coversHttp(policy, plan))
  // While the policies are unknown, one of them may be the reason why the stored record lacks a listener.
  const wasClosed = ({ Name, Protocol }: KubernetesListener) =>
    stored !== undefined && Protocol === 'TCP' && !stored.Listeners?.some((each) => each.Name === Name)
  const closed = (record.Listeners ?? []).filter(
    (listener) => wasClosed(listener) || unmet.some((policy) => appliesTo(policy, plan, listener)),
  )
  const served = (record.Listeners ?? []).filter((listener) => !closed.includes(listener))
  const Listeners = served.map((listener) => {
    const before = stored?.Listeners?.find(({ Name }) => Name === listener.Name)?.Access
    if (before) return sealListener(listener, before)
    const policies = own.filter((policy) => appliesTo(policy, plan, listener))
    const all = (part: 'override' | 'default') =>
      policies.flatMap((policy) => requirementsOf(policy, part)).map(({ requirement }) => requirement)
    return policies.length > 0
      ? sealListener(listener, { Override: all('override'), Default: all('default') })
      : listener
  })
  const ports = new Set([...Listeners.filter(({ Access }) => Access), ...closed].map(({ Port }) => Port))
  if (ports.size === 0) return plan
  // Consul and other readers of the entry may ignore its JWT fields, so it loses the protected ports.
  const open = entry?.Kind === 'api-gateway' ? entry.Listeners?.filter(({ Port }) => !ports.has(Number(Port))) : []
  const reduced = entry?.Kind === 'api-gateway' && open?.length ? { ...entry, Listeners: open } : undefined
  return { ...plan, record: { ...record, Listeners }, entry: reduced }
}

export function gatewayPolicyConditions(
  policy: GatewayPolicy,
  gateways: readonly GatewayPlan[],
  objects: JwtPolicyInputs,
): readonly Condition[] {
  const [accepted, resolved] = conditionsOf(
    [...requirementsOf(policy, 'override'), ...requirementsOf(policy, 'default')],
    objects,
  )
  const { name, sectionName } = policy.spec.targetRef
  const plan = gateways.find((each) => isFor(policy, each))
  const refused = (text: string) => [createCondition('Accepted', false, 'TargetNotFound', text), resolved!]
  if (!plan?.record) return refused(`the policy's namespace has no accepted Gateway "${name}"`)
  if (lacksSection(policy, plan))
    return refused(
      `the Gateway has no listener "${sectionName}", so the policy applies to all of its HTTP and HTTPS listeners`,
    )
  return coversHttp(policy, plan)
    ? [accepted!, resolved!]
    : refused('the target has no HTTP or HTTPS listener that could check tokens, so it is closed')
}
