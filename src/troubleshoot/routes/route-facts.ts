/**
 * The facts about Gateway API routes that explanations and diagnoses are made from.
 */
import type { GatewayTarget, ServiceParent } from '#codec'
import type { TableRoute } from '#mesh'

/** Routes in match order, and their valid targets by the `Upstream` that refers to them. */
export interface RouteList {
  readonly routes: readonly TableRoute[]
  readonly targets: ReadonlyMap<string, GatewayTarget>
}

/** The routes on one port of a Service or ServiceImport. */
export interface PortRoutes extends RouteList {
  readonly parent: ServiceParent
  /** Whether this is the main port of the Service that the source calls. */
  readonly isMain: boolean
  /** The config entry that takes precedence, such as `service-router/api`; empty if the routes apply. */
  readonly overriddenBy: string
}

/** The routes on one listener of a gateway that have the same hostnames. */
export interface ListenerRoutes extends RouteList {
  readonly listener: string
  readonly hostnames: readonly string[]
}

/** The routes of a service, and those that it serves if it is a gateway. */
export interface RouteFacts {
  readonly ports: readonly PortRoutes[]
  readonly listeners: readonly ListenerRoutes[]
}

/** A call that routes apply to. */
export interface RoutedCall {
  readonly port: PortRoutes
  /** Undefined if no rule matches. */
  readonly rule: TableRoute | undefined
  /** The rule's valid backends, the largest weight first. A redirect has none. */
  readonly backends: readonly GatewayTarget[]
}
