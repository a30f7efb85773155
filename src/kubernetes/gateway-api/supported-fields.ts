/**
 * Allowlist of the Gateway fields that the controller implements. No I/O.
 *
 * An object is rejected if it sets an unimplemented field that restricts access. Unlisted fields are treated the same
 * way (fail closed), since newer Gateway API versions add more. Fields that restrict nothing are ignored and reported
 * in the status.
 */
import { infrastructureMetadata } from './infrastructure.ts'
import type { Gateway, GatewayListener, ListenerSet } from './objects.ts'

/**
 * A tree of allowed field names. `true` allows a field with all its nested fields; it is used where the nested fields
 * are all implemented, or are validated by the code that reads them.
 */
export interface FieldAllowlist {
  readonly [name: string]: FieldAllowlist | true | 'ignored'
}

/** Paths of the fields that are set but not implemented. */
export interface UnsupportedFields {
  readonly rejected: string[]
  readonly ignored: string[]
}

export const allowFields = (...names: readonly string[]): FieldAllowlist =>
  Object.fromEntries(names.map((name) => [name, true]))

export const OBJECT_REFERENCE_FIELDS = allowFields('group', 'kind', 'name', 'namespace')

const NAMESPACES: FieldAllowlist = { from: true, selector: allowFields('matchLabels', 'matchExpressions') }
const FRONTEND: FieldAllowlist = { validation: { caCertificateRefs: OBJECT_REFERENCE_FIELDS, mode: true } }

const GATEWAY: FieldAllowlist = {
  // `defaultScope` is not implemented but is safe to accept: ignoring it attaches fewer routes, never more.
  ...allowFields('gatewayClassName', 'listeners', 'defaultScope'),
  addresses: allowFields('type', 'value', 'routability'),
  allowedListeners: { namespaces: NAMESPACES },
  infrastructure: allowFields('labels', 'annotations'),
  // The experimental predecessor of `tls.backend`.
  backendTLS: 'ignored',
  tls: {
    backend: { clientCertificateRef: OBJECT_REFERENCE_FIELDS },
    frontend: { default: FRONTEND, perPort: { port: true, tls: FRONTEND } },
  },
}

const LISTENER: FieldAllowlist = {
  ...allowFields('name', 'hostname', 'port', 'protocol'),
  tls: { ...allowFields('mode', 'options'), certificateRefs: OBJECT_REFERENCE_FIELDS },
  allowedRoutes: {
    namespaces: NAMESPACES,
    kinds: allowFields('group', 'kind'),
  },
}

/**
 * Walks a value and collects the fields that are not in the allowlist. Array items are checked against the array's
 * allowlist.
 */
export function findUnsupportedFields(
  value: unknown,
  listed: FieldAllowlist,
  path: string,
  found: UnsupportedFields = { rejected: [], ignored: [] },
): UnsupportedFields {
  if (typeof value !== 'object' || value === null) return found
  for (const [key, inner] of Object.entries(value)) {
    if (inner === undefined || inner === null) continue
    const isItem = Array.isArray(value)
    const at = isItem ? `${path}[${key}]` : path === '' ? key : `${path}.${key}`
    const below = isItem ? listed : Object.hasOwn(listed, key) ? listed[key] : undefined
    if (below === undefined) found.rejected.push(at)
    else if (below === 'ignored') found.ignored.push(at)
    else if (below !== true) findUnsupportedFields(inner, below, at, found)
  }
  return found
}

/**
 * Annotation and TLS option keys are free-form, so keyword matching is the only way to guess whether a key restricts
 * access.
 */
const RESTRICTING_WORDS =
  /internal|intranet|inner|private|subnet|cidr|source-?range|allow|deny|(?:white|black|block)-?list|\bacl|firewall|waf|security|address-?pool|ip-?pool|-ips?\b|balancerips|auth|mtls|mutual|client-?(?:ca|cert)|verif|validat|trust|cipher|(?:min|max|tls|ssl).?version|(?:ssl|tls).*policy/i

function mayRestrict(key: string, value: string): boolean {
  if (/public/i.test(key) && value === String(/disable/i.test(key))) return true
  if (value === 'false' || key.startsWith('external-dns.')) return false
  return RESTRICTING_WORDS.test(key) || /^(?:internal|intranet|private)$/i.test(value)
}

/** Returns the unsupported fields that a Gateway sets. Does not check `spec.listeners`. */
export function unsupportedGatewayFields(gateway: Gateway, isNamespaced: boolean): UnsupportedFields {
  const found = findUnsupportedFields(gateway.spec, GATEWAY, 'spec')
  const { labels = {}, annotations = {} } = gateway.spec.infrastructure ?? {}
  const copied = infrastructureMetadata(gateway, isNamespaced)
  for (const key of Object.keys(labels)) {
    if (!Object.hasOwn(copied.labels, key)) found.ignored.push(`spec.infrastructure.labels "${key}"`)
  }
  for (const [key, value] of Object.entries(annotations)) {
    if (Object.hasOwn(copied.serviceAnnotations, key)) continue
    found[mayRestrict(key, value) ? 'rejected' : 'ignored'].push(`spec.infrastructure.annotations "${key}"`)
  }
  return found
}

/** Returns the unsupported fields that a ListenerSet sets. Does not check `spec.listeners`. */
export const unsupportedListenerSetFields = ({ spec }: ListenerSet): UnsupportedFields =>
  findUnsupportedFields(spec, { parentRef: OBJECT_REFERENCE_FIELDS, listeners: true }, 'spec')

export const TLS_MIN_VERSION_OPTION = 'api-gateway.consul.hashicorp.com/tls_min_version'
export const TLS_MAX_VERSION_OPTION = 'api-gateway.consul.hashicorp.com/tls_max_version'
const TLS_VERSION = /^(?:TLS_AUTO|TLSv1_[0-3])$/

export function unsupportedListenerFields(listener: GatewayListener): UnsupportedFields {
  const found = findUnsupportedFields(listener, LISTENER, '')
  for (const [key, value] of Object.entries(listener.tls?.options ?? {})) {
    const isVersion = key === TLS_MIN_VERSION_OPTION || key === TLS_MAX_VERSION_OPTION
    if (isVersion && TLS_VERSION.test(value)) continue
    found[isVersion || mayRestrict(key, value) ? 'rejected' : 'ignored'].push(`tls.options "${key}: ${value}"`)
  }
  return found
}
