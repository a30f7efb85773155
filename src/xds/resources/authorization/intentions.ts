/**
 * Compiles intentions to Envoy RBAC filters (L4 and L7).
 *
 * An RBAC filter has one action for all of its policies, so the policies list only the exceptions to the default: the
 * source services to deny under default allow, and those to allow under default deny. Each intention excludes the
 * sources that a more specific intention covers, and each permission excludes the requests that an earlier permission
 * matches (first-match.ts).
 */
import {
  escapeRegex,
  foldCase,
  intentionPatternCovers,
  intentionWildcardRank,
  isWildcardName,
  matchingIntentionPatterns,
} from '#base'
import type { IntentionPermission, JwtProvider, JwtRequirement } from '#codec'
import { countConditions, type IntentionRule, isL7Protocol, type PublicListener } from '#mesh'
import { type Message, packAny } from '../../messages.ts'
import type { Filter, HttpFilter } from '../kinds.ts'
import { firstMatchAlternatives, type MatchStep } from './first-match.ts'
import { jwtConditionsByProvider } from './json-web-tokens.ts'
import {
  allOfPermissions,
  MALFORMED_PATH_MATCHER,
  type RbacPermission,
  toRbacPermission,
} from './request-conditions.ts'
import { hasHttpConditions } from './request-reader.ts'

type Principal = Message<'envoy.config.rbac.v3.Principal'>
type Rules = Message<'envoy.config.rbac.v3.RBAC'>

/** The inputs for a service's RBAC rules. */
export type RbacInputs = Pick<PublicListener, 'Rules' | 'DefaultAllow' | 'Protocol' | 'JwtProviders'> &
  Partial<Pick<PublicListener, 'Normalization'>>

/**
 * How an RBAC filter handles source services whose intention has L7 permissions:
 * - `judged here`: this filter evaluates each request.
 * - `judged later`: a later filter evaluates each request.
 * - `not seen`: the listener is L4, so the connection is denied.
 */
type L7Handling = 'judged here' | 'judged later' | 'not seen'

/** The statistics prefix of the network filter that enforces intentions. */
export const NETWORK_RBAC_STAT_PREFIX = 'connect_authz'

/**
 * Builds the network (L4) RBAC filter.
 *
 * @param hasL7Filter - whether an HTTP RBAC filter evaluates each request afterwards
 */
export const networkRbacFilter = (listener: RbacInputs, hasL7Filter = false): Filter => ({
  name: 'envoy.filters.network.rbac',
  typed_config: packAny('envoy.extensions.filters.network.rbac.v3.RBAC', {
    rules: accessRules(listener, hasL7Filter ? 'judged later' : 'not seen'),
    stat_prefix: NETWORK_RBAC_STAT_PREFIX,
  }),
})

/** Builds the HTTP (L7) RBAC filter. */
export const httpRbacFilter = (listener: RbacInputs): HttpFilter => ({
  name: 'envoy.filters.http.rbac',
  typed_config: packAny('envoy.extensions.filters.http.rbac.v3.RBAC', {
    rules: accessRules(listener, isL7Protocol(listener.Protocol) ? 'judged here' : 'not seen'),
  }),
})

function accessRules(access: RbacInputs, requests: L7Handling): Rules {
  const { Rules: rules, DefaultAllow, JwtProviders } = access
  const whole: Principal[] = []
  const policies: Record<string, Message<'envoy.config.rbac.v3.Policy'>> = {}
  for (const { index, rule, callers } of requests === 'judged here'
    ? withSharedPermissions(callersOf(rules))
    : callersOf(rules)) {
    if (rule.Permissions.length === 0) {
      if (rule.Action === (DefaultAllow ? 'deny' : 'allow')) whole.push(callers)
    } else if (requests !== 'judged here') {
      if (DefaultAllow === (requests === 'not seen')) whole.push(callers)
    } else if (isJwtOnly(rule.Permissions)) {
      const token = tokenPrincipal(rule, rule.Permissions[0]!, JwtProviders)
      whole.push({ and_ids: { ids: [callers, DefaultAllow ? { not_id: token } : token] } })
    } else {
      const permissions = permissionsOf(rule, access)
      if (permissions.length > 0) policies[`consul-intentions-layer7-${index}`] = { permissions, principals: [callers] }
    }
  }
  if (whole.length > 0) policies['consul-intentions-layer4'] = { permissions: [{ any: true }], principals: whole }
  return {
    ...(DefaultAllow ? { action: 'DENY' as const } : {}),
    ...(Object.keys(policies).length === 0 ? {} : { policies }),
  }
}

