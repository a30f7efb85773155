/**
 * Finds values that Envoy would reject in intentions, routers, splitters, resolvers and HTTP routes.
 */
import type {
  ApiGateway,
  HttpPermission,
  HttpRoute,
  JwtRequirement,
  LoadBalancer,
  RouteDestination,
  RouteHttpMatch,
  ServiceIntentions,
  ServiceResolver,
  ServiceRouter,
  ServiceSplitter,
} from '#codec'
import {
  findHttpMethodProblem,
  findIntegerRangeProblem,
  findMatchedHeaderNameProblem,
  findNoControlCharactersProblem,
} from '../field-checks.ts'
import { findVirtualHostDomainProblem } from './gateways.ts'
import {
  type EntryValidationContext,
  findAddedHeaderCountProblems,
  findDurationProblem,
  findRequiredProblem,
  findUint32Problem,
  itemsWithFieldPaths,
  type ValidationProblems,
  validateHeaderModifiers,
  validateRequestAndResponseHeaders,
  yieldFirstFieldProblem,
} from './values.ts'

const MAX_QUERY_NAME_BYTES = 1024
/** Envoy's default minimum ring size, and its default (and highest allowed) maximum ring size. */
const RING_SIZE = { min: 1024, max: 8_388_608 }
/**
 * Upper limit on `ChoiceCount`. Envoy samples that many endpoints for every request, so a large count would stall the
 * proxies of all downstream services.
 */
const MAX_CHOICE_COUNT = 10_000

export function* findServiceIntentionsProblems(
  entry: ServiceIntentions,
  check: EntryValidationContext,
): ValidationProblems {
  yield* claimProblems('JWT', entry.JWT)
  for (const [source, { Permissions }] of itemsWithFieldPaths('Sources', entry.Sources)) {
    for (const [at, { HTTP, JWT }] of itemsWithFieldPaths(`${source}.Permissions`, Permissions)) {
      if (HTTP) yield* requestMatchProblems(`${at}.HTTP`, HTTP, check)
      yield* claimProblems(`${at}.JWT`, JWT)
    }
  }
}

export function* claimProblems(name: string, requirement: JwtRequirement | null): ValidationProblems {
  for (const [provider, { VerifyClaims }] of itemsWithFieldPaths(`${name}.Providers`, requirement?.Providers)) {
    for (const [claim, { Path, Value, Match }] of itemsWithFieldPaths(`${provider}.VerifyClaims`, VerifyClaims)) {
      if (!['', 'exact', 'contains'].includes(Match)) yield `${claim}.Match must be "exact" or "contains"`
      if (Match === 'contains') yield* yieldFirstFieldProblem(`${claim}.Value`, findRequiredProblem(Value))
      for (const [at, key] of itemsWithFieldPaths(`${claim}.Path`, Path))
        yield* yieldFirstFieldProblem(at, findRequiredProblem(key))
    }
  }
}

function* requestMatchProblems(
  name: string,
  match: HttpPermission | RouteHttpMatch,
  check: EntryValidationContext,
): ValidationProblems {
  const ignoresCase = 'CaseInsensitive' in match && match.CaseInsensitive && match.PathRegex !== ''
  yield* check.regex(`${name}.PathRegex`, `${ignoresCase ? '(?i)' : ''}${match.PathRegex}`)
  for (const [at, { Name, Regex }] of itemsWithFieldPaths<{ Name: string; Regex: string }>(
    `${name}.Header`,
    match.Header,
  )) {
    yield* yieldFirstFieldProblem(`${at}.Name`, findMatchedHeaderNameProblem(Name))
    yield* check.regex(`${at}.Regex`, Regex)
  }
  for (const [at, method] of itemsWithFieldPaths(`${name}.Methods`, match.Methods))
    yield* yieldFirstFieldProblem(at, findHttpMethodProblem(method))
  yield* check.regex(`${name}.Methods`, (match.Methods ?? []).filter((each) => !findHttpMethodProblem(each)).join('|'))
}

function queryNameProblem(name: string): string | undefined {
  return Buffer.byteLength(name) > MAX_QUERY_NAME_BYTES
    ? `must be ${MAX_QUERY_NAME_BYTES} bytes or fewer`
    : findRequiredProblem(name)
}

