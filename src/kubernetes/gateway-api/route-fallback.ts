/**
 * Plans routes, and replaces each invalid edit with the route's last good spec. No I/O.
 *
 * An unresolved backend does not make an edit invalid: the Gateway API requires its requests to fail.
 */
import { isDeepStrictEqual } from 'node:util'
import { encode, KubernetesRoute } from '#codec'
import { GATEWAY_API_LIMITS, intersectHostnames, ROUTE_KINDS } from '#mesh'
import { decodeSource, encodeSource, fallbackCondition, type SourceLookup } from './last-good.ts'
import { type Condition, createCondition } from './objects.ts'
import { type RoutePlan, routeIdOf } from './planned-route.ts'
import { hasAccessFilter, routeFiltersOf } from './route-access.ts'
import { unsupportedRouteFields, unsupportedRuleFields } from './route-fields.ts'
import type { Route } from './route-objects.ts'
import type { RouteParent } from './route-parents.ts'
import { planRoutes, type RoutePlanInputs, type RoutePlanningResult } from './route-plan.ts'
import { applyServerRejection, markParentNotAccepted } from './route-status.ts'

/** The state of the routes' records on the servers. */
export interface StoredRoutes {
  readonly routeSourceOf: SourceLookup
  /** Returns the servers' reason if they rejected the edit with this `Source`. */
  editRejectionOf(id: string, source: string): string | undefined
}

interface Fallback {
  readonly edit: RoutePlan
  readonly fault: Condition
  readonly route: Route
}

const exceededLimitOf = ({ parents }: RoutePlan) =>
  parents.flatMap(({ conditions }) => conditions).find(({ reason }) => reason === 'LimitExceeded')

const faultOf = (plan: RoutePlan) => plan.fault ?? exceededLimitOf(plan)

/** Like planRoutes(), with fallbacks. The record of each valid route gets its `Source`. */
export function planRoutesWithFallback(
  parents: readonly RouteParent[],
  objects: RoutePlanInputs,
  stored: StoredRoutes,
): RoutePlanningResult {
  const edited = planRoutes(parents, objects)
  const fallbacks = findFallbacks(edited.routes, stored)
  const effective = ROUTE_KINDS.map((kind) => [
    kind,
    objects.routes[kind]?.map((route) => fallbacks.get(routeIdOf({ kind, route }))?.route ?? route),
  ])
  const result =
    fallbacks.size === 0 ? edited : planRoutes(parents, { ...objects, routes: Object.fromEntries(effective) })
  const routes = result.routes.map((plan) => {
    const fallback = fallbacks.get(routeIdOf(plan))
    if (fallback) return withFallbackStatus(withSource(plan), fallback)
    const rejection = stored.editRejectionOf(routeIdOf(plan), encodeSource(plan.route))
    if (rejection === undefined) return withSource(plan)
    // The record sync stores a protected route that is rejected again with failing rules.
    return { ...applyServerRejection(plan, rejection), record: hasAccessFilter(plan.route) ? plan.record : undefined }
  })
  return { ...result, routes }
}

function withSource(plan: RoutePlan): RoutePlan {
  const { record, route } = plan
  if (record === undefined || faultOf(plan)) return plan
  const Source = encodeSource(route, GATEWAY_API_LIMITS.routeBytes - encode(KubernetesRoute, record).length)
  return { ...plan, record: { ...record, Source } }
}

function findFallbacks(plans: readonly RoutePlan[], stored: StoredRoutes): ReadonlyMap<string, Fallback> {
  const isUnchanged = (plan: RoutePlan) => stored.routeSourceOf(routeIdOf(plan)) === encodeSource(plan.route)
  // Budgets are charged oldest first, so a route that grows can push out a newer one that nobody has edited.
  const displaced = new Map(
    plans
      .filter((plan) => exceededLimitOf(plan) && isUnchanged(plan))
      .map((plan) => [plan.route.metadata.namespace, plan]),
  )
  const fallbacks = new Map<string, Fallback>()
  for (const edit of plans) {
    const id = routeIdOf(edit)
    const [before, now] = [stored.routeSourceOf(id), encodeSource(edit.route)]
    if (!before || before === now) continue
    const victim = now.length > before.length ? displaced.get(edit.route.metadata.namespace) : undefined
    const rejection = stored.editRejectionOf(id, now)
    const fault =
      faultOf(edit) ??
      (rejection === undefined
        ? victim && exceededLimitOf(victim)
        : createCondition('Accepted', false, 'UnsupportedValue', rejection))
    const good = fault && decodeSource(edit.route, before)
    const route = good && restoreRoute(edit, good)
    if (fault && route) fallbacks.set(id, { edit, fault, route })
  }
  return fallbacks
}

