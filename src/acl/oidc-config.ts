/**
 * The configuration of the `oidc` auth method, validated on write and again on use.
 *
 * Source: the public reference of the oidc auth method.
 */
import { createPrivateKey, hash, type KeyObject, X509Certificate } from 'node:crypto'
import type { ACLAuthMethod } from '#codec'
import { AuthMethodConfigReader, authMethodConfigError } from './config-reader.ts'
import { type JwtConfig, readJwtConfig } from './jwt-config.ts'

/** The settings of the OIDC client. Those of `JwtConfig` apply to the ID token. */
export interface OidcConfig extends JwtConfig {
  readonly clientId: string
  /** Empty if the client authenticates with `assertion`. */
  readonly clientSecret: string
  readonly assertion: ClientAssertion | undefined
  readonly caPem: string | undefined
  readonly redirectUris: readonly string[]
  readonly scopes: readonly string[]
  readonly acrValues: readonly string[]
  readonly logsClaims: boolean
}

/** The key and audiences of the JWT with which the client authenticates (`private_key_jwt`). */
export interface ClientAssertion {
  readonly key: KeyObject
  readonly audiences: readonly string[]
  /** The header parameters by which the provider finds the public key. */
  readonly keyHeaders: Readonly<Record<string, string>>
}

const MIN_RSA_BITS = 2048

const CONFIG_KEYS = [
  'OIDCDiscoveryURL',
  'OIDCDiscoveryCACert',
  'OIDCClientID',
  'OIDCClientSecret',
  'OIDCClientAssertion',
  'OIDCClientUsePKCE',
  'OIDCScopes',
  'OIDCACRValues',
  'AllowedRedirectURIs',
  'BoundAudiences',
  'ClaimMappings',
  'ListClaimMappings',
  'JWTSupportedAlgs',
  'VerboseOIDCLogging',
]

/** Parses and validates the config of an oidc auth method. @throws HanseError AUTH_METHOD_INVALID */
export function parseOidcConfig(config: ACLAuthMethod['Config']): OidcConfig {
  const reader = new AuthMethodConfigReader(config, CONFIG_KEYS)
  if (!reader.flag('OIDCClientUsePKCE', true)) {
    throw authMethodConfigError('Config.OIDCClientUsePKCE cannot be false: every login uses PKCE')
  }
  const missing = ['OIDCDiscoveryURL', 'OIDCClientID'].find((key) => reader.text(key) === '')
  if (missing !== undefined) throw authMethodConfigError(`Config.${missing} is required`)
  const [clientSecret, assertion] = [reader.text('OIDCClientSecret'), readAssertion(reader)]
  if ((clientSecret === '') === (assertion === undefined)) {
    throw authMethodConfigError('exactly one of Config.OIDCClientSecret and Config.OIDCClientAssertion must be set')
  }
  const redirectUris = reader.texts('AllowedRedirectURIs')
  if (redirectUris.length === 0) throw authMethodConfigError('Config.AllowedRedirectURIs is required')
  const invalid = redirectUris.find((uri) => !URL.canParse(uri))
  if (invalid !== undefined) throw authMethodConfigError(`Config.AllowedRedirectURIs has an invalid URL: "${invalid}"`)
  const jwt = readJwtConfig(reader)
  const clientId = reader.text('OIDCClientID')
  return {
    ...jwt,
    boundAudiences: jwt.boundAudiences.length > 0 ? jwt.boundAudiences : [clientId],
    clientId,
    clientSecret,
    assertion,
    caPem: reader.certificates('OIDCDiscoveryCACert'),
    redirectUris,
    scopes: [...new Set(['openid', ...reader.texts('OIDCScopes')])],
    acrValues: reader.texts('OIDCACRValues'),
    logsClaims: reader.flag('VerboseOIDCLogging', false),
  }
}

function readAssertion(reader: AuthMethodConfigReader): ClientAssertion | undefined {
  const assertion = reader.section('OIDCClientAssertion', ['Audience', 'KeyAlgorithm', 'PrivateKey'])
  if (assertion === undefined) return undefined
  if (!['', 'RS256'].includes(assertion.text('KeyAlgorithm')))
    throw authMethodConfigError('Config.OIDCClientAssertion.KeyAlgorithm should be RS256')
  const privateKey = assertion.section('PrivateKey', ['PemKey', 'KeyID', 'PemCert'])
  const key = parsePrivateKey(privateKey?.text('PemKey') ?? '')
  if (key?.asymmetricKeyType !== 'rsa' || (key.asymmetricKeyDetails?.modulusLength ?? 0) < MIN_RSA_BITS) {
    throw authMethodConfigError(
      `Config.OIDCClientAssertion.PrivateKey.PemKey should be an RSA private key of at least ${MIN_RSA_BITS} bits`,
    )
  }
  const audiences = assertion.texts('Audience')
  const [kid, certPem] = [privateKey?.text('KeyID'), privateKey?.certificates('PemCert')]
  return {
    key,
    audiences: audiences.length > 0 ? audiences : [reader.text('OIDCDiscoveryURL')],
    keyHeaders: { ...(kid && { kid }), ...(certPem && thumbprints(new X509Certificate(certPem), key)) },
  }
}

/** Returns both thumbprints of RFC 7515 §4.1.7 and §4.1.8, because providers differ in which one they read. */
function thumbprints(certificate: X509Certificate, key: KeyObject): Readonly<Record<string, string>> {
  if (!certificate.checkPrivateKey(key))
    throw authMethodConfigError('Config.OIDCClientAssertion.PrivateKey.PemCert should be the certificate of PemKey')
  return { x5t: hash('sha1', certificate.raw, 'base64url'), 'x5t#S256': hash('sha256', certificate.raw, 'base64url') }
}

function parsePrivateKey(pem: string): KeyObject | undefined {
  try {
    return createPrivateKey(pem)
  } catch {
    return undefined
  }
}
