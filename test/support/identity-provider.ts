/**
 * A real OpenID Connect provider on loopback, with its own CA. Its login form accepts any name and password.
 */
import { generateKeyPairSync } from 'node:crypto'
import { once } from 'node:events'
import { createServer, request } from 'node:https'
import type { AddressInfo } from 'node:net'
import { text } from 'node:stream/consumers'
import Provider from 'oidc-provider'
import type { HttpClient } from '#client'
import { createCertificate, createCertificateAuthority } from '#codec'

export const CLIENT_SECRET = 'a-client.secret_with+odd/characters'
/** The groups of the users. All others have none. */
const GROUPS: Readonly<Record<string, readonly string[]>> = {
  ada: ['staff', 'platform'],
  bob: ['sales'],
  eve: ['audit'],
}
const TOO_MANY_GROUPS = {
  _claim_names: { groups: 'src1' },
  _claim_sources: { src1: { endpoint: 'https://graph.test' } },
}
const LOGIN_FORM =
  '<!doctype html><title>Provider</title><form method="post"><input name="user" aria-label="User"><button>Sign in</button></form>'

export interface IdentityProvider {
  /** The `Config` of an auth method for this provider. */
  readonly config: Readonly<Record<string, unknown>>
  /** The private key of the client `signer`, which has no secret. */
  readonly signerKeyPem: string
  /** The paths of the requests that the provider has received. */
  readonly paths: readonly string[]
  /** The provider responds to these paths with status 503. */
  readonly failing: Set<string>
  /** Logs in as a browser would, and returns the URL of the last redirect. An empty `user` cancels the login. */
  signIn(authUrl: string, user: string): Promise<URL>
  close(): void
}

export async function startIdentityProvider(
  redirectUris: readonly string[],
  host = '127.0.0.1',
): Promise<IdentityProvider> {
  const ca = createCertificateAuthority()
  const leaf = createCertificate({ ca, commonName: 'provider', ipAddresses: [host], serverAuth: true })
  const server = createServer({ cert: leaf.certPem, key: leaf.keyPem }).listen(0, host)
  await once(server, 'listening')
  const issuer = `https://${host}:${(server.address() as AddressInfo).port}`
  const signer = generateKeyPairSync('rsa', { modulusLength: 2048 })
  const provider = new Provider(issuer, {
    clients: [
      { client_id: 'hanse', client_secret: CLIENT_SECRET, redirect_uris: [...redirectUris] },
      {
        client_id: 'signer',
        token_endpoint_auth_method: 'private_key_jwt',
        jwks: { keys: [{ ...signer.publicKey.export({ format: 'jwk' }), kid: 'signer-key' }] },
        redirect_uris: [...redirectUris],
      },
    ],
    jwks: { keys: [generateKeyPairSync('rsa', { modulusLength: 2048 }).privateKey.export({ format: 'jwk' })] },
    cookies: { keys: ['test'] },
    pkce: { required: () => true },
    features: { devInteractions: { enabled: false } },
    ttl: { AccessToken: 600, Grant: 600, IdToken: 600, Interaction: 600, Session: 600 },
    claims: { email: ['email', 'email_verified'], profile: ['preferred_username'], groups: ['groups'] },
    findAccount: (_, user) => ({
      accountId: user,
      claims: () => ({
        sub: user,
        email: `${user}@example.com`,
        email_verified: user in GROUPS,
        preferred_username: `${user}-name`,
        groups: GROUPS[user],
        ...(user === 'max' && TOO_MANY_GROUPS),
      }),
    }),
  })
  const handle = provider.callback()
  const paths: string[] = []
  const failing = new Set<string>()
  server.on('request', async (incoming, response) => {
    const { pathname } = new URL(incoming.url ?? '', issuer)
    paths.push(pathname)
    if (failing.has(pathname)) return void response.writeHead(503).end()
    if (!pathname.startsWith('/interaction/')) return void handle(incoming, response)
    if (incoming.method === 'GET') return void response.writeHead(200, { 'Content-Type': 'text/html' }).end(LOGIN_FORM)
    const accountId = new URLSearchParams(await text(incoming)).get('user')
    if (!accountId) return provider.interactionFinished(incoming, response, { error: 'access_denied' })
    const { params } = await provider.interactionDetails(incoming, response)
    const grant = new provider.Grant({ accountId, clientId: String(params['client_id']) })
    grant.addOIDCScope('openid email profile groups')
    const result = { login: { accountId }, consent: { grantId: await grant.save() } }
    await provider.interactionFinished(incoming, response, result)
  })
  return {
    config: {
      OIDCDiscoveryURL: issuer,
      OIDCDiscoveryCACert: ca.certPem,
      OIDCClientID: 'hanse',
      OIDCClientSecret: CLIENT_SECRET,
      OIDCScopes: ['email', 'groups'],
      AllowedRedirectURIs: redirectUris,
      ListClaimMappings: { groups: 'groups' },
    },
    signerKeyPem: String(signer.privateKey.export({ type: 'pkcs1', format: 'pem' })),
    paths,
    failing,
    async signIn(authUrl, user) {
      const cookies: string[] = []
      let url = new URL(authUrl)
      while (url.origin === issuer) {
        const isForm = url.pathname.startsWith('/interaction/')
        const options = { method: isForm ? 'POST' : 'GET', ca: ca.certPem, headers: { cookie: cookies.join('; ') } }
        const [response] = await once(request(url, options).end(isForm ? `user=${user}` : ''), 'response')
        const body = await text(response)
        if (!response.headers.location) throw new Error(`${url.pathname} did not redirect: ${body}`)
        for (const cookie of response.headers['set-cookie'] ?? []) cookies.unshift(cookie.split(';')[0])
        url = new URL(response.headers.location, url)
      }
      return url
    },
    close() {
      server.close()
      server.closeAllConnections()
    },
  }
}

/** Creates the auth method `company`. The group `platform` gets the role `readers`, and `audit` a missing role. */
export async function configureSingleSignOn(manager: HttpClient, Config: object): Promise<void> {
  const put = (path: string, body: object) => manager.expect('PUT', `/v1/acl/${path}`, { body })
  await put('auth-method', { Name: 'company', DisplayName: 'Example Corp', Type: 'oidc', MaxTokenTTL: '8h', Config })
  await put('role', { Name: 'readers', Policies: [{ Name: 'builtin/global-read-only' }] })
  for (const [group, BindName] of Object.entries({ platform: 'readers', audit: 'auditors' })) {
    await put('binding-rule', {
      AuthMethod: 'company',
      Selector: `"${group}" in list.groups`,
      BindType: 'role',
      BindName,
    })
  }
}
