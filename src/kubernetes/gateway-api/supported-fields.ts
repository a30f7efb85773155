/**
 * Allowlist of the Gateway fields that the controller implements. No I/O.
 *
 * An object is rejected if it sets an unimplemented field that restricts access. Unlisted fields are treated the same
 * way (fail closed), since newer Gateway API versions add more. Fields that restrict nothing are ignored and reported
 * in the status.
 */
import { createCidrMatcher } from '#base'
import type { Gateway, GatewayListener } from './objects.ts'

/**
 * A tree of allowed field names. `true` allows a field with all its nested fields; it is used where the nested fields
 * are all implemented, or are validated by the code that reads them.
 */
export interface Fields {
  readonly [name: string]: Fields | true | 'ignored'
}

/** Paths of the fields that are set but not implemented. */
export interface UnsupportedFields {
  readonly rejected: string[]
  readonly ignored: string[]
}

export const fields = (...names: readonly string[]): Fields => Object.fromEntries(names.map((name) => [name, true]))

export const REFERENCE = fields('group', 'kind', 'name', 'namespace')

const GATEWAY: Fields = {
  // `allowedListeners` and `defaultScope` are not implemented but are safe to accept: ignoring them attaches fewer
  // listeners and routes, never more.
  ...fields('gatewayClassName', 'listeners', 'addresses', 'allowedListeners', 'defaultScope'),
  infrastructure: { labels: 'ignored', annotations: true },
  // Ignored, because connections to backends always use the gateway's mesh certificate.
  backendTLS: 'ignored',
  tls: { backend: 'ignored' },
}

const LISTENER: Fields = {
  ...fields('name', 'hostname', 'port', 'protocol'),
  tls: { ...fields('mode', 'options'), certificateRefs: REFERENCE },
  allowedRoutes: {
    namespaces: { from: true, selector: fields('matchLabels', 'matchExpressions') },
    kinds: fields('group', 'kind'),
  },
}

/**
 * Walks a value and collects the fields that are not in the allowlist. Array items are checked against the array's
 * allowlist.
 */
export function unlisted(
  value: unknown,
  listed: Fields,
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
    else if (below !== true) unlisted(inner, below, at, found)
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

/** The unsupported fields of a Gateway outside its listeners. */
export function unsupportedGatewayFields({ spec }: Gateway): UnsupportedFields {
  const found = unlisted(spec, GATEWAY, 'spec')
  for (const [key, value] of Object.entries(spec.infrastructure?.annotations ?? {})) {
    if (isCopied(key, value)) continue
    found[mayRestrict(key, value) ? 'rejected' : 'ignored'].push(`spec.infrastructure.annotations "${key}"`)
  }
  return found
}

export const TLS_MIN_VERSION_OPTION = 'api-gateway.consul.hashicorp.com/tls_min_version'
export const TLS_MAX_VERSION_OPTION = 'api-gateway.consul.hashicorp.com/tls_max_version'
const TLS_VERSION = /^(?:TLS_AUTO|TLSv1_[0-3])$/

export function unsupportedListenerFields(listener: GatewayListener): UnsupportedFields {
  const found = unlisted(listener, LISTENER, '')
  for (const [key, value] of Object.entries(listener.tls?.options ?? {})) {
    const isVersion = key === TLS_MIN_VERSION_OPTION || key === TLS_MAX_VERSION_OPTION
    if (isVersion && TLS_VERSION.test(value)) continue
    found[isVersion || mayRestrict(key, value) ? 'rejected' : 'ignored'].push(`tls.options "${key}: ${value}"`)
  }
  return found
}

const isPrivate = createCidrMatcher([
  '10.0.0.0/8',
  '172.16.0.0/12',
  '192.168.0.0/16',
  '100.64.0.0/10',
  '127.0.0.0/8',
  'fc00::/7',
])

/**
 * Whether a Gateway's `spec.addresses` requests an address that may be private and that has not been assigned to the
 * gateway's Service. Such a Gateway must be rejected, because the Service would get a public address by default.
 */
export const lacksPrivateAddress = ({ spec }: Gateway, assigned: readonly string[]): boolean =>
  (spec.addresses ?? []).some(({ type = 'IPAddress', value = '' }) => {
    if (type === 'Hostname' || assigned.includes(value)) return false
    return type !== 'IPAddress' || isPrivate?.(value)
  })

/**
 * Annotations, with their allowed values, that make a cloud load balancer internal or restrict its clients. Only these
 * are copied from a Gateway to its Service. That Service is in the Helm release's namespace, where other annotations
 * could claim DNS names, certificates or addresses.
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

const isCopied = (key: string, value: string): boolean => SERVICE_ANNOTATIONS.get(key)?.test(value) === true

/** The annotations of `spec.infrastructure` that are copied to the gateway's Service. */
export const serviceAnnotations = ({ spec }: Gateway): Readonly<Record<string, string>> =>
  Object.fromEntries(
    Object.entries(spec.infrastructure?.annotations ?? {}).filter(([key, value]) => isCopied(key, value)),
  )
