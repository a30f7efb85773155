/**
 * Finds values in Gateway API records that Envoy would reject. Routes from many tenants share one RouteConfiguration,
 * so a single invalid value would block updates to all of those routes.
 */

import {
  type GatewayBackendTls,
  type GatewayCors,
  type GatewayFilters,
  type GatewayHeaderFilter,
  type GatewayPathChange,
  type GatewayRouteMatch,
  type GatewayRule,
  type GatewayRuleAccess,
  type GatewayTarget,
  InlineCertificate,
  type JwtRequirement,
  type KubernetesGateway,
  type KubernetesRoute,
} from '#codec'
import { findTlsVersionsProblems } from '../entries/defaults.ts'
import { findInlineCertificateProblems, parsePemCertificates } from '../entries/envoy/keys.ts'
import { claimProblems } from '../entries/envoy/routing.ts'
import {
  EntryValidationContext,
  findRequiredProblem,
  findUint32Problem,
  itemsWithFieldPaths,
  MAX_ENVOY_DURATION_MS,
  type ValidationProblems,
  yieldFirstFieldProblem,
} from '../entries/envoy/values.ts'
import {
  findEnvoyHeaderValueProblem,
  findHostNameProblem,
  findHttpMethodProblem,
  findIntegerRangeProblem,
  findMatchedHeaderNameProblem,
  findModifiedHeaderNameProblem,
  findNoControlCharactersProblem,
  findPortNumberProblem,
} from '../entries/field-checks.ts'
import { findHeaderSecretLeak } from '../entries/format-string.ts'
import { AUTH_CONTROL_HEADERS, unsealRule } from './access.ts'

/**
 * Maximum number of headers that one filter adds. It keeps a rule's filter plus a backend's filter below Envoy's limit
 * of 1000.
 */
const MAX_ADDED_HEADERS = 256
/**
 * Maximum length of a text field, as in the Gateway API. The limit also bounds the regexes that are derived from paths
 * and origins.
 */
const MAX_TEXT_BYTES = 1024
/**
 * Maximum retry backoff. Envoy's longest backoff is twenty times the configured value, and that product must still be a
 * valid duration.
 */
const MAX_BACKOFF_MS = MAX_ENVOY_DURATION_MS / 100
/**
 * Size limit for one route's Envoy configuration, in which filters are repeated for each hostname, match and backend.
 */
const MAX_EXPANDED_BYTES = 16 * 1024 * 1024
/** The Gateway API allows 2 GiB for `forwardBody.maxSize`, but a shared gateway holds each body in memory. */
const MAX_AUTH_BODY_BYTES = 16 * 1024 * 1024
const REDIRECT_CODES: readonly number[] = [0, 301, 302, 303, 307, 308]

/** Returns the first reason why Envoy would reject a route, starting with the field's name, or undefined. */
export function findRouteForEnvoyProblem(route: KubernetesRoute): string | undefined {
  const [problem] = routeProblems(route, new EntryValidationContext(''))
  return problem
}

/** Returns the first reason why Envoy would reject a gateway, or undefined. The reason never includes a private key. */
export function findGatewayForEnvoyProblem(gateway: KubernetesGateway): string | undefined {
  const [problem] = gatewayProblems(gateway)
  return problem
}

/** Returns the first reason why a JWT requirement is invalid, or undefined. */
export function findJwtRequirementProblem(name: string, requirement: JwtRequirement): string | undefined {
  const [problem] = claimProblems(name, requirement)
  return problem
}

const oneOf = <T>(value: T, allowed: readonly T[]): string | undefined =>
  allowed.includes(value) ? undefined : `must be one of ${JSON.stringify(allowed)}`

const textProblem = (text: string): string | undefined =>
  Buffer.byteLength(text) > MAX_TEXT_BYTES
    ? `must be ${MAX_TEXT_BYTES} bytes or fewer`
    : findNoControlCharactersProblem(text)

const hostProblem = (host: string, wildcard = false): string | undefined =>
  host === '' ? undefined : findHostNameProblem(host, { wildcard })

const caProblem = (pem: string): string | undefined =>
  pem === '' || hasOnlyCertificates(pem) ? undefined : 'is not a list of X.509 certificates in PEM'

/**
 * Whether a CA bundle contains only certificates. Envoy parses every PEM block, so it would enforce a CRL in the
 * bundle.
 */
