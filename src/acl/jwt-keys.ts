/**
 * Public keys for verifying JWTs: from the config, from a JWKS URL, or through OIDC discovery.
 *
 * Fetched keys are cached. A token that matches none of them triggers a refetch, so that key rotation is picked up
 * immediately. Because anyone can send such a token, keys are refetched at most once per
 * `JWKS_MIN_REFETCH_INTERVAL_MS`. Concurrent logins share one fetch. Failed fetches back off, and the cached keys stay
 * valid for up to `JWKS_MAX_STALE_MS`.
 *
 * Source: RFC 7517; OpenID Connect Discovery 1.0 §4.
 */
import { createPublicKey, type KeyObject } from 'node:crypto'
import { type BackoffLimits, type Clock, HANSE_VERSION, HOUR_MS, MINUTE_MS, withoutTrailingSlashes } from '#base'
import type { JsonObject, JsonValue } from '#codec'
import type { HttpTransport } from './http-transport.ts'
import { stringAtPath, tryParseJsonObject, valueAtPath } from './json-path.ts'
import { describeProviderFailure } from './provider-reason.ts'

/** A public key with its JWK metadata. */
export interface VerificationKey {
  readonly kid: string | undefined
  /** The key's signature algorithm, or undefined if unspecified. */
  readonly algorithm: string | undefined
  readonly key: KeyObject
}

/** The source of an auth method's keys. */
export type JwtKeyLocation =
  | { readonly type: 'keys'; readonly keys: readonly VerificationKey[] }
  /** `url` is either a JWKS URL, or the URL of an OIDC issuer whose discovery document contains the JWKS URL. */
  | { readonly type: 'jwks' | 'discovery'; readonly url: string; readonly caPem: string | undefined }

/** How long fetched keys are cached. */
export const JWKS_CACHE_TTL_MS = 5 * MINUTE_MS
/**
 * How long cached keys are used while the provider is failing. Bounded, because the provider may have revoked a key.
 */
export const JWKS_MAX_STALE_MS = HOUR_MS
/** Backoff after failed fetches. */
export const JWKS_FETCH_BACKOFF: BackoffLimits = { minMs: 1_000, maxMs: 10_000 }
/** Minimum time between a successful fetch and the next one. */
export const JWKS_MIN_REFETCH_INTERVAL_MS = 10_000
/** Maximum number of keys read from a JWK set. */
export const MAX_JWKS_KEYS = 128

const KEY_TYPES: readonly (string | undefined)[] = ['rsa', 'rsa-pss', 'ec', 'ed25519']

/**
 * Parses a PEM public key or certificate. Returns undefined for invalid input, an unsupported key type, or a private
 * key.
 */
export function parsePublicKeyPem(pem: string): KeyObject | undefined {
  if (pem.includes('PRIVATE KEY')) return undefined
  try {
    const key = createPublicKey(pem)
    return KEY_TYPES.includes(key.asymmetricKeyType) ? key : undefined
  } catch {
    return undefined
  }
}

/** Returns the verification keys of a JWK set. Encryption keys, shared secrets and unknown types are skipped. */
export function parseJwksKeys(text: string): VerificationKey[] | undefined {
  const set = tryParseJsonObject(text)
  const list = set === undefined ? undefined : valueAtPath(set, ['keys'])
  if (!Array.isArray(list)) return undefined
  return list.slice(0, MAX_JWKS_KEYS).flatMap((jwk) => keyOfJwk(jwk) ?? [])
}

/** The public JWK fields. Only these fields are read, so any private key material in a JWK set is ignored. */
const PUBLIC_MEMBERS = ['kty', 'crv', 'x', 'y', 'n', 'e'] as const

function keyOfJwk(jwk: JsonValue): VerificationKey | undefined {
  if (stringAtPath(jwk, ['use']) === 'enc' || stringAtPath(jwk, ['kty']) === 'oct') return undefined
  const members = PUBLIC_MEMBERS.map((name) => [name, stringAtPath(jwk, [name])]).filter(([, value]) => value !== '')
  try {
    const key = createPublicKey({ key: Object.fromEntries(members), format: 'jwk' })
    if (!KEY_TYPES.includes(key.asymmetricKeyType)) return undefined
    return { kid: stringAtPath(jwk, ['kid']) || undefined, algorithm: stringAtPath(jwk, ['alg']) || undefined, key }
  } catch {
    return undefined
  }
}

/** The keys of an auth method. */
export interface JwtKeySet {
  readonly keys: readonly VerificationKey[]
  /** The issuer from the discovery document, or undefined without discovery. */
  readonly issuer: string | undefined
  readonly discoveryDocument?: JsonObject
}

type RemoteKeyLocation = Exclude<JwtKeyLocation, { readonly type: 'keys' }>

