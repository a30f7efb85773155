/**
 * Finds the gateways and routes that depend on a kind which the controller may not list. Such a kind is unknown, not
 * empty: a plan without it would delete routes, or turn off TLS to a backend. They keep their stored records. No I/O.
 */
import { isDeepStrictEqual } from 'node:util'
import { foldCase } from '#base'
import type { GatewayParentRef, KubernetesGateway, KubernetesRoute } from '#codec'
import { routeTargets } from './mesh-route-budget.ts'
import type { GatewayPlan } from './plan.ts'
import type { RoutePlan } from './planned-route.ts'
import type { Route } from './route-objects.ts'
import { recoverRoute } from './stored-routes.ts'

export interface UnknownKindInputs {
  readonly unknown: ReadonlySet<string>
  readonly stored: { readonly gateways: readonly KubernetesGateway[]; readonly routes: readonly KubernetesRoute[] }
  /** The plans, made as if the unknown kinds had no objects. Routes are keyed by the ID of their record. */
  readonly gateways: readonly GatewayPlan[]
  readonly plans: ReadonlyMap<string, RoutePlan>
  /** All listed or recovered routes, also those that have no plan. */
  readonly routes: ReadonlyMap<string, Route>
}

/** The objects whose plan must not be applied. */
export interface HeldObjects {
  /** The case-folded mesh services of the gateways. */
  readonly gateways: ReadonlySet<string>
  /** The record that each route keeps, if any, by its ID. */
  readonly routes: ReadonlyMap<string, KubernetesRoute | undefined>
}

export const NOTHING_HELD: HeldObjects = { gateways: new Set(), routes: new Map() }

/** Whether the controller can tell which Gateways it serves. */
export const knowsGateways = (unknown: ReadonlySet<string>): boolean =>
  !unknown.has('Gateway') && !unknown.has('GatewayClass')

export function findHeldObjects(inputs: UnknownKindInputs): HeldObjects {
  const { unknown, stored, plans } = inputs
  const unrecovered = stored.routes.filter((record) => unknown.has(record.Kind) && !recoverRoute(record))
  // Without a route's spec, an edit of its gateway cannot be checked against it.
  const gateways = new Set([...findHeldGateways(inputs), ...unrecovered.flatMap(gatewaysOf)])
  const routes = new Map<string, KubernetesRoute | undefined>(unrecovered.map((record) => [record.ID, record]))
  const records = new Map(stored.routes.map((record) => [record.ID, record]))
  for (const [id, route] of inputs.routes) {
    const [before, plan] = [records.get(id), plans.get(id)]
    // The stored gateway may lack the listeners that the plan binds the route to.
    const hasHeldGateway = [before, plan?.record].flatMap(gatewaysOf).some((each) => gateways.has(each))
    if (hasHeldGateway || dependsOnUnknown(unknown, route, plan, before))
      routes.set(id, before && withCurrentListeners(before, plan?.record, gateways))
  }
  return { gateways, routes }
}

const gatewaysOf = (record: KubernetesRoute | undefined): readonly string[] =>
  (record?.Gateways ?? []).map(({ Gateway }) => foldCase(Gateway))

function findHeldGateways({ unknown, stored, gateways }: UnknownKindInputs): readonly string[] {
  const records = new Map(stored.gateways.map((record) => [foldCase(record.Service), record]))
  if (!knowsGateways(unknown)) return [...records.keys()]
  const isHeld = ({ name, gateway, listenerSets, problem }: GatewayPlan) => {
    if (problem !== undefined) return false
    const hasListenerSet = records.get(foldCase(name))?.Listeners?.some(({ Name }) => Name.includes('/'))
    if (unknown.has('ListenerSet') && hasListenerSet) return true
    return (
      unknown.has('ReferenceGrant') &&
      (namesOtherNamespace(gateway.spec, gateway.metadata.namespace) ||
        listenerSets.some(({ listenerSet: { spec, metadata } }) =>
          namesOtherNamespace(spec.listeners, metadata.namespace),
        ))
    )
  }
  return gateways.filter(isHeld).map(({ name }) => foldCase(name))
}

function dependsOnUnknown(
  unknown: ReadonlySet<string>,
  { metadata, spec }: Route,
  plan: RoutePlan | undefined,
  before: KubernetesRoute | undefined,
): boolean {
  const parentKinds = (spec.parentRefs ?? []).map(({ kind = 'Gateway' }) => kind)
  const hasGateway = parentKinds.includes('Gateway') || parentKinds.includes('ListenerSet')
  // An invalid edit is served from the last good spec, which only the records reflect.
  const targets = [before, plan?.record].flatMap((record) => (record ? routeTargets(record) : []))
  const dependencies: Readonly<Record<string, () => boolean>> = {
    Gateway: () => hasGateway,
    GatewayClass: () => hasGateway,
    ListenerSet: () => parentKinds.includes('ListenerSet'),
    BackendTLSPolicy: () => targets.some(({ TLS, InvalidTLS }) => hasGateway || TLS || InvalidTLS),
    ServiceImport: () =>
      valuesOf(spec, 'kind').includes('ServiceImport') ||
      [...(before?.Services ?? []), ...targets].some(({ ClusterSet }) => ClusterSet),
    // With flat names, a Service of the route's own namespace can need a grant too. Its target is then empty.
    ReferenceGrant: () =>
      namesOtherNamespace(spec.rules, metadata.namespace) ||
      (before?.Grants?.length ?? 0) > 1 ||
      targets.some(({ Service }) => Service === ''),
  }
  return [...unknown].some((kind) => dependencies[kind]?.())
}

/**
 * Applies the edits of gateways that are not held, so that a route does not outlive a listener's `allowedRoutes`. The
 * stored rules move to a new listener only if they are those of the current spec.
 */
function withCurrentListeners(
  before: KubernetesRoute,
  planned: KubernetesRoute | undefined,
  held: ReadonlySet<string>,
): KubernetesRoute | undefined {
  const isHeld = ({ Gateway }: GatewayParentRef) => held.has(foldCase(Gateway))
  const old = before.Gateways ?? []
  const isUnedited = before.Source !== '' && before.Source === planned?.Source
  const current = (planned?.Gateways ?? []).filter((parent) => !isHeld(parent))
  const isIn = (parents: readonly GatewayParentRef[], parent: GatewayParentRef) =>
    parents.some((each) => isDeepStrictEqual(each, parent))
  const Gateways = [
    ...old.filter((parent) => isHeld(parent) || isIn(current, parent)),
    ...current.filter((parent) => isUnedited && !isIn(old, parent)),
  ]
  return Gateways.length > 0 || before.Services?.length ? { ...before, Gateways } : undefined
}

const namesOtherNamespace = (value: unknown, own: string | undefined): boolean =>
  valuesOf(value, 'namespace').some((namespace) => namespace !== own)

/** Returns the values of all fields with one name, at any depth. */
const valuesOf = (value: unknown, field: string): readonly unknown[] =>
  typeof value === 'object' && value !== null
    ? Object.entries(value).flatMap(([key, each]) => (key === field ? [each] : valuesOf(each, field)))
    : []
