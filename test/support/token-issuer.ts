/**
 * A real OAuth server that issues JWT access tokens, rotates its keys, and can fail.
 */
import { generateKeyPairSync, randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import Provider from 'oidc-provider'

export const TOKEN_AUDIENCE = 'https://api.example.com'

export interface TokenRequest {
  /** Words out of `read`, `write` and `read:all`. */
  readonly scope?: string
  readonly claims?: Readonly<Record<string, unknown>>
  /** Makes the token expire an hour ago. */
  readonly isExpired?: boolean
}

export interface TokenIssuer {
  readonly url: string
  /** How requests for the keys fail: with status 500, by a closed connection, or without a response. */
  trouble: 'error' | 'reset' | 'silence' | undefined
  /** The number of requests for the keys so far. */
  readonly keyRequests: number
  /** Returns a `jwt-provider` config entry. `remote` overrides fields of `JSONWebKeySet.Remote`. */
  entry(name: string, remote?: object): Readonly<Record<string, unknown>>
  /** Gets an access token with the client credentials grant. */
  token(request?: TokenRequest): Promise<string>
  /** Signs with a new key from now on, and goes on publishing the one before. */
  rotate(): void
  close(): void
}

const newKey = () => ({
  ...generateKeyPairSync('rsa', { modulusLength: 2048 }).privateKey.export({ format: 'jwk' }),
  kid: randomUUID(),
})

function createProvider(url: string, keys: readonly object[], requests: ReadonlyMap<string, TokenRequest>) {
  const client = { client_id: 'app', client_secret: 'secret', grant_types: ['client_credentials'] }
  const scope = 'read write read:all'
  return new Provider(url, {
    clients: [{ ...client, redirect_uris: [], response_types: [] }],
    jwks: { keys: [...keys] },
    cookies: { keys: ['test'] },
    ttl: { ClientCredentials: 600 },
    features: {
      devInteractions: { enabled: false },
      clientCredentials: { enabled: true },
      resourceIndicators: {
        enabled: true,
        defaultResource: () => TOKEN_AUDIENCE,
        getResourceServerInfo: () => ({ scope, audience: TOKEN_AUDIENCE, accessTokenFormat: 'jwt' }),
      },
    },
    formats: {
      customizers: {
        jwt(context, _, parts) {
          const { claims, isExpired } = requests.get(context.get('x-request')) ?? {}
          Object.assign(parts.payload, claims, isExpired && { exp: Math.floor(Date.now() / 1_000) - 3_600 })
        },
      },
    },
  }).callback()
}

export async function startTokenIssuer(host = '127.0.0.1'): Promise<TokenIssuer> {
  const server = createServer().listen(0, host)
  await once(server, 'listening')
  const url = `http://${host}:${(server.address() as AddressInfo).port}`
  const requests = new Map<string, TokenRequest>()
  let key = newKey()
  let handle = createProvider(url, [key], requests)
  const issuer = {
    url,
    trouble: undefined as TokenIssuer['trouble'],
    keyRequests: 0,
    entry: (Name: string, remote = {}) => ({
      Kind: 'jwt-provider',
      Name,
      Issuer: url,
      Audiences: [TOKEN_AUDIENCE],
      JSONWebKeySet: { Remote: { URI: `${url}/jwks`, ...remote } },
    }),
    async token(request: TokenRequest = {}) {
      const id = randomUUID()
      requests.set(id, request)
      const response = await fetch(`${url}/token`, {
        method: 'POST',
        headers: { authorization: `Basic ${btoa('app:secret')}`, 'x-request': id },
        body: new URLSearchParams({ grant_type: 'client_credentials', scope: request.scope ?? 'read' }),
      })
      if (!response.ok) throw new Error(`cannot get a token: ${await response.text()}`)
      return ((await response.json()) as { access_token: string }).access_token
    },
    rotate() {
      const earlier = key
      key = newKey()
      handle = createProvider(url, [key, earlier], requests)
    },
    close: () => server.close().closeAllConnections(),
  }
  server.on('request', (incoming, response) => {
    const isForKeys = incoming.url === '/jwks'
    if (isForKeys) issuer.keyRequests++
    if (!isForKeys || !issuer.trouble) void handle(incoming, response)
    else if (issuer.trouble === 'error') response.writeHead(500).end()
    else if (issuer.trouble === 'reset') incoming.socket.destroy()
  })
  return issuer
}
