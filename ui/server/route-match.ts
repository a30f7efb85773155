/**
 * Describes a service-router route's match conditions as text.
 */

/** A header or query parameter match. */
interface Condition {
  readonly Name: string
  readonly Present?: boolean
  readonly Invert?: boolean
  readonly Exact?: string
  readonly Prefix?: string
  readonly Suffix?: string
  readonly Contains?: string
  readonly Regex?: string
}

/** The match of a route in a service-router. */
export interface RouteMatch {
  readonly HTTP?: {
    readonly PathExact?: string
    readonly PathPrefix?: string
    readonly PathRegex?: string
    readonly Methods?: readonly string[] | null
    readonly Header?: readonly Condition[] | null
    readonly QueryParam?: readonly Condition[] | null
  } | null
}

const TESTS = {
  Exact: 'is',
  Prefix: 'begins with',
  Suffix: 'ends with',
  Contains: 'contains',
  Regex: 'matches',
} as const

/** Describes the requests that a route matches. The default route matches all requests that no other route matches. */
export function describeRouteMatch(match: RouteMatch | null | undefined): string {
  const { PathExact, PathPrefix, PathRegex, Methods, Header, QueryParam } = match?.HTTP ?? {}
  const conditions = [
    (Methods ?? []).join(' or '),
    PathExact && `${PathExact} exactly`,
    PathPrefix && PathPrefix !== '/' && `${PathPrefix}…`,
    PathRegex && `path matches ${PathRegex}`,
    ...(Header ?? []).map((each) => `header ${conditionText(each)}`),
    ...(QueryParam ?? []).map((each) => `?${conditionText(each)}`),
  ].filter((text) => text)
  return conditions.join(', ') || 'all others'
}

function conditionText(condition: Condition): string {
  const tests = Object.entries(TESTS).flatMap(([name, words]) => {
    const value = condition[name as keyof typeof TESTS]
    return value ? [`${words} ${value}`] : []
  })
  const { Name, Invert } = condition
  if (tests.length === 0) return `${Name} is ${Invert ? 'absent' : 'present'}`
  return `${Name} ${Invert ? 'not: ' : ''}${tests.join(', ')}`
}
