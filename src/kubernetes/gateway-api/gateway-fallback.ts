/**
 * Derives the Gateway or ListenerSet that serves after an invalid edit, from the edit and the last good spec. No I/O.
 *
 * A restored listener admits no route that either spec forbids, and no client that the edit meant to lock out.
 */

import { isDeepStrictEqual } from 'node:util'
import { intersectHostnames } from '#mesh'
import {
  findListenerConflict,
  isListenerServed,
  isPassthroughListener,
  type ListenerPlan,
  listenerTlsVersions,
  validateListenerHostname,
} from './listeners.ts'
import type { Gateway, GatewayListener, ListenerSet } from './objects.ts'
import { unsupportedGatewayFields, unsupportedListenerFields } from './supported-fields.ts'

type Namespaces = NonNullable<NonNullable<GatewayListener['allowedRoutes']>['namespaces']>

const NAME_LABEL = 'kubernetes.io/metadata.name'

/** Returns the last good spec for a Gateway whose edit is rejected as a whole. */
export function restoreGateway(edit: Gateway, good: Gateway): Gateway {
  const listeners = good.spec.listeners.flatMap((listener) => restoreListener(listener, edit, good) ?? [])
  const allowed = ({ spec }: Gateway) => ({ from: 'None', ...spec.allowedListeners?.namespaces })
  const namespaces = commonNamespaces(allowed(good), allowed(edit), edit)
  return { ...edit, spec: { ...good.spec, listeners, allowedListeners: { namespaces } } }
}

/**
 * Returns an accepted edit with the last good version of each listener that it broke; undefined if there is none.
 *
 * @param planned - the edit's listeners
 * @param working - the listeners of the last good spec that can still be served
 */
export function restoreBrokenListeners(
  edit: Gateway,
  good: Gateway,
  planned: readonly ListenerPlan[],
  working: readonly GatewayListener[],
): Gateway | undefined {
  const served = planned.filter(isListenerServed).map(({ listener }) => listener)
  const restored = working
    .filter((listener) => !served.some(({ name }) => name === listener.name))
    .flatMap((listener) => restoreListener(listener, edit, good) ?? [])
    .filter((listener) => !findListenerConflict(listener, served))
  if (restored.length === 0) return undefined
  const listeners = edit.spec.listeners.flatMap(
    (listener) =>
      restored.find(({ name }) => name === listener.name) ?? (findListenerConflict(listener, restored) ? [] : listener),
  )
  return { ...edit, spec: { ...edit.spec, listeners } }
}

/**
 * Returns a ListenerSet with the last good version of each listener that an edit broke; undefined if there is none.
 *
 * @param planned - the edit's listeners; undefined if the edit is rejected as a whole
 * @param working - the listeners of the last good spec that can still be served
 */
export function restoreListenerSet(
  gateway: Gateway,
  edit: ListenerSet,
  good: ListenerSet,
  planned: readonly ListenerPlan[] | undefined,
  working: readonly GatewayListener[],
): ListenerSet | undefined {
  const asGateway = (listeners: readonly GatewayListener[]): Gateway => ({
    metadata: edit.metadata,
    spec: { ...gateway.spec, listeners },
  })
  const [now, before] = [asGateway(edit.spec.listeners), asGateway(working)]
  const restored = planned ? restoreBrokenListeners(now, before, planned, working) : restoreGateway(now, before)
  const listeners = restored?.spec.listeners ?? []
  return listeners.length === 0 ? undefined : { ...edit, spec: { ...good.spec, listeners } }
}

/** Returns undefined if the edit removes the listener or its hostname, or changes what the listener demands of clients. */
function restoreListener(old: GatewayListener, edit: Gateway, good: Gateway): GatewayListener | undefined {
  const now = edit.spec.listeners.find(({ name }) => name === old.name)
  if (now === undefined || unsupportedListenerFields(now).rejected.length > 0) return undefined
  if (old.tls && unsupportedGatewayFields(edit, true).rejected.some((field) => field.startsWith('spec.tls.')))
    return undefined
  const hostname = intersectHostnames(old.hostname ?? '', validateListenerHostname(now) ? '' : (now.hostname ?? ''))
  if (hostname === undefined || (now.tls && !old.tls)) return undefined
  const demands = [clientDemands(now, edit), clientDemands(old, edit)]
  if (!demands.every((each) => isDeepStrictEqual(each, clientDemands(old, good)))) return undefined
  const [before = {}, after = {}] = [old.allowedRoutes, now.allowedRoutes]
  const [oldKinds = [], newKinds = []] = [before.kinds, after.kinds]
  // An empty list allows every kind.
  const kinds =
    oldKinds.length > 0 && newKinds.length > 0
      ? oldKinds.filter((kind) => newKinds.some((each) => isDeepStrictEqual(each, kind)))
      : [...oldKinds, ...newKinds]
  if (kinds.length === 0 && oldKinds.length > 0) return undefined
  const namespaces = commonNamespaces(before.namespaces ?? {}, after.namespaces ?? {}, edit)
  return { ...old, ...(hostname !== '' && hostname !== '*' && { hostname }), allowedRoutes: { kinds, namespaces } }
}

function clientDemands(listener: GatewayListener, { spec }: Gateway) {
  const { default: usual, perPort } = spec.tls?.frontend ?? {}
  const frontend = perPort?.find(({ port }) => port === listener.port)?.tls ?? usual
  return [
    isPassthroughListener(listener) ? undefined : listener.tls && frontend?.validation,
    listenerTlsVersions(listener),
  ]
}

/** Intersects two sets of namespaces. Idempotent, because the result is stored and intersected again. */
function commonNamespaces(a: Namespaces, b: Namespaces, { metadata: { namespace = '' } }: Gateway): Namespaces {
  if (b.from === 'All' || isDeepStrictEqual(a, b)) return a
  if (a.from === 'All') return b
  const oneOf = (key: string, ...values: string[]) => ({ key, operator: 'In', values })
  const all = [a, b].flatMap(({ from = 'Same', selector }) => {
    if (from === 'Same') return [oneOf(NAME_LABEL, namespace)]
    if (from !== 'Selector' || selector === undefined) return [oneOf(NAME_LABEL)]
    const labels = Object.entries(selector.matchLabels ?? {}).map(([key, value]) => oneOf(key, value))
    return [...labels, ...(selector.matchExpressions ?? [])]
  })
  const matchExpressions = [...new Map(all.map((each) => [JSON.stringify(each), each])).values()]
  return { from: 'Selector', selector: { matchExpressions } }
}