/** Whether the permissions allow every request that has a valid JWT. */
const isJwtOnly = (permissions: readonly IntentionPermission[]): boolean =>
  permissions.length === 1 && permissions.every(({ Action, HTTP, JWT }) => Action === 'allow' && HTTP === null && JWT)

const identity = ({ Principal: regex, Source }: IntentionRule): Principal => ({
  authenticated: {
    principal_name: {
      safe_regex: {
        regex: isWildcardName(Source) ? regex : regex.replace(/\/svc\/[^/]*$/, () => `/svc/${anySpelling(Source)}$`),
      },
    },
  },
})

/** Returns a case-insensitive regex for a service name in a URI, because service names are case-insensitive. */
export function anySpelling(name: string): string {
  const quoted = (text: string) => escapeRegex(encodeURIComponent(text))
  if (/^[!-~]*$/.test(name)) return `(?i:${quoted(name)})`
  const letters = [...name].map((letter) => {
    const sigmas = foldCase(letter) === foldCase('\u03c3') ? ['\u03c3', '\u03c2'] : []
    return [...new Set([letter, letter.toLowerCase(), letter.toUpperCase(), ...sigmas])].map(quoted)
  })
  return letters.map((spellings) => (spellings.length === 1 ? spellings[0] : `(?:${spellings.join('|')})`)).join('')
}

/** Tie-break for rules of equal precedence: the most restrictive action wins. */
const RANK: Readonly<Record<string, number>> = { deny: 0, '': 1, allow: 2 }
const isGeneral = ({ SourceDatacenter }: IntentionRule): number => Number(SourceDatacenter === '')
const isBefore = (a: IntentionRule, b: IntentionRule): boolean =>
  (b.Precedence - a.Precedence ||
    intentionWildcardRank(a.Source) - intentionWildcardRank(b.Source) ||
    isGeneral(a) - isGeneral(b) ||
    (RANK[a.Action] ?? 0) - (RANK[b.Action] ?? 0)) < 0

/** Whether `rule` matches every source service that `other` matches. */
const includes = (rule: IntentionRule, other: IntentionRule): boolean =>
  intentionPatternCovers(rule.Source, other.Source) &&
  (rule.SourceDatacenter === '' || rule.SourceDatacenter === other.SourceDatacenter)

/** A rule, its position, and the source services for which it decides. */
interface DecidingRule {
  readonly index: number
  readonly rule: IntentionRule
  readonly callers: Principal
}

/**
 * Returns each rule with the RBAC principal for the source services that it matches, excluding those that a
 * higher-precedence rule matches. Omits the rules for which none remain.
 */
function callersOf(rules: readonly IntentionRule[]): DecidingRule[] {
  const all = rules.map((rule, index) => ({
    rule,
    index,
    principal: identity(rule),
    patterns: matchingIntentionPatterns(rule.Source),
  }))
  const bySource = Map.groupBy(all, ({ patterns }) => patterns[0])
  const byWildcard = Map.groupBy(
    all.flatMap((covered) => covered.patterns.slice(1).map((wildcard) => ({ wildcard, covered }))),
    ({ wildcard }) => wildcard,
  )
  return all.flatMap(({ rule, index, principal, patterns }) => {
    const wider = patterns.flatMap((pattern) => bySource.get(pattern) ?? [])
    const narrower = byWildcard.get(patterns[0]!)?.map(({ covered }) => covered) ?? []
    const before = [...wider, ...narrower]
      .filter((other) => sharesDatacenter(other.rule, rule) && isBefore(other.rule, rule))
      .sort((a, b) => a.index - b.index)
    if (before.some((other) => includes(other.rule, rule))) return []
    return { index, rule, callers: allIds([principal, ...before.map((other) => ({ not_id: other.principal }))]) }
  })
}

const sharesDatacenter = (a: IntentionRule, b: IntentionRule): boolean =>
  a.SourceDatacenter === '' || b.SourceDatacenter === '' || a.SourceDatacenter === b.SourceDatacenter

