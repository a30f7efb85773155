/**
 * Translates routes to `http-route` and `tcp-route` config entries. No I/O.
 *
 * The entries serve same-named gateways in other datacenters, which cannot use KubernetesRoute records. A route gets an
 * entry only if the whole route can be expressed, because a partial translation could misroute requests.
 */
import type { ConfigEntry } from '#codec'
import { PERMITTED_SERVICES_META_KEY, ROUTE_KIND_TRAITS, type RouteKind } from '#mesh'
import {
  assertEntryNameAvailable,
  assertEnvoyAccepts,
  buildManagedConfigEntry,
  type ConfigEntryBuildContext,
} from './entries.ts'
import type { RequestMatch, Route, RouteBackendRef, RouteFilter, RouteRule } from './route-objects.ts'

/** A listener of an `api-gateway` entry. */
export interface ConfigEntryParentRef {
  readonly Name: string
  readonly SectionName: string
}

interface RouteReferences {
  /** Returns a backend's mesh service, or undefined if an entry cannot refer to the backend. */
  nameOf(backend: RouteBackendRef): string | undefined
  /** The result of permittedServices() for the route. */
  readonly permitted: readonly string[]
}

/** Consul's limit. A longer value would stop the replication of config entries to a Consul datacenter. */
const MAX_META_VALUE_LENGTH = 512

/** Lists as many of the permitted services as fit. */
function permittedServicesMeta(permitted: readonly string[]): Readonly<Record<string, string>> {
  if (permitted.includes('*')) return {}
  const text = `${permitted.join()},`
  return { [PERMITTED_SERVICES_META_KEY]: text.slice(0, text.lastIndexOf(',', MAX_META_VALUE_LENGTH)) }
}

const inexpressible = (what: string): Error => new Error(`a config entry cannot express ${what}`)

/** The name includes the namespace, because route names repeat across namespaces. */
export const routeEntryName = ({ metadata }: Route): string => `${metadata.namespace ?? ''}.${metadata.name}`

/** Returns a route's config entry, if one can express the route. */
export function buildRouteConfigEntry(
  kind: RouteKind,
  route: Route,
  parents: readonly ConfigEntryParentRef[],
  { nameOf, permitted }: RouteReferences,
  context: ConfigEntryBuildContext,
): ConfigEntry | undefined {
  const { entryKind } = ROUTE_KIND_TRAITS[kind]
  if (entryKind === undefined || parents.length === 0) return undefined
  const Name = routeEntryName(route)
  const Parents = parents.map((parent) => ({ Kind: 'api-gateway', ...parent }))
  const { rules = [], hostnames = [] } = route.spec
  const backends = rules.flatMap(({ backendRefs = [] }) => backendRefs).filter(({ weight = 1 }) => weight > 0)
  const serviceOf = (backend: RouteBackendRef) => {
    const name = nameOf(backend)
    if (name === undefined) throw inexpressible(`backend "${backend.name}"`)
    return name
  }
  try {
    const fields =
      entryKind === 'http-route'
        ? { Hostnames: hostnames, Rules: entryRules(rules, serviceOf) }
        : { Services: backends.map((backend) => ({ Name: serviceOf(backend) })) }
    const made = buildManagedConfigEntry(
      entryKind,
      Name,
      { Parents, ...fields },
      context,
      permittedServicesMeta(permitted),
    )
    assertEntryNameAvailable(made.Kind, Name, context)
    return assertEnvoyAccepts(route, made, context)
  } catch {
    // The entry is optional: the route is still served from its record, and real errors appear in the route's status.
    return undefined
  }
}

/** A negative timeout disables the timeout; zero would select the default. */
const NO_TIMEOUT = '-1s'
const ZERO_DURATION = /^(?:0+(?:ms|[hms]))+$/

/**
 * Translates route rules to the rules of an `http-route` config entry.
 * @param serviceOf - resolves a backend to its mesh service; throws if the route may not use it
 */
function entryRules(rules: readonly RouteRule[], serviceOf: (backend: RouteBackendRef) => string): readonly object[] {
  return rules.flatMap(({ matches = [{}], filters = [], backendRefs = [], timeouts, retry }) => {
    const prefix = newPrefix(filters)
    const Services = backendRefs
      .filter(({ weight = 1 }) => weight > 0)
      .map((backend) => ({
        ...{ Name: serviceOf(backend), Weight: backend.weight ?? 1 },
        ...filtersOf(backend.filters ?? []),
      }))
    const conditions = matches.flatMap((match) => conditionsOf(match, prefix))
    // A rule in the config entry can have only one path rewrite, so group the matches by rewrite and emit one rule per
    // group.
    return [...Map.groupBy(conditions, ({ path }) => path)].map(([path, together]) => ({
      ...filtersOf(filters, { timeouts, retry }, path),
      Matches: together.map(({ match }) => match),
      Services,
    }))
  })
}

