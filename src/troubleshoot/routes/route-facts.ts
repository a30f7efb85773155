/**
 * Types for the Gateway API route data used by `hanse config explain` and `hanse troubleshoot call`.
 */
import type { GatewayTarget, ServiceParentRef } from '#codec'
import type { RouteTableEntry } from '#mesh'

/** Routes in match order. `targets` maps the `Upstream` ID of each valid backend to the backend's target. */
export interface RouteList {
  readonly routes: readonly RouteTableEntry[]
  readonly targets: ReadonlyMap<string, GatewayTarget>
}

/** The routes on one port of a Service or ServiceImport. */
export interface PortRoutes extends RouteList {
  readonly parent: ServiceParentRef
  /** Whether this is the main port of the Service that the source calls. */
  readonly isMain: boolean
  /** The config entry that overrides these routes, such as `service-router/api`; empty if the routes apply. */
  readonly overriddenBy: string
}

/** A group of routes that share a gateway listener and a set of hostnames. */
export interface ListenerRoutes extends RouteList {
  readonly listener: string
  readonly hostnames: readonly string[]
}

/** The Gateway API routes attached to a service's ports or, if the service is a gateway, to its listeners. */
export interface RouteFacts {
  readonly ports: readonly PortRoutes[]
  readonly listeners: readonly ListenerRoutes[]
  /** Why the routes could not be read, if the service can have any. */
  readonly unreadable?: string
}

/** The result of matching a request against the Gateway API routes of a Service port. */
export interface RouteMatchResult {
  readonly port: PortRoutes
  /** The route rule that matches the request, or undefined if none matches. */
  readonly rule: RouteTableEntry | undefined
  /** The rule's valid backends, in descending order of weight. Empty for a redirect rule. */
  readonly backends: readonly (GatewayTarget & { readonly share: number })[]
}