function hasOnlyCertificates(pem: string): boolean {
  const { length } = parsePemCertificates(pem)
  return length > 0 && length === pem.split('-----BEGIN ').length - 1
}

function* gatewayProblems({ Listeners, Certificates, ClientCertificate }: KubernetesGateway): ValidationProblems {
  for (const [at, { Hostname, MinVersion, MaxVersion, ClientCAs, Access }] of itemsWithFieldPaths(
    'Listeners',
    Listeners,
  )) {
    for (const each of [...(Access?.Override ?? []), ...(Access?.Default ?? [])])
      yield* claimProblems(`${at}.Access`, each)
    yield* yieldFirstFieldProblem(`${at}.Hostname`, hostProblem(Hostname, true))
    yield* yieldFirstFieldProblem(`${at}.ClientCAs`, caProblem(ClientCAs))
    for (const problem of findTlsVersionsProblems(MinVersion, MaxVersion)) yield `${at}: ${problem}`
  }
  for (const [at, { Name, AreFiles, ...pair }] of itemsWithFieldPaths('Certificates', Certificates)) {
    yield* yieldFirstFieldProblem(`${at}.Name`, findRequiredProblem(Name), textProblem(Name))
    if (AreFiles) {
      for (const [key, path] of Object.entries(pair))
        yield* yieldFirstFieldProblem(`${at}.${key}`, findRequiredProblem(path), textProblem(path))
    } else for (const problem of findInlineCertificateProblems(InlineCertificate.of(pair))) yield `${at}.${problem}`
  }
  if (ClientCertificate !== '' && !Certificates?.some(({ Name }) => Name === ClientCertificate)) {
    yield 'ClientCertificate does not match the name of any entry in Certificates'
  }
}

/** Estimates the size of a rule in one virtual host: in the worst case, an Envoy route per match and backend. */
function expandedBytes({ Matches, Filters, Backends, Access }: GatewayRule): number {
  // Count an empty list as null. An empty list can become null in transit, and the controller and the servers must
  // compute the same size.
  const counted = (key: string, each: unknown) =>
    key === 'TLS' ? undefined : Array.isArray(each) && each.length === 0 ? null : each
  const sizeOf = (value: unknown) => JSON.stringify(value, counted).length
  const copies = Backends?.length || 1
  const filters =
    copies * (sizeOf(Filters) + (Access ? sizeOf(Access) : 0)) + sizeOf(Backends?.map((each) => each.Filters) ?? [])
  return (Matches?.length || 1) * filters + copies * sizeOf(Matches)
}

/** Estimates the size of a route in one virtual host. */
export const estimateRouteBytesPerHost = ({ Rules }: Pick<KubernetesRoute, 'Rules'>): number =>
  (Rules ?? []).reduce((sum, rule) => sum + expandedBytes(rule), 0)

function* routeProblems({ Hostnames, Rules }: KubernetesRoute, check: EntryValidationContext): ValidationProblems {
  const bytes = (Hostnames?.length || 1) * estimateRouteBytesPerHost({ Rules })
  if (bytes > MAX_EXPANDED_BYTES) {
    yield `Rules expand to ${bytes} bytes when repeated for each hostname, match and backend; the limit is ${MAX_EXPANDED_BYTES}`
  }
  for (const [at, host] of itemsWithFieldPaths('Hostnames', Hostnames))
    yield* yieldFirstFieldProblem(at, findRequiredProblem(host), hostProblem(host, true))
  for (const [name, rule] of itemsWithFieldPaths('Rules', Rules?.map(unsealRule))) {
    if (rule.Access) yield* accessProblems(`${name}.Access`, rule.Access)
    for (const [at, match] of itemsWithFieldPaths(`${name}.Matches`, rule.Matches))
      yield* matchProblems(at, match, check)
    yield* filterProblems(`${name}.Filters`, rule.Filters, rule)
    for (const [at, { Target, Weight, Filters }] of itemsWithFieldPaths(`${name}.Backends`, rule.Backends)) {
      yield* yieldFirstFieldProblem(`${at}.Weight`, findUint32Problem(Weight))
      yield* targetProblems(`${at}.Target`, Target)
      yield* filterProblems(`${at}.Filters`, Filters, rule)
    }
    if (!rule.Retry) continue
    const { Attempts, Codes, BackoffMs } = rule.Retry
    yield* yieldFirstFieldProblem(`${name}.Retry.Attempts`, findUint32Problem(Attempts))
    yield* yieldFirstFieldProblem(`${name}.Retry.BackoffMs`, findIntegerRangeProblem(BackoffMs, 0, MAX_BACKOFF_MS))
    for (const [at, code] of itemsWithFieldPaths(`${name}.Retry.Codes`, Codes))
      yield* yieldFirstFieldProblem(at, findIntegerRangeProblem(code, 100, 999))
  }
}

