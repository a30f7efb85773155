/**
 * Token assertions: signed, short-lived credentials that stand in for a global token's secret. A server sends an
 * assertion when it forwards a request to a datacenter that joined the federation by invitation.
 *
 * An assertion is `hanse-assertion-1.<lookup hash>.<datacenter>.<expiry>.<signature>`. It authorizes requests in that
 * one datacenter until it expires, so the receiving datacenter cannot use it anywhere else.
 */
import { foldCase, HOUR_MS, MINUTE_MS, tokenLookupHash } from '#base'
import { signWithToken, type VerifiableToken, verifyTokenSignature } from './token-keys.ts'

const PREFIX = 'hanse-assertion-1.'
const ASSERTION = /^hanse-assertion-1\.([\w-]{43})\.([\w-]{1,64})\.([1-9]\d{0,11})\.([\w-]{86})$/
/**
 * An assertion's minimum lifetime, long enough to cover a blocking query and the clock skew between two datacenters.
 */
const LIFETIME_MS = HOUR_MS
/**
 * Expiry times are rounded up to this interval, so that identical requests carry identical assertions and can be
 * coalesced into one RPC.
 */
const ROUNDING_MS = 10 * MINUTE_MS

export interface TokenAssertion {
  readonly lookupHash: string
  /** The datacenter in which the assertion is valid, in lower case. */
  readonly datacenter: string
  readonly expiresWallMs: number
  readonly signature: string
}

function claimsOf({ lookupHash, datacenter, expiresWallMs }: Omit<TokenAssertion, 'signature'>): string {
  return `${lookupHash}.${datacenter}.${expiresWallMs / 1000}`
}

/** Returns the expiry time of an assertion that is made at `wallMs`. */
export function tokenAssertionExpiry(wallMs: number): number {
  return Math.ceil((wallMs + LIFETIME_MS) / ROUNDING_MS) * ROUNDING_MS
}

/**
 * Creates a signed assertion that stands in for the token's secret in one datacenter. The same arguments give the same
 * assertion.
 */
export function createTokenAssertion(secret: string, datacenter: string, wallMs: number): string {
  const lookupHash = tokenLookupHash(secret)
  const claims = claimsOf({ lookupHash, datacenter: foldCase(datacenter), expiresWallMs: tokenAssertionExpiry(wallMs) })
  return `${PREFIX}${claims}.${signWithToken(secret, 'assertion', Buffer.from(claims))}`
}

/** Parses an assertion without verifying it. @returns undefined if `token` is not an assertion */
export function parseTokenAssertion(token: string): TokenAssertion | undefined {
  const match = token.startsWith(PREFIX) ? ASSERTION.exec(token) : null
  if (match === null) return undefined
  const [, lookupHash = '', datacenter = '', seconds = '', signature = ''] = match
  return { lookupHash, datacenter, expiresWallMs: Number(seconds) * 1000, signature }
}

/**
 * Whether the assertion is signed with the key of `token` and has not expired. The caller must check the assertion's
 * datacenter.
 */
export function isValidTokenAssertion(token: VerifiableToken, assertion: TokenAssertion, wallMs: number): boolean {
  if (wallMs >= assertion.expiresWallMs) return false
  return verifyTokenSignature(token, 'assertion', Buffer.from(claimsOf(assertion)), assertion.signature)
}
