/**
 * The configuration of the `oidc` auth method, validated on write and again on use.
 *
 * Source: the public reference of the oidc auth method.
 */
import type { ACLAuthMethod } from '#codec'
import { AuthMethodConfigReader, authMethodConfigError } from './config-reader.ts'
import { type JwtConfig, readJwtConfig } from './jwt-config.ts'

/** The settings of the OIDC client. Those of `JwtConfig` apply to the ID token. */
export interface OidcConfig extends JwtConfig {
  readonly clientId: string
  readonly clientSecret: string
  readonly caPem: string | undefined
  readonly redirectUris: readonly string[]
  readonly scopes: readonly string[]
  readonly acrValues: readonly string[]
  readonly logsClaims: boolean
}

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
  if (reader.has('OIDCClientAssertion')) {
    throw authMethodConfigError('Config.OIDCClientAssertion is not supported: use OIDCClientSecret')
  }
  if (!reader.flag('OIDCClientUsePKCE', true)) {
    throw authMethodConfigError('Config.OIDCClientUsePKCE cannot be false: every login uses PKCE')
  }
  const missing = ['OIDCDiscoveryURL', 'OIDCClientID', 'OIDCClientSecret'].find((key) => reader.text(key) === '')
  if (missing !== undefined) throw authMethodConfigError(`Config.${missing} is required`)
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
    clientSecret: reader.text('OIDCClientSecret'),
    caPem: reader.certificates('OIDCDiscoveryCACert'),
    redirectUris,
    scopes: [...new Set(['openid', ...reader.texts('OIDCScopes')])],
    acrValues: reader.texts('OIDCACRValues'),
    logsClaims: reader.flag('VerboseOIDCLogging', false),
  }
}
