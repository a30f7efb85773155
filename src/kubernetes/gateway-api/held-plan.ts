/**
 * Turns the plans of Gateways and routes into what may be published while some kinds are unknown. See
 * unknown-kinds.ts. No I/O.
 */
import { isDeepStrictEqual } from 'node:util'
import { foldCase } from '#base'
import { type ConfigEntry, type GatewayParentRef, type KubernetesGateway, KubernetesListener } from '#codec'
import { ROUTE_KIND_TRAITS, ROUTE_KINDS } from '#mesh'
import { withPolicySources } from './backend-tls.ts'
import { configEntryKey } from './entries.ts'
import { type HeldGatewayInputs, retainsListener } from './held-gateways.ts'
import { holdRoute } from './held-routes.ts'
import { withStoredAttachments } from './last-good.ts'
import type { ListenerSet } from './objects.ts'
import { type GatewayPlan, gatewayEntries } from './plan.ts'
import type { RoutePlan } from './planned-route.ts'
import { routeEntryName } from './route-entries.ts'
import type { RoutePlanningResult, RouteReferenceResolver } from './route-plan.ts'
import { listenerSetOf } from './unknown-kinds.ts'

/** The stored config entries that stay, although the plan does not contain them. */
export interface HeldEntries {
  /** The kinds whose entries stay unchanged, unless `listeners` has them. */
  readonly kinds: readonly string[]
  /** By `configEntryKey()`, the listeners that an entry may keep or stay bound to; undefined for all. */
  readonly listeners: ReadonlyMap<string, readonly GatewayParentRef[] | undefined>
}

export interface PublishablePlan extends RoutePlanningResult {
  readonly gateways: readonly GatewayPlan[]
  readonly records: readonly KubernetesGateway[]
  readonly entries: readonly ConfigEntry[]
  readonly heldEntries: HeldEntries
}

export interface HeldPlanInputs extends HeldGatewayInputs {
  readonly datacenter: string
  readonly listenerSets: readonly ListenerSet[]
  readonly referencesOf: RouteReferenceResolver
  /** The result of heldGatewayRecord() for each held plan. */
  readonly held: ReadonlyMap<GatewayPlan, KubernetesGateway | undefined>
  /** Whether a gateway already ran with its own config entry when this controller started. */
  servesEntries(plan: GatewayPlan): boolean
}

/** Replaces the plan of each held object. If no kind is unknown, the plans pass unchanged. */
export function applyHolds(
  planned: readonly GatewayPlan[],
  { routes: plannedRoutes, policies }: RoutePlanningResult,
  objects: HeldPlanInputs,
): PublishablePlan {
  const { unknown, referencesOf } = objects
  const causes = [
    ...ROUTE_KINDS.filter((kind) => unknown.has(kind)),
    ...planned.flatMap(({ heldBy }) => heldBy ?? []),
    ...plannedRoutes.flatMap(({ heldBy, parents }) => (parents.length > 0 && heldBy) || []),
  ]
  const gateways = planned.map((plan) => holdFirstRecord(plan, causes, objects))
  const accepted = new Map(gateways.flatMap((plan) => (plan.record ? [[foldCase(plan.name), plan] as const] : [])))
  const records = new Map(unknown.has('Gateway') ? unknown.stored.gateways : [])
  const listeners = new Map<string, readonly GatewayParentRef[] | undefined>()
  for (const [service, plan] of accepted) {
    const record = plan.heldBy ? objects.held.get(plan) : withPolicySources(plan.record!, policies)
    // A held route may use a policy that the plan has not seen.
    const stored = causes.length > 0 && !plan.heldBy ? unknown.storedGateway(service) : undefined
    if (record) records.set(service, withStoredAttachments(record, stored?.Source))
    const own = plan.record?.Listeners?.map(({ Name }) => ({ Gateway: plan.name, Listener: Name })) ?? []
    if (plan.heldBy) listeners.set(configEntryKey('api-gateway', service), own)
  }
  const isDeleted = (listener: string) => {
    const set = listenerSetOf(listener)
    if (set === undefined || unknown.has('ListenerSet')) return false
    return !objects.listenerSets.some(
      ({ metadata, spec }) =>
        metadata.namespace === set.namespace &&
        metadata.name === set.name &&
        spec.listeners.some(({ name }) => listener.endsWith(`/${name}`)),
    )
  }
  const hasListener = ({ Gateway, Listener }: GatewayParentRef) => {
    const plan = accepted.get(foldCase(Gateway))
    return plan ? retainsListener(plan, Listener, objects) : unknown.has('Gateway') && !isDeleted(Listener)
  }
  /** A route must not reach a held listener that lacks what its Gateway now asks for, such as client certificates. */
  const heldByListener = ({ Gateway, Listener }: GatewayParentRef) => {
    const plan = accepted.get(foldCase(Gateway))
    if (plan?.heldBy === undefined) return []
    const [stored, wanted] = [records.get(foldCase(Gateway)), plan.record].map((each) => listenerText(each, Listener))
    return stored === wanted ? [] : plan.heldBy
  }
  const isOpen = ({ Gateway, Listener }: GatewayParentRef) =>
    listenerText(records.get(foldCase(Gateway)), Listener) !== undefined
  const routes = plannedRoutes.map((plan): RoutePlan => {
    const heldBy = [...new Set([...(plan.heldBy ?? []), ...(plan.record?.Gateways?.flatMap(heldByListener) ?? [])])]
    if (heldBy.length === 0) return plan
    const held = holdRoute({ ...plan, heldBy }, { unknown, referencesOf, hasListener, isOpen })
    const { entryKind } = ROUTE_KIND_TRAITS[plan.kind]
    const parents = held.entryParents?.filter(({ Listener }) => listenerSetOf(Listener) === undefined)
    if (entryKind) listeners.set(configEntryKey(entryKind, routeEntryName(plan.route)), parents)
    return held.plan
  })
  const kinds = [
    ...ROUTE_KINDS.flatMap((kind) => (unknown.has(kind) && ROUTE_KIND_TRAITS[kind].entryKind) || []),
    ...(unknown.has('Gateway') ? ['api-gateway'] : []),
    ...(unknown.has('Gateway') || gateways.some(({ heldBy }) => heldBy) ? ['file-system-certificate'] : []),
  ]
  // The entry of a held gateway follows its record, so that it regains a restored listener.
  const current = gateways.filter((plan) => !plan.heldBy || servesAsPlanned(plan, records.get(foldCase(plan.name))))
  const entries = [...gatewayEntries(current, objects), ...routes.flatMap(({ entry }) => entry ?? [])]
  return { gateways, routes, policies, records: [...records.values()], entries, heldEntries: { kinds, listeners } }
}

