/**
 * Denies other spellings of a gateway's protected paths. Envoy would give `//admin` or `/admin;x` to the rule for `/`,
 * although many applications read them as `/admin`.
 */
import { type Message, packAny } from '../../messages.ts'
import {
  INTENTION_LUA_FILTER_NAME,
  PATH_READER_SCRIPT,
  REQUEST_METADATA_KEYS,
} from '../authorization/request-reader.ts'
import type { HttpFilter, Route } from '../kinds.ts'

type StringMatcher = Message<'envoy.type.matcher.v3.StringMatcher'>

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
  metadata: { filter: INTENTION_LUA_FILTER_NAME, path: [{ key }], value },
})
const anyOf = <T>(rules: readonly T[]) => ({ or_rules: { rules } })

/** Returns the fields of a virtual host with these protected routes. */
export function protectedPathFields(routes: readonly Route[]): Pick<Route, 'typed_per_filter_config'> {
  const { exact, generous, invalid } = REQUEST_METADATA_KEYS
  const distinct = new Map(routes.map(pathsOf).map((paths) => [JSON.stringify(paths), paths]))
  const respelled = [...distinct.values()]
    .filter(({ length }) => length > 0)
    .map((paths) => ({
      and_rules: {
        rules: [
          anyOf([exact, generous].flatMap((key) => paths.map((string_match) => reading(key, { string_match })))),
          { not_rule: anyOf(paths.map((path) => ({ url_path: { path } }))) },
        ],
      },
    }))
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
