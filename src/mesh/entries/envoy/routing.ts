/**
 * Finds values that Envoy would reject in intentions, routers, splitters, resolvers and HTTP routes.
 */
import type {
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
import { controlCharacterProblem, headerNameProblem, methodProblem, rangeProblem } from '../field-checks.ts'
import { domainProblem } from './gateways.ts'
import {
  addedHeaderCountProblems,
  durationProblem,
  type EntryCheck,
  fieldProblem,
  itemsWithPaths,
  type Problems,
  requiredProblem,
  uint32Problem,
  validateHeaderModifiers,
  validateRequestAndResponseHeaders,
} from './values.ts'

const MAX_QUERY_NAME_BYTES = 1024
/** Envoy's default minimum ring size, and its default (and highest allowed) maximum ring size. */
const RING_SIZE = { min: 1024, max: 8_388_608 }
/**
 * Upper limit on `ChoiceCount`. Envoy samples that many endpoints for every request, so a large count would stall the
 * proxies of all downstream services.
 */
const MAX_CHOICE_COUNT = 10_000

export function* intentionProblems(entry: ServiceIntentions, check: EntryCheck): Problems {
  yield* claimProblems('JWT', entry.JWT)
  for (const [source, { Permissions }] of itemsWithPaths('Sources', entry.Sources)) {
    for (const [at, { HTTP, JWT }] of itemsWithPaths(`${source}.Permissions`, Permissions)) {
      if (HTTP) yield* requestMatchProblems(`${at}.HTTP`, HTTP, check)
      yield* claimProblems(`${at}.JWT`, JWT)
    }
  }
}

function* claimProblems(name: string, requirement: JwtRequirement | null): Problems {
  for (const [provider, { VerifyClaims }] of itemsWithPaths(`${name}.Providers`, requirement?.Providers)) {
    for (const [claim, { Path }] of itemsWithPaths(`${provider}.VerifyClaims`, VerifyClaims)) {
      for (const [at, key] of itemsWithPaths(`${claim}.Path`, Path)) yield* fieldProblem(at, requiredProblem(key))
    }
  }
}

function* requestMatchProblems(name: string, match: HttpPermission | RouteHttpMatch, check: EntryCheck): Problems {
  const ignoresCase = 'CaseInsensitive' in match && match.CaseInsensitive && match.PathRegex !== ''
  yield* check.regex(`${name}.PathRegex`, `${ignoresCase ? '(?i)' : ''}${match.PathRegex}`)
  for (const [at, { Name, Regex }] of itemsWithPaths<{ Name: string; Regex: string }>(`${name}.Header`, match.Header)) {
    yield* fieldProblem(`${at}.Name`, headerNameProblem(Name))
    yield* check.regex(`${at}.Regex`, Regex)
  }
  for (const [at, method] of itemsWithPaths(`${name}.Methods`, match.Methods))
    yield* fieldProblem(at, methodProblem(method))
  yield* check.regex(`${name}.Methods`, (match.Methods ?? []).filter((each) => !methodProblem(each)).join('|'))
}

function queryNameProblem(name: string): string | undefined {
  return Buffer.byteLength(name) > MAX_QUERY_NAME_BYTES
    ? `must be ${MAX_QUERY_NAME_BYTES} bytes or fewer`
    : requiredProblem(name)
}

function* retryProblems(name: string, retry: Pick<RouteDestination, 'NumRetries' | 'RetryOnStatusCodes'>): Problems {
  yield* fieldProblem(`${name}.NumRetries`, uint32Problem(retry.NumRetries))
  for (const [at, code] of itemsWithPaths(`${name}.RetryOnStatusCodes`, retry.RetryOnStatusCodes)) {
    yield* fieldProblem(at, uint32Problem(code))
  }
}

export function* routerProblems(entry: ServiceRouter, check: EntryCheck): Problems {
  for (const [route, { Match, Destination }] of itemsWithPaths('Routes', entry.Routes)) {
    if (Match?.HTTP) yield* requestMatchProblems(`${route}.Match.HTTP`, Match.HTTP, check)
    for (const [at, { Name, Regex }] of itemsWithPaths(`${route}.Match.HTTP.QueryParam`, Match?.HTTP?.QueryParam)) {
      yield* fieldProblem(`${at}.Name`, queryNameProblem(Name))
      yield* check.regex(`${at}.Regex`, Regex)
    }
    if (Destination === null) continue
    const at = `${route}.Destination`
    yield* check.service(`${at}.Service`, Destination.Service || entry.Name, { subset: Destination.ServiceSubset })
    yield* fieldProblem(`${at}.PrefixRewrite`, controlCharacterProblem(Destination.PrefixRewrite))
    yield* retryProblems(at, Destination)
    yield* validateRequestAndResponseHeaders(at, Destination)
  }
}

export function* splitterProblems(entry: ServiceSplitter, check: EntryCheck): Problems {
  for (const [at, split] of itemsWithPaths('Splits', entry.Splits)) {
    yield* check.service(`${at}.Service`, split.Service || entry.Name, { subset: split.ServiceSubset })
    yield* validateRequestAndResponseHeaders(at, split)
  }
}

export function* resolverProblems(entry: ServiceResolver, check: EntryCheck): Problems {
  const target = (at: string, to: { Service: string; ServiceSubset: string; Datacenter: string }) =>
    check.service(at, to.Service || entry.Name, { subset: to.ServiceSubset, datacenter: to.Datacenter })
  yield* fieldProblem('ConnectTimeout', durationProblem(entry.ConnectTimeout))
  for (const subset of Object.keys(entry.Subsets ?? {})) {
    yield* check.service(`Subsets[${JSON.stringify(subset)}]`, entry.Name, { subset })
  }
  if (entry.Redirect) yield* target('Redirect', entry.Redirect)
  for (const [key, failover] of Object.entries(entry.Failover ?? {})) {
    const name = `Failover[${JSON.stringify(key)}]`
    for (const Datacenter of failover.Datacenters ?? ['']) yield* target(name, { ...failover, Datacenter })
    for (const [at, to] of itemsWithPaths(`${name}.Targets`, failover.Targets)) yield* target(at, to)
  }
  if (entry.LoadBalancer) yield* balancerProblems(entry.LoadBalancer)
}

function* balancerProblems({ RingHashConfig: ring, LeastRequestConfig: least, HashPolicies }: LoadBalancer): Problems {
  const [min, max] = [ring?.MinimumRingSize || RING_SIZE.min, ring?.MaximumRingSize || RING_SIZE.max]
  yield* fieldProblem('LoadBalancer.RingHashConfig.MinimumRingSize', rangeProblem(min, 1, RING_SIZE.max))
  yield* fieldProblem('LoadBalancer.RingHashConfig.MaximumRingSize', rangeProblem(max, min, RING_SIZE.max))
  if (least?.ChoiceCount) {
    yield* fieldProblem(
      'LoadBalancer.LeastRequestConfig.ChoiceCount',
      rangeProblem(least.ChoiceCount, 2, MAX_CHOICE_COUNT),
    )
  }
  for (const [at, { Field, FieldValue, CookieConfig }] of itemsWithPaths('LoadBalancer.HashPolicies', HashPolicies)) {
    yield* fieldProblem(
      `${at}.FieldValue`,
      (Field === 'header' ? headerNameProblem : controlCharacterProblem)(FieldValue),
    )
    if (!CookieConfig) continue
    yield* fieldProblem(`${at}.CookieConfig.Path`, controlCharacterProblem(CookieConfig.Path))
    if (CookieConfig.TTL > 0) yield* fieldProblem(`${at}.CookieConfig.TTL`, durationProblem(CookieConfig.TTL))
  }
}

type Rule = NonNullable<HttpRoute['Rules']>[number]
type Filtered = Pick<Rule, 'Filters' | 'ResponseFilters'>

export function* httpRouteProblems(entry: HttpRoute, check: EntryCheck): Problems {
  for (const [at, host] of itemsWithPaths('Hostnames', entry.Hostnames)) yield* fieldProblem(at, domainProblem(host))
  for (const [name, rule] of itemsWithPaths('Rules', entry.Rules)) {
    for (const [at, match] of itemsWithPaths(`${name}.Matches`, rule.Matches))
      yield* ruleMatchProblems(at, match, check)
    yield* filterProblems(name, rule)
    for (const [at, service] of itemsWithPaths(`${name}.Services`, rule.Services)) {
      yield* fieldProblem(`${at}.Name`, requiredProblem(service.Name))
      yield* check.service(`${at}.Name`, service.Name)
      yield* fieldProblem(`${at}.Weight`, uint32Problem(service.Weight))
      yield* filterProblems(at, service)
    }
    for (const side of ['Filters', 'ResponseFilters'] as const) {
      const all = [rule, ...(rule.Services ?? [])].flatMap((each: Filtered) => each[side].Headers ?? [])
      yield* addedHeaderCountProblems(`${name}.${side}.Headers`, all)
    }
  }
}

function* ruleMatchProblems(name: string, match: NonNullable<Rule['Matches']>[number], check: EntryCheck): Problems {
  if (match.Path.Match === 'regex') yield* check.regex(`${name}.Path.Value`, match.Path.Value)
  if (match.Method !== '') yield* fieldProblem(`${name}.Method`, methodProblem(match.Method))
  for (const [list, nameProblem] of [
    ['Headers', headerNameProblem],
    ['Query', queryNameProblem],
  ] as const) {
    for (const [at, { Match, Name, Value }] of itemsWithPaths(`${name}.${list}`, match[list])) {
      yield* fieldProblem(`${at}.Name`, nameProblem(Name))
      if (Match === 'regex') yield* check.regex(`${at}.Value`, Value)
    }
  }
}

function* filterProblems(name: string, { Filters, ResponseFilters }: Filtered): Problems {
  const modifiers = [
    ...itemsWithPaths(`${name}.Filters.Headers`, Filters.Headers),
    ...itemsWithPaths(`${name}.ResponseFilters.Headers`, ResponseFilters.Headers),
  ]
  for (const [at, changes] of modifiers) yield* validateHeaderModifiers(at, changes)
  yield* fieldProblem(`${name}.Filters.URLRewrite.Path`, controlCharacterProblem(Filters.URLRewrite?.Path ?? ''))
  if (Filters.RetryFilter) yield* retryProblems(`${name}.Filters.RetryFilter`, Filters.RetryFilter)
}
