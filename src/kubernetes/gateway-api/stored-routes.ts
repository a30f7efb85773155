/**
 * Recovers routes from the specs in their records, for a controller that may not list them. They are planned like any
 * other route, so they still need their parents and ReferenceGrants. No I/O.
 */
import type { KubernetesRoute } from '#codec'
import type { RouteKind } from './objects.ts'
import { ROUTE_KINDS, type Route } from './route-objects.ts'

/** Routes by kind. */
export type RecoveredRoutes = Readonly<Partial<Record<RouteKind, readonly Route[]>>>

export const recoverRoutes = (records: readonly KubernetesRoute[]): RecoveredRoutes =>
  Object.fromEntries(
    ROUTE_KINDS.map((kind) => [kind, records.flatMap((each) => (each.Kind === kind && recoverRoute(each)) || [])]),
  )

/** Returns undefined if the record has no spec. */
export function recoverRoute({
  Name: name,
  Namespace: namespace,
  CreatedAt,
  Source,
}: KubernetesRoute): Route | undefined {
  try {
    const { uid, generation, spec } = JSON.parse(Source)
    return spec ? { metadata: { name, namespace, uid, generation, creationTimestamp: CreatedAt }, spec } : undefined
  } catch {
    return undefined
  }
}