/** Caches the keys of one auth method. */
export class JwtKeyCache {
  readonly #location: JwtKeyLocation
  readonly #transport: HttpTransport
  readonly #clock: Clock
  #cached: { readonly atMs: number; readonly set: JwtKeySet } | undefined
  #fetching: Promise<JwtKeySet> | undefined
  /** Set if the last fetch failed. */
  #failure: { readonly error: unknown; readonly pauseMs: number; readonly retryAtMs: number } | undefined

  constructor(place: JwtKeyLocation, dependencies: { readonly transport: HttpTransport; readonly clock: Clock }) {
    this.#location = place
    this.#transport = dependencies.transport
    this.#clock = dependencies.clock
  }

  /**
   * Returns the keys, and fetches them if the cache has expired.
   * @throws Error when keys cannot be fetched and none are cached
   */
  async keys(): Promise<JwtKeySet> {
    const place = this.#location
    if (place.type === 'keys') return { keys: place.keys, issuer: undefined }
    const fresh = this.#cachedWithin(JWKS_CACHE_TTL_MS)
    if (fresh) return fresh
    const stale = this.#cachedWithin(JWKS_MAX_STALE_MS)
    if (!stale) return await this.#fetch(place)
    const refreshed = this.#fetch(place).catch(() => stale)
    // During a provider outage, return the stale keys immediately, so that logins do not wait for each retry to time
    // out.
    return this.#failure ? stale : await refreshed
  }

  /**
   * Refetches the keys when none of the keys in `tried` could verify a token. Returns a newer key set, or undefined if
   * it is too early to refetch.
   *
   * @throws Error when keys cannot be fetched
   */
  async newerKeys(tried: JwtKeySet): Promise<JwtKeySet | undefined> {
    const place = this.#location
    if (place.type === 'keys') return undefined
    const recent = this.#cachedWithin(JWKS_MIN_REFETCH_INTERVAL_MS)
    if (!recent) return await this.#fetch(place)
    return recent === tried ? undefined : recent
  }

  #cachedWithin(maxAgeMs: number): JwtKeySet | undefined {
    const cached = this.#cached
    return cached && this.#clock.nowMs() - cached.atMs < maxAgeMs ? cached.set : undefined
  }

  /**
   * Joins the key fetch that is in progress, or starts a new fetch. During the backoff after a failed fetch, rejects
   * with the error of that fetch.
   */
  #fetch(place: RemoteKeyLocation): Promise<JwtKeySet> {
    if (this.#failure && this.#clock.nowMs() < this.#failure.retryAtMs) return Promise.reject(this.#failure.error)
    this.#fetching ??= this.#refresh(place).finally(() => {
      this.#fetching = undefined
    })
    return this.#fetching
  }

  async #refresh({ type, url, caPem }: RemoteKeyLocation): Promise<JwtKeySet> {
    try {
      const { jwksUrl, ...provider } =
        type === 'jwks' ? { jwksUrl: url, issuer: undefined } : await this.#discover(url, caPem)
      const keys = parseJwksKeys(await this.#get(jwksUrl, caPem))
      if (keys === undefined) throw new Error(`"${jwksUrl}" did not return a JWK set`)
      this.#cached = { atMs: this.#clock.nowMs(), set: { keys, ...provider } }
      this.#failure = undefined
      return this.#cached.set
    } catch (error) {
      const pauseMs = Math.min(
        JWKS_FETCH_BACKOFF.maxMs,
        this.#failure ? 2 * this.#failure.pauseMs : JWKS_FETCH_BACKOFF.minMs,
      )
      this.#failure = { error, pauseMs, retryAtMs: this.#clock.nowMs() + pauseMs }
      throw error
    }
  }

  async #discover(url: string, caPem: string | undefined): Promise<{ jwksUrl: string } & Omit<JwtKeySet, 'keys'>> {
    const base = withoutTrailingSlashes(url)
    const document = tryParseJsonObject(await this.#get(`${base}/.well-known/openid-configuration`, caPem))
    if (document === undefined) throw new Error(`"${url}" did not return a discovery document`)
    const issuer = stringAtPath(document, ['issuer'])
    if (withoutTrailingSlashes(issuer) !== base)
      throw new Error(`the discovery document of "${url}" specifies a different issuer: "${issuer}"`)
    const jwksUrl = stringAtPath(document, ['jwks_uri'])
    if (!jwksUrl.startsWith('https://'))
      throw new Error(`the discovery document of "${url}" does not specify a jwks_uri that begins with https://`)
    return { jwksUrl, issuer, discoveryDocument: document }
  }

  async #get(url: string, caPem: string | undefined): Promise<string> {
    const headers = { Accept: 'application/json', 'User-Agent': `hanse/${HANSE_VERSION}` }
    const ca = caPem === undefined ? {} : { caPem }
    const response = await this.#transport({ method: 'GET', url, headers, ...ca })
    if (response.status !== 200) throw new Error(`"${url}" returned ${describeProviderFailure(response)}`)
    return response.body
  }
}
