/**
 * Attaches ListenerSets to their Gateway. No I/O.
 *
 * The Gateway's listeners take precedence over those of ListenerSets, and an older ListenerSet over a newer one.
 */
import { isDeepStrictEqual } from 'node:util'
import { GATEWAY_API_LIMITS } from '#mesh'
import type { CertificateResolverInputs } from './certificates.ts'
import { restoreListenerSet } from './gateway-fallback.ts'
import { decodeAttachedSource, type SourceLookup } from './last-good.ts'
import {
  findListenerConflict,
  findPortTakeover,
  isListenerServed,
  type ListenerPlan,
  planListener,
} from './listeners.ts'
import {
  type Condition,
  compareOldestFirst,
  createCondition,
  GATEWAY_API_GROUP,
  type Gateway,
  type GatewayListener,
  type ListenerSet,
  matchesLabelSelector,
  type NamespaceLabelLookup,
} from './objects.ts'
import { unsupportedListenerFields, unsupportedListenerSetFields } from './supported-fields.ts'
import { type Holdable, heldCondition, listenerSetOf, pendingCondition, UnknownKinds } from './unknown-kinds.ts'

/** Maximum number of listeners per Gateway, including the listeners of its ListenerSets. */
export const MAX_LISTENERS_PER_GATEWAY = 512
/** Upper bound on the encoded size of one listener or certificate, excluding PEM data. */
const FIXED_BYTES = 700
/** Size budget for all listeners of a gateway: the record size limit, minus room for the backend client certificate. */
const LISTENER_BYTES = GATEWAY_API_LIMITS.gatewayBytes - 64 * 1024

export interface ListenerSetPlan extends Holdable {
  readonly listenerSet: ListenerSet
  /** The `Accepted` condition of a ListenerSet that is not attached. */
  readonly refusal: Condition | undefined
  readonly listeners: readonly ListenerPlan[]
  /** The fields that are set but have no effect. */
  readonly ignored: readonly string[]
  /** The plan of an invalid edit. If it is set, the other fields describe the last good configuration. */
  readonly edit?: ListenerSetPlan
}

export interface ListenerSetPlanInputs extends CertificateResolverInputs {
  readonly labelsOf: NamespaceLabelLookup
  readonly allNamespaces?: boolean
  readonly gatewaySourceOf?: SourceLookup
}

/** The `namespace/name` of a ListenerSet's Gateway; empty if its parent is of another kind. */
export function parentGatewayKey({ metadata, spec }: ListenerSet): string {
  const { group = GATEWAY_API_GROUP, kind = 'Gateway', name, namespace = metadata.namespace } = spec.parentRef
  return group === GATEWAY_API_GROUP && kind === 'Gateway' ? `${namespace}/${name}` : ''
}

export const rejectedListenerSetPlan = (
  listenerSet: ListenerSet,
  reason: string,
  message: string,
): ListenerSetPlan => ({
  ...{ listenerSet, refusal: createCondition('Accepted', false, reason, message), listeners: [], ignored: [] },
})

/** Whether a Gateway's `allowedListeners` admit a ListenerSet. @param service - the Gateway's mesh service */
export function admitsListenerSet(
  { metadata, spec }: Gateway,
  { namespace = '', name }: { readonly namespace?: string; readonly name: string },
  service: string,
  { labelsOf, unknown }: ListenerSetPlanInputs,
): boolean {
  const { from, selector } = spec.allowedListeners?.namespaces ?? {}
  if (from !== 'Selector') return from === 'All' || (from === 'Same' && namespace === metadata.namespace)
  if (selector === undefined) return false
  if (!unknown?.consult('Namespace')) return matchesLabelSelector(selector, labelsOf(namespace))
  // Admitting every ListenerSet would let an older one take the port of one that is being served.
  return isStored({ namespace, name }, service, unknown)
}

/** Whether a gateway's stored record has a listener of a ListenerSet. */
function isStored(
  { namespace = '', name }: { readonly namespace?: string; readonly name: string },
  service: string,
  unknown: UnknownKinds,
): boolean {
  const stored = unknown.storedGateway(service)?.Listeners ?? []
  return stored.some(({ Name }) => isDeepStrictEqual(listenerSetOf(Name), { namespace, name }))
}

/** Counts the size of a gateway's record, so that one ListenerSet cannot make the whole record too large. */
class RecordBudget {
  #listeners = 0
  #bytes = 0
  #certificates = new Set<string>()

  clone(): RecordBudget {
    const clone = new RecordBudget()
    clone.#listeners = this.#listeners
    clone.#bytes = this.#bytes
    clone.#certificates = new Set(this.#certificates)
    return clone
  }

