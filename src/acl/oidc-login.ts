/**
 * Login through the `oidc` auth method: the authorization code flow with PKCE, by the `openid-client` library. The ID
 * token's signature and claims are then checked and mapped as for the `jwt` auth method.
 *
 * Import this module only dynamically, so that a server without single sign-on does not load the library.
 *
 * Source: OpenID Connect Core 1.0 §3.1 and §5.3; RFC 7636; RFC 9207; the public reference of the oidc auth method.
 */
import * as oidc from 'openid-client'
import { errorMessageOf, HANSE_VERSION, HanseError, type Logger, MINUTE_MS, type Random, SECOND_MS } from '#base'
import type { ACLAuthMethod, ACLLoginParams, ACLOIDCAuthURLParams, ACLOIDCCallbackParams, JsonObject } from '#codec'
import type { LoginIdentity } from './bindings.ts'
import { aclError } from './errors.ts'
import type { AuthMethodDependencies } from './http-transport.ts'
import type { JwtKeyCache } from './jwt-keys.ts'
import { claimAt, identityFromClaims, userFromClaims, verifyJwt } from './jwt-login.ts'
import { checkLoginMeta } from './login-token.ts'
import type { OidcConfig } from './oidc-config.ts'
import { openOidcState, sealOidcState } from './oidc-state.ts'
import { describeProviderFailure } from './provider-reason.ts'

/** The time that a user has to log in at the provider. */
const LOGIN_TIMEOUT_MS = 10 * MINUTE_MS
/** The meta travels in the state, and so in URLs. */
const MAX_META_BYTES = 1024
const MAX_PARAMETER_CHARACTERS = 8192
const MAX_REASON_CHARACTERS = 200
const MAX_LOGGED_CLAIMS_CHARACTERS = 8192
/** The scopes whose claims name the user in the audit log. */
const NAME_SCOPES = ['email', 'profile']
const SECRET_PARAMETERS = ['code', 'code_verifier', 'client_assertion']

/** The two steps of a login. Their `key` is the secret that the datacenter's servers share. */
export class OidcLogin {
  readonly #method: ACLAuthMethod
  readonly #config: OidcConfig
  readonly #keys: JwtKeyCache
  readonly #dependencies: AuthMethodDependencies

  constructor(method: ACLAuthMethod, config: OidcConfig, keys: JwtKeyCache, dependencies: AuthMethodDependencies) {
    this.#method = method
    this.#config = config
    this.#keys = keys
    this.#dependencies = dependencies
  }

  /** Returns the URL at which the user logs in. @throws HanseError LOGIN_INVALID, OIDC_PROVIDER_UNAVAILABLE */
  async begin({ RedirectURI, ClientNonce, Meta }: ACLOIDCAuthURLParams, key: string, random: Random): Promise<string> {
    const { redirectUris, scopes, acrValues } = this.#config
    checkLengths({ RedirectURI, ClientNonce })
    checkLoginMeta(Meta)
    if (Buffer.byteLength(JSON.stringify(Meta)) > MAX_META_BYTES) {
      throw aclError('LOGIN_INVALID', { problem: `Meta is larger than ${MAX_META_BYTES} bytes` })
    }
    const redirect = redirectUris.indexOf(RedirectURI)
    if (redirect === -1) {
      const problem = `"${printable(RedirectURI)}" is not in the AllowedRedirectURIs of auth method "${this.#method.Name}"`
      throw aclError('LOGIN_INVALID', { problem })
    }
    const expiresWallMs = this.#dependencies.clock.wallMs() + LOGIN_TIMEOUT_MS
    const binding = { key, method: this.#method, clientNonce: ClientNonce }
    const { state, nonce, verifier } = sealOidcState(binding, { expiresWallMs, redirect, meta: Meta }, random)
    try {
      return oidc.buildAuthorizationUrl(await this.#client(RedirectURI), {
        redirect_uri: RedirectURI,
        scope: scopes.join(' '),
        state,
        nonce,
        code_challenge: await oidc.calculatePKCECodeChallenge(verifier),
        code_challenge_method: 'S256',
        ...(acrValues.length > 0 && { acr_values: acrValues.join(' ') }),
      }).href
    } catch (thrown) {
      throw thrown instanceof HanseError ? thrown : this.#unavailable(errorMessageOf(thrown))
    }
  }

