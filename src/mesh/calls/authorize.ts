/**
 * Evaluates intentions: L4 for a connection, by the identity in the downstream service's certificate, and L7 for each
 * request when the intention has permissions.
 *
 * Evaluation fails closed. A permission that requires a JWT denies the requests that it matches, because the token
 * cannot be verified here. If a request can be interpreted in several ways, an allow must match every interpretation,
 * whereas a deny needs to match only one.
 *
 * Source: Consul's documentation of service-intentions (order of permissions, default when none matches).
 */
import { intentionPatternCovers } from '#base'
import type { HttpPermission, IntentionPermission } from '#codec'
import { pickHighestPrecedenceRule } from '../intentions/view.ts'
import { inCurrentTrustDomain, isL7Protocol, parseServiceSpiffeId } from '../names.ts'
import type { IntentionRule, PublicListener, SidecarConfig } from '../proxy-config/types.ts'
import {
  headerValues,
  inAnyHeaderCase,
  type MatchableRequest,
  matchesAllHeaderForms,
  matchesAnyHeaderForm,
  respelledHeaderValues,
} from './request-headers.ts'
import { buildPathMatchers, computePathInterpretations, type PathInterpretations } from './request-path.ts'
import { isPresenceOnly, matchesStringCondition, type StringMatchCondition } from './text-match.ts'

/**
 * The L4 decision for a downstream service, with the intention rule that matched. `rule` is undefined if the default
 * policy applied.
 */
export interface ConnectionDecision {
  readonly allowed: boolean
  /** Whether each request on the connection must be checked with `authorizeRequest()` (L7). */
  readonly byRequest: boolean
  readonly rule: IntentionRule | undefined
}

/** The part of a sidecar's proxy config that is needed to evaluate intentions. */
export interface AuthorizationConfig
  extends Pick<SidecarConfig, 'TrustDomain'>,
    Partial<Pick<SidecarConfig, 'IssuerPolicy'>> {
  readonly Public: Pick<PublicListener, 'Rules' | 'DefaultAllow' | 'Protocol'> &
    Partial<Pick<PublicListener, 'Normalization'>>
}

/**
 * Decides whether a downstream service with a verified certificate may connect.
 *
 * @param spiffeId - the URI SAN of the downstream service's certificate
 */
export function authorizeConnection(proxyConfig: AuthorizationConfig, spiffeId: string): ConnectionDecision {
  const caller = parseServiceSpiffeId(spiffeId)
  if (
    caller === undefined ||
    !inCurrentTrustDomain(proxyConfig, spiffeId).startsWith(`spiffe://${proxyConfig.TrustDomain}/ns/default/`)
  ) {
    return { allowed: false, byRequest: false, rule: undefined }
  }
  const { Rules, DefaultAllow, Protocol } = proxyConfig.Public
  const datacenter = caller.datacenter.toLowerCase()
  const rule = pickHighestPrecedenceRule(
    Rules.filter(
      ({ Source, SourceDatacenter }) =>
        intentionPatternCovers(Source, caller.service) && (SourceDatacenter === '' || SourceDatacenter === datacenter),
    ),
  )
  if (!rule) return { allowed: DefaultAllow, byRequest: false, rule }
  return { allowed: rule.Action === 'allow', byRequest: rule.Permissions.length > 0 && isL7Protocol(Protocol), rule }
}

/**
 * Decides whether a downstream service's request is allowed, independently of the decision made when the connection was
 * opened.
 */
export function authorizeRequest(
  proxyConfig: AuthorizationConfig,
  spiffeId: string,
  request: MatchableRequest,
): boolean {
  const { allowed, byRequest, rule } = authorizeConnection(proxyConfig, spiffeId)
  if (!byRequest || !rule) return allowed
  const readings = computePathInterpretations(request.target)
  if (!readings) return false
  const isNormalized = !proxyConfig.Public.Normalization?.InsecureDisablePathNormalization
  const paths = { ...readings, sent: request.target.split('?', 1), isNormalized }
  const decisive = rule.Permissions.find((permission) => permissionMatches(permission, request, paths))
  return decisive ? allowsWithoutJwt(decisive) : proxyConfig.Public.DefaultAllow
}

/** Whether the permission allows matching requests without requiring a JWT. */
const allowsWithoutJwt = ({ Action, JWT }: IntentionPermission): boolean => Action === 'allow' && JWT === null

type Paths = PathInterpretations & { readonly sent: readonly string[]; readonly isNormalized: boolean }

function permissionMatches(permission: IntentionPermission, request: MatchableRequest, paths: Paths): boolean {
  const { HTTP } = permission
  if (HTTP === null) return true
  const grants = allowsWithoutJwt(permission)
  const methods = HTTP.Methods ?? []
  // Frameworks such as Django read `delete` as DELETE, so a deny matches every spelling.
  const spelled = (method: string) => (grants ? method : method.toUpperCase())
  return (
    (methods.length === 0 || methods.map(spelled).includes(spelled(request.method))) &&
    pathMatches(HTTP, paths, grants) &&
    (HTTP.Header ?? []).every((header) => headerMatches(header, request, grants))
  )
}

/**
 * Whether the request path matches the permission. A regex that exceeds the matching budget never allows a request.
 * @param grants - whether a match allows the request
 */
function pathMatches(http: HttpPermission, paths: Paths, grants: boolean): boolean {
  const conditions = buildPathMatchers(http, grants)
  if (!conditions) return true
  const { literal, exact, generous, deniesDecoded, deniesDots } = conditions
  const match = (alternatives: readonly StringMatchCondition[], texts: readonly string[]) =>
    texts.map((text) => alternatives.some((condition) => matchesStringCondition(condition, text, !grants)))
  const results = [
    ...match(exact, paths.exact),
    ...match(generous, deniesDecoded ? [...paths.generous, ...paths.exact] : paths.generous),
    ...(grants ? [] : match(literal, paths.literal)),
    ...(paths.isNormalized && !deniesDots ? [] : match(literal, paths.sent)),
  ]
  return grants ? results.every(Boolean) : results.some(Boolean)
}

type HeaderPermission = NonNullable<HttpPermission['Header']>[number]

/**
 * Whether a header satisfies a permission's condition. A missing header matches an inverted condition, so that omitting
 * the header does not bypass a "deny unless" rule.
 */
function headerMatches(condition: HeaderPermission, request: MatchableRequest, grants: boolean): boolean {
  const { Name, Invert } = condition
  const [values, respelled] = [headerValues(request, Name), respelledHeaderValues(request, Name)]
  const denies = grants === Invert
  if (isPresenceOnly(condition)) return (values !== undefined || (denies && respelled.length > 0)) !== Invert
  const tested = denies ? inAnyHeaderCase(condition) : condition
  const matches = (value: string) => matchesStringCondition(tested, value, denies)
  const found = denies
    ? [...(values ? [values] : []), ...respelled.map((each) => [each])].some((each) =>
        matchesAnyHeaderForm(each, matches),
      )
    : values !== undefined && respelled.length === 0 && matchesAllHeaderForms(values, matches)
  return found !== Invert
}
