/**
 * The configuration of the `jwt` auth method, validated on write and again on use.
 *
 * Source: docs/protocol/federation.md §11; the public reference of the jwt auth method.
 */
import { findDuplicates, isLoopback, NS_PER_MS, withoutBrackets } from '#base'
import type { ACLAuthMethod } from '#codec'
import type { IdentitySchema } from './bindings.ts'
import { AuthMethodConfigReader, authMethodConfigError } from './config-reader.ts'
import { type JwtKeyLocation, parsePublicKeyPem } from './jwt-keys.ts'

/** Only public-key signature algorithms are supported, never `none` or a shared-secret algorithm. */
export const SIGNATURE_ALGORITHMS = [
  'RS256',
  'RS384',
  'RS512',
  'ES256',
  'ES384',
  'ES512',
  'PS256',
  'PS384',
  'PS512',
  'EdDSA',
] as const

/** Maximum number of `JWTValidationPubKeys`. */
export const MAX_CONFIGURED_PUBLIC_KEYS = 64

export interface JwtConfig {
  readonly keys: JwtKeyLocation
  readonly algorithms: readonly string[]
  /**
   * The required `iss` claim. If `boundIssuer` is empty, `iss` must equal the issuer in the OIDC discovery document. If
   * OIDC discovery is not configured either, any issuer is accepted.
   */
  readonly boundIssuer: string
  /** A JWT must have one of these audiences. If the list is empty, the JWT must have no audience. */
  readonly boundAudiences: readonly string[]
  /**
   * Maps a claim, given by name or by JSON pointer, to a variable name. Binding rules refer to the claim's value as
   * `value.<name>`.
   */
  readonly claims: ReadonlyMap<string, string>
  /**
   * Maps a list claim, given by name or by JSON pointer, to a variable name. Selectors refer to the claim's values as
   * `list.<name>`.
   */
  readonly listClaims: ReadonlyMap<string, string>
  readonly leeways: JwtTimeLeeways
}

/** Tolerances for a token's time claims, in milliseconds. */
export interface JwtTimeLeeways {
  /** The lifetime of a JWT that has no `exp` claim, counted from its `nbf` or `iat` claim. */
  readonly withoutExpirationMs: number
  /** Optional extra tolerance for the `exp` claim, on top of `skewMs`. */
  readonly expirationMs: number
  readonly notBeforeMs: number
  /** The tolerated clock skew of the issuer. */
  readonly skewMs: number
}

const CONFIG_KEYS = [
  'JWTSupportedAlgs',
  'JWTValidationPubKeys',
  'JWKSURL',
  'JWKSCACert',
  'OIDCDiscoveryURL',
  'OIDCDiscoveryCACert',
  'BoundIssuer',
  'BoundAudiences',
  'ClaimMappings',
  'ListClaimMappings',
  'ExpirationLeeway',
  'NotBeforeLeeway',
  'ClockSkewLeeway',
]

/** Parses and validates the config of a jwt auth method. @throws HanseError AUTH_METHOD_INVALID */
export function parseJwtConfig(config: ACLAuthMethod['Config']): JwtConfig {
  return readJwtConfig(new AuthMethodConfigReader(config, CONFIG_KEYS))
}

/** Reads the settings for verifying a JWT and mapping its claims. @throws HanseError AUTH_METHOD_INVALID */
export function readJwtConfig(reader: AuthMethodConfigReader): JwtConfig {
  const keys = keyLocation(reader)
  return {
    keys,
    algorithms: algorithms(reader, keys),
    boundIssuer: reader.text('BoundIssuer'),
    boundAudiences: reader.texts('BoundAudiences'),
    claims: mappings(reader, 'ClaimMappings'),
    listClaims: mappings(reader, 'ListClaimMappings'),
    leeways: leeways(reader),
  }
}

/**
 * Returns the fields and variables that the method's binding rules may use. A missing claim is absent from `value`, so
 * that a selector can test for it: `"nomad_service" in value`.
 */
export function jwtIdentitySchema({ claims }: Pick<JwtConfig, 'claims'>): IdentitySchema {
  return {
    fields: { value: 'map', list: { '*': 'list' } },
    variables: [...claims.values()].map((name) => `value.${name}`),
  }
}

