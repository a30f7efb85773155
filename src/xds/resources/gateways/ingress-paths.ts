/**
 * Denies other spellings of a gateway's protected paths. Envoy would give `//admin`, `/admin;x` or `/Admin` to the rule
 * for `/`, although many applications read them as `/admin`.
 */
import { inAnyPathSpelling } from '#mesh'
import { type Message, packAny } from '../../messages.ts'
import { toPathMatchers } from '../authorization/request-conditions.ts'
import {
  INTENTION_LUA_FILTER_NAME,
  PATH_READER_SCRIPT,
  REQUEST_METADATA_KEYS,
} from '../authorization/request-reader.ts'
import type { HttpFilter, Route } from '../kinds.ts'

type StringMatcher = Message<'envoy.type.matcher.v3.StringMatcher'>
type Permission = Message<'envoy.config.rbac.v3.Permission'>

const READ = 'hanse_access_read_path'
const DENY = 'hanse_access_deny_path'

export const PATH_FILTERS: readonly HttpFilter[] = [
  {
    name: READ,
    typed_config: packAny('envoy.extensions.filters.http.lua.v3.Lua', {
      source_codes: { [READ]: { inline_string: PATH_READER_SCRIPT } },
    }),
  },
  { name: DENY, typed_config: packAny('envoy.extensions.filters.http.rbac.v3.RBAC', {}) },
]

/** Returns the alternatives that a route's path matches; none if it matches every path. */
function pathsOf({ match = {} }: Route): readonly StringMatcher[] {
  const { path, prefix = '/', path_separated_prefix: segments, safe_regex } = match
  if (segments) return [{ exact: segments }, { prefix: `${segments}/` }]
  if (safe_regex) return [{ safe_regex }]
  if (path) return [{ exact: path }]
  return prefix.length > 1 ? [{ prefix }] : []
}

const reading = (key: string, value: Message<'envoy.type.matcher.v3.ValueMatcher'>) => ({
  sourced_metadata: { metadata_matcher: { filter: INTENTION_LUA_FILTER_NAME, path: [{ key }], value } },
})
const anyOf = <T>(rules: readonly T[]) => ({ or_rules: { rules } })

const AMBIGUOUS = /[%;]|\/\//
const READINGS = [REQUEST_METADATA_KEYS.exact, REQUEST_METADATA_KEYS.generous]
const readsAs = (keys: readonly string[], paths: readonly StringMatcher[]) =>
  anyOf(keys.flatMap((key) => paths.map((string_match) => reading(key, { string_match }))))
const isSentAs = (paths: readonly StringMatcher[]) => anyOf(paths.map((path) => ({ url_path: { path } })))
const allOf = (...rules: Permission[]): Permission => ({ and_rules: { rules } })
const distinctPaths = (routes: readonly Route[]) => [
  ...new Map(routes.map(pathsOf).map((paths) => [JSON.stringify(paths), paths])).values(),
]

const inAnySpelling = (paths: readonly StringMatcher[]): readonly StringMatcher[] =>
  paths.flatMap(({ exact: Exact, prefix: Prefix, safe_regex }) =>
    toPathMatchers(inAnyPathSpelling({ Exact, Prefix, Regex: safe_regex?.regex })),
  )

/** Returns the same text for routes whose paths differ only in case or a final slash. */
const spellingKey = (paths: readonly StringMatcher[]): string =>
  JSON.stringify(paths.map((each) => (each.exact ? { exact: each.exact.replace(/\/$/, '') } : each))).toLowerCase()

/** Matches the requests that leave an open prefix for a protected path, as `/public/..%2Fadmin` does. */
function leavingOpenPrefixes(open: readonly Route[], guarded: readonly (readonly StringMatcher[])[]): Permission[] {
  // No reading would match a prefix that is itself ambiguous.
  const leaving = distinctPaths(open)
    .filter((paths) => paths.some(({ prefix }) => prefix && !AMBIGUOUS.test(prefix)))
    .flatMap((paths) =>
      READINGS.map((key) =>
        allOf(reading(key, { present_match: true }), isSentAs(paths), { not_rule: readsAs([key], paths) }),
      ),
    )
  if (leaving.length === 0 || guarded.length === 0) return []
  const guardsAll = guarded.some(({ length }) => length === 0)
  return [guardsAll ? anyOf(leaving) : allOf(anyOf(leaving), readsAs(READINGS, inAnySpelling(guarded.flat())))]
}

/** Returns the fields of a virtual host with these protected routes, and these routes that forward without a check. */
export function protectedPathFields(
  routes: readonly Route[],
  open: readonly Route[],
): Pick<Route, 'typed_per_filter_config'> {
  const { invalid } = REQUEST_METADATA_KEYS
  const guarded = distinctPaths(routes)
  // A spelling that has a rule of its own gets that rule.
  const all = distinctPaths([...routes, ...open])
  const listed = Map.groupBy(all, spellingKey)
  const others = guarded
    .filter(({ length }) => length > 0)
    .map((paths) => {
      const spellings = inAnySpelling(paths)
      const isListed = isSentAs(listed.get(spellingKey(paths))?.flat() ?? paths)
      return allOf(anyOf([isSentAs(spellings), readsAs(READINGS, spellings)]), { not_rule: isListed })
    })
  // So does the very path of any other rule, such as `/users` beside the regex `/users/.*`.
  const named = all.flat().filter(({ exact }) => exact && !AMBIGUOUS.test(exact))
  const respelled = [
    ...(others.length > 0 && named.length > 0 ? [allOf(anyOf(others), { not_rule: isSentAs(named) })] : others),
    ...leavingOpenPrefixes(open, guarded),
  ]
  if (respelled.length === 0) return {}
  const paths = { permissions: [reading(invalid, { present_match: true }), ...respelled], principals: [{ any: true }] }
  return {
    typed_per_filter_config: {
      [READ]: packAny('envoy.extensions.filters.http.lua.v3.LuaPerRoute', { name: READ }),
      [DENY]: packAny('envoy.extensions.filters.http.rbac.v3.RBACPerRoute', {
        rbac: { rules: { action: 'DENY', policies: { paths } } },
      }),
    },
  }
}
