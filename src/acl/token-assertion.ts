/**
 * Token assertions: what a server sends to an invited member in place of a global token's secret.
 *
 * An assertion is `hanse-assertion-1.<lookup hash>.<datacenter>.<expiry>.<signature>`. It authorizes requests in that
 * one datacenter until it expires, so the member cannot use it anywhere else.
 */
import { foldCase, tokenLookupHash } from '#base'
import { signWithToken, type VerifiableToken, verifyTokenSignature } from './token-keys.ts'

const PREFIX = 'hanse-assertion-1.'
const ASSERTION = /^hanse-assertion-1\.([\w-]{43})\.([\w-]{1,64})\.([1-9]\d{0,11})\.([\w-]{86})$/
/** The minimum lifetime, which covers a blocking query and the clock skew between two datacenters. */
const LIFETIME_MS = 60 * 60_000
/** Expiry times are rounded up to this interval, so that equal requests stay equal and can share one call. */
const ROUNDING_MS = 10 * 60_000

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
export function assertionExpiry(wallMs: number): number {
  return Math.ceil((wallMs + LIFETIME_MS) / ROUNDING_MS) * ROUNDING_MS
}

/** Makes an assertion for one datacenter. The same arguments give the same assertion. */
export function assertToken(secret: string, datacenter: string, wallMs: number): string {
  const lookupHash = tokenLookupHash(secret)
  const claims = claimsOf({ lookupHash, datacenter: foldCase(datacenter), expiresWallMs: assertionExpiry(wallMs) })
  return `${PREFIX}${claims}.${signWithToken(secret, 'assertion', Buffer.from(claims))}`
}

/** Parses an assertion without verifying it. @returns undefined for any other token */
export function parseAssertion(token: string): TokenAssertion | undefined {
  const match = token.startsWith(PREFIX) ? ASSERTION.exec(token) : null
  if (match === null) return undefined
  const [, lookupHash = '', datacenter = '', seconds = '', signature = ''] = match
  return { lookupHash, datacenter, expiresWallMs: Number(seconds) * 1000, signature }
}

/** Whether the holder of `token` has made an assertion that has not expired. The caller checks the datacenter. */
export function isAssertionOf(token: VerifiableToken, assertion: TokenAssertion, wallMs: number): boolean {
  if (wallMs >= assertion.expiresWallMs) return false
  return verifyTokenSignature(token, 'assertion', Buffer.from(claimsOf(assertion)), assertion.signature)
}
