/**
 * The result of planning one route, from which its record, its config entry and its status are written.
 */
import type { ConfigEntry, KubernetesRoute } from '#codec'
import type { Condition, RouteKind } from './objects.ts'
import type { ParentReference, Route } from './route-objects.ts'

/** One of a route's parentRefs that this controller is responsible for, with the route's conditions for that parent. */
export interface ParentPlan {
  readonly parentRef: ParentReference
  readonly conditions: readonly Condition[]
  /** The mesh service of the parent, if that is a Gateway or a ListenerSet. */
  readonly gateway?: string | undefined
  /** Whether the route's config entry, if it has one, binds to the parent. */
  readonly isInEntry?: boolean
}

export interface RoutePlan {
  readonly kind: RouteKind
  readonly route: Route
  readonly parents: readonly ParentPlan[]
  /** Undefined unless a parent serves the route. */
  readonly record?: KubernetesRoute | undefined
  readonly entry?: ConfigEntry | undefined
  /** Whether the conditions depend on a backend or a parent that the mesh has not been asked about yet. */
  readonly isPending?: boolean
}
