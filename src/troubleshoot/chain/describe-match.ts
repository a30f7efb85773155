/**
 * Describes a route's match conditions in plain language.
 */
import type { RouteHttpMatch } from '#codec'

const TESTS = [
  ['Exact', 'is'],
  ['Prefix', 'begins with'],
  ['Suffix', 'ends with'],
  ['Regex', 'matches'],
] as const

type Condition = { readonly Name: string; readonly Invert?: boolean } & {
  readonly [K in (typeof TESTS)[number][0]]?: string
}

/** Describes the requests that a route matches. */
export function describeRouteMatch(match: RouteHttpMatch | null): string {
  const { PathExact, PathPrefix, PathRegex, Methods, Header, QueryParam } = match ?? {}
  const conditions = [
    (Methods ?? []).join(' or '),
    PathExact && `path ${PathExact}`,
    PathPrefix && `path ${PathPrefix}…`,
    PathRegex && `path matching ${PathRegex}`,
    ...(Header ?? []).map((each) => `header ${describeCondition(each)}`),
    ...(QueryParam ?? []).map((each) => `parameter ${describeCondition(each)}`),
  ].filter((text) => text)
  return conditions.length === 0 ? 'all requests' : `requests with ${conditions.join(', ')}`
}

function describeCondition(condition: Condition): string {
  const tests = TESTS.flatMap(([name, words]) => (condition[name] ? [`${words} ${condition[name]}`] : []))
  const { Name, Invert = false } = condition
  if (tests.length === 0) return `${Name} is ${Invert ? 'absent' : 'present'}`
  return `${Name} ${Invert ? 'not: ' : ''}${tests.join(', ')}`
}
