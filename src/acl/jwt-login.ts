/**
 * Login through the `jwt` auth method: verifies a token from an identity provider with the provider's public keys.
 *
 * The signature is verified first, then the issuer, audience and validity period. Only then are claims mapped. The
 * `jose` library does the cryptography.
 *
 * Source: docs/protocol/federation.md §11; RFC 7519; the public reference of the jwt auth method.
 */
import { compactVerify, decodeProtectedHeader } from 'jose'
import { errorMessageOf, type HanseError, SECOND_MS } from '#base'
import type { ACLLoginUser, JsonObject, JsonValue } from '#codec'
import type { LoginIdentity } from './bindings.ts'
import { aclError } from './errors.ts'
import { stringAtPath, tryParseJsonObject, valueAtPath } from './json-path.ts'
import type { JwtConfig, JwtTimeLeeways } from './jwt-config.ts'
import type { JwtKeyCache, VerificationKey } from './jwt-keys.ts'

/**
 * Verifies a JWT and returns its bearer's identity.
 *
 * @param method - the auth method's name, for error messages
 * @throws HanseError LOGIN_REFUSED if the token is invalid, LOGIN_UNAVAILABLE if keys cannot be fetched
 */
export async function jwtLogin(
  method: string,
  config: JwtConfig,
  bearerToken: string,
  keys: JwtKeyCache,
  wallMs: number,
): Promise<LoginIdentity> {
  return identityFromClaims(await verifyJwt(method, config, bearerToken, keys, wallMs), config)
}

/** Verifies a JWT and returns its claims. @throws HanseError LOGIN_REFUSED, LOGIN_UNAVAILABLE */
export async function verifyJwt(
  method: string,
  config: JwtConfig,
  bearerToken: string,
  keys: JwtKeyCache,
  wallMs: number,
): Promise<JsonObject> {
  const { claims, issuer } = await verifiedClaims(method, config, bearerToken, keys)
  // Check the issuer, because the tenants of one provider may share their signing keys (OpenID Connect Core §3.1.3.7).
  if (config.boundIssuer === '' && issuer !== undefined && claims['iss'] !== issuer) {
    throw refused(method, 'its issuer (iss) does not match the discovery document')
  }
  const problem = findJwtClaimsProblem(claims, config, wallMs)
  if (problem !== undefined) throw refused(method, problem)
  return claims
}

async function verifiedClaims(
  method: string,
  config: JwtConfig,
  bearerToken: string,
  source: JwtKeyCache,
): Promise<{ readonly claims: JsonObject; readonly issuer: string | undefined }> {
  const header = headerOf(bearerToken)
  if (header === undefined) throw refused(method, 'it is not a JWT')
  if (!config.algorithms.includes(header.algorithm)) {
    throw refused(method, `its signature algorithm "${header.algorithm}" is not one of ${config.algorithms.join(', ')}`)
  }
  const known = await fetched(method, () => source.keys())
  const withKnown = await verifyWith(known.keys, header, bearerToken)
  const newer = withKnown === undefined ? await fetched(method, () => source.newerKeys(known)) : undefined
  const verified = newer ? await verifyWith(newer.keys, header, bearerToken) : withKnown
  if (verified === undefined) throw refused(method, 'no known key successfully validated the token signature')
  const claims = tryParseJsonObject(verified)
  if (claims === undefined) throw refused(method, 'its payload is not a JSON object')
  return { claims, issuer: (newer ?? known).issuer }
}

interface Header {
  readonly algorithm: string
  readonly kid: string | undefined
}

function headerOf(bearerToken: string): Header | undefined {
  try {
    const { alg, kid } = decodeProtectedHeader(bearerToken)
    if (bearerToken.split('.').length !== 3) return undefined
    return { algorithm: typeof alg === 'string' ? alg : '', kid: typeof kid === 'string' ? kid : undefined }
  } catch {
    return undefined
  }
}

/** Returns the payload if one of the keys verifies the token. Keys with a different `kid` or algorithm are skipped. */
async function verifyWith(
  keys: readonly VerificationKey[],
  { algorithm, kid }: Header,
  bearerToken: string,
): Promise<string | undefined> {
  for (const candidate of keys) {
    if (candidate.kid !== undefined && kid !== undefined && candidate.kid !== kid) continue
    if (candidate.algorithm !== undefined && candidate.algorithm !== algorithm) continue
    try {
      const { payload } = await compactVerify(bearerToken, candidate.key, { algorithms: [algorithm] })
      return Buffer.from(payload).toString('utf8')
    } catch {
      // Try the next key. If no key verifies the signature, the JWT is rejected.
    }
  }
  return undefined
}

async function fetched<T>(method: string, fetch: () => Promise<T>): Promise<T> {
  try {
    return await fetch()
  } catch (thrown) {
    throw aclError('LOGIN_UNAVAILABLE', { method, reason: errorMessageOf(thrown) }, thrown)
  }
}

