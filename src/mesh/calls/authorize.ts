/**
 * Evaluates intentions: L4 for a connection, by the identity in the caller's certificate, and L7 for each request when
 * the intention has permissions.
 *
 * Evaluation fails closed. A permission that requires a JWT denies the requests that it matches, because the token
 * cannot be verified here. If a request is ambiguous, an allow must match all of its interpretations, and a deny only
 * one.
 *
 * Source: Consul's documentation of service-intentions (order of permissions, default when none matches).
 */
import { foldCase } from '#base'
import type { HttpPermission, IntentionPermission } from '#codec'
import { decisive } from '../intentions/view.ts'
import { parseServiceSpiffeId, seesRequests } from '../names.ts'
import type { IntentionRule, PublicListener, SidecarRuleset } from '../rulesets/ruleset.ts'
import { type CallRequest, matchesEveryReading, matchesSomeReading, valuesOf } from './request-headers.ts'
import { type PathReadings, pathConditions, readPath } from './request-path.ts'
import { isAboutPresence, type TextCondition, textFits } from './text-match.ts'

/** The L4 decision for a caller and the matching rule. `rule` is undefined if the default policy applied. */
export interface ConnectionDecision {
  readonly allowed: boolean
  /** Whether each request on the connection must be checked with `authorizeRequest()` (L7). */
  readonly byRequest: boolean
  readonly rule: IntentionRule | undefined
}

/** The part of a sidecar's proxy config that is needed to evaluate intentions. */
export interface CallerRules extends Pick<SidecarRuleset, 'TrustDomain'> {
  readonly Public: Pick<PublicListener, 'Rules' | 'DefaultAllow' | 'Protocol'> &
    Partial<Pick<PublicListener, 'Normalization'>>
}

/**
 * Decides whether a caller with a verified certificate may connect.
 *
 * @param spiffeId - the URI SAN of the caller's certificate
 */
export function authorizeConnection(ruleset: CallerRules, spiffeId: string): ConnectionDecision {
  const caller = parseServiceSpiffeId(spiffeId)
  if (caller === undefined || !spiffeId.startsWith(`spiffe://${ruleset.TrustDomain}/ns/default/`)) {
    return { allowed: false, byRequest: false, rule: undefined }
  }
  const { Rules, DefaultAllow, Protocol } = ruleset.Public
  // Service names are case-insensitive in the catalog.
  const name = foldCase(caller.service)
  const datacenter = caller.datacenter.toLowerCase()
  const rule = decisive(
    Rules.filter(
      ({ Source, SourceDatacenter }) =>
        (Source === '*' || foldCase(Source) === name) && (SourceDatacenter === '' || SourceDatacenter === datacenter),
    ),
  )
  if (!rule) return { allowed: DefaultAllow, byRequest: false, rule }
  return { allowed: rule.Action === 'allow', byRequest: rule.Permissions.length > 0 && seesRequests(Protocol), rule }
}

/** Decides whether a caller's request is allowed, independently of the decision made when the connection was opened. */
export function authorizeRequest(ruleset: CallerRules, spiffeId: string, request: CallRequest): boolean {
  const { allowed, byRequest, rule } = authorizeConnection(ruleset, spiffeId)
  if (!byRequest || !rule) return allowed
  const readings = readPath(request.target)
  if (!readings) return false
  const isNormalized = !ruleset.Public.Normalization?.InsecureDisablePathNormalization
  const paths = { ...readings, sent: request.target.split('?', 1), isNormalized }
  const decisive = rule.Permissions.find((permission) => fits(permission, request, paths))
  return decisive ? allowsAlone(decisive) : ruleset.Public.DefaultAllow
}

/** Whether the permission is an allow that does not require a JWT. */
const allowsAlone = ({ Action, JWT }: IntentionPermission): boolean => Action === 'allow' && JWT === null

type Paths = PathReadings & { readonly sent: readonly string[]; readonly isNormalized: boolean }

function fits(permission: IntentionPermission, request: CallRequest, paths: Paths): boolean {
  const { HTTP } = permission
  if (HTTP === null) return true
  const grants = allowsAlone(permission)
  const methods = HTTP.Methods ?? []
  return (
    (methods.length === 0 || methods.includes(request.method)) &&
    pathFits(HTTP, paths, grants) &&
    (HTTP.Header ?? []).every((header) => headerFits(header, valuesOf(request, header.Name), grants))
  )
}

/**
 * @param grants - whether a match allows the request. A regex that exceeds the matching budget never allows a request.
 */
function pathFits(http: HttpPermission, paths: Paths, grants: boolean): boolean {
  const conditions = pathConditions(http, grants)
  if (!conditions) return true
  const { literal, exact, generous, deniesDecoded, deniesDots } = conditions
  const match = (condition: TextCondition, texts: readonly string[]) =>
    texts.map((text) => textFits(condition, text, !grants))
  const results = [
    ...match(exact, paths.exact),
    ...match(generous, deniesDecoded ? [...paths.generous, ...paths.exact] : paths.generous),
    ...(grants ? [] : match(literal, paths.literal)),
    ...(paths.isNormalized && !deniesDots ? [] : match(literal, paths.sent)),
  ]
  return grants ? results.every(Boolean) : results.some(Boolean)
}

type HeaderPermission = NonNullable<HttpPermission['Header']>[number]

/** A missing header matches an inverted condition, so that omitting the header does not bypass a "deny unless" rule. */
function headerFits(condition: HeaderPermission, values: readonly string[] | undefined, grants: boolean): boolean {
  const { Invert } = condition
  if (!values || isAboutPresence(condition)) return (values !== undefined) !== Invert
  const found =
    grants === Invert
      ? matchesSomeReading(values, (value) => textFits(condition, value, true))
      : matchesEveryReading(values, (value) => textFits(condition, value, false))
  return found !== Invert
}
