/**
 * Allowlist of the route fields that the controller implements. No I/O.
 */
import type { Route } from './route-objects.ts'
import { type Fields, fields, REFERENCE, type UnsupportedFields, unlisted } from './supported-fields.ts'

const HEADER_CHANGES: Fields = { set: fields('name', 'value'), add: fields('name', 'value'), remove: true }
const FILTER: Fields = {
  type: true,
  requestHeaderModifier: HEADER_CHANGES,
  responseHeaderModifier: HEADER_CHANGES,
  urlRewrite: { path: fields('type', 'replacePrefixMatch') },
}
const BACKEND: Fields = { ...REFERENCE, ...fields('port', 'weight') }
const VALUE_MATCH = fields('type', 'name', 'value')
const ROUTE: Fields = { parentRefs: { ...REFERENCE, ...fields('sectionName', 'port') }, useDefaultGateways: true }

const ROUTES = {
  HTTPRoute: {
    ...ROUTE,
    hostnames: true,
    rules: {
      name: true,
      matches: { path: fields('type', 'value'), headers: VALUE_MATCH, queryParams: VALUE_MATCH, method: true },
      filters: FILTER,
      backendRefs: { ...BACKEND, filters: FILTER },
      timeouts: fields('request'),
      retry: { ...fields('attempts', 'codes'), backoff: 'ignored' },
      sessionPersistence: 'ignored',
    },
  },
  TCPRoute: { ...ROUTE, rules: { name: true, backendRefs: BACKEND } },
} as const satisfies Readonly<Record<string, Fields>>

export const unsupportedRouteFields = (kind: keyof typeof ROUTES, { spec }: Route): UnsupportedFields =>
  unlisted(spec, ROUTES[kind], 'spec')
