/**
 * Intentions → Envoy's role-based access control.
 *
 * Envoy has one action for all of its policies, so they list only what differs from the default: whom to deny where calls are
 * allowed, whom to allow where they are denied. An intention loses those callers that a more specific one is about, and a
 * permission those requests that an earlier one fits.
 */
import { foldCase } from '#base'
import type { IntentionPermission, JwtProvider, JwtRequirement } from '#codec'
import { type IntentionRule, type PublicListener, seesRequests } from '#mesh'
import { type Message, typed } from '../messages.ts'
import { tokenConditions } from './json-web-tokens.ts'
import type { Filter, HttpFilter } from './kinds.ts'
import { allRules, INVALID_REQUEST, type Permission, requestsOf } from './request-conditions.ts'
import { readsRequests } from './request-reader.ts'

type Principal = Message<'envoy.config.rbac.v3.Principal'>
type Rules = Message<'envoy.config.rbac.v3.RBAC'>

/** Who may call, and what is asked for. */
export type Access = Pick<PublicListener, 'Rules' | 'DefaultAllow' | 'Protocol' | 'JwtProviders'> &
  Partial<Pick<PublicListener, 'Normalization'>>

/**
 * What happens to callers of whom only some requests are allowed: each request is judged, here or by a later filter; or nobody
 * looks at requests, and what is allowed for some of them is allowed for none.
 */
type Requests = 'judged here' | 'judged later' | 'not seen'

/**
 * Decides about whole connections.
 *
 * @param areJudged - whether each request is looked at after this
 */
export const networkAccess = (listener: Access, areJudged = false): Filter => ({
  name: 'envoy.filters.network.rbac',
  typed_config: typed('envoy.extensions.filters.network.rbac.v3.RBAC', {
    rules: accessRules(listener, areJudged ? 'judged later' : 'not seen'),
    stat_prefix: 'connect_authz',
  }),
})

/** Decides about each request. */
export const requestAccess = (listener: Access): HttpFilter => ({
  name: 'envoy.filters.http.rbac',
  typed_config: typed('envoy.extensions.filters.http.rbac.v3.RBAC', {
    rules: accessRules(listener, seesRequests(listener.Protocol) ? 'judged here' : 'not seen'),
  }),
})

