/**
 * Test fixture: evaluates Envoy RBAC rules as Envoy's documentation specifies. Supports only the conditions that
 * intentions are compiled to.
 */
import { proxyRegexMatches } from '#codec'
import type { Message } from '../../messages.ts'

type Rules = Message<'envoy.config.rbac.v3.RBAC'>
type Principal = Message<'envoy.config.rbac.v3.Principal'>
type Permission = Message<'envoy.config.rbac.v3.Permission'>
type Text = Message<'envoy.type.matcher.v3.StringMatcher'>

/** A request, or a connection for which only the caller is known. */
export interface RbacRequest {
  /** The URI in the caller's certificate. */
  readonly caller: string
  readonly path?: string
  readonly method?: string
  /** Dynamic metadata from earlier filters, such as JWT payloads, by filter name. */
  readonly metadata?: Readonly<Record<string, unknown>>
}

/** Whether the rules allow a request or connection. */
export function passes({ action = 'ALLOW', policies = {} }: Rules, request: RbacRequest): boolean {
  const isMatched = Object.values(policies).some(
    ({ permissions = [], principals = [] }) =>
      permissions.some((each) => permits(each, request)) && principals.some((each) => isCaller(each, request)),
  )
  return isMatched === (action === 'ALLOW')
}

function isCaller(principal: Principal, request: RbacRequest): boolean {
  const { any, and_ids: all, or_ids: some, not_id: not, authenticated, metadata } = principal
  if (any) return true
  if (all) return (all.ids ?? []).every((each) => isCaller(each, request))
  if (some) return (some.ids ?? []).some((each) => isCaller(each, request))
  if (not) return !isCaller(not, request)
  if (metadata) return isFound(metadata, request)
  if (authenticated?.principal_name) return matchesString(authenticated.principal_name, request.caller)
  throw new Error(`unsupported principal: ${JSON.stringify(principal)}`)
}

function permits(permission: Permission, request: RbacRequest): boolean {
  const {
    any,
    and_rules: all,
    or_rules: some,
    not_rule: not,
    url_path: url,
    header,
    metadata,
    sourced_metadata: sourced,
  } = permission
  if (any) return true
  if (all) return (all.rules ?? []).every((each) => permits(each, request))
  if (some) return (some.rules ?? []).some((each) => permits(each, request))
  if (not) return !permits(not, request)
  if (metadata) return isFound(metadata, request)
  if (sourced?.metadata_matcher) return isFound(sourced.metadata_matcher, request)
  if (url?.path) return request.path !== undefined && matchesString(url.path, request.path)
  if (header?.name === ':method' && header.string_match) return matchesString(header.string_match, request.method ?? '')
  throw new Error(`unsupported permission: ${JSON.stringify(permission)}`)
}

/** Whether a string matches a StringMatcher. */
export function matchesString({ exact, prefix, safe_regex: pattern, ignore_case }: Text, text: string): boolean {
  const folded = (either: string) => (ignore_case ? either.toLowerCase() : either)
  if (exact !== undefined) return folded(text) === folded(exact)
  if (prefix !== undefined) return folded(text).startsWith(folded(prefix))
  // V8 loses the flag of a group such as `(?i:…)` once a process has compiled so many patterns that it stops optimizing.
  return pattern?.regex !== undefined && proxyRegexMatches(pattern.regex, text)
}

function isFound(
  { filter = '', path = [], value }: Message<'envoy.type.matcher.v3.MetadataMatcher'>,
  { metadata = {} }: RbacRequest,
): boolean {
  let found: unknown = metadata[filter]
  for (const { key = '' } of path)
    found = typeof found === 'object' && found !== null ? Reflect.get(found, key) : undefined
  if (value?.present_match) return found !== undefined
  return typeof found === 'string' && matchesString(value?.string_match ?? {}, found)
}
