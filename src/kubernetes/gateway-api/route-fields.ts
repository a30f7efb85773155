/**
 * Allowlist of the route fields that the controller implements. No I/O.
 */

import type { RouteKind } from '#mesh'
import type { Route, RouteRule } from './route-objects.ts'
import {
  allowFields,
  type FieldAllowlist,
  findUnsupportedFields,
  OBJECT_REFERENCE_FIELDS,
  type UnsupportedFields,
} from './supported-fields.ts'

const HEADER_CHANGES: FieldAllowlist = {
  set: allowFields('name', 'value'),
  add: allowFields('name', 'value'),
  remove: true,
}
const PATH_MODIFIER = allowFields('type', 'replacePrefixMatch', 'replaceFullPath')
const FILTER: FieldAllowlist = {
  type: true,
  requestHeaderModifier: HEADER_CHANGES,
  responseHeaderModifier: HEADER_CHANGES,
  urlRewrite: { hostname: true, path: PATH_MODIFIER },
  requestRedirect: { ...allowFields('scheme', 'hostname', 'port', 'statusCode'), path: PATH_MODIFIER },
  requestMirror: {
    backendRef: { ...OBJECT_REFERENCE_FIELDS, port: true },
    percent: true,
    fraction: allowFields('numerator', 'denominator'),
  },
  cors: allowFields('allowOrigins', 'allowMethods', 'allowHeaders', 'exposeHeaders', 'allowCredentials', 'maxAge'),
  externalAuth: {
    protocol: true,
    backendRef: { ...OBJECT_REFERENCE_FIELDS, port: true },
    http: allowFields('path', 'allowedHeaders', 'allowedResponseHeaders'),
    grpc: allowFields('allowedHeaders'),
    forwardBody: allowFields('maxSize'),
  },
  extensionRef: true,
}
const BACKEND: FieldAllowlist = { ...OBJECT_REFERENCE_FIELDS, ...allowFields('port', 'weight') }
const VALUE_MATCH = allowFields('type', 'name', 'value')
const ROUTE: FieldAllowlist = {
  parentRefs: { ...OBJECT_REFERENCE_FIELDS, ...allowFields('sectionName', 'port') },
  ...allowFields('useDefaultGateways', 'hostnames', 'rules'),
}
const REQUEST_RULE: FieldAllowlist = {
  name: true,
  filters: FILTER,
  backendRefs: { ...BACKEND, filters: FILTER },
  sessionPersistence: 'ignored',
}

const RULES: Readonly<Record<RouteKind, FieldAllowlist>> = {
  HTTPRoute: {
    ...REQUEST_RULE,
    matches: { path: allowFields('type', 'value'), headers: VALUE_MATCH, queryParams: VALUE_MATCH, method: true },
    timeouts: allowFields('request', 'backendRequest'),
    retry: allowFields('attempts', 'codes', 'backoff'),
  },
  GRPCRoute: { ...REQUEST_RULE, matches: { method: allowFields('type', 'service', 'method'), headers: VALUE_MATCH } },
  TCPRoute: { name: true, backendRefs: BACKEND },
  TLSRoute: { name: true, backendRefs: BACKEND },
}

/** Returns the unsupported fields that a route sets. Does not check `spec.rules`. */
export const unsupportedRouteFields = ({ spec }: Route): UnsupportedFields => findUnsupportedFields(spec, ROUTE, 'spec')

export const unsupportedRuleFields = (kind: RouteKind, rule: RouteRule, path: string): UnsupportedFields =>
  findUnsupportedFields(rule, RULES[kind], path)
