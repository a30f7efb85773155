/**
 * The kinds of Gateway API routes. Code reads a kind's properties from this table, or keeps its own
 * `Record<RouteKind, ...>`, so that a new kind fails type checking until every case is decided.
 */

/** The controller plans the kinds, and lists them in a listener's status, in this order. */
export const ROUTE_KINDS = ['HTTPRoute', 'GRPCRoute', 'TCPRoute', 'TLSRoute'] as const
/** A route kind that Hanse supports. */
export type RouteKind = (typeof ROUTE_KINDS)[number]

interface RouteKindTraits {
  /** L7 routes match HTTP requests; L4 routes forward whole connections. */
  readonly layer: 'L4' | 'L7'
  /** gRPC routes need HTTP/2 to their backends, and replace the other routes of a Service port. */
  readonly isGrpc: boolean
  /** Whether a connection's SNI selects the route. Only such a route may attach to a passthrough listener. */
  readonly matchesSni: boolean
  /** The protocols of the Gateway listeners that accept the kind. */
  readonly listenerProtocols: readonly ('HTTP' | 'HTTPS' | 'TCP' | 'TLS')[]
  /** Whether a Service or ServiceImport may be a parent. A Gateway or ListenerSet always may. */
  readonly allowsServiceParents: boolean
  /** The config entry that can express such a route. */
  readonly entryKind: 'http-route' | 'tcp-route' | undefined
}

export const ROUTE_KIND_TRAITS: Readonly<Record<RouteKind, RouteKindTraits>> = {
  HTTPRoute: {
    layer: 'L7',
    isGrpc: false,
    matchesSni: false,
    listenerProtocols: ['HTTP', 'HTTPS'],
    allowsServiceParents: true,
    entryKind: 'http-route',
  },
  GRPCRoute: {
    layer: 'L7',
    isGrpc: true,
    matchesSni: false,
    listenerProtocols: ['HTTP', 'HTTPS'],
    allowsServiceParents: true,
    entryKind: undefined,
  },
  TCPRoute: {
    layer: 'L4',
    isGrpc: false,
    matchesSni: false,
    listenerProtocols: ['TCP', 'TLS'],
    allowsServiceParents: false,
    entryKind: 'tcp-route',
  },
  TLSRoute: {
    layer: 'L4',
    isGrpc: false,
    matchesSni: true,
    listenerProtocols: ['TLS'],
    allowsServiceParents: false,
    entryKind: undefined,
  },
}

const TRAITS_BY_NAME = new Map(Object.entries(ROUTE_KIND_TRAITS))

/** Looks up the `Kind` of a record. Undefined for an unknown kind, which a later release may have stored. */
export const routeTraitsOf = (kind: string): RouteKindTraits | undefined => TRAITS_BY_NAME.get(kind)
