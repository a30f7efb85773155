/**
 * The fields of Gateways and routes that the controller implements. Pure.
 *
 * Any other field may restrict access, as `tls.frontendValidation` does, and newer versions of the Gateway API add more. So an object
 * with a field that is not listed here is not accepted.
 */
import type { Gateway, GatewayListener, Route } from './objects.ts'

/** `true`: anything below the field is implemented, or is checked where it is read. */
interface Fields {
  readonly [name: string]: Fields | true
}

const fields = (...names: readonly string[]): Fields => Object.fromEntries(names.map((name) => [name, true]))

const REFERENCE = fields('group', 'kind', 'name', 'namespace')

const GATEWAY: Fields = {
  // Ignoring the last two attaches fewer listeners and routes, never more.
  ...fields('gatewayClassName', 'listeners', 'addresses', 'allowedListeners', 'defaultScope'),
  infrastructure: fields('labels', 'annotations'),
}

const LISTENER: Fields = {
  ...fields('name', 'hostname', 'port', 'protocol'),
  tls: { ...fields('mode', 'options'), certificateRefs: REFERENCE },
  allowedRoutes: {
    namespaces: { from: true, selector: fields('matchLabels', 'matchExpressions') },
    kinds: fields('group', 'kind'),
  },
}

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
      retry: fields('attempts', 'codes'),
    },
  },
  TCPRoute: { ...ROUTE, rules: { name: true, backendRefs: BACKEND } },
} as const satisfies Readonly<Record<string, Fields>>

/** The path of the first field that is set and not listed. The items of a list have the fields that are listed for the list. */
function firstUnlisted(value: unknown, listed: Fields, path: string): string | undefined {
  if (typeof value !== 'object' || value === null) return undefined
  for (const [key, inner] of Object.entries(value)) {
    if (inner === undefined || inner === null) continue
    const isItem = Array.isArray(value)
    const at = isItem ? `${path}[${key}]` : path === '' ? key : `${path}.${key}`
    const below = isItem ? listed : Object.hasOwn(listed, key) ? listed[key] : undefined
    const found = below === undefined ? at : below === true ? undefined : firstUnlisted(inner, below, at)
    if (found !== undefined) return found
  }
  return undefined
}

/** The first unsupported field of a Gateway outside its listeners. */
export const unsupportedGatewayField = ({ spec }: Gateway): string | undefined => firstUnlisted(spec, GATEWAY, 'spec')

export const unsupportedListenerField = (listener: GatewayListener): string | undefined =>
  firstUnlisted(listener, LISTENER, '')

export const unsupportedRouteField = (kind: keyof typeof ROUTES, { spec }: Route): string | undefined =>
  firstUnlisted(spec, ROUTES[kind], 'spec')

/**
 * Annotations that make a cloud load balancer internal or limit its clients, with the values that do. Only these are copied to a
 * gateway's Service: it is in the release's namespace, where other annotations could claim DNS names, certificates or addresses.
 */
const SERVICE_ANNOTATIONS: ReadonlyMap<string, RegExp> = new Map([
  ['service.beta.kubernetes.io/aws-load-balancer-internal', /^true$/],
  ['service.beta.kubernetes.io/aws-load-balancer-scheme', /^internal$/],
  ['service.beta.kubernetes.io/azure-load-balancer-internal', /^true$/],
  ['service.beta.kubernetes.io/oci-load-balancer-internal', /^true$/],
  ['service.beta.kubernetes.io/openstack-internal-load-balancer', /^true$/],
  ['networking.gke.io/load-balancer-type', /^internal$/i],
  ['cloud.google.com/load-balancer-type', /^internal$/i],
  ['service.beta.kubernetes.io/load-balancer-source-ranges', /^[\da-f.:/, ]+$/i],
])

/** The first annotation of `spec.infrastructure` that is not copied to the gateway's Service. */
export function unsupportedAnnotation({ spec }: Gateway): string | undefined {
  const annotations = Object.entries(spec.infrastructure?.annotations ?? {})
  return annotations.find(([key, value]) => SERVICE_ANNOTATIONS.get(key)?.test(value) !== true)?.[0]
}
