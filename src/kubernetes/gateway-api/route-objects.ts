/**
 * Types for the fields of Gateway API routes that the controller reads.
 *
 * Source: the reference of the Gateway API, https://gateway-api.sigs.k8s.io/reference/spec/
 */

import type { RouteKind } from '#mesh'
import type { KubeObject, KubeResourceType } from '../api/kube-api.ts'
import { type Condition, gatewayApiResource, type ObjectReference } from './objects.ts'

/** The supported API versions of each route kind, in order of preference. */
export const ROUTE_API_VERSIONS: Readonly<Record<RouteKind, readonly string[]>> = {
  HTTPRoute: ['v1'],
  GRPCRoute: ['v1', 'v1alpha2'],
  TCPRoute: ['v1', 'v1alpha2'],
  TLSRoute: ['v1', 'v1alpha3', 'v1alpha2'],
}

/** The API resource of a route kind. */
export const routeResource = (kind: RouteKind): KubeResourceType => gatewayApiResource(`${kind.toLowerCase()}s`, kind)

export interface ParentReference extends ObjectReference {
  readonly sectionName?: string
  readonly port?: number
}

export interface HttpHeaderFilter {
  readonly set?: readonly { readonly name: string; readonly value: string }[]
  readonly add?: readonly { readonly name: string; readonly value: string }[]
  readonly remove?: readonly string[]
}

export interface RouteFilter {
  readonly type: string
  readonly requestHeaderModifier?: HttpHeaderFilter
  readonly responseHeaderModifier?: HttpHeaderFilter
  readonly urlRewrite?: { readonly hostname?: string; readonly path?: PathModifier }
  readonly requestRedirect?: {
    readonly scheme?: string
    readonly hostname?: string
    readonly port?: number
    readonly path?: PathModifier
    readonly statusCode?: number
  }
  readonly requestMirror?: {
    readonly backendRef: RouteBackendRef
    readonly percent?: number
    readonly fraction?: { readonly numerator: number; readonly denominator?: number }
  }
  readonly cors?: {
    readonly allowOrigins?: readonly string[]
    readonly allowMethods?: readonly string[]
    readonly allowHeaders?: readonly string[]
    readonly exposeHeaders?: readonly string[]
    readonly allowCredentials?: boolean
    readonly maxAge?: number
  }
  readonly externalAuth?: {
    readonly protocol?: string
    readonly backendRef?: RouteBackendRef
    readonly http?: {
      readonly path?: string
      readonly allowedHeaders?: readonly string[]
      readonly allowedResponseHeaders?: readonly string[]
    }
    readonly grpc?: { readonly allowedHeaders?: readonly string[] }
    readonly forwardBody?: { readonly maxSize?: number }
  }
  readonly extensionRef?: ObjectReference
}

export interface PathModifier {
  readonly type: string
  readonly replacePrefixMatch?: string
  readonly replaceFullPath?: string
}

export interface RouteBackendRef extends ObjectReference {
  readonly port?: number
  readonly weight?: number
  readonly filters?: readonly RouteFilter[]
}

export interface ValueMatch {
  readonly type?: string
  readonly name: string
  readonly value: string
}

export interface RequestMatch {
  readonly path?: { readonly type?: string; readonly value?: string }
  readonly headers?: readonly ValueMatch[]
  readonly queryParams?: readonly ValueMatch[]
  /** An HTTP method, or in a GRPCRoute a gRPC method. */
  readonly method?: string | GrpcMethod
}

export interface GrpcMethod {
  readonly type?: string
  readonly service?: string
  readonly method?: string
}

export interface RouteRule {
  readonly name?: string
  readonly matches?: readonly RequestMatch[]
  readonly filters?: readonly RouteFilter[]
  readonly backendRefs?: readonly RouteBackendRef[]
  readonly timeouts?: { readonly request?: string; readonly backendRequest?: string }
  readonly retry?: { readonly attempts?: number; readonly codes?: readonly number[]; readonly backoff?: string }
}

export interface RouteParentStatus {
  readonly parentRef: ParentReference
  readonly controllerName: string
  readonly conditions: readonly Condition[]
}

/** An HTTPRoute, a GRPCRoute, a TCPRoute or a TLSRoute. */
export interface Route extends KubeObject {
  readonly spec: {
    readonly parentRefs?: readonly ParentReference[]
    readonly hostnames?: readonly string[]
    readonly rules?: readonly RouteRule[]
  }
  readonly status?: { readonly parents?: readonly RouteParentStatus[] }
}