/**
 * A request match, and the `path` that replaces the matched path. If `path` is undefined, the path is not rewritten.
 */
interface Conditions {
  readonly match: object
  readonly path: string | undefined
}

function conditionsOf(
  { path = {}, headers = [], queryParams = [], method = '' }: RequestMatch,
  prefix: string | undefined,
): readonly Conditions[] {
  const rest = {
    Method: method,
    Headers: headers.map(({ type, name: Name, value: Value }) => ({ Match: valueMatch(type), Name, Value })),
    Query: queryParams.map(({ type, name: Name, value: Value }) => ({ Match: valueMatch(type), Name, Value })),
  }
  return pathsOf(path, prefix).map(({ path: written, ...Path }) => ({ match: { ...rest, Path }, path: written }))
}

function valueMatch(type = 'Exact'): string {
  if (type === 'Exact') return 'exact'
  if (type === 'RegularExpression') return 'regex'
  throw inexpressible(`match type "${type}"`)
}

/**
 * Translates a path match. PathPrefix matches whole path segments: "/shop" matches "/shop/cart" but not "/shopping".
 */
function pathsOf({ type = 'PathPrefix', value = '/' }: NonNullable<RequestMatch['path']>, prefix: string | undefined) {
  if (type === 'PathPrefix') {
    const parts = value.replace(/\/+$/, '')
    const below = { Match: 'prefix', Value: `${parts}/`, path: prefix && `${prefix.replace(/\/+$/, '')}/` }
    return parts === '' ? [below] : [{ Match: 'exact', Value: parts, path: prefix }, below]
  }
  if (prefix !== undefined) throw inexpressible(`urlRewrite with path match type "${type}"`)
  if (type === 'Exact') return [{ Match: 'exact', Value: value, path: undefined }]
  if (type === 'RegularExpression') return [{ Match: 'regex', Value: value, path: undefined }]
  throw inexpressible(`path match type "${type}"`)
}

/** Returns the replacement prefix of a URLRewrite filter, if any. */
function newPrefix(filters: readonly RouteFilter[]): string | undefined {
  const { hostname, path } = filters.find(({ type }) => type === 'URLRewrite')?.urlRewrite ?? {}
  if (hostname !== undefined) throw inexpressible('urlRewrite.hostname')
  if (path === undefined) return undefined
  if (path.type !== 'ReplacePrefixMatch') throw inexpressible(`urlRewrite.path.type "${path.type}"`)
  return path.replacePrefixMatch || '/'
}

interface RuleSettings {
  readonly timeouts?: RouteRule['timeouts']
  readonly retry?: RouteRule['retry']
}

/** Translates route filters to their config entry form. @param path - the path rewrite, derived from newPrefix() */
function filtersOf(
  filters: readonly RouteFilter[],
  { timeouts: { request, backendRequest } = {}, retry }: RuleSettings = {},
  path?: string,
): object {
  const requests: object[] = []
  const responses: object[] = []
  for (const { type, requestHeaderModifier, responseHeaderModifier } of filters) {
    if (type === 'RequestHeaderModifier') requests.push(headersOf(requestHeaderModifier))
    else if (type === 'ResponseHeaderModifier') responses.push(headersOf(responseHeaderModifier))
    else if (type !== 'URLRewrite' || path === undefined) throw inexpressible(`filter "${type}"`)
  }
  if (backendRequest !== undefined) throw inexpressible('timeouts.backendRequest')
  if (retry?.attempts === 0) throw inexpressible('retry.attempts: 0')
  return {
    Filters: {
      Headers: requests,
      ...(path === undefined ? {} : { URLRewrite: { Path: path } }),
      ...(request === undefined
        ? {}
        : { TimeoutFilter: { RequestTimeout: ZERO_DURATION.test(request) ? NO_TIMEOUT : request } }),
      ...(retry === undefined ? {} : { RetryFilter: retryFilterOf(retry) }),
    },
    ResponseFilters: { Headers: responses },
  }
}

const retryFilterOf = ({ attempts = 1, codes = [] }: NonNullable<RouteRule['retry']>) => ({
  ...{ NumRetries: attempts, RetryOnStatusCodes: codes, RetryOnConnectFailure: true },
})

function headersOf({ set = [], add = [], remove = [] }: NonNullable<RouteFilter['requestHeaderModifier']> = {}) {
  const pairs = (all: typeof set) => Object.fromEntries(all.map(({ name, value }) => [name, literal(value)]))
  return { Set: pairs(set), Add: pairs(add), Remove: remove }
}

/**
 * Escapes `%`. Header values in config entries are Envoy format strings, in which `%ENVIRONMENT(…)%` would read the
 * gateway's environment variables.
 */
const literal = (value: string): string => value.replaceAll('%', '%%')