function keyLocation(reader: AuthMethodConfigReader): JwtKeyLocation {
  const pems = reader.texts('JWTValidationPubKeys')
  const jwks = reader.text('JWKSURL')
  const discovery = reader.text('OIDCDiscoveryURL')
  const given = [pems.length > 0, jwks !== '', discovery !== ''].filter(Boolean).length
  if (given !== 1) {
    throw authMethodConfigError("exactly one of 'JWTValidationPubKeys', 'JWKSURL', or 'OIDCDiscoveryURL' must be set")
  }
  if (jwks !== '') {
    const url = isLocalHttp(jwks) ? jwks : secureUrl('JWKSURL', jwks)
    return { type: 'jwks', url, caPem: reader.certificates('JWKSCACert') }
  }
  if (discovery !== '') {
    const url = secureUrl('OIDCDiscoveryURL', discovery)
    return { type: 'discovery', url, caPem: reader.certificates('OIDCDiscoveryCACert') }
  }
  if (pems.length > MAX_CONFIGURED_PUBLIC_KEYS) {
    throw authMethodConfigError(
      `JWTValidationPubKeys has ${pems.length} keys, but the limit is ${MAX_CONFIGURED_PUBLIC_KEYS}`,
    )
  }
  const keys = pems.map((pem, index) => {
    const key = parsePublicKeyPem(pem)
    if (key !== undefined) return { kid: undefined, algorithm: undefined, key }
    throw authMethodConfigError(
      `error parsing public key JWTValidationPubKeys[${index}]: data does not contain any valid RSA, ECDSA, or ED25519 public keys`,
    )
  })
  return { type: 'keys', keys }
}

/**
 * Whether a URL is plain HTTP on a loopback address, which needs no TLS. By default, Nomad serves its signing keys at
 * such a URL.
 */
function isLocalHttp(url: string): boolean {
  if (!URL.canParse(url)) return false
  const { protocol, hostname } = new URL(url)
  return protocol === 'http:' && isLoopback(withoutBrackets(hostname))
}

function secureUrl(key: string, url: string): string {
  if (URL.canParse(url) && new URL(url).protocol === 'https:') return url
  throw authMethodConfigError(`Config.${key} should be a URL that begins with https://`)
}

/**
 * Returns the allowed signature algorithms. If the public keys are in the config, all algorithms are allowed by
 * default, because each key works only with the algorithms of its type. If keys are fetched from the provider, they
 * could be of any type, so the default is RS256 only.
 */
function algorithms(reader: AuthMethodConfigReader, keys: JwtKeyLocation): readonly string[] {
  const wanted = reader.texts('JWTSupportedAlgs')
  const known: readonly string[] = SIGNATURE_ALGORITHMS
  const unknown = wanted.find((name) => !known.includes(name))
  if (unknown !== undefined) throw authMethodConfigError(`Invalid supported algorithm "${unknown}"`)
  if (wanted.length > 0) return wanted
  return keys.type === 'keys' ? known : ['RS256']
}

const VARIABLE_NAME = /^[A-Za-z_][A-Za-z0-9_-]*$/

function mappings(reader: AuthMethodConfigReader, key: string): ReadonlyMap<string, string> {
  const mapping = reader.mapping(key)
  const names = [...mapping.values()]
  const bad = names.find((name) => !VARIABLE_NAME.test(name))
  if (bad !== undefined) throw authMethodConfigError(`Config.${key} has an invalid variable name: "${bad}"`)
  const twice = findDuplicates(names)[0]
  if (twice !== undefined) throw authMethodConfigError(`Config.${key} contains multiple mappings for key "${twice}"`)
  return mapping
}

const LEEWAY_DEFAULT_MS = 150_000
const SKEW_DEFAULT_MS = 60_000

/** Reads the leeways. A leeway of 0 selects the default, and a negative value means no leeway. */
function leeways(reader: AuthMethodConfigReader): JwtTimeLeeways {
  const of = (key: string, defaultMs: number) => {
    const ns = reader.duration(key)
    return ns === 0 ? defaultMs : Math.max(0, ns / NS_PER_MS)
  }
  return {
    withoutExpirationMs: of('ExpirationLeeway', LEEWAY_DEFAULT_MS),
    expirationMs: of('ExpirationLeeway', 0),
    notBeforeMs: of('NotBeforeLeeway', 0),
    skewMs: of('ClockSkewLeeway', SKEW_DEFAULT_MS),
  }
}
