/**
 * Translates Gateway API routes to config entries and status conditions. No I/O.
 */
import { messageOf } from '#base'
import type { ConfigEntry } from '#codec'
import { type BackendObjects, type BackendResolver, backendResolver } from './backends.ts'
import { assertEnvoyAccepts, type EntryContext, entry, rejectTaken } from './entries.ts'
import {
  acceptedCondition,
  byAge,
  type Condition,
  condition,
  GATEWAY_GROUP,
  ignoredFieldsConditions,
  type NamespaceLabelLookup,
  type RouteKind,
} from './objects.ts'
import { unsupportedRouteFields } from './route-fields.ts'
import type { Backend, ParentReference, Route } from './route-objects.ts'
import { listenersFor, type RouteParent } from './route-parents.ts'
import { entryRules, RouteProblem, unsupportedFeatureProblem } from './route-rules.ts'

export interface RouteObjects extends BackendObjects, EntryContext {
  readonly httpRoutes: readonly Route[]
  readonly tcpRoutes: readonly Route[]
  readonly labelsOf: NamespaceLabelLookup
}

/** A route's parentRef to one of this controller's Gateways, with the route's conditions for that parent. */
export interface ParentPlan {
  readonly parentRef: ParentReference
  readonly conditions: readonly Condition[]
}

export interface RoutePlan {
  readonly kind: RouteKind
  readonly route: Route
  readonly parents: readonly ParentPlan[]
}

const resolved = (): Condition => condition('ResolvedRefs', true, 'ResolvedRefs')

export function planRoutes(parents: readonly RouteParent[], objects: RouteObjects) {
  const resolve = backendResolver(objects)
  const made = [
    ...objects.httpRoutes.toSorted(byAge).map((route) => planRoute('HTTPRoute', route, parents, resolve, objects)),
    ...objects.tcpRoutes.toSorted(byAge).map((route) => planRoute('TCPRoute', route, parents, resolve, objects)),
  ]
  return { routes: made.map(({ plan }) => plan), entries: made.flatMap(({ entry }) => entry ?? []) }
}

interface PlannedRoute {
  readonly plan: RoutePlan
  /** The route's config entry; undefined if the route is not attached to any listener. */
  readonly entry: ConfigEntry | undefined
}

function planRoute(
  kind: RouteKind,
  route: Route,
  gateways: readonly RouteParent[],
  resolve: BackendResolver,
  objects: RouteObjects,
): PlannedRoute {
  const namespace = route.metadata.namespace ?? ''
  const found = (route.spec.parentRefs ?? []).flatMap((parentRef) => {
    const { group = GATEWAY_GROUP, kind: of = 'Gateway', name, namespace: named = namespace } = parentRef
    if (group !== GATEWAY_GROUP) return []
    const gateway = gateways.find((each) => each.kind === of && each.name === name && each.namespace === named)
    return gateway ? [{ parentRef, gateway, ...listenersFor(kind, route, parentRef, gateway, objects.labelsOf) }] : []
  })
  const parents = found.filter(({ listeners }) => listeners.length > 0)
  let problem: RouteProblem | undefined
  let made: ConfigEntry | undefined
  let warning: Condition | undefined
  const serviceOf = (backend: Backend) => {
    const service = resolve(kind, route, backend)
    warning ??= service.warning
    return service.name
  }
  const { rejected, ignored } = unsupportedRouteFields(kind === 'TCPRoute' ? kind : 'HTTPRoute', route)
  if (parents.length > 0) {
    try {
      const Parents = parents.flatMap(({ gateway, listeners }) =>
        listeners
          .filter(({ isInEntry }) => isInEntry)
          .map(({ plan }) => ({ Kind: 'api-gateway', Name: gateway.service, SectionName: plan.listener.name })),
      )
      const valid = routeEntry(kind, route, Parents, serviceOf, objects)
      if (rejected[0] !== undefined) throw unsupportedFeatureProblem(rejected[0])
      if (Parents.length > 0) made = valid
      for (const { listeners } of parents) for (const listener of listeners) listener.plan.routes++
    } catch (error) {
      problem =
        error instanceof RouteProblem ? error : new RouteProblem('Accepted', 'UnsupportedValue', messageOf(error))
    }
  }
  const conditionsOf = (rejection: Condition | undefined): readonly Condition[] => {
    const wrong = problem && condition(problem.type, false, problem.reason, problem.message)
    return [
      rejection ?? (wrong?.type === 'Accepted' ? wrong : acceptedCondition()),
      wrong?.type === 'ResolvedRefs' ? wrong : (warning ?? resolved()),
      ...ignoredFieldsConditions(ignored),
    ]
  }
  const parentPlans = found.map(({ parentRef, refusal: rejection }) => ({
    parentRef,
    conditions: conditionsOf(rejection),
  }))
  return { plan: { kind, route, parents: parentPlans }, entry: made }
}

/** @throws RouteProblem, ENTRY_INVALID, ENTRY_TAKEN */
function routeEntry(
  kind: RouteKind,
  route: Route,
  Parents: readonly object[],
  serviceOf: (backend: Backend) => string,
  objects: RouteObjects,
): ConfigEntry {
  const Name = `${route.metadata.namespace ?? ''}.${route.metadata.name}`
  const { rules = [], hostnames = [] } = route.spec
  const backends = rules.flatMap(({ backendRefs = [] }) => backendRefs).filter(({ weight = 1 }) => weight > 0)
  const fields =
    kind === 'HTTPRoute'
      ? { Hostnames: hostnames, Rules: entryRules(rules, serviceOf) }
      : { Services: backends.map((backend) => ({ Name: serviceOf(backend) })) }
  const made = entry(kind === 'HTTPRoute' ? 'http-route' : 'tcp-route', Name, { Parents, ...fields }, objects)
  rejectTaken(made.Kind, Name, objects)
  return assertEnvoyAccepts(route, made, objects)
}