function* retryProblems(
  name: string,
  retry: Pick<RouteDestination, 'NumRetries' | 'RetryOnStatusCodes'>,
): ValidationProblems {
  yield* yieldFirstFieldProblem(`${name}.NumRetries`, findUint32Problem(retry.NumRetries))
  for (const [at, code] of itemsWithFieldPaths(`${name}.RetryOnStatusCodes`, retry.RetryOnStatusCodes)) {
    yield* yieldFirstFieldProblem(at, findUint32Problem(code))
  }
}

export function* findServiceRouterProblems(entry: ServiceRouter, check: EntryValidationContext): ValidationProblems {
  for (const [route, { Match, Destination }] of itemsWithFieldPaths('Routes', entry.Routes)) {
    if (Match?.HTTP) yield* requestMatchProblems(`${route}.Match.HTTP`, Match.HTTP, check)
    for (const [at, { Name, Regex }] of itemsWithFieldPaths(
      `${route}.Match.HTTP.QueryParam`,
      Match?.HTTP?.QueryParam,
    )) {
      yield* yieldFirstFieldProblem(`${at}.Name`, queryNameProblem(Name))
      yield* check.regex(`${at}.Regex`, Regex)
    }
    if (Destination === null) continue
    const at = `${route}.Destination`
    yield* check.service(`${at}.Service`, Destination.Service || entry.Name, { subset: Destination.ServiceSubset })
    yield* yieldFirstFieldProblem(`${at}.PrefixRewrite`, findNoControlCharactersProblem(Destination.PrefixRewrite))
    yield* retryProblems(at, Destination)
    yield* validateRequestAndResponseHeaders(at, Destination)
  }
}

export function* findServiceSplitterProblems(
  entry: ServiceSplitter,
  check: EntryValidationContext,
): ValidationProblems {
  for (const [at, split] of itemsWithFieldPaths('Splits', entry.Splits)) {
    yield* check.service(`${at}.Service`, split.Service || entry.Name, { subset: split.ServiceSubset })
    yield* validateRequestAndResponseHeaders(at, split)
  }
}

export function* findServiceResolverProblems(
  entry: ServiceResolver,
  check: EntryValidationContext,
): ValidationProblems {
  const target = (at: string, to: { Service: string; ServiceSubset: string; Datacenter: string }) =>
    check.service(at, to.Service || entry.Name, { subset: to.ServiceSubset, datacenter: to.Datacenter })
  yield* yieldFirstFieldProblem('ConnectTimeout', findDurationProblem(entry.ConnectTimeout))
  for (const subset of Object.keys(entry.Subsets ?? {})) {
    yield* check.service(`Subsets[${JSON.stringify(subset)}]`, entry.Name, { subset })
  }
  if (entry.Redirect) yield* target('Redirect', entry.Redirect)
  for (const [key, failover] of Object.entries(entry.Failover ?? {})) {
    const name = `Failover[${JSON.stringify(key)}]`
    for (const Datacenter of failover.Datacenters ?? ['']) yield* target(name, { ...failover, Datacenter })
    for (const [at, to] of itemsWithFieldPaths(`${name}.Targets`, failover.Targets)) yield* target(at, to)
  }
  if (entry.LoadBalancer) yield* balancerProblems(entry.LoadBalancer)
}

function* balancerProblems({
  RingHashConfig: ring,
  LeastRequestConfig: least,
  HashPolicies,
}: LoadBalancer): ValidationProblems {
  const [min, max] = [ring?.MinimumRingSize || RING_SIZE.min, ring?.MaximumRingSize || RING_SIZE.max]
  yield* yieldFirstFieldProblem(
    'LoadBalancer.RingHashConfig.MinimumRingSize',
    findIntegerRangeProblem(min, 1, RING_SIZE.max),
  )
  yield* yieldFirstFieldProblem(
    'LoadBalancer.RingHashConfig.MaximumRingSize',
    findIntegerRangeProblem(max, min, RING_SIZE.max),
  )
  if (least?.ChoiceCount) {
    yield* yieldFirstFieldProblem(
      'LoadBalancer.LeastRequestConfig.ChoiceCount',
      findIntegerRangeProblem(least.ChoiceCount, 2, MAX_CHOICE_COUNT),
    )
  }
  for (const [at, { Field, FieldValue, CookieConfig }] of itemsWithFieldPaths(
    'LoadBalancer.HashPolicies',
    HashPolicies,
  )) {
    yield* yieldFirstFieldProblem(
      `${at}.FieldValue`,
      (Field === 'header' ? findMatchedHeaderNameProblem : findNoControlCharactersProblem)(FieldValue),
    )
    if (!CookieConfig) continue
    yield* yieldFirstFieldProblem(`${at}.CookieConfig.Path`, findNoControlCharactersProblem(CookieConfig.Path))
    if (CookieConfig.TTL > 0)
      yield* yieldFirstFieldProblem(`${at}.CookieConfig.TTL`, findDurationProblem(CookieConfig.TTL))
  }
}