/** Whether a route has a filter that protects its backends, or an unknown field that may be meant to. */
function hasRestriction({ kind, route }: RoutePlan): boolean {
  const { rules = [] } = route.spec
  const fields = [unsupportedRouteFields(route), ...rules.map((rule) => unsupportedRuleFields(kind, rule, ''))]
  return (
    fields.some(({ rejected }) => rejected.length > 0) ||
    routeFiltersOf(route).some(({ type }) => type === 'ExtensionRef' || type === 'ExternalAuth')
  )
}

/**
 * Returns the last good route, without the parents and hostnames that the edit removes. Returns undefined if that route
 * would serve requests which the edit withdraws or protects.
 */
function restoreRoute(edit: RoutePlan, good: Route): Route | undefined {
  const { rules = [], parentRefs: newParents = [], hostnames: newHosts = [] } = edit.route.spec
  const { rules: oldRules = [], parentRefs: oldParents = [], hostnames: oldHosts = [] } = good.spec
  const matches = rules.flatMap((rule) => rule.matches ?? [{}])
  const isRetained = (match: object) => matches.some((each) => isDeepStrictEqual(each, match))
  // An invalid rule stands for the old rule at its position only if no rule was added or moved.
  const isInPlace =
    rules.length === oldRules.length &&
    oldRules.every((rule, at) => edit.invalidRules?.includes(at) || isDeepStrictEqual(rule.matches, rules[at]?.matches))
  const losesMatch = oldRules.some(
    (rule, at) => !(isInPlace && edit.invalidRules?.includes(at)) && !(rule.matches ?? [{}]).every(isRetained),
  )
  if (rules.length < oldRules.length || losesMatch || hasRestriction(edit)) return undefined
  const parentRefs = oldParents.filter((parent) => newParents.some((each) => isDeepStrictEqual(each, parent)))
  // An empty list matches every hostname.
  const hostnames =
    oldHosts.length > 0 && newHosts.length > 0
      ? [
          ...new Set(oldHosts.flatMap((host) => newHosts.flatMap((each) => intersectHostnames(host, each) ?? []))),
        ].sort()
      : [...oldHosts, ...newHosts]
  if (parentRefs.length === 0 || (hostnames.length === 0 && oldHosts.length > 0)) return undefined
  return { ...good, spec: { ...good.spec, parentRefs, hostnames } }
}

/** Reports the edit's fault to each parent, and that the last good spec is in effect where it is. */
function withFallbackStatus(served: RoutePlan, { edit, fault, route }: Fallback): RoutePlan {
  // The Gateway API prescribes the prefix "Fall Back" for `PartiallyInvalid`.
  const cause = fault.message.replace(/^Dropped Rule /, '')
  const message = `Fall Back to generation ${route.metadata.generation}: ${cause}`
  const parents = edit.parents.map((parent) => {
    const kept = served.parents.find(({ parentRef }) => isDeepStrictEqual(parentRef, parent.parentRef))
    if (!kept?.conditions.some(({ type, status }) => type === 'Accepted' && status === 'True')) {
      return markParentNotAccepted(parent, fault.reason, cause)
    }
    const conditions =
      fault.type === 'PartiallyInvalid'
        ? [...kept.conditions.filter(({ type }) => type !== fault.type), { ...fault, message }]
        : markParentNotAccepted(kept, fault.reason, cause).conditions
    return { ...kept, conditions: [...conditions, fallbackCondition(message)] }
  })
  return { ...served, route: edit.route, parents }
}
