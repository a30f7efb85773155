/**
 * Translates one rule of a route to the rule of a KubernetesRoute record. No I/O.
 */
import { HOUR_MS, MINUTE_MS, SECOND_MS } from '#base'
import {
  GatewayBackend,
  GatewayFilters,
  type GatewayHeaderFilter,
  type GatewayPathChange,
  GatewayRouteMatch,
  GatewayRule,
  type GatewayValueMatch,
} from '#codec'
import { ROUTE_KIND_TRAITS, type RouteKind, sealRule } from '#mesh'
import { createCondition } from './objects.ts'
import { isAccessFilter, translateAccessFilters } from './route-access.ts'
import type { GrpcMethod, HttpHeaderFilter, PathModifier, RouteFilter, RouteRule, ValueMatch } from './route-objects.ts'
import { InvalidRuleError, type RuleBackendResolver } from './rule-references.ts'

const unsupported = (what: string) => new InvalidRuleError(`${what} is not supported`)

/**
 * Header match added to GRPCRoutes, so that they do not capture requests meant for an HTTPRoute with the same hostname.
 */
const IS_GRPC: GatewayValueMatch = { Name: 'content-type', Type: 'regex', Value: 'application/grpc.*' }
const PATH_TYPES = new Map(Object.entries({ Exact: 'exact', PathPrefix: 'prefix', RegularExpression: 'regex' }))
const REDIRECT_CODES = [301, 302, 303, 307, 308]
const UNIT_MS = new Map(Object.entries({ h: HOUR_MS, m: MINUTE_MS, s: SECOND_MS, ms: 1 }))

/** Translates the `matches` of a route rule. @throws InvalidRuleError */
export function translateRuleMatches(kind: RouteKind, { matches = [] }: RouteRule): readonly GatewayRouteMatch[] {
  const { layer, isGrpc } = ROUTE_KIND_TRAITS[kind]
  if (layer === 'L4') return []
  return (matches.length === 0 ? [{}] : matches).map(({ path = {}, method, headers = [], queryParams = [] }) => {
    const Headers = firstOfEachHeader(headers).map(valueMatchOf)
    if (isGrpc) {
      const hasType = Headers.some(({ Name }) => Name.toLowerCase() === IS_GRPC.Name)
      const Path = grpcPathOf(typeof method === 'object' ? method : {})
      return GatewayRouteMatch.of({ Path, Headers: hasType ? Headers : [...Headers, IS_GRPC] })
    }
    const { type = 'PathPrefix', value = '/' } = path
    const Type = PATH_TYPES.get(type)
    if (Type === undefined) throw unsupported(`path match type "${type}"`)
    const Method = typeof method === 'string' ? method : ''
    return { Path: { Name: '', Type, Value: value }, Method, Headers, Query: queryParams.map(valueMatchOf) }
  })
}

/** Deduplicates headers by case-insensitive name. The first occurrence wins, as the Gateway API requires. */
const firstOfEachHeader = <T extends { readonly name: string }>(all: readonly T[]): readonly T[] =>
  all.filter(({ name }, at) => all.findIndex((other) => other.name.toLowerCase() === name.toLowerCase()) === at)

function valueMatchOf({ type = 'Exact', name, value }: ValueMatch): GatewayValueMatch {
  if (type !== 'Exact' && type !== 'RegularExpression') throw unsupported(`match type "${type}"`)
  return { Name: name, Type: type === 'Exact' ? 'exact' : 'regex', Value: value }
}

/** Converts a gRPC method match to a match on the request path, which is `/<service>/<method>`. */
function grpcPathOf({ type = 'Exact', service = '', method = '' }: GrpcMethod): GatewayValueMatch {
  const path = (Type: string, Value: string) => ({ Name: '', Type, Value })
  if (type === 'RegularExpression') return path('regex', `/${segmentPattern(service)}/${segmentPattern(method)}`)
  if (type !== 'Exact') throw unsupported(`method match type "${type}"`)
  if (method === '') return path('prefix', `/${service}`)
  if (service !== '') return path('exact', `/${service}/${method}`)
  return path('regex', `/[^/]+/${method.replace(/[\\^$.*+?()[\]{}|]/g, '\\$&')}`)
}

