/**
 * Computes the record and conditions of a held route: its stored record, without the parents, hostnames and backends
 * that have since been withdrawn. See unknown-kinds.ts. No I/O.
 */
import { isDeepStrictEqual } from 'node:util'
import { splitQualifiedName } from '#base'
import { type GatewayFilters, type GatewayParentRef, GatewayTarget, KubernetesRoute } from '#codec'
import { intersectHostnames, NAMESPACE_SEPARATOR, routeTraitsOf } from '#mesh'
import { BACKEND_SERVICE_IMPORTS } from './backends.ts'
import { decodeSource } from './last-good.ts'
import { routeTargets } from './mesh-route-budget.ts'
import { type Condition, GATEWAY_API_GROUP } from './objects.ts'
import { withPlaintextBackends } from './plaintext-backends.ts'
import { type RouteParentPlan, type RoutePlan, routeIdOf } from './planned-route.ts'
import { hasAccessFilter, withFailingRules } from './route-access.ts'
import type { ParentReference, Route, RouteBackendRef } from './route-objects.ts'
import type { RouteReferenceResolver } from './route-plan.ts'
import { GATEWAY_CONTROLLER_NAME } from './statuses.ts'
import { heldCondition, listenerSetOf, pendingCondition, type UnknownKinds } from './unknown-kinds.ts'

export interface HeldRouteInputs {
  readonly unknown: UnknownKinds
  readonly referencesOf: RouteReferenceResolver
  /** Whether a gateway may still have a listener. */
  hasListener(parent: GatewayParentRef): boolean
  /** Whether the record that will be published has a listener, if only as a placeholder. */
  isOpen(parent: GatewayParentRef): boolean
}

export interface HeldRoute {
  readonly plan: RoutePlan
  /** The listeners to which the route's stored config entry may stay bound; undefined for all. */
  readonly entryParents: readonly GatewayParentRef[] | undefined
}

/** @param plan - the upper bound, with `heldBy` set */
export function holdRoute(plan: RoutePlan, inputs: HeldRouteInputs): HeldRoute {
  const { kind, route } = plan
  const stored = inputs.unknown.stored.routes.get(routeIdOf(plan))
  const attached = stored && withRetainedParents(stored, plan, inputs)
  const references = inputs.referencesOf(kind, route, attached ? grantlessNamespaces(attached, route) : [])
  const record = attached && withRetainedBackends(withCurrentChecks(attached, plan), route, references, inputs.unknown)
  const denial = references.problems.find(({ reason }) => reason === 'RefNotPermitted')
  const parents = parentsOf(plan, stored, record, denial, inputs.unknown)
  const held = { ...plan, record, entry: undefined, parents }
  // A config entry cannot express a backend whose requests must fail.
  const hasDeniedBackend =
    backendRefsOf(route).some((each) => each.weight !== 0 && references.targetOf(each).Service === '') ||
    record?.Rules?.some(({ Backends }) => Backends?.some(({ Weight, Target }) => Weight > 0 && Target.Service === ''))
  if (hasDeniedBackend || hasAccessFilter(route)) return { plan: held, entryParents: [] }
  if (stored) return { plan: held, entryParents: record?.Gateways ?? [] }
  return { plan: held, entryParents: plan.heldBy?.includes('Gateway') ? undefined : (plan.record?.Gateways ?? []) }
}

/** A new or changed check must not wait behind the stored rules, so their requests fail until the hold ends. */
function withCurrentChecks(stored: KubernetesRoute, { route, record: planned }: RoutePlan): KubernetesRoute {
  const checksOf = (record: KubernetesRoute | undefined) =>
    JSON.stringify(
      record?.Rules?.flatMap(({ Matches, Access }) =>
        Access
          ? [
              [
                Matches,
                Access.JWT,
                Access.ExternalAuth && { ...Access.ExternalAuth, Target: Access.ExternalAuth.Target.Service },
              ],
            ]
          : [],
      ),
      (_, value) => (Array.isArray(value) && value.length === 0 ? null : value),
    )
  const wire = planned && KubernetesRoute.fromJson(KubernetesRoute.toJson(planned), '', { unknownKeys: 'refuse' })
  const same = KubernetesRoute.fromJson(KubernetesRoute.toJson(stored), '', { unknownKeys: 'refuse' })
  if (
    !hasAccessFilter(route) ||
    (wire ? checksOf(wire) === checksOf(same) : stored.Rules?.some(({ Access }) => Access))
  )
    return stored
  return withFailingRules(stored)
}

const isSame = (a: unknown) => (b: unknown) => isDeepStrictEqual(a, b)

