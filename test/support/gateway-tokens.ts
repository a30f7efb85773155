/**
 * A real oauth2-proxy that trusts a token issuer.
 */
import { randomBytes } from 'node:crypto'
import { eventually } from './eventually.ts'
import type { Programs } from './programs.ts'
import { TOKEN_AUDIENCE } from './token-issuer.ts'

/** Starts oauth2-proxy as an authorization service. It accepts the issuer's tokens, and redirects others to the login. */
export async function startOauth2Proxy(programs: Programs, port: number, issuer: string) {
  const jwksUrl = `${issuer}/jwks`
  const flags = [
    ...[`--http-address=127.0.0.1:${port}`, '--upstream=static://200', '--set-xauthrequest', '--skip-provider-button'],
    ...['--provider=oidc', `--client-id=${TOKEN_AUDIENCE}`, '--email-domain=example.com', '--skip-jwt-bearer-tokens'],
    ...['--skip-oidc-discovery', `--oidc-issuer-url=${issuer}`, `--oidc-jwks-url=${jwksUrl}`],
    ...[`--login-url=${issuer}/login`, `--redeem-url=${jwksUrl}`],
  ]
  const env = { OAUTH2_PROXY_CLIENT_SECRET: 'unused', OAUTH2_PROXY_COOKIE_SECRET: randomBytes(16).toString('hex') }
  const program = programs.start('oauth2-proxy', [process.env.HANSE_OAUTH2_PROXY ?? 'oauth2-proxy', ...flags], { env })
  await eventually('oauth2-proxy listens', async () => void (await fetch(`http://127.0.0.1:${port}/ping`)))
  return program
}