/**
 * Turns a gRPC service or method regex into one segment of a path regex. Strips `^` and `$`, which would never match in
 * the middle of the path. The pattern must match the whole segment anyway.
 */
const segmentPattern = (pattern: string): string =>
  pattern === '' ? '[^/]+' : `(?:${pattern.replace(/^\^|(?<!\\)\$$/g, '')})`

/** Translates a route rule's backends, filters, timeouts and retries. @throws InvalidRuleError */
export function buildGatewayRule(
  rule: RouteRule,
  Matches: readonly GatewayRouteMatch[],
  references: RuleBackendResolver,
): GatewayRule {
  const { name: Name = '', filters = [], backendRefs = [], timeouts = {}, retry } = rule
  const Backends = backendRefs.map((backend) => {
    const Target = references.targetOf(backend)
    const Filters = filtersOf(backend.filters ?? [], Matches, references)
    return GatewayBackend.of({ Weight: backend.weight ?? 1, ...(Filters && { Target, Filters }) })
  })
  const checks = translateAccessFilters(filters, references)
  const Filters = filtersOf(
    filters.filter((each) => !isAccessFilter(each)),
    Matches,
    references,
  )
  if (Filters === undefined) return GatewayRule.of({ Name, Matches })
  const { attempts = 1, codes = [], backoff = '0s' } = retry ?? {}
  const built = GatewayRule.of({
    ...{ Name, Matches, Filters, Backends },
    RequestTimeoutMs: timeoutOf(timeouts.request),
    BackendTimeoutMs: timeoutOf(timeouts.backendRequest),
    Retry: retry ? { Attempts: attempts, Codes: codes, BackoffMs: millisecondsOf(backoff) } : null,
  })
  return checks ? sealRule(built, checks) : built
}

/** Converts a timeout to milliseconds: 0 if unset, and -1 (disabled) for the Gateway API's zero duration. */
const timeoutOf = (duration: string | undefined): number =>
  duration === undefined ? 0 : millisecondsOf(duration) || -1

function millisecondsOf(duration: string): number {
  if (!/^(?:\d{1,5}(?:ms|[hms])){1,4}$/.test(duration)) throw unsupported(`duration "${duration}"`)
  const parts = [...duration.matchAll(/(\d+)(ms|[hms])/g)]
  return parts.reduce((sum, [, count, unit = '']) => sum + Number(count) * (UNIT_MS.get(unit) ?? 0), 0)
}

/**
 * Translates the filters of a rule or backend.
 * @returns undefined if a filter cannot be resolved, in which case the Gateway API requires the
 *   affected requests to fail.
 */
function filtersOf(
  filters: readonly RouteFilter[],
  matches: readonly GatewayRouteMatch[],
  references: RuleBackendResolver,
): GatewayFilters | undefined {
  if (filters.some(isAccessFilter)) {
    const message = 'ExternalAuth and RouteAuthFilter belong in the filters of a rule, not of a backend'
    references.report(createCondition('ResolvedRefs', false, 'UnsupportedValue', message))
    return undefined
  }
  const custom = filters.find(({ type }) => type === 'ExtensionRef')
  if (custom !== undefined) {
    const { kind = '', name = '' } = custom.extensionRef ?? {}
    references.report(
      createCondition('ResolvedRefs', false, 'InvalidKind', `the filter ${kind} "${name}" is not supported`),
    )
    return undefined
  }
  const types = filters.map(({ type }) => type)
  const twice = types.find((type, at) => type !== 'RequestMirror' && types.indexOf(type) !== at)
  if (twice !== undefined) throw new InvalidRuleError(`filter "${twice}" is listed twice`, 'IncompatibleFilters')
  if (types.includes('URLRewrite') && types.includes('RequestRedirect')) {
    throw new InvalidRuleError('filters "URLRewrite" and "RequestRedirect" cannot be combined', 'IncompatibleFilters')
  }
  const made = { ...GatewayFilters.of({}) }
  for (const filter of filters) Object.assign(made, filterFields(filter, made, matches, references))
  return made
}