/** Validates the claims of a verified token. Returns the problem, or undefined if they are valid. */
export function findJwtClaimsProblem(
  claims: JsonObject,
  config: Pick<JwtConfig, 'boundIssuer' | 'boundAudiences' | 'leeways'>,
  wallMs: number,
): string | undefined {
  const { boundIssuer, boundAudiences, leeways } = config
  if (boundIssuer !== '' && claims['iss'] !== boundIssuer) return 'its issuer (iss) does not match Config.BoundIssuer'
  const audiences = listOf(claims['aud'] ?? null)
  // RFC 7519 §4.1.3: if a JWT has an `aud` claim, a recipient that the claim does not list must reject the JWT.
  if (boundAudiences.length === 0 && audiences.length > 0) {
    return 'it has an audience (aud), but the auth method has none: set Config.BoundAudiences'
  }
  if (boundAudiences.length > 0 && !audiences.some((audience) => boundAudiences.includes(audience))) {
    return 'its audience (aud) is not in Config.BoundAudiences'
  }
  return timesProblem(claims, leeways, wallMs)
}

function timesProblem(claims: JsonObject, leeways: JwtTimeLeeways, wallMs: number): string | undefined {
  const times: (number | undefined)[] = []
  for (const name of ['exp', 'nbf', 'iat']) {
    const value = claims[name] ?? null
    if (value !== null && typeof value !== 'number') return `its "${name}" claim is not a number`
    times.push(value === null ? undefined : value * SECOND_MS)
  }
  const [expires, begins, issued] = times
  if (expires === undefined && begins === undefined && issued === undefined) {
    return 'it has no time claim: one of exp, nbf and iat is required'
  }
  const notBefore = begins ?? issued ?? 0
  const end = expires ?? Math.max(begins ?? 0, issued ?? 0) + leeways.withoutExpirationMs
  const skew = leeways.skewMs
  if (wallMs - skew - (expires === undefined ? 0 : leeways.expirationMs) >= end) return 'it is expired (exp)'
  if (wallMs + skew + (begins === undefined ? 0 : leeways.notBeforeMs) < notBefore) return 'it is not valid yet (nbf)'
  if (issued !== undefined && wallMs + skew < issued) return 'it was issued in the future (iat)'
  return undefined
}

/** Maps claims to variables and lists as configured. A missing or non-scalar claim produces no variable. */
export function identityFromClaims(
  claims: JsonObject,
  config: Pick<JwtConfig, 'claims' | 'listClaims'>,
): LoginIdentity {
  const value: Record<string, string> = {}
  const variables = new Map<string, string>()
  for (const [claim, name] of config.claims) {
    const text = singleText(claimAt(claims, claim))
    if (text === undefined) continue
    value[name] = text
    variables.set(`value.${name}`, text)
  }
  const list: Record<string, readonly string[]> = {}
  for (const [claim, name] of config.listClaims) list[name] = listOf(claimAt(claims, claim) ?? null)
  const user = userFromClaims(claims)
  return { selectable: { value, list }, variables, ...(user && { user }) }
}

/** OpenID Connect Core §2 limits a subject to this length. */
const MAX_USER_CHARACTERS = 255

/** Returns the user that verified claims name. Many providers let users enter any email address, until it is verified. */
export function userFromClaims(claims: JsonObject): ACLLoginUser | undefined {
  const text = (claim: string) => stringAtPath(claims, [claim]).slice(0, MAX_USER_CHARACTERS).toWellFormed()
  const email = singleText(claims['email_verified']) === 'true' ? text('email') : ''
  return text('sub') === '' ? undefined : { Subject: text('sub'), Name: email || text('preferred_username') }
}

/** Looks up a claim by name (`sub`) or by JSON pointer (`/org/team`, RFC 6901). */
export function claimAt(claims: JsonObject, claim: string): JsonValue | undefined {
  if (!claim.startsWith('/')) return Object.hasOwn(claims, claim) ? claims[claim] : undefined
  const path = claim.slice(1).split('/')
  return valueAtPath(
    claims,
    path.map((part) => part.replaceAll('~1', '/').replaceAll('~0', '~')),
  )
}

function singleText(value: JsonValue | undefined): string | undefined {
  if (typeof value === 'string') return value
  return typeof value === 'number' || typeof value === 'bigint' || typeof value === 'boolean'
    ? String(value)
    : undefined
}

function listOf(value: JsonValue): readonly string[] {
  return (Array.isArray(value) ? value : [value]).flatMap((item) => singleText(item ?? undefined) ?? [])
}

function refused(method: string, reason: string): HanseError {
  return aclError('LOGIN_REFUSED', { method, reason })
}