function* accessProblems(name: string, { JWT, ExternalAuth: auth }: GatewayRuleAccess): ValidationProblems {
  for (const [at, requirement] of itemsWithFieldPaths(`${name}.JWT`, JWT)) yield* claimProblems(at, requirement)
  if (!auth) return
  const field = `${name}.ExternalAuth`
  yield* targetProblems(`${field}.Target`, auth.Target)
  yield* yieldFirstFieldProblem(
    `${field}.PathPrefix`,
    textProblem(auth.PathPrefix),
    /^(?:\/[!-~]*)?$/.test(auth.PathPrefix)
      ? undefined
      : 'must start with "/" and contain only visible ASCII characters',
  )
  yield* yieldFirstFieldProblem(
    `${field}.MaxBodyBytes`,
    findIntegerRangeProblem(auth.MaxBodyBytes, 0, MAX_AUTH_BODY_BYTES),
  )
  for (const [list, nameProblem] of [
    ['RequestHeaders', findMatchedHeaderNameProblem],
    ['ResponseHeaders', copiedHeaderProblem],
  ] as const) {
    for (const [at, header] of itemsWithFieldPaths(`${field}.${list}`, auth[list]))
      yield* yieldFirstFieldProblem(at, findRequiredProblem(header), textProblem(header), nameProblem(header))
  }
}

/** A gateway removes a copied header from the client's request in both spellings, so an underscore counts as a dash. */
const copiedHeaderProblem = (name: string): string | undefined =>
  AUTH_CONTROL_HEADERS.includes(name.toLowerCase().replaceAll('_', '-'))
    ? `must not be ${JSON.stringify(name)}: copying a control header would allow request smuggling`
    : findModifiedHeaderNameProblem(name)

