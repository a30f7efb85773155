/**
 * Types for the fields of Gateway API routes that the controller reads.
 *
 * Source: the reference of the Gateway API, https://gateway-api.sigs.k8s.io/reference/spec/
 */
import type { KubeObject } from '../api/kube-api.ts'
import { type Condition, gatewayApiResource, type ObjectReference } from './objects.ts'

export const HTTP_ROUTES = gatewayApiResource('httproutes', 'HTTPRoute')
/** The CRD may not be installed: it is in the Gateway API's experimental channel. */
export const TCP_ROUTES = gatewayApiResource('tcproutes', 'TCPRoute', 'v1alpha2')

export interface ParentReference extends ObjectReference {
  readonly sectionName?: string
  readonly port?: number
}

interface HeaderChanges {
  readonly set?: readonly { readonly name: string; readonly value: string }[]
  readonly add?: readonly { readonly name: string; readonly value: string }[]
  readonly remove?: readonly string[]
}

export interface RouteFilter {
  readonly type: string
  readonly requestHeaderModifier?: HeaderChanges
  readonly responseHeaderModifier?: HeaderChanges
  readonly urlRewrite?: {
    readonly hostname?: string
    readonly path?: { readonly type: string; readonly replacePrefixMatch?: string }
  }
}

export interface Backend extends ObjectReference {
  readonly port?: number
  readonly weight?: number
  readonly filters?: readonly RouteFilter[]
}

interface ValueMatch {
  readonly type?: string
  readonly name: string
  readonly value: string
}

export interface RequestMatch {
  readonly path?: { readonly type?: string; readonly value?: string }
  readonly headers?: readonly ValueMatch[]
  readonly queryParams?: readonly ValueMatch[]
  readonly method?: string
}

export interface RouteRule {
  readonly matches?: readonly RequestMatch[]
  readonly filters?: readonly RouteFilter[]
  readonly backendRefs?: readonly Backend[]
  readonly timeouts?: { readonly request?: string; readonly backendRequest?: string }
  readonly retry?: { readonly attempts?: number; readonly codes?: readonly number[] }
}

export interface ParentStatus {
  readonly parentRef: ParentReference
  readonly controllerName: string
  readonly conditions: readonly Condition[]
}

/** An HTTPRoute or a TCPRoute. */
export interface Route extends KubeObject {
  readonly spec: {
    readonly parentRefs?: readonly ParentReference[]
    readonly hostnames?: readonly string[]
    readonly rules?: readonly RouteRule[]
  }
  readonly status?: { readonly parents?: readonly ParentStatus[] }
}