/** Up to this many repeated conditions, each source has its own policy, as in Consul. A change of form drains chains. */
const MAX_REPEATED_CONDITIONS = 2_048

/** Merges the rules that have the same permissions, if repeating those for each source would cost too much. */
function withSharedPermissions(deciding: readonly DecidingRule[]): readonly DecidingRule[] {
  const groups = [
    ...Map.groupBy(deciding, ({ rule }) => (rule.Permissions.length > 0 ? rule.Permissions : rule)).values(),
  ]
  const repeated = groups.reduce(
    (sum, [first, ...others]) => sum + others.length * countConditions(first!.rule.Permissions, first!.rule.JWT),
    0,
  )
  if (repeated <= MAX_REPEATED_CONDITIONS) return deciding
  return groups.map((group) => ({ ...group[0]!, callers: anyId(group.map(({ callers }) => callers)) }))
}

/** Returns the RBAC permissions for the requests whose result (allow or deny) differs from the default policy. */
function permissionsOf(
  rule: IntentionRule,
  { DefaultAllow, JwtProviders, Normalization }: RbacInputs,
): RbacPermission[] {
  const isNormalized = !Normalization?.InsecureDisablePathNormalization
  const steps = rule.Permissions.map((permission): MatchStep => {
    const matching = (grants: boolean) => toRbacPermission(permission.HTTP, grants, isNormalized)
    const isAllow = permission.Action === 'allow'
    const tokens = isAllow ? requirementsOf(rule, permission).map((each) => tokenPermission(each, JwtProviders)) : []
    if (tokens.length === 0)
      return isAllow === DefaultAllow ? { excludes: matching(isAllow) } : { lists: [matching(isAllow)] }
    // For a request without a valid JWT, the permission acts as a deny. Like any deny, the permission then matches an
    // ambiguous request if at least one interpretation of the request matches.
    // With the JWT, it is an ordinary allow, so that a later permission can admit `/a/` after one for `/a`.
    const denied = [matching(false), { not_rule: allOfPermissions(tokens) }]
    return DefaultAllow
      ? { lists: denied, excludes: matching(true) }
      : { lists: [matching(true)], requires: tokens, excludes: allOfPermissions(denied) }
  })
  const listed = firstMatchAlternatives(steps)
  if (!hasHttpConditions(rule)) return listed
  return DefaultAllow
    ? [...listed, MALFORMED_PATH_MATCHER]
    : listed.map((each) => allOfPermissions([each, { not_rule: MALFORMED_PATH_MATCHER }]))
}

/** Returns the JWT requirements of a permission, all of which must be met. */
function requirementsOf({ JWT: ofAll }: IntentionRule, { JWT: own }: IntentionPermission): readonly JwtRequirement[] {
  const isSame = JSON.stringify(ofAll) === JSON.stringify(own)
  return [ofAll, isSame ? null : own].filter((each) => each !== null)
}

const NOTHING = { not_rule: { any: true } } satisfies RbacPermission
const NOBODY = { not_id: { any: true } } satisfies Principal

const allIds = (ids: readonly Principal[]): Principal => (ids.length === 1 ? ids[0]! : { and_ids: { ids } })
const anyId = (ids: readonly Principal[]): Principal => (ids.length === 1 ? ids[0]! : { or_ids: { ids } })

function tokenPermission(requirement: JwtRequirement, providers: readonly JwtProvider[]): RbacPermission {
  const rules = jwtConditionsByProvider(requirement, providers).map((all) =>
    allOfPermissions(all.map((metadata) => ({ metadata }))),
  )
  return rules.length === 0 ? NOTHING : rules.length === 1 ? rules[0]! : { or_rules: { rules } }
}

function tokenPrincipal(
  rule: IntentionRule,
  permission: IntentionPermission,
  providers: readonly JwtProvider[],
): Principal {
  return allIds(
    requirementsOf(rule, permission).map((requirement) => {
      const ids = jwtConditionsByProvider(requirement, providers).map((all) =>
        allIds(all.map((metadata) => ({ metadata }))),
      )
      return ids.length === 0 ? NOBODY : anyId(ids)
    }),
  )
}
