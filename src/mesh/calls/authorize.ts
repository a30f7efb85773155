/**
 * Who may call a service: whole connections by the identity in their certificate, and single requests where an intention
 * has permissions.
 *
 * What cannot be checked allows nothing: a permission that needs a token (JWT) denies the requests that it fits. The
 * same holds for what may be read in more than one way: a permission that allows has to fit every reading of a request,
 * one that denies only one of them.
 *
 * Source: Consul's documentation of service-intentions (order of permissions, default where none fits).
 */
import { foldCase } from '#base'
import type { HttpPermission, IntentionPermission } from '#codec'
import { decisive } from '../intentions/view.ts'
import { parseServiceSpiffeId, seesRequests } from '../names.ts'
import type { IntentionRule, PublicListener, SidecarRuleset } from '../rulesets/ruleset.ts'
import { type CallRequest, matchesEveryReading, matchesSomeReading, valuesOf } from './request-headers.ts'
import { type PathReadings, pathConditions, readPath } from './request-path.ts'
import { isAboutPresence, type TextCondition, textFits } from './text-match.ts'

/** The decision about a caller, with the rule that made it; without a rule it was the default. */
export interface ConnectionDecision {
  readonly allowed: boolean
  /** Whether `authorizeRequest()` has to decide about each request on the connection. */
  readonly byRequest: boolean
  readonly rule: IntentionRule | undefined
}

/** What a sidecar decides by: the part of its ruleset that is about callers. */
export interface CallerRules extends Pick<SidecarRuleset, 'TrustDomain'> {
  readonly Public: Pick<PublicListener, 'Rules' | 'DefaultAllow' | 'Protocol'> &
    Partial<Pick<PublicListener, 'Normalization'>>
}

/**
 * Whether a caller with a verified certificate may connect.
 *
 * @param spiffeId - the URI of the caller's certificate
 */
export function authorizeConnection(ruleset: CallerRules, spiffeId: string): ConnectionDecision {
  const caller = parseServiceSpiffeId(spiffeId)
  if (caller === undefined || !spiffeId.startsWith(`spiffe://${ruleset.TrustDomain}/ns/default/`)) {
    return { allowed: false, byRequest: false, rule: undefined }
  }
  const { Rules, DefaultAllow, Protocol } = ruleset.Public
  // Names that differ in case only are one service to the catalog.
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

/** Whether a request of a caller may pass, whatever its connection was allowed for. */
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

/** Whether a permission allows what it fits, without a token. */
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

/** @param grants - whether a match lets the request in. A pattern that is too costly to match never does. */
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

/** An absent header matches an inverted condition, so that leaving it out does not pass "deny unless". */
function headerFits(condition: HeaderPermission, values: readonly string[] | undefined, grants: boolean): boolean {
  const { Invert } = condition
  if (!values || isAboutPresence(condition)) return (values !== undefined) !== Invert
  const found =
    grants === Invert
      ? matchesSomeReading(values, (value) => textFits(condition, value, true))
      : matchesEveryReading(values, (value) => textFits(condition, value, false))
  return found !== Invert
}
