/**
 * Infers which additional intentions an observed call needs because of routing rules.
 *
 * Proxies report only the service that finally handled a call. The caller also needs intentions for:
 * - the service that the application dialed, because a transparent proxy has routes only to services that it may call;
 * - the other targets of the same split or failover, because the next call may go to any of them.
 */

import { DEFAULT_NAMESPACE, foldCase, splitQualifiedName } from '#base'
import type { ConfigEntry, KubernetesRoute } from '#codec'
import { unsealRule } from '../gateway-api/access.ts'

/** A calling service and its datacenter. */
export interface CallingService {
  readonly name: string
  readonly datacenter: string
}

/** The Gateway API routes of one datacenter. */
export interface DatacenterRoutes {
  readonly datacenter: string
  readonly routes: readonly KubernetesRoute[]
}

/**
 * A service involved in routing an observed call: either a service that the caller may have dialed, or an alternative
 * target of a split or failover.
 */
export interface RoutingRelatedService {
  readonly name: string
  readonly reason: 'dialed' | 'alternative'
}

interface Link {
  readonly from: string
  readonly to: string
  /**
   * True if only requests that match a route use the link. False for splits, redirects and failover, which any call can
   * use.
   */
  readonly isConditional: boolean
  readonly appliesTo?: (caller: CallingService) => boolean
}

/**
 * Name prefix for graph nodes that represent a route's rule instead of a service. It cannot occur in a service name.
 */
const RULE_PREFIX = '\0'

function entryLinks(entry: ConfigEntry): Link[] {
  const links = (from: string, targets: readonly (string | undefined)[], isConditional: boolean) =>
    targets.flatMap((to) => (to ? [{ from, to, isConditional }] : []))
  if (entry.Kind === 'service-router') {
    const targets = (entry.Routes ?? []).map(({ Destination }) => Destination?.Service)
    return links(entry.Name, targets, true)
  }
  if (entry.Kind === 'service-splitter') {
    const targets = (entry.Splits ?? []).map(({ Service, Weight }) => (Weight > 0 ? Service : ''))
    return links(entry.Name, targets, false)
  }
  if (entry.Kind !== 'service-resolver') return []
  const failovers = Object.values(entry.Failover ?? {}).flatMap((each) => [each, ...(each.Targets ?? [])])
  const targets = [entry.Redirect, ...failovers].map((each) =>
    each && 'Peer' in each && each.Peer ? '' : each?.Service,
  )
  return links(entry.Name, targets, false)
}

/** Returns the case-folded name of the entry's service if the entry sends all of its calls to other services. */
function forwardedName(entry: ConfigEntry): string[] {
  if (entry.Kind !== 'service-resolver' && entry.Kind !== 'service-splitter') return []
  const own = foldCase(entry.Name)
  const isOther = (service = '') => service !== '' && foldCase(service) !== own
  const forwardsAll =
    entry.Kind === 'service-resolver'
      ? isOther(entry.Redirect?.Service)
      : (entry.Splits ?? []).every(({ Service, Weight }) => Weight === 0 || isOther(Service))
  return forwardsAll ? [own] : []
}

/** Whether a caller may be in the namespace of a consumer route. An unqualified name could be in any namespace. */
const mayBeIn = (name: string, namespace: string): boolean =>
  namespace === '' || [DEFAULT_NAMESPACE, namespace].includes(splitQualifiedName(name).namespace)

function routeLinks({ ID, Services, Gateways, Rules }: KubernetesRoute, datacenter: string): Link[] {
  const ofParent = (namespace: string) => (caller: CallingService) =>
    caller.datacenter === datacenter && mayBeIn(caller.name, namespace)
  const usesRoute = (caller: CallingService) =>
    (Services ?? []).some(({ CallerNamespace }) => ofParent(CallerNamespace)(caller)) ||
    (caller.datacenter === datacenter && (Gateways ?? []).some(({ Gateway }) => Gateway === caller.name))
  return (Rules ?? []).map(unsealRule).flatMap(({ Backends, Filters }, index) => {
    const rule = `${RULE_PREFIX}${datacenter}/${ID}/${index}`
    const backends = (Backends ?? []).filter(({ Weight }) => Weight > 0)
    const mirrors = [Filters, ...backends.map((each) => each.Filters)].flatMap(({ Mirrors }) => Mirrors ?? [])
    return [
      ...(Services ?? []).map(({ Service, CallerNamespace }) => ({
        ...{ from: Service, to: rule },
        ...{ isConditional: true, appliesTo: ofParent(CallerNamespace) },
      })),
      ...[...backends, ...mirrors]
        .filter(({ Target }) => Target.Service !== '')
        .map(({ Target }) => ({ from: rule, to: Target.Service, isConditional: false, appliesTo: usesRoute })),
    ]
  })
}

/** Returns the names in `start` and all names reachable from them, keyed by case-folded name. */
function closure(start: Iterable<string>, next: (key: string) => readonly string[]): Map<string, string> {
  const found = new Map([...start].map((name) => [foldCase(name), name]))
  for (const key of found.keys())
    for (const name of next(key)) if (!found.has(foldCase(name))) found.set(foldCase(name), name)
  return found
}

/**
 * Returns a function that lists the additional services for which a caller of `callee` needs an intention. A service
 * that is both `dialed` and an `alternative` is listed twice.
 */
export function createRelatedServicesLookup(
  entries: readonly ConfigEntry[],
  routes: readonly DatacenterRoutes[],
): (caller: CallingService, callee: string) => readonly RoutingRelatedService[] {
  const links = [
    ...entries.flatMap(entryLinks),
    ...routes.flatMap((each) => each.routes.flatMap((route) => routeLinks(route, each.datacenter))),
  ]
  const incoming = Map.groupBy(links, ({ to }) => foldCase(to))
  const outgoing = Map.groupBy(links, ({ from }) => foldCase(from))
  const forwarding = new Set(entries.flatMap(forwardedName))
  return (caller, callee) => {
    const usable = (found: readonly Link[] = []) => found.filter(({ appliesTo }) => appliesTo?.(caller) ?? true)
    const automatic = (found?: readonly Link[]) => usable(found).filter(({ isConditional }) => !isConditional)
    const dialed = closure([callee], (key) => usable(incoming.get(key)).map(({ from }) => from))
    const splits = closure([callee], (key) => automatic(incoming.get(key)).map(({ from }) => from))
    const targets = closure(splits.values(), (key) => automatic(outgoing.get(key)).map(({ to }) => to))
    const listed = (names: Iterable<[string, string]>, reason: RoutingRelatedService['reason']) =>
      [...names]
        .filter(([key]) => key !== foldCase(callee) && !key.startsWith(RULE_PREFIX))
        .map(([, name]) => ({ name, reason }))
    const receiving = [...targets].filter(([key]) => !(dialed.has(key) && forwarding.has(key)))
    return [...listed(receiving, 'alternative'), ...listed(dialed, 'dialed')]
  }
}
