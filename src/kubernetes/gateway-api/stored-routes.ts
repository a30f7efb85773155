/**
 * Recovers routes from the specs in their records, for a controller that may not list them. They are planned like any
 * other route, so they still need their parents and ReferenceGrants. No I/O.
 */
import type { KubernetesRoute } from '#codec'
import type { RouteKind } from './objects.ts'
import { ROUTE_KINDS, type Route } from './route-objects.ts'

/** Routes by kind. */
export type RecoveredRoutes = Readonly<Partial<Record<RouteKind, readonly Route[]>>>

/** Omits a kind if one of its records has no spec, because a plan without that route would delete it. */
export function recoverRoutes(records: readonly KubernetesRoute[]): RecoveredRoutes {
  const recovered: Partial<Record<RouteKind, readonly Route[]>> = {}
  for (const kind of ROUTE_KINDS) {
    const routes = records.filter(({ Kind }) => Kind === kind).map(recoverRoute)
    if (routes.every((route) => route !== undefined)) recovered[kind] = routes
  }
  return recovered
}

function recoverRoute({ Name: name, Namespace: namespace, CreatedAt, Source }: KubernetesRoute): Route | undefined {
  try {
    const { uid, generation, spec } = JSON.parse(Source)
    return spec ? { metadata: { name, namespace, uid, generation, creationTimestamp: CreatedAt }, spec } : undefined
  } catch {
    return undefined
  }
}
