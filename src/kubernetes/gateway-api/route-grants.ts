/**
 * Converts ReferenceGrants to the form in which the servers apply them to the final targets of a route. No I/O.
 */
import { isNamespaceName, namespaceWildcard, qualifiedName, type UngrantedTargets } from '#mesh'
import type { BackendResolverInputs } from './backends.ts'
import { type Condition, compareOldestFirst, createCondition, GATEWAY_API_GROUP } from './objects.ts'

/** Any namespace can write grants for a route, and must not be able to push the route over its size limit. */
const MAX_GRANTS_PER_ROUTE = 128
const MAX_LISTED_TARGETS = 4

/** Returns `KubernetesRoute.Grants` for the routes of one kind in one namespace. */
export type RouteGrantLookup = (kind: string, namespace: string) => readonly string[] | null

export function createRouteGrantLookup({ grants, naming }: BackendResolverInputs): RouteGrantLookup {
  // Until all names are qualified, a config entry does not belong to a namespace.
  if (!naming || naming.hasFlatNames) return () => null
  const all = grants.toSorted(compareOldestFirst).flatMap(({ metadata: { namespace = '' }, spec }) => {
    const services = spec.to
      .filter(
        ({ group, kind, name }) => group === '' && kind === 'Service' && (name === undefined || isNamespaceName(name)),
      )
      .map(({ name }) => (name === undefined ? namespaceWildcard(namespace) : qualifiedName(namespace, name)))
    return spec.from
      .filter(({ group }) => group === GATEWAY_API_GROUP)
      .map((from) => ({ key: `${from.kind}/${from.namespace}`, namespace, services }))
  })
  const byRoute = new Map([...Map.groupBy(all, ({ key }) => key)].map(([key, own]) => [key, withinLimit(own)]))
  return (kind, namespace) => [namespaceWildcard(namespace), ...(byRoute.get(`${kind}/${namespace}`) ?? [])]
}

/** Takes services from the granting namespaces in turn, so that one namespace cannot displace all others. */
const withinLimit = (grants: readonly { readonly namespace: string; readonly services: readonly string[] }[]) =>
  [...Map.groupBy(grants, ({ namespace }) => namespace).values()]
    .flatMap((own) => [...new Set(own.flatMap(({ services }) => services))].map((service, rank) => ({ service, rank })))
    .sort((a, b) => a.rank - b.rank)
    .slice(0, MAX_GRANTS_PER_ROUTE)
    .map(({ service }) => service)

/** Returns the `ResolvedRefs=False` condition for a backend that has ungranted or unknown final targets. */
export function ungrantedTargetsCondition(backend: string, found: UngrantedTargets | undefined): Condition | undefined {
  if (found === undefined) {
    return createCondition('ResolvedRefs', false, 'BackendNotFound', `the discovery chain of "${backend}" is invalid`)
  }
  const [targets, action] =
    found.primary.length > 0 ? [found.primary, 'is redirected or split'] : [found.failover, 'fails over']
  if (targets.length === 0) return undefined
  const names = targets
    .slice(0, MAX_LISTED_TARGETS)
    .map((name) => `"${name}"`)
    .join(', ')
  const message = `backend "${backend}" ${action} to ${names}, which no ReferenceGrant permits the route to reach`
  return createCondition('ResolvedRefs', false, 'RefNotPermitted', message)
}
