/**
 * Converts the request match conditions of routes and intentions to Envoy matchers.
 */
import type { StringMatchCondition } from '#mesh'
import type { Message } from '../../messages.ts'

type HeaderMatcher = Message<'envoy.config.route.v3.HeaderMatcher'>
type StringMatcher = Message<'envoy.type.matcher.v3.StringMatcher'>

/** A header condition from a config entry. Intentions support more fields than routes. */
export interface HeaderCondition {
  readonly Name: string
  readonly Present: boolean
  readonly Exact: string
  readonly Prefix: string
  readonly Suffix: string
  readonly Contains?: string
  readonly Regex: string
  readonly Invert: boolean
  readonly IgnoreCase?: boolean
}

/** The matcher for a condition on a value; undefined if the value only has to be present. */
export function toStringMatcher(condition: StringMatchCondition): StringMatcher | undefined {
  const { Exact, Prefix, Suffix, Contains, Regex, IgnoreCase } = condition
  const folded = IgnoreCase ? { ignore_case: true } : {}
  if (Exact) return { exact: Exact, ...folded }
  if (Regex) return { safe_regex: { regex: Regex } }
  if (Prefix) return { prefix: Prefix, ...folded }
  if (Suffix) return { suffix: Suffix, ...folded }
  return Contains ? { contains: Contains, ...folded } : undefined
}

/** Builds the matcher for a header condition. */
export function toHeaderMatcher(condition: HeaderCondition): HeaderMatcher {
  const { Name, Present, Invert } = condition
  const found = toStringMatcher(condition)
  return {
    name: Name,
    ...(found ? { string_match: found } : {}),
    ...(!found && Present ? { present_match: true } : {}),
    ...(Invert ? { invert_match: true } : {}),
  }
}

/**
 * Escapes an HTTP method for use in a regex. Config entries written by earlier Hanse versions can contain any string as
 * a method.
 */
const literal = (text: string): string => text.replace(/[.*+?^${}()|[\]\\]/g, '\\$&')

/** Builds a matcher for any of the given methods. */
export const toMethodMatcher = (methods: readonly string[]): HeaderMatcher => ({
  name: ':method',
  string_match: { safe_regex: { regex: methods.map(literal).join('|') } },
})
