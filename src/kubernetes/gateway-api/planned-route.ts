/**
 * The desired state for one Gateway API route: its KubernetesRoute record, its config entry and its status.
 */
import type { ConfigEntry, GatewayParentRef, KubernetesRoute } from '#codec'
import type { RouteKind } from '#mesh'
import type { Condition } from './objects.ts'
import type { ParentReference, Route } from './route-objects.ts'
import type { Holdable } from './unknown-kinds.ts'

/** One of a route's parentRefs that this controller is responsible for, with the route's conditions for that parent. */
export interface RouteParentPlan {
  readonly parentRef: ParentReference
  readonly conditions: readonly Condition[]
  /** The mesh service of the parent, if that is a Gateway or a ListenerSet. */
  readonly gateway?: string | undefined
  /** Whether the route's config entry, if it has one, binds to the parent. */
  readonly isInEntry?: boolean
}

/** A port of the Service `<namespace>/<name>`. */
export interface ServicePortRef {
  readonly key: string
  readonly port: number
}

export interface RoutePlan extends Holdable {
  readonly kind: RouteKind
  readonly route: Route
  readonly parents: readonly RouteParentPlan[]
  /** The condition that reports invalid rules or fields. */
  readonly fault?: Condition | undefined
  /** The indexes of the invalid rules. */
  readonly invalidRules?: readonly number[]
  /** The record to store on the servers; undefined if no parent serves the route. */
  readonly record?: KubernetesRoute | undefined
  /** The listeners that accept the route but are not served, for example because their Secret is missing. */
  readonly idleListeners?: readonly GatewayParentRef[]
  /** The parent ports whose Service exists but has no record, for example because no pod is ready. */
  readonly idlePorts?: readonly ServicePortRef[]
  readonly entry?: ConfigEntry | undefined
  /** Whether the conditions are provisional, because a backend or parent has not been looked up on the servers yet. */
  readonly isPending?: boolean
}

/** Returns the `ID` of a route's record. */
export const routeIdOf = ({ kind, route: { metadata } }: Pick<RoutePlan, 'kind' | 'route'>): string =>
  `${kind}/${metadata.namespace}/${metadata.name}`