  /** Adds a listener's size to the total, unless that would exceed a limit. @returns whether it was added */
  add({ certificates, clientCAs }: ListenerPlan): boolean {
    const fresh = certificates.filter(({ Name }) => !this.#certificates.has(Name))
    const texts = [
      clientCAs,
      ...certificates.map(({ Name }) => Name),
      ...fresh.flatMap(({ Certificate, PrivateKey }) => [Certificate, PrivateKey]),
    ]
    const bytes = texts.reduce((sum, text) => sum + Buffer.byteLength(text) + 8, (1 + fresh.length) * FIXED_BYTES)
    if (this.#listeners >= MAX_LISTENERS_PER_GATEWAY || this.#bytes + bytes > LISTENER_BYTES) return false
    this.#listeners++
    this.#bytes += bytes
    for (const { Name } of fresh) this.#certificates.add(Name)
    return true
  }
}

/** The share of a gateway that the listeners with higher precedence have taken. */
interface Usage {
  readonly budget: RecordBudget
  /** A listener reserves its port and hostname even while its certificate is invalid. */
  readonly claimed: GatewayListener[]
}

/**
 * Attaches ListenerSets to a Gateway, oldest first, and plans their listeners.
 *
 * @param own - the Gateway's own listeners
 * @param service - the Gateway's mesh service
 */
export function planListenerSets(
  gateway: Gateway,
  own: readonly ListenerPlan[],
  listenerSets: readonly ListenerSet[],
  objects: ListenerSetPlanInputs,
  service: string,
): readonly ListenerSetPlan[] {
  let usage: Usage = { budget: new RecordBudget(), claimed: own.map(({ listener }) => listener) }
  for (const plan of own) usage.budget.add(plan)
  const attempt = (version: ListenerSet) => {
    const after = { budget: usage.budget.clone(), claimed: [...usage.claimed] }
    return { plan: planListenerSet(gateway, service, version, after, objects), after }
  }
  const attemptFallback = ({ listenerSet, refusal, listeners }: ListenerSetPlan) => {
    if (refusal === undefined && listeners.every(isListenerServed)) return undefined
    const good = decodeAttachedSource(listenerSet, objects.gatewaySourceOf?.(service))
    if (good === undefined) return undefined
    const working = attempt(good).plan.listeners.flatMap((each) => (isListenerServed(each) ? each.listener : []))
    const restored = restoreListenerSet(gateway, listenerSet, good, refusal ? undefined : listeners, working)
    return restored && attempt(restored)
  }
  const planSet = (listenerSet: ListenerSet): ListenerSetPlan => {
    const edit = attempt(listenerSet)
    const fallback = attemptFallback(edit.plan)
    usage = (fallback ?? edit).after
    return fallback ? { ...fallback.plan, edit: edit.plan } : edit.plan
  }
  const { unknown = new UnknownKinds() } = objects
  return listenerSets.toSorted(compareOldestFirst).map((listenerSet) => {
    if (isStored(listenerSet.metadata, service, unknown)) return planSet(listenerSet)
    // A new ListenerSet has nothing to keep, so it waits without holding its Gateway. It still claims its ports.
    const plan = unknown.track(() => planSet(listenerSet))
    const { heldBy } = plan
    if (heldBy === undefined) return plan
    return { listenerSet, heldBy, refusal: pendingCondition(heldCondition(heldBy).message), listeners: [], ignored: [] }
  })
}

/** Plans one version of a ListenerSet, and adds its listeners to the usage. */
function planListenerSet(
  gateway: Gateway,
  service: string,
  listenerSet: ListenerSet,
  { budget, claimed }: Usage,
  objects: ListenerSetPlanInputs,
): ListenerSetPlan {
  const { name, namespace = '' } = listenerSet.metadata
  if (!admitsListenerSet(gateway, listenerSet.metadata, service, objects)) {
    const message = `spec.allowedListeners of the Gateway does not allow namespace "${namespace}"`
    return rejectedListenerSetPlan(listenerSet, 'NotAllowed', message)
  }
  const [field] = unsupportedListenerSetFields(listenerSet).rejected
  if (field !== undefined) return rejectedListenerSetPlan(listenerSet, 'Invalid', `${field} is not supported`)
  const from = { kind: 'ListenerSet', namespace, mountsSecrets: objects.allNamespaces !== true } as const
  const earlier = [...claimed]
  const listeners = listenerSet.spec.listeners.map((listener): ListenerPlan => {
    const plan = {
      ...planListener(listener, gateway, from, objects),
      recordName: `${namespace}/${name}/${listener.name}`,
    }
    const rejected = (...problems: Condition[]) => ({ ...plan, problems: [...problems, ...plan.problems] })
    const conflict = findListenerConflict(listener, claimed) ?? findPortTakeover(listener, earlier)
    if (conflict !== undefined) {
      // The other listener may belong to another tenant, so the message does not name it.
      const message = `a listener with higher precedence has the same port ${conflict.what}`
      const { reason } = conflict
      return rejected(
        createCondition('Accepted', false, reason, message),
        createCondition('Conflicted', true, reason, message),
      )
    }
    if (!budget.add(plan)) {
      const message = `the Gateway has reached the limit of ${MAX_LISTENERS_PER_GATEWAY} listeners or ${LISTENER_BYTES} bytes of certificates`
      return rejected(createCondition('Accepted', false, REASON_TOO_MANY_LISTENERS, message))
    }
    claimed.push(listener)
    return plan
  })
  const ignored = listenerSet.spec.listeners.flatMap((listener) => unsupportedListenerFields(listener).ignored)
  return { listenerSet, refusal: undefined, listeners, ignored }
}

export const REASON_TOO_MANY_LISTENERS = 'TooManyListeners'
