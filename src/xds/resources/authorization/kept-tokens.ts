/**
 * Keeps the tokens of callers whose own intention does not ask to remove them.
 *
 * Envoy's JWT filter cannot tell callers apart, and removes every valid token of a provider without `forward`. These
 * filters save the token before it, and put it back afterwards. A connection that lacks them, or their configuration,
 * therefore gives the application too little, and never a token that it must not get.
 */
import { type AnyMessage, type Message, packAny } from '../../messages.ts'
import { jwtMetadataMatcher } from './json-web-tokens.ts'
import { quoted } from './request-reader.ts'

type Provider = Message<'envoy.extensions.filters.http.jwt_authn.v3.JwtProvider'>
type Rules = Message<'envoy.config.rbac.v3.RBAC'>
type Principal = Message<'envoy.config.rbac.v3.Principal'>

const STAT_PREFIX = 'token_removal_'
/** Filter state, because access logs have the dynamic metadata. */
const stateKeyOf = (header: string) => `hanse_token_${header}`
/** No request has a header with another name, which could also break a format string. */
const HEADER_NAME = /^:?[\w!#$%&'*+.^`|~-]+$/

/** Returns the headers that a provider changes. Envoy never removes a cookie. */
const changedHeaders = ({ forward, from_headers = [], from_params }: Provider): string[] =>
  forward ? [] : [...from_headers.map(({ name = '' }) => name.toLowerCase()), ...(from_params ? [':path'] : [])]

/** Matches the callers that have a valid token from one of these providers, and whose intention names that provider. */
function callersWithToken({ policies = {} }: Rules, providers: readonly Provider[]): Principal[] {
  const hasTokenByKey = new Map(
    providers.map(({ header_in_metadata: header, payload_in_metadata: payload = '' }) => {
      const metadata_matcher = jwtMetadataMatcher(header ? [header, 'alg'] : [payload, 'iss'], { present_match: true })
      return [header ?? payload, { sourced_metadata: { metadata_matcher } }]
    }),
  )
  const withTokenNamedIn = (rule: unknown, callers: () => readonly Principal[]): Principal[] => {
    const ids = [...new Set(metadataKeysIn(rule))].flatMap((key) => hasTokenByKey.get(key) ?? [])
    return ids.length === 0 ? [] : [{ and_ids: { ids: [{ or_ids: { ids: callers() } }, { or_ids: { ids } }] } }]
  }
  return Object.values(policies).flatMap(({ permissions = [], principals = [] }) => [
    ...withTokenNamedIn(permissions, () => principals),
    // A requirement for all requests of a caller is the second half of its principal (intentions.ts).
    ...principals.flatMap((principal) => withTokenNamedIn(principal, () => [principal.and_ids!.ids![0]!])),
  ])
}

function metadataKeysIn(rule: unknown): string[] {
  const keys: string[] = []
  JSON.stringify(rule, (name, value) => {
    if (name === 'key') keys.push(value)
    return value
  })
  return keys
}

const saving = (headers: readonly string[]): AnyMessage =>
  packAny('envoy.extensions.filters.http.set_filter_state.v3.Config', {
    on_request_headers: headers.map((name) => ({
      object_key: stateKeyOf(name),
      factory_key: 'envoy.string',
      format_string: { text_format_source: { inline_string: `%REQ(${name})%` }, omit_empty_values: true },
      skip_if_empty: true,
    })),
  })

const selecting = (principals: readonly Principal[]): AnyMessage =>
  packAny('envoy.extensions.filters.http.rbac.v3.RBAC', {
    shadow_rules_stat_prefix: STAT_PREFIX,
    shadow_rules: principals.length > 0 ? { policies: { removes: { permissions: [{ any: true }], principals } } } : {},
  })

function restoring(headers: readonly string[]): AnyMessage {
  const keys = headers.map((name) => `[${quoted(name)}] = ${quoted(stateKeyOf(name))}`)
  const inline_string = `local KEYS = { ${keys.join(', ')} }
function envoy_on_request(h)
  local results = h:streamInfo():dynamicMetadata():get("envoy.filters.http.rbac") or {}
  if results["${STAT_PREFIX}shadow_engine_result"] ~= "denied" then return end
  for name, key in pairs(KEYS) do
    local sent, left = h:streamInfo():filterState():get(key), h:headers():get(name)
    if sent and (not left or (name == ":path" and left ~= sent)) then h:headers():replace(name, sent) end
  end
end`
  return packAny('envoy.extensions.filters.http.lua.v3.Lua', { default_source_code: { inline_string } })
}

/**
 * Returns the configurations of the filters before and after the JWT filter, by their role. There are none if every
 * provider forwards its tokens.
 *
 * @param rules - the rules that enforce the intentions
 */
export function tokenKeepers(
  rules: Rules,
  providers: readonly Provider[],
): Record<'before' | 'after', Record<string, AnyMessage>> {
  const removing = providers.filter((provider) => changedHeaders(provider).length > 0)
  // A caller must never get its own claims header back.
  const claims = providers.map(({ forward_payload_header: name }) => name?.toLowerCase())
  const headers = [...new Set(removing.flatMap(changedHeaders))].filter(
    (name) => HEADER_NAME.test(name) && !claims.includes(name),
  )
  if (headers.length === 0) return { before: {}, after: {} }
  const callers = callersWithToken(rules, removing)
  return { before: { save: saving(headers) }, after: { select: selecting(callers), restore: restoring(headers) } }
}
