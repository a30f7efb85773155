/**
 * Fixtures for a gateway's checks: an issuer of JWTs with a key server, and a real oauth2-proxy that trusts it.
 */
import { generateKeyPairSync, randomBytes, sign } from 'node:crypto'
import { createServer } from 'node:http'
import { eventually } from './eventually.ts'
import type { Programs } from './programs.ts'

const encoded = (value: object) => Buffer.from(JSON.stringify(value)).toString('base64url')

export function createTokenIssuer(Name: string) {
  const Issuer = `https://${Name}.test`
  const { publicKey, privateKey } = generateKeyPairSync('rsa', { modulusLength: 2048 })
  const jwks = JSON.stringify({ keys: [{ ...publicKey.export({ format: 'jwk' }), kid: Name, alg: 'RS256' }] })
  return {
    Issuer,
    keyServer: createServer((_, response) => response.setHeader('content-type', 'application/json').end(jwks)),
    /** The `jwt-provider` entry, with inline keys unless the key server's URL is given. */
    entry: (URI?: string) => ({
      ...{ Kind: 'jwt-provider', Name, Issuer },
      JSONWebKeySet: URI ? { Remote: { URI } } : { Local: { JWKS: Buffer.from(jwks).toString('base64') } },
    }),
    /** Returns an `Authorization` header. */
    bearer(claims: object = {}) {
      const payload = { iss: Issuer, aud: 'shop', sub: 'ada', exp: Math.floor(Date.now() / 1000) + 3600, ...claims }
      const signed = `${encoded({ alg: 'RS256', kid: Name })}.${encoded(payload)}`
      return {
        authorization: `Bearer ${signed}.${sign('sha256', Buffer.from(signed), privateKey).toString('base64url')}`,
      }
    },
  }
}

/** Starts oauth2-proxy as an authorization service. It accepts the issuer's tokens, and redirects others to the login. */
export async function startOauth2Proxy(programs: Programs, port: number, issuer: string, jwksUrl: string) {
  const flags = [
    ...[`--http-address=127.0.0.1:${port}`, '--upstream=static://200', '--set-xauthrequest', '--skip-provider-button'],
    ...['--provider=oidc', '--client-id=shop', '--email-domain=example.com', '--skip-jwt-bearer-tokens'],
    ...['--skip-oidc-discovery', `--oidc-issuer-url=${issuer}`, `--oidc-jwks-url=${jwksUrl}`],
    ...[`--login-url=${issuer}/login`, `--redeem-url=${jwksUrl}`],
  ]
  const env = { OAUTH2_PROXY_CLIENT_SECRET: 'unused', OAUTH2_PROXY_COOKIE_SECRET: randomBytes(16).toString('hex') }
  const program = programs.start('oauth2-proxy', [process.env.HANSE_OAUTH2_PROXY ?? 'oauth2-proxy', ...flags], { env })
  await eventually('oauth2-proxy listens', async () => void (await fetch(`http://127.0.0.1:${port}/ping`)))
  return program
}
