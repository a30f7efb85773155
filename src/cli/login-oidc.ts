/**
 * The browser login of `hanse login -type=oidc`: sends the user to the identity provider, and receives the provider's
 * redirect on a local port. The authorization code is useless without a nonce that only this process has.
 */
import { once } from 'node:events'
import { createServer, type Server, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { errorMessageOf, formatHostPort, MINUTE_MS, parseHostPort, systemRandom } from '#base'
import { clientError } from '#client'
import { ACLOIDCAuthURLResponse, ACLToken } from '#codec'
import type { AgentApi } from './agent-api.ts'
import type { CommandContext } from './command.ts'
import { cliError } from './errors.ts'
import { openBrowser } from './open-browser.ts'

const AUTH_URL = { path: '/v1/acl/oidc/auth-url', kind: ACLOIDCAuthURLResponse }
const CALLBACK = { path: '/v1/acl/oidc/callback', kind: ACLToken }
const REDIRECT_PATH = '/oidc/callback'
const DOING = 'Error logging in'
/** The servers accept the login for no longer. */
const TIMEOUT_MINUTES = 10
const MAX_REASON_CHARACTERS = 300

interface BrowserLogin {
  readonly AuthMethod: string
  readonly Meta: Readonly<Record<string, string>>
  /** The "host:port" to listen on. */
  readonly address: string
}

const failure = (reason: string, hint = '') => cliError('REQUEST_FAILED', { doing: DOING, reason, hint })

/** Logs in, passes the token's secret to `save`, and shows the outcome in the browser. @throws REQUEST_FAILED */
export async function logInWithBrowser(
  context: CommandContext,
  agent: AgentApi,
  { AuthMethod, Meta, address }: BrowserLogin,
  save: (secret: string) => void,
): Promise<void> {
  const { server, RedirectURI } = await listen(address)
  try {
    const ClientNonce = systemRandom.bytes(32).toString('base64url')
    const { AuthURL } = await agent
      .write(DOING, 'POST', AUTH_URL, { AuthMethod, RedirectURI, ClientNonce, Meta })
      .catch((error: unknown) => {
        const cause = error instanceof Error ? error.cause : undefined
        if (!clientError.is(cause, 'API_STATUS') || cause.facts['statusCode'] !== 404) throw error
        throw failure('the agent does not support single sign-on', 'upgrade the agent and its servers')
      })
    const url = URL.parse(AuthURL)
    const State = url?.searchParams.get('state')
    if (!url || !State) throw failure('the agent returned an invalid AuthURL')
    context.warn(`Complete the login in your browser. If none opens, visit:\n\n    ${url.href}\n`)
    const [{ query, response }] = await Promise.all([
      receiveRedirect(server, State, context.signal),
      openBrowser(url.href, context.env),
    ])
    try {
      if (query.has('error')) {
        const reason = [query.get('error'), query.get('error_description')].filter(Boolean).join(': ')
        throw failure(
          `the identity provider returned ${reason.slice(0, MAX_REASON_CHARACTERS).replace(/[^ -~]/g, '?')}`,
        )
      }
      const [Code, Issuer] = [query.get('code') ?? '', query.get('iss') ?? '']
      const token = await agent.write(DOING, 'POST', CALLBACK, { AuthMethod, State, Code, ClientNonce, Issuer })
      save(token.SecretID)
      await respond(response, 200, 'You are logged in to Hanse. You can close this tab.')
    } catch (error) {
      await respond(response, 403, errorMessageOf(error))
      throw error
    }
  } finally {
    server.close()
    server.closeAllConnections()
  }
}

async function listen(address: string): Promise<{ readonly server: Server; readonly RedirectURI: string }> {
  const at = parseHostPort(address)
  if (!at) throw cliError('FLAG_VALUE', { flag: 'oidc-callback-listen-addr', value: address, wanted: 'host:port' })
  const server = createServer().listen(at.port, at.host)
  await once(server, 'listening').catch((error: unknown) => {
    throw failure(errorMessageOf(error), 'stop the program that uses the port, or set -oidc-callback-listen-addr')
  })
  const { port } = server.address() as AddressInfo
  return { server, RedirectURI: `http://${formatHostPort(at.host, port)}${REDIRECT_PATH}` }
}

/** Waits for the redirect of this login. Any web page can send requests to the port, so others are ignored. */
function receiveRedirect(
  server: Server,
  state: string,
  interrupted: AbortSignal,
): Promise<{ readonly query: URLSearchParams; readonly response: ServerResponse }> {
  return new Promise((resolve, reject) => {
    const timeout = AbortSignal.timeout(TIMEOUT_MINUTES * MINUTE_MS)
    timeout.addEventListener('abort', () => reject(failure(`the browser did not return in ${TIMEOUT_MINUTES} minutes`)))
    interrupted.throwIfAborted()
    interrupted.addEventListener('abort', () => reject(interrupted.reason))
    server.on('request', (request, response) => {
      const url = URL.parse(request.url ?? '', 'http://localhost')
      if (url?.pathname === REDIRECT_PATH && url.searchParams.get('state') === state) {
        resolve({ query: url.searchParams, response })
      } else void respond(response, 404, 'This request does not belong to the login that is in progress.')
    })
  })
}

/** Resolves once the response is sent or the browser has gone. */
function respond(response: ServerResponse, status: number, text: string): Promise<void> {
  return new Promise((resolve) => {
    if (response.destroyed) return resolve()
    const headers = { 'Content-Type': 'text/plain; charset=utf-8', 'X-Content-Type-Options': 'nosniff' }
    response.once('close', resolve).writeHead(status, headers).end(`${text}\n`)
  })
}