function accessRules(access: Access, requests: Requests): Rules {
  const { Rules: rules, DefaultAllow, JwtProviders } = access
  const whole: Principal[] = []
  const policies: Record<string, Message<'envoy.config.rbac.v3.Policy'>> = {}
  for (const [index, rule] of rules.entries()) {
    const callers = callersOf(rule, rules)
    if (!callers) continue
    if (rule.Permissions.length === 0) {
      if (rule.Action === (DefaultAllow ? 'deny' : 'allow')) whole.push(callers)
    } else if (requests !== 'judged here') {
      if (DefaultAllow === (requests === 'not seen')) whole.push(callers)
    } else if (isAboutAll(rule.Permissions)) {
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

/** Whether all requests are allowed that have a token. */
const isAboutAll = (permissions: readonly IntentionPermission[]): boolean =>
  permissions.length === 1 && permissions.every(({ Action, HTTP, JWT }) => Action === 'allow' && HTTP === null && JWT)

const identity = ({ Principal: regex, Source }: IntentionRule): Principal => ({
  authenticated: {
    principal_name: {
      safe_regex: {
        regex: Source === '*' ? regex : regex.replace(/\/svc\/[^/]*$/, () => `/svc/${anySpelling(Source)}$`),
      },
    },
  },
})

/** A service's name in a URI, as a regular expression: names that differ in case only are one service. */
function anySpelling(name: string): string {
  const quoted = (text: string) => encodeURIComponent(text).replace(/[.*+?^${}()|[\]\\]/g, '\\$&')
  if (/^[!-~]*$/.test(name)) return `(?i:${quoted(name)})`
  const letters = [...name].map((letter) => {
    const sigmas = foldCase(letter) === foldCase('\u03c3') ? ['\u03c3', '\u03c2'] : []
    return [...new Set([letter, letter.toLowerCase(), letter.toUpperCase(), ...sigmas])].map(quoted)
  })
  return letters.map((spellings) => (spellings.length === 1 ? spellings[0] : `(?:${spellings.join('|')})`)).join('')
}

/** Which of two rules about the same caller decides. */
const RANK: Readonly<Record<string, number>> = { deny: 0, '': 1, allow: 2 }
const isGeneral = ({ SourceDatacenter }: IntentionRule): number => Number(SourceDatacenter === '')
const isBefore = (a: IntentionRule, b: IntentionRule): boolean =>
  (b.Precedence - a.Precedence || isGeneral(a) - isGeneral(b) || (RANK[a.Action] ?? 0) - (RANK[b.Action] ?? 0)) < 0

const isSameSource = (a: IntentionRule, b: IntentionRule): boolean => foldCase(a.Source) === foldCase(b.Source)

/** Whether a rule is about all callers that another one is about. */
const includes = (rule: IntentionRule, other: IntentionRule): boolean =>
  (rule.Source === '*' || isSameSource(rule, other)) &&
  (rule.SourceDatacenter === '' || rule.SourceDatacenter === other.SourceDatacenter)

/** Whether there are callers that both rules are about. */
const meet = (a: IntentionRule, b: IntentionRule): boolean =>
  (a.Source === '*' || b.Source === '*' || isSameSource(a, b)) &&
  (a.SourceDatacenter === '' || b.SourceDatacenter === '' || a.SourceDatacenter === b.SourceDatacenter)

/** The callers that a rule decides about: those that no rule before it is about. Undefined where there are none. */
function callersOf(rule: IntentionRule, rules: readonly IntentionRule[]): Principal | undefined {
  const before = rules.filter((other) => isBefore(other, rule) && meet(other, rule))
  if (before.some((other) => includes(other, rule))) return undefined
  if (before.length === 0) return identity(rule)
  return { and_ids: { ids: [identity(rule), ...before.map((each) => ({ not_id: identity(each) }))] } }
}

/**
 * The requests whose result is not the default. A permission decides about a request unless an earlier one does; only earlier ones
 * that can decide otherwise have to be excluded.
 */
function permissionsOf(rule: IntentionRule, { DefaultAllow, JwtProviders, Normalization }: Access): Permission[] {
  const isNormalized = !Normalization?.InsecureDisablePathNormalization
  const listed: Permission[] = []
  const excluded: Permission[] = []
  for (const permission of rule.Permissions) {
    const matching = (grants: boolean) => requestsOf(permission.HTTP, grants, isNormalized)
    const isAllow = permission.Action === 'allow'
    const tokens = isAllow ? requirementsOf(rule, permission).map((each) => tokenPermission(each, JwtProviders)) : []
    if (tokens.length > 0) {
      // Without the token the permission is a deny, so it covers a request of which only one reading matches.
      const covered = matching(false)
      const granted = [matching(true), ...tokens]
      listed.push(
        allRules(
          DefaultAllow
            ? [covered, ...excluded, { not_rule: allRules(granted) }]
            : [matching(true), ...excluded, ...tokens],
        ),
      )
      excluded.unshift({ not_rule: covered })
    } else if (isAllow === DefaultAllow) excluded.unshift({ not_rule: matching(isAllow) })
    else listed.push(allRules([matching(isAllow), ...excluded]))
  }
  if (!readsRequests(rule)) return listed
  return DefaultAllow
    ? [...listed, INVALID_REQUEST]
    : listed.map((each) => allRules([each, { not_rule: INVALID_REQUEST }]))
}

/** The tokens that a permission needs, each of them. */
function requirementsOf({ JWT: ofAll }: IntentionRule, { JWT: own }: IntentionPermission): readonly JwtRequirement[] {
  const isSame = JSON.stringify(ofAll) === JSON.stringify(own)
  return [ofAll, isSame ? null : own].filter((each) => each !== null)
}

const NOTHING = { not_rule: { any: true } } satisfies Permission
const NOBODY = { not_id: { any: true } } satisfies Principal

const allIds = (ids: readonly Principal[]): Principal => (ids.length === 1 ? ids[0]! : { and_ids: { ids } })

function tokenPermission(requirement: JwtRequirement, providers: readonly JwtProvider[]): Permission {
  const rules = tokenConditions(requirement, providers).map((all) => allRules(all.map((metadata) => ({ metadata }))))
  return rules.length === 0 ? NOTHING : rules.length === 1 ? rules[0]! : { or_rules: { rules } }
}

function tokenPrincipal(
  rule: IntentionRule,
  permission: IntentionPermission,
  providers: readonly JwtProvider[],
): Principal {
  return allIds(
    requirementsOf(rule, permission).map((requirement) => {
      const ids = tokenConditions(requirement, providers).map((all) => allIds(all.map((metadata) => ({ metadata }))))
      return ids.length === 0 ? NOBODY : ids.length === 1 ? ids[0]! : { or_ids: { ids } }
    }),
  )
}