function* matchProblems(
  name: string,
  { Path, Method, Headers, Query }: GatewayRouteMatch,
  check: EntryValidationContext,
): ValidationProblems {
  const path = `${name}.Path.Value`
  yield* yieldFirstFieldProblem(
    `${name}.Path.Type`,
    oneOf(Path.Type, ['exact', 'prefix', 'regex', ...(Path.Value ? [] : [''])]),
  )
  if (Path.Type === 'regex') {
    yield* yieldFirstFieldProblem(path, findRequiredProblem(Path.Value))
    yield* check.regex(path, Path.Value)
  } else if (Path.Type !== '') {
    const isPath = /^\/[^?#]*$/.test(Path.Value)
    yield* yieldFirstFieldProblem(
      path,
      textProblem(Path.Value),
      isPath ? undefined : 'must start with "/" and contain no "?" or "#"',
    )
  }
  if (Method !== '') yield* yieldFirstFieldProblem(`${name}.Method`, findHttpMethodProblem(Method))
  for (const [list, conditions, nameProblem] of [
    ['Headers', Headers, findMatchedHeaderNameProblem],
    ['Query', Query, textProblem],
  ] as const) {
    for (const [at, { Name, Type, Value }] of itemsWithFieldPaths(`${name}.${list}`, conditions)) {
      yield* yieldFirstFieldProblem(`${at}.Name`, findRequiredProblem(Name), nameProblem(Name))
      yield* yieldFirstFieldProblem(`${at}.Type`, oneOf(Type, ['exact', 'regex']))
      if (Type !== 'regex') continue
      yield* yieldFirstFieldProblem(`${at}.Value`, findRequiredProblem(Value))
      yield* check.regex(`${at}.Value`, Value)
    }
  }
}

function* filterProblems(name: string, filters: GatewayFilters, rule: GatewayRule): ValidationProblems {
  const { RequestHeaders, ResponseHeaders, Redirect, Rewrite, Mirrors, CORS } = filters
  if (RequestHeaders) yield* headerProblems(`${name}.RequestHeaders`, RequestHeaders)
  if (ResponseHeaders) yield* headerProblems(`${name}.ResponseHeaders`, ResponseHeaders)
  if (Redirect) {
    yield* yieldFirstFieldProblem(`${name}.Redirect.Scheme`, oneOf(Redirect.Scheme, ['', 'http', 'https']))
    yield* yieldFirstFieldProblem(`${name}.Redirect.Port`, findPortNumberProblem(Redirect.Port, { optional: true }))
    yield* yieldFirstFieldProblem(`${name}.Redirect.StatusCode`, oneOf(Redirect.StatusCode, REDIRECT_CODES))
  }
  for (const [at, url] of [
    [`${name}.Redirect`, Redirect],
    [`${name}.Rewrite`, Rewrite],
  ] as const) {
    if (url) yield* yieldFirstFieldProblem(`${at}.Hostname`, hostProblem(url.Hostname))
    if (url?.Path) yield* pathChangeProblems(`${at}.Path`, url.Path, rule)
  }
  for (const [at, { Target, Percent }] of itemsWithFieldPaths(`${name}.Mirrors`, Mirrors)) {
    yield* yieldFirstFieldProblem(`${at}.Percent`, findIntegerRangeProblem(Percent, 0, 100))
    yield* targetProblems(`${at}.Target`, Target)
  }
  if (CORS) yield* corsProblems(`${name}.CORS`, CORS)
}

function* headerProblems(name: string, { Add, Set: set, Remove }: GatewayHeaderFilter): ValidationProblems {
  const added = [...itemsWithFieldPaths(`${name}.Add`, Add), ...itemsWithFieldPaths(`${name}.Set`, set)]
  if (added.length > MAX_ADDED_HEADERS)
    yield `${name} must have at most ${MAX_ADDED_HEADERS} headers in Add and Set combined`
  for (const [at, { Name, Value }] of added) {
    const escaped = Value.replaceAll('%', '%%')
    yield* yieldFirstFieldProblem(`${at}.Name`, findModifiedHeaderNameProblem(Name))
    yield* yieldFirstFieldProblem(`${at}.Value`, findEnvoyHeaderValueProblem(escaped), findHeaderSecretLeak(escaped))
  }
  for (const [at, header] of itemsWithFieldPaths(`${name}.Remove`, Remove))
    yield* yieldFirstFieldProblem(at, findModifiedHeaderNameProblem(header))
}

function* pathChangeProblems(
  name: string,
  { Type, Value }: GatewayPathChange,
  { Matches }: GatewayRule,
): ValidationProblems {
  yield* yieldFirstFieldProblem(`${name}.Type`, oneOf(Type, ['full', 'prefix']))
  yield* yieldFirstFieldProblem(`${name}.Value`, textProblem(Value))
  if (Type === 'prefix' && Matches?.some(({ Path }) => Path.Type === 'exact' || Path.Type === 'regex')) {
    yield `${name} replaces a prefix, so every match of the rule must be a path prefix`
  }
}

function* corsProblems(name: string, cors: GatewayCors): ValidationProblems {
  for (const list of ['AllowOrigins', 'AllowMethods', 'AllowHeaders', 'ExposeHeaders'] as const) {
    for (const [at, text] of itemsWithFieldPaths(`${name}.${list}`, cors[list]))
      yield* yieldFirstFieldProblem(at, findRequiredProblem(text), textProblem(text))
  }
  yield* yieldFirstFieldProblem(`${name}.MaxAgeSeconds`, findUint32Problem(cors.MaxAgeSeconds))
}

function* targetProblems(name: string, { Service, TLS }: GatewayTarget): ValidationProblems {
  if (Service !== '' && TLS) yield* backendTlsProblems(`${name}.TLS`, TLS)
}

function* backendTlsProblems(
  name: string,
  { Hostname, CACertificates, DNSNames, URIs }: GatewayBackendTls,
): ValidationProblems {
  yield* yieldFirstFieldProblem(`${name}.Hostname`, findRequiredProblem(Hostname), hostProblem(Hostname))
  yield* yieldFirstFieldProblem(`${name}.CACertificates`, caProblem(CACertificates))
  for (const [at, host] of itemsWithFieldPaths(`${name}.DNSNames`, DNSNames))
    yield* yieldFirstFieldProblem(at, findRequiredProblem(host), hostProblem(host, true))
  for (const [at, uri] of itemsWithFieldPaths(`${name}.URIs`, URIs))
    yield* yieldFirstFieldProblem(at, findRequiredProblem(uri), textProblem(uri))
}
