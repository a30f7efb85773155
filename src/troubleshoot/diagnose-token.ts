/**
 * Diagnoses a call that an intention allows only with a JWT: which token it needs, and whether the destination's
 * proxies have reported that they lack the keys to verify one.
 */
import { isDeepStrictEqual } from 'node:util'
import type { JwtClaim, JwtRequirement } from '#codec'
import { type AuthorizationConfig, authorizeRequest, type MatchableRequest } from '#mesh'
import type { TargetFacts } from './facts.ts'
import { brokenHop, type HopDiagnosis, observed, shellQuote, unknownHop } from './hop.ts'

/** An older report says little about the present, because Envoy fetches missing keys every few seconds. */
const RECENT_MS = 30_000

/** Returns the requirements that a denied request must meet to be allowed; none if no token would help. */
export function findTokenRequirements(
  config: AuthorizationConfig,
  spiffeId: string,
  request: MatchableRequest,
): readonly JwtRequirement[] {
  const { Public } = config
  for (const rule of Public.Rules) {
    for (const permission of rule.Permissions) {
      if (permission.JWT === null) continue
      const Permissions = rule.Permissions.map((each) =>
        isDeepStrictEqual(each.JWT, permission.JWT) ? { ...each, JWT: null } : each,
      )
      const waived = { ...rule, Permissions }
      const Rules = Public.Rules.map((each) => (each === rule ? waived : each))
      if (authorizeRequest({ ...config, Public: { ...Public, Rules } }, spiffeId, request))
        return [rule.JWT ?? [], permission.JWT].flat()
    }
  }
  return []
}

const describeClaim = ({ Path, Value, Match }: JwtClaim): string =>
  `${Path?.join('.')} ${Match === 'contains' ? 'contains' : 'is the string'} ${JSON.stringify(Value)}`

const describeRequirement = ({ Providers }: JwtRequirement): string =>
  (Providers ?? [])
    .flatMap((provider) => {
      if (!provider) return []
      const claims = (provider.VerifyClaims ?? []).flatMap((claim) => (claim ? describeClaim(claim) : []))
      return `a JWT from "${provider.Name}"${claims.length > 0 ? ` in which ${claims.join(' and ')}` : ''}`
    })
    .join(', or ') || 'a JWT, but names no provider'

/** Returns undefined unless a proxy of the service has lacked keys recently. */
export function diagnoseMissingKeys(
  hop: Parameters<typeof brokenHop>[0],
  service: string,
  lackedKeysAt: string | undefined,
  nowMs: number,
  Command: string,
): HopDiagnosis | undefined {
  if (lackedKeysAt !== undefined && nowMs - Date.parse(lackedKeysAt) < RECENT_MS) {
    const text = `a proxy of ${service} denies requests with a JWT, because it cannot fetch the provider's keys`
    const Hint = "check the provider's Remote.URI and trusted CA, and that the proxy can resolve and reach that host"
    return observed(brokenHop(hop, text, { Hint, Command }))
  }
  return undefined
}

/** @param allowance - such as `the intention from "web" to "api" allows GET /` */
export function diagnoseToken(
  allowance: string,
  requirements: readonly JwtRequirement[],
  { target, lackedKeysAt }: TargetFacts,
  nowMs: number,
): HopDiagnosis {
  const provider = requirements[0]?.Providers?.[0]?.Name ?? ''
  const Command = `hanse config read -kind jwt-provider -name ${shellQuote(provider)}`
  const keyless = diagnoseMissingKeys('intention', target.Service, lackedKeysAt, nowMs, Command)
  if (keyless) return keyless
  const needed = [...new Set(requirements.map(describeRequirement))].join(', and with ')
  const Hint =
    'status 401 means a missing, expired or invalid token, and 403 one without these claims. A list, boolean or scope needs Match = "contains"'
  return unknownHop('intention', `${allowance} only with ${needed}`, { Hint, Command })
}