/** Whether a parentRef selects a stored listener of a Gateway or ListenerSet that the controller may not list. */
function selectsUnknownListener(
  { metadata }: Route,
  { group = GATEWAY_API_GROUP, kind = 'Gateway', namespace = metadata.namespace, name, ...section }: ParentReference,
  { Gateway, Listener }: GatewayParentRef,
  unknown: UnknownKinds,
): boolean {
  const gateway = unknown.storedGateway(Gateway)
  const set = listenerSetOf(Listener)
  const owner = set ?? { namespace: gateway?.Namespace, name: gateway?.Name }
  const { sectionName, port } = section
  return (
    (unknown.has('Gateway') || unknown.has(kind)) &&
    isDeepStrictEqual(
      [group, kind, { namespace, name }],
      [GATEWAY_API_GROUP, set ? 'ListenerSet' : 'Gateway', owner],
    ) &&
    (sectionName === undefined || sectionName === Listener.split('/').at(-1)) &&
    (port === undefined || port === gateway?.Listeners?.find(({ Name }) => Name === Listener)?.Port)
  )
}

/**
 * Returns undefined if the route has no parent or no hostname left. An idle parent stays: it serves nothing meanwhile,
 * and a held route could not regain it.
 */
function withRetainedParents(
  stored: KubernetesRoute,
  { route, record: planned, idleListeners = [], idlePorts = [] }: RoutePlan,
  { unknown, hasListener, isOpen }: HeldRouteInputs,
): KubernetesRoute | undefined {
  const { parentRefs = [], hostnames = [] } = route.spec
  const Gateways = (stored.Gateways ?? []).filter((parent) => {
    if (idleListeners.some(isSame(parent))) return !isOpen(parent)
    return (
      hasListener(parent) &&
      (planned?.Gateways?.some(isSame(parent)) ||
        parentRefs.some((ref) => selectsUnknownListener(route, ref, parent, unknown)))
    )
  })
  const unknownImports = parentRefs
    .filter(({ kind }) => kind === 'ServiceImport' && unknown.has(kind))
    .map(({ namespace = stored.Namespace, name }) => ({ namespace, name }))
  const Services = (stored.Services ?? []).filter(
    (parent) =>
      // A record without a spec is recovered without its Service parents.
      (stored.Source === '' && unknown.has(stored.Kind)) ||
      planned?.Services?.some(isSame(parent)) ||
      idlePorts.some(({ key, port }) => port === parent.Port && `${parent.Record}/`.startsWith(`${key}/`)) ||
      (parent.ClusterSet && unknownImports.some(isSame(splitQualifiedName(parent.Service)))),
  )
  const Hostnames = commonHostnames(stored.Hostnames ?? [], hostnames)
  return Hostnames && Gateways.length + Services.length > 0 ? { ...stored, Gateways, Services, Hostnames } : undefined
}

/** An empty list matches every hostname. Returns undefined if the lists have no hostname in common. */
function commonHostnames(old: readonly string[], now: readonly string[]): readonly string[] | undefined {
  if (old.length === 0 || now.length === 0) return [...old, ...now]
  const common = old.flatMap((host) =>
    now.some((each) => intersectHostnames(host, each) === host)
      ? host
      : now.flatMap((each) => intersectHostnames(host, each) ?? []),
  )
  return common.length > 0 ? [...new Set(common)] : undefined
}

const backendRefsOf = ({ spec }: Route): readonly RouteBackendRef[] =>
  (spec.rules ?? []).flatMap(({ backendRefs = [], filters = [] }) => {
    const all = [...filters, ...backendRefs.flatMap((backend) => backend.filters ?? [])]
    return [
      ...backendRefs,
      ...all.flatMap(({ requestMirror, externalAuth }) => (requestMirror ?? externalAuth)?.backendRef ?? []),
    ]
  })

/** Returns the backendRefs that a stored target may have come from. */
function originsOf({ Service, Record, Port, ClusterSet }: GatewayTarget, route: Route): readonly RouteBackendRef[] {
  const port = Port === 0 ? {} : { port: Port }
  const { group, kind } = BACKEND_SERVICE_IMPORTS
  if (ClusterSet) return [{ group, kind, ...splitQualifiedName(Service), ...port }]
  const [namespace = '', name] = Record.split('/')
  if (name !== undefined) return [{ namespace, name, ...port }]
  return backendRefsOf(route).filter(({ name }) => Service === name || Service.endsWith(NAMESPACE_SEPARATOR + name))
}

const servedVersion = ({ Source }: KubernetesRoute, route: Route): Route => decodeSource(route, Source) ?? route

