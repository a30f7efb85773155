/**
 * Token bucket rate limiter for certificate signing (CSRMaxPerSecond).
 *
 * Signing uses the server's CPU, and after a root rotation every proxy in a datacenter requests a certificate at once.
 * Rejected clients retry with jitter (leaf-manager.ts). Pure: the time is passed in.
 */

/** The limiter's state: the tokens available at `atMs`. */
export interface TokenBucketState {
  /** How many certificates may be signed per second; 0 means no limit. */
  readonly perSecond: number
  readonly tokens: number
  readonly atMs: number
}

/** Returns a full bucket. Its capacity is one second's worth of tokens, and at least one. */
export function newTokenBucket(perSecond: number, nowMs: number): TokenBucketState {
  return { perSecond, tokens: capacity(perSecond), atMs: nowMs }
}

function capacity(perSecond: number): number {
  return Math.max(1, perSecond)
}

/** Takes a token if one is available. A clock that moves backwards neither adds nor removes tokens. */
export function takeRateLimitToken(
  limit: TokenBucketState,
  nowMs: number,
): { limit: TokenBucketState; allowed: boolean } {
  if (limit.perSecond === 0) return { limit, allowed: true }
  const refilled = (Math.max(0, nowMs - limit.atMs) / 1000) * limit.perSecond
  const tokens = Math.min(capacity(limit.perSecond), limit.tokens + refilled)
  const allowed = tokens >= 1
  return { limit: { ...limit, tokens: allowed ? tokens - 1 : tokens, atMs: nowMs }, allowed }
}