type Rule = NonNullable<HttpRoute['Rules']>[number]
type Filtered = Pick<Rule, 'Filters' | 'ResponseFilters'>

export function* findListenerJwtProblems({ Listeners }: ApiGateway): ValidationProblems {
  for (const [at, listener] of itemsWithFieldPaths('Listeners', Listeners)) {
    for (const policy of ['Override', 'Default'] as const)
      yield* claimProblems(`${at}.${policy}.JWT`, listener[policy]?.JWT ?? null)
  }
}

export function* findHttpRouteProblems(entry: HttpRoute, check: EntryValidationContext): ValidationProblems {
  for (const [at, host] of itemsWithFieldPaths('Hostnames', entry.Hostnames))
    yield* yieldFirstFieldProblem(at, findVirtualHostDomainProblem(host))
  for (const [name, rule] of itemsWithFieldPaths('Rules', entry.Rules)) {
    for (const [at, match] of itemsWithFieldPaths(`${name}.Matches`, rule.Matches))
      yield* ruleMatchProblems(at, match, check)
    yield* filterProblems(name, rule)
    yield* claimProblems(`${name}.Filters.JWT`, rule.Filters.JWT)
    for (const [at, service] of itemsWithFieldPaths(`${name}.Services`, rule.Services)) {
      yield* yieldFirstFieldProblem(`${at}.Name`, findRequiredProblem(service.Name))
      yield* check.service(`${at}.Name`, service.Name)
      yield* yieldFirstFieldProblem(`${at}.Weight`, findUint32Problem(service.Weight))
      yield* filterProblems(at, service)
      yield* claimProblems(`${at}.Filters.JWT`, service.Filters.JWT)
    }
    for (const side of ['Filters', 'ResponseFilters'] as const) {
      const all = [rule, ...(rule.Services ?? [])].flatMap((each: Filtered) => each[side].Headers ?? [])
      yield* findAddedHeaderCountProblems(`${name}.${side}.Headers`, all)
    }
  }
}

function* ruleMatchProblems(
  name: string,
  match: NonNullable<Rule['Matches']>[number],
  check: EntryValidationContext,
): ValidationProblems {
  if (match.Path.Match === 'regex') yield* check.regex(`${name}.Path.Value`, match.Path.Value)
  if (match.Method !== '') yield* yieldFirstFieldProblem(`${name}.Method`, findHttpMethodProblem(match.Method))
  for (const [list, nameProblem] of [
    ['Headers', findMatchedHeaderNameProblem],
    ['Query', queryNameProblem],
  ] as const) {
    for (const [at, { Match, Name, Value }] of itemsWithFieldPaths(`${name}.${list}`, match[list])) {
      yield* yieldFirstFieldProblem(`${at}.Name`, nameProblem(Name))
      if (Match === 'regex') yield* check.regex(`${at}.Value`, Value)
    }
  }
}

function* filterProblems(name: string, { Filters, ResponseFilters }: Filtered): ValidationProblems {
  const modifiers = [
    ...itemsWithFieldPaths(`${name}.Filters.Headers`, Filters.Headers),
    ...itemsWithFieldPaths(`${name}.ResponseFilters.Headers`, ResponseFilters.Headers),
  ]
  for (const [at, changes] of modifiers) yield* validateHeaderModifiers(at, changes)
  yield* yieldFirstFieldProblem(
    `${name}.Filters.URLRewrite.Path`,
    findNoControlCharactersProblem(Filters.URLRewrite?.Path ?? ''),
  )
  if (Filters.RetryFilter) yield* retryProblems(`${name}.Filters.RetryFilter`, Filters.RetryFilter)
}