/** A consumer route needs no ReferenceGrants. */
function grantlessNamespaces(record: KubernetesRoute, route: Route): readonly string[] {
  if (record.Gateways?.length || record.Services?.some(({ CallerNamespace }) => CallerNamespace === '')) return []
  const served = servedVersion(record, route)
  return routeTargets(record).flatMap((target) => originsOf(target, served).flatMap(({ namespace }) => namespace ?? []))
}

/**
 * Resolves the stored targets again, because the current spec may have other backends. A target that is known to be
 * invalid is emptied. Plaintext endpoints stay current, because another pod can get the address of a deleted one. So do
 * TLS settings, because a BackendTLSPolicy reports that it is in effect.
 */
function withRetainedBackends(
  stored: KubernetesRoute,
  route: Route,
  references: ReturnType<RouteReferenceResolver>,
  unknown: UnknownKinds,
): KubernetesRoute {
  const served = servedVersion(stored, route)
  const usesPolicies = routeTraitsOf(stored.Kind)?.layer === 'L7' && (stored.Gateways ?? []).length > 0
  const retained = (target: GatewayTarget) => {
    const origins = originsOf(target, served)
    const results = origins.map((ref) => references.targetOf(ref).Service)
    if (results.length > 0 && results.every((service) => service === '')) return GatewayTarget.of({})
    const origin = origins[results.indexOf(target.Service)]
    return (usesPolicies || target.TLS || target.InvalidTLS) && origin
      ? { ...target, ...references.tlsOf(origin) }
      : target
  }
  const filtersOf = (filters: GatewayFilters): GatewayFilters => ({
    ...filters,
    Mirrors: filters.Mirrors?.map((mirror) => ({ ...mirror, Target: retained(mirror.Target) })) ?? null,
  })
  const Rules = (stored.Rules ?? []).map((rule) => ({
    ...rule,
    Filters: filtersOf(rule.Filters),
    Access: rule.Access?.ExternalAuth
      ? {
          ...rule.Access,
          ExternalAuth: { ...rule.Access.ExternalAuth, Target: retained(rule.Access.ExternalAuth.Target) },
        }
      : rule.Access,
    Backends: (rule.Backends ?? []).map((each) => ({
      ...each,
      Target: retained(each.Target),
      Filters: filtersOf(each.Filters),
    })),
  }))
  const Grants = unknown.has('ReferenceGrant') ? stored.Grants : references.Grants
  const record = { ...stored, Rules, Grants, Plaintext: null }
  const used = new Set(routeTargets(record).map(({ Record, Port }) => `${Record}:${Port}`))
  return withPlaintextBackends(
    record,
    [...references.plaintext].flatMap(([key, backend]) => (used.has(key) ? backend : [])),
  )
}

/**
 * The upper bound proves only refusals. Otherwise a parent keeps its conditions, whose `observedGeneration` names the
 * spec that is in effect.
 */
function parentsOf(
  { route, parents, heldBy = [] }: RoutePlan,
  stored: KubernetesRoute | undefined,
  record: KubernetesRoute | undefined,
  denial: Condition | undefined,
  unknown: UnknownKinds,
): readonly RouteParentPlan[] {
  const held = heldCondition(heldBy)
  return (route.spec.parentRefs ?? []).flatMap((parentRef) => {
    const planned = parents.find((each) => isDeepStrictEqual(each.parentRef, parentRef))
    const isSelected = (each: GatewayParentRef) =>
      each.Gateway === planned?.gateway || selectsUnknownListener(route, parentRef, each, unknown)
    const isServedBy = (version: KubernetesRoute | undefined) =>
      (parentRef.group ?? GATEWAY_API_GROUP) === GATEWAY_API_GROUP
        ? version?.Gateways?.some(isSelected)
        : version?.Services?.length
    // Without a stored record, an unknown parent may belong to another controller.
    if (planned === undefined && !isServedBy(stored)) return []
    const refusal = planned?.conditions.find(({ type, status }) => type === 'Accepted' && status === 'False')
    const old = route.status?.parents?.find(
      (each) => each.controllerName === GATEWAY_CONTROLLER_NAME && isDeepStrictEqual(each.parentRef, parentRef),
    )
    // The refusal of an idle parent ends when that parent is back.
    const isCurrent = ({ reason }: Condition) => !planned || reason !== 'NoMatchingParent'
    const before = stored && !isServedBy(record) ? [] : (old?.conditions.filter(isCurrent) ?? [])
    const all = [refusal ?? [], denial ?? [], held, before, pendingCondition(held.message)].flat()
    const conditions = all.filter((each, at) => all.findIndex(({ type }) => type === each.type) === at)
    return { ...planned, parentRef, conditions }
  })
}
