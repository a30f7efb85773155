/**
 * Merges this controller's conditions into the status of routes and policies. Other controllers write to the same
 * status. No I/O.
 */

import { isDeepStrictEqual } from 'node:util'
import type { KubeObject } from '../api/kube-api.ts'
import type { BackendTlsPolicyPlan } from './backend-tls.ts'
import { configEntryKey } from './entries.ts'
import { EDIT_APPLIED_CONDITION } from './last-good.ts'
import { type Condition, createCondition, FIELDS_SUPPORTED_CONDITION, WILDCARD_FALLBACK_CONDITION } from './objects.ts'
import type { RouteParentPlan, RoutePlan } from './planned-route.ts'
import type { ParentReference } from './route-objects.ts'
import { type ConditionTimeAndGeneration, GATEWAY_CONTROLLER_NAME, withTransitionTimes } from './statuses.ts'
import { RECONCILED_CONDITION } from './unknown-kinds.ts'

/** The condition types that this controller sets and removes. */
const OWN_TYPES: readonly string[] = [
  'Accepted',
  'ResolvedRefs',
  'PartiallyInvalid',
  FIELDS_SUPPORTED_CONDITION,
  EDIT_APPLIED_CONDITION,
  WILDCARD_FALLBACK_CONDITION,
  RECONCILED_CONDITION,
]
/** Size limits from the CRDs. The API server rejects a status that exceeds any of them. */
const MAX_PARENTS = 32
const MAX_ANCESTORS = 16
const MAX_MESSAGE_LENGTH = 32_768

type Entry<K extends string> = { readonly controllerName: string; readonly conditions: readonly Condition[] } & {
  readonly [key in K]: ParentReference
}

/** Marks a route as not accepted if the servers rejected its record. Does nothing if `reason` is undefined. */
export function applyServerRejection(plan: RoutePlan, reason: string | undefined): RoutePlan {
  if (reason === undefined) return plan
  const mark = (parent: RouteParentPlan) => markParentNotAccepted(parent, 'UnsupportedValue', reason)
  return { ...plan, parents: plan.parents.map(mark) }
}

/** The facts that decide whether a gateway ignores KubernetesRoute records and must fall back to config entries. */
export interface RouteRecordSupport {
  /** The config entries that an operator or another cluster wrote, by `configEntryKey()`. */
  readonly foreignEntries: ReadonlySet<string>
  /** Whether the controller writes the planned config entries. */
  readonly writesEntries: boolean
}

/** Sets `Accepted=False` for each parent that cannot use the route's record and has no config entry to fall back on. */
export function rejectUnservableParents(plan: RoutePlan, gaps: RouteRecordSupport): RoutePlan {
  const parents = plan.parents.map((parent) => {
    const { gateway, isInEntry } = parent
    if (isInEntry && plan.entry !== undefined && gaps.writesEntries) return parent
    if (gateway !== undefined && gaps.foreignEntries.has(configEntryKey('api-gateway', gateway))) {
      const message = `an operator or another cluster wrote the api-gateway config entry "${gateway}", so the gateway serves only routes that are stored as config entries. This route has no config entry of its own`
      return markParentNotAccepted(parent, 'UnsupportedValue', message)
    }
    return parent
  })
  return { ...plan, parents }
}

/**
 * Sets a route's `Accepted` condition to false for one parent. If it is already false, the existing reason is retained.
 */
export function markParentNotAccepted(parent: RouteParentPlan, reason: string, message: string): RouteParentPlan {
  const changed = (each: Condition) => {
    if (each.type === 'PartiallyInvalid' || each.type === EDIT_APPLIED_CONDITION) return []
    return each.type === 'Accepted' && each.status === 'True'
      ? createCondition('Accepted', false, reason, message)
      : each
  }
  return { ...parent, conditions: parent.conditions.flatMap(changed) }
}

/** Parents as `KIND/NAMESPACE/NAME`. */
export type ParentKeys = Pick<ReadonlySet<string>, 'has'>

const isAmong =
  (keys: ParentKeys | undefined, { metadata }: KubeObject) =>
  ({ kind = 'Gateway', namespace = metadata.namespace, name }: ParentReference): boolean =>
    keys?.has(`${kind}/${namespace}/${name}`) === true

/**
 * Returns a route's new status; undefined if nothing has changed.
 * @param theirs - the parents that other releases serve. Their status entries must be preserved, although they have
 *   this controller's `controllerName`.
 */
export function computeRouteStatusUpdate(
  { route, parents: planned }: Pick<RoutePlan, 'route' | 'parents'>,
  now: string,
  theirs?: ParentKeys,
) {
  const moment = { now, generation: route.metadata.generation ?? 0 }
  const parents = merged('parentRef', route.status?.parents ?? [], planned, MAX_PARENTS, moment, isAmong(theirs, route))
  return parents && { parents }
}

/** Returns a policy's new status; undefined if nothing has changed. */
export function computePolicyStatusUpdate(
  { policy, ancestors: planned }: BackendTlsPolicyPlan,
  now: string,
  theirs?: ParentKeys,
) {
  const moment = { now, generation: policy.metadata.generation ?? 0 }
  const ancestors = merged(
    'ancestorRef',
    policy.status?.ancestors ?? [],
    planned,
    MAX_ANCESTORS,
    moment,
    isAmong(theirs, policy),
  )
  return ancestors && { ancestors }
}

/**
 * Merges the planned entries into a status list, preserving the list's order. If two controllers each moved their
 * entries to the end, they would rewrite the status forever.
 */
function merged<K extends string>(
  key: K,
  before: readonly Entry<K>[],
  planned: readonly RouteParentPlan[],
  limit: number,
  moment: ConditionTimeAndGeneration,
  isTheirs: (parent: ParentReference) => boolean,
): readonly Entry<K>[] | undefined {
  const left = new Set(planned)
  const entryOf = ({ parentRef, conditions }: RouteParentPlan, old: readonly Condition[] = []) =>
    ({
      [key]: parentRef,
      controllerName: GATEWAY_CONTROLLER_NAME,
      conditions: mergedConditions(conditions, old, moment),
    }) as Entry<K>
  const kept = before.flatMap((entry) => {
    if (entry.controllerName !== GATEWAY_CONTROLLER_NAME) return [entry]
    const plan = [...left].find(({ parentRef }) => isDeepStrictEqual(parentRef, entry[key]))
    if (plan === undefined) return isTheirs(entry[key]) ? [entry] : []
    left.delete(plan)
    return [entryOf(plan, entry.conditions)]
  })
  const all = [...kept, ...[...left].map((plan) => entryOf(plan))].slice(0, limit)
  return isDeepStrictEqual(all, before) ? undefined : all
}

function mergedConditions(
  planned: readonly Condition[],
  old: readonly Condition[],
  moment: ConditionTimeAndGeneration,
) {
  const short = planned.map((each) => ({ ...each, message: each.message.slice(0, MAX_MESSAGE_LENGTH).toWellFormed() }))
  const own = withTransitionTimes(short, old, moment)
  return [
    ...old.flatMap((each) => (OWN_TYPES.includes(each.type) ? own.filter(({ type }) => type === each.type) : [each])),
    ...own.filter(({ type }) => !old.some((each) => each.type === type)),
  ]
}