  /**
   * Redeems the authorization code, and returns the user's identity with the meta of both steps.
   *
   * @param onRejection - gets the provider's explanation of a failed request. That is for the log, not for the anonymous caller.
   * @throws HanseError LOGIN_INVALID, LOGIN_REFUSED, OIDC_LOGIN_REFUSED, OIDC_PROVIDER_UNAVAILABLE
   */
  async complete(
    { State, Code, ClientNonce, Meta, Issuer }: ACLOIDCCallbackParams,
    key: string,
    log: Logger,
    onRejection?: (reason: string) => void,
  ): Promise<{ readonly identity: LoginIdentity } & Pick<ACLLoginParams, 'Meta'>> {
    const [method, config, { clock }] = [this.#method, this.#config, this.#dependencies]
    checkLengths({ State, Code, ClientNonce, Issuer })
    const pending = openOidcState({ key, method, clientNonce: ClientNonce }, State)
    const redirectUri = pending && config.redirectUris[pending.redirect]
    if (pending === undefined || redirectUri === undefined) {
      throw this.#refused('State and ClientNonce belong to no login, or the auth method has changed since it began')
    }
    if (clock.wallMs() >= pending.expiresWallMs) {
      throw this.#refused(`it took more than ${LOGIN_TIMEOUT_MS / MINUTE_MS} minutes`)
    }
    const client = await this.#client(redirectUri, onRejection)
    const { issuer, userinfo_endpoint } = client.serverMetadata()
    const redirected = new URL(redirectUri)
    // Consul's clients do not pass on the issuer, which the library requires of a provider that announces it.
    redirected.search = new URLSearchParams({ code: Code, state: State, iss: Issuer || issuer }).toString()
    const checks = { expectedState: State, expectedNonce: pending.nonce, pkceCodeVerifier: pending.verifier }
    const tokens = await this.#call('the code exchange', oidc.authorizationCodeGrant(client, redirected, checks))
    let claims = await verifyJwt(method.Name, config, tokens.id_token ?? '', this.#keys, clock.wallMs())
    const mapped = [...config.claims.keys(), ...config.listClaims.keys()]
    const isMissing = (claim: string) => claimAt(claims, claim) === undefined
    const lacksName = !userFromClaims(claims)?.Name && config.scopes.some((scope) => NAME_SCOPES.includes(scope))
    if (userinfo_endpoint !== undefined && (lacksName || mapped.some(isMissing))) {
      // A failure denies the login, because a selector may grant something for the absence of a group.
      const request = oidc.fetchUserInfo(client, tokens.access_token, String(claims['sub']))
      claims = { ...((await this.#call('the UserInfo request', request)) as JsonObject), ...claims }
    }
    if (config.logsClaims) {
      const text = JSON.stringify(claims, (_, value) => (typeof value === 'bigint' ? String(value) : value))
      log.debug('verified the claims of an OIDC login', {
        method: method.Name,
        claims: text.slice(0, MAX_LOGGED_CLAIMS_CHARACTERS),
      })
    }
    // A distributed claim (§5.6.2) is unknown, not empty. Entra ID sends one for a user with more than 200 groups.
    const withheld = mapped.find((claim) => isMissing(claim) && claimAt(claims, pointerToSource(claim)) !== undefined)
    if (withheld !== undefined) {
      throw this.#refused(`the provider sent a reference instead of the claim "${withheld}", which may be too large`)
    }
    return { identity: identityFromClaims(claims, config), Meta: { ...pending.meta, ...Meta } }
  }

  /** The key cache supplies the discovery document, so that beginning a login costs the provider no request. */
  async #client(redirectUri: string, onRejection?: (reason: string) => void): Promise<oidc.Configuration> {
    const { clientId, clientSecret, caPem, leeways } = this.#config
    const { discoveryDocument } = await this.#keys.keys().catch((thrown: unknown) => {
      throw this.#unavailable(errorMessageOf(thrown))
    })
    const provider = discoveryDocument as unknown as oidc.ServerMetadata
    const client = new oidc.Configuration(
      provider,
      clientId,
      { [oidc.clockTolerance]: leeways.skewMs / SECOND_MS },
      clientAuthentication(this.#config, provider),
    )
    client[oidc.customFetch] = async (url, { body, headers }) => {
      const form = body instanceof URLSearchParams ? body : undefined
      // The library normalizes the URI and drops its query, but the provider compares the text.
      form?.set('redirect_uri', redirectUri)
      const response = await this.#dependencies
        .transport({
          url,
          headers: { ...headers, 'user-agent': `hanse/${HANSE_VERSION}` },
          ...(form ? { method: 'POST', body: form.toString() } : { method: 'GET' }),
          ...(caPem !== undefined && { caPem }),
        })
        .catch((thrown: unknown) => {
          throw this.#unavailable(errorMessageOf(thrown))
        })
      if (response.status !== 200) {
        const sent = [headers['authorization']?.split(' ')[1], ...SECRET_PARAMETERS.map((name) => form?.get(name))]
        const secrets = [clientSecret, encodeURIComponent(clientSecret), ...sent.map((each) => each ?? '')]
        onRejection?.(`"${url}" returned ${describeProviderFailure(response, secrets)}`)
      }
      if (response.status >= 500 || response.status === 429)
        throw this.#unavailable(`"${url}" returned status ${response.status}`)
      return new Response(response.body, { status: response.status, headers: { 'content-type': 'application/json' } })
    }
    return client
  }

  /** Replaces the library's errors, which carry the provider's response and so may contain tokens. */
  async #call<T>(step: string, request: Promise<T>): Promise<T> {
    try {
      return await request
    } catch (thrown) {
      const cause = thrown instanceof Error ? thrown.cause : undefined
      if (cause instanceof HanseError) throw cause
      if (thrown instanceof oidc.ResponseBodyError) {
        throw this.#refused(`the provider rejected ${step} with the error "${printable(thrown.error)}"`)
      }
      if (cause instanceof Response && !cause.ok)
        throw this.#refused(`the provider rejected ${step} with status ${cause.status}`)
      throw this.#refused(`${step} failed: ${printable(errorMessageOf(cause instanceof Error ? cause : thrown))}`)
    }
  }

  #refused(reason: string): HanseError {
    return aclError('OIDC_LOGIN_REFUSED', { method: this.#method.Name, reason })
  }

  #unavailable(reason: string): HanseError {
    return aclError('OIDC_PROVIDER_UNAVAILABLE', { method: this.#method.Name, reason })
  }
}

function clientAuthentication(
  { clientId, clientSecret, assertion }: OidcConfig,
  { token_endpoint_auth_methods_supported: methods }: oidc.ServerMetadata,
): oidc.ClientAuth {
  if (assertion) {
    const { key, audiences, keyHeaders } = assertion
    return oidc.PrivateKeyJwt(key.toCryptoKey({ name: 'RSASSA-PKCS1-v1_5', hash: 'SHA-256' }, false, ['sign']), {
      [oidc.modifyAssertion]: (header, payload) => {
        Object.assign(header, keyHeaders)
        payload['aud'] = audiences.length === 1 ? audiences[0] : [...audiences]
      },
    })
  }
  if (Array.isArray(methods) && !methods.includes('client_secret_basic')) return oidc.ClientSecretPost(clientSecret)
  // The library's own version also percent-encodes "-", "." and "_", which not every provider decodes.
  const credentials = btoa(`${encodeURIComponent(clientId)}:${encodeURIComponent(clientSecret)}`)
  return (_provider, _client, _body, headers) => headers.set('authorization', `Basic ${credentials}`)
}

function checkLengths(parameters: Readonly<Record<string, string>>): void {
  for (const [name, { length }] of Object.entries(parameters)) {
    if (length <= MAX_PARAMETER_CHARACTERS) continue
    throw aclError('LOGIN_INVALID', { problem: `${name} is longer than ${MAX_PARAMETER_CHARACTERS} characters` })
  }
}

/** Returns the JSON pointer to the entry that marks a mapped claim as stored elsewhere. */
const pointerToSource = (claim: string) =>
  `/_claim_names/${claim.startsWith('/') ? claim.split('/')[1] : claim.replaceAll('~', '~0').replaceAll('/', '~1')}`

const printable = (text: string) => text.slice(0, MAX_REASON_CHARACTERS).replace(/[^ -~]/g, '?')
