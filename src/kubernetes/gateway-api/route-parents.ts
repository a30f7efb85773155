/**
 * Finds the listeners of a Gateway or ListenerSet that accept a route. No I/O.
 */
import { intersectHostnames, type RouteKind } from '#mesh'
import {
  type Condition,
  createCondition,
  type GatewayListener,
  matchesLabelSelector,
  type NamespaceLabelLookup,
} from './objects.ts'
import type { ParentReference, Route } from './route-objects.ts'
import type { UnknownKindInputs } from './unknown-kinds.ts'

export interface ParentListener {
  readonly plan: {
    readonly listener: GatewayListener
    /** The name that the listener has in the record while it is served. Defaults to its own name. */
    readonly recordName?: string
    /** The route kinds that the listener accepts. */
    readonly kinds: readonly RouteKind[]
    readonly clientCAs?: string
    /** The number of attached routes, which planRoutes() counts. */
    routes: number
  }
  /** The listener's `Name` in the KubernetesGateway record; undefined if the listener must serve no routes. */
  readonly recordName: string | undefined
  /** Whether `http-route` and `tcp-route` config entries can bind to this listener in the gateway's config entry. */
  readonly isInEntry: boolean
}

/** A Gateway of this release's class, or a ListenerSet of such a Gateway. */
export interface RouteParent {
  readonly kind: 'Gateway' | 'ListenerSet'
  readonly namespace: string
  readonly name: string
  /** Why the object is not accepted; undefined if it is. */
  readonly problem: string | undefined
  /** The `Service` of the KubernetesGateway record. */
  readonly service: string
  /** The listeners defined in this object. For a Gateway, listeners added by ListenerSets are not included. */
  readonly listeners: readonly ParentListener[]
}

/** Returns the Gateway listeners that a route can attach to, or the reason why there are none. */
export function findAttachableListeners(
  kind: RouteKind,
  { metadata, spec }: Route,
  { sectionName, port }: ParentReference,
  { kind: parentKind, namespace: parentNamespace, listeners, problem }: RouteParent,
  { labelsOf, unknown }: UnknownKindInputs & { readonly labelsOf: NamespaceLabelLookup },
): { readonly listeners: readonly ParentListener[]; readonly refusal: Condition | undefined } {
  const none = (reason: string, message: string) => ({
    listeners: [],
    refusal: createCondition('Accepted', false, reason, message),
  })
  if (problem !== undefined) return none('NoMatchingParent', `the ${parentKind} is not accepted: ${problem}`)
  const named = listeners.filter(
    ({ plan: { listener } }) =>
      (sectionName ?? listener.name) === listener.name && (port ?? listener.port) === listener.port,
  )
  if (named.length === 0) return none('NoMatchingParent', `the ${parentKind} has no such listener`)
  const namespace = metadata.namespace ?? ''
  const open = named.filter(({ plan: { listener, kinds } }) => {
    const { from = 'Same', selector = {} } = listener.allowedRoutes?.namespaces ?? {}
    if (!kinds.includes(kind)) return false
    if (from === 'Selector') return unknown?.consult('Namespace') || matchesLabelSelector(selector, labelsOf(namespace))
    return from === 'All' || (from === 'Same' && namespace === parentNamespace)
  })
  if (open.length === 0) {
    return none(
      'NotAllowedByListeners',
      `no listener allows a ${kind} from namespace "${namespace}": see allowedRoutes`,
    )
  }
  const hosts = spec.hostnames ?? []
  const fitting = open.filter(
    ({
      plan: {
        listener: { hostname = '' },
      },
    }) => hosts.length === 0 || hosts.some((host) => intersectHostnames(hostname, host) !== undefined),
  )
  if (fitting.length > 0) return { listeners: fitting, refusal: undefined }
  return none('NoMatchingListenerHostname', "no listener matches any of the route's hostnames")
}