/**
 * A gateway of which only config entries are stored serves its routes from those, and ignores them as soon as it has
 * a record. So it gets none while some route may lack its own.
 */
function holdFirstRecord(plan: GatewayPlan, causes: readonly string[], objects: HeldPlanInputs): GatewayPlan {
  if (causes.length === 0 || plan.heldBy || !plan.record || objects.unknown.storedGateway(plan.name)) return plan
  return objects.servesEntries(plan) ? { ...plan, heldBy: [...new Set(causes)].sort() } : plan
}

const servesAsPlanned = ({ record: planned }: GatewayPlan, held: KubernetesGateway | undefined): boolean =>
  held !== undefined &&
  isDeepStrictEqual({ ...held.Meta }, { ...planned?.Meta }) &&
  (planned?.Listeners ?? []).every(({ Name }) => listenerText(held, Name) === listenerText(planned, Name))

function listenerText(record: KubernetesGateway | undefined, name: string): string | undefined {
  const found = record?.Listeners?.find(({ Name }) => Name === name)
  return found && JSON.stringify(KubernetesListener.toJson({ ...found, Certificates: found.Certificates ?? [] }))
}

/** Returns what stays of a stored config entry that the plan does not contain; undefined if it must be deleted. */
export function heldEntry(key: string, entry: ConfigEntry, { kinds, listeners }: HeldEntries): ConfigEntry | undefined {
  if (!listeners.has(key)) return kinds.includes(entry.Kind) ? entry : undefined
  const allowed = listeners.get(key)
  if (allowed === undefined) return entry
  const has = (gateway: string, listener: string) =>
    allowed.some(({ Gateway, Listener }) => foldCase(Gateway) === foldCase(gateway) && Listener === listener)
  if (entry.Kind === 'api-gateway') {
    const Listeners = entry.Listeners?.filter(({ Name }) => has(entry.Name, Name)) ?? []
    return Listeners.length === (entry.Listeners?.length ?? 0) ? entry : { ...entry, Listeners }
  }
  if (entry.Kind !== 'http-route' && entry.Kind !== 'tcp-route') return entry
  const Parents = entry.Parents?.filter(({ Name, SectionName }) => has(Name, SectionName)) ?? []
  if (Parents.length === 0) return undefined
  return Parents.length === entry.Parents?.length ? entry : { ...entry, Parents }
}