function filterFields(
  filter: RouteFilter,
  { Mirrors }: GatewayFilters,
  matches: readonly GatewayRouteMatch[],
  references: RuleBackendResolver,
): Partial<GatewayFilters> {
  switch (filter.type) {
    case 'RequestHeaderModifier':
      return { RequestHeaders: headerFilterOf(filter.requestHeaderModifier) }
    case 'ResponseHeaderModifier':
      return { ResponseHeaders: headerFilterOf(filter.responseHeaderModifier) }
    case 'URLRewrite': {
      const { hostname = '', path } = filter.urlRewrite ?? {}
      return { Rewrite: { Hostname: hostname, Path: pathChangeOf(path, matches) } }
    }
    case 'RequestRedirect': {
      const { scheme = '', hostname = '', port = 0, path, statusCode = 302 } = filter.requestRedirect ?? {}
      if (!['', 'http', 'https'].includes(scheme)) throw unsupported(`redirect scheme "${scheme}"`)
      if (!REDIRECT_CODES.includes(statusCode)) throw unsupported(`redirect status ${statusCode}`)
      const Path = pathChangeOf(path, matches)
      return { Redirect: { Scheme: scheme, Hostname: hostname, Port: port, Path, StatusCode: statusCode } }
    }
    case 'RequestMirror': {
      if (filter.requestMirror === undefined) throw unsupported('filter "RequestMirror" without requestMirror')
      const { backendRef, percent = 100, fraction } = filter.requestMirror
      const Percent = fraction ? (100 * fraction.numerator) / (fraction.denominator ?? 100) : percent
      if (!(Percent >= 0 && Percent <= 100)) throw unsupported(`mirroring ${Percent}% of the requests`)
      const Target = references.targetOf(backendRef)
      return Target.Service === '' ? {} : { Mirrors: [...(Mirrors ?? []), { Target, Percent }] }
    }
    case 'CORS': {
      const { allowOrigins = [], allowMethods = [], allowHeaders = [], exposeHeaders = [], ...rest } = filter.cors ?? {}
      const CORS = {
        ...{ AllowOrigins: allowOrigins, AllowMethods: allowMethods, AllowHeaders: allowHeaders },
        ExposeHeaders: exposeHeaders,
        AllowCredentials: rest.allowCredentials === true,
        MaxAgeSeconds: rest.maxAge ?? 5,
      }
      return { CORS }
    }
    default:
      throw unsupported(`filter "${filter.type}"`)
  }
}

function headerFilterOf({ set = [], add = [], remove = [] }: HttpHeaderFilter = {}): GatewayHeaderFilter {
  const headers = (all: typeof set) => firstOfEachHeader(all).map(({ name, value }) => ({ Name: name, Value: value }))
  return { Set: headers(set), Add: headers(add), Remove: remove }
}

function pathChangeOf(path: PathModifier | undefined, matches: readonly GatewayRouteMatch[]): GatewayPathChange | null {
  if (path === undefined) return null
  if (path.type === 'ReplaceFullPath') return { Type: 'full', Value: path.replaceFullPath || '/' }
  if (path.type !== 'ReplacePrefixMatch') throw unsupported(`path modifier "${path.type}"`)
  if (matches.some(({ Path }) => Path.Type !== 'prefix')) throw unsupported('ReplacePrefixMatch without PathPrefix')
  return { Type: 'prefix', Value: path.replacePrefixMatch || '/' }
}
