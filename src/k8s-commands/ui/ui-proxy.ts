/**
 * The proxy of `hanse k8s ui`: serves a cluster's web UI on a loopback port, and adds the ACL token to the requests of
 * one browser.
 *
 * Other local users and web pages can reach that port too. So the browser exchanges a single-use code for a session
 * secret, and every API request must carry that secret in a header.
 */
import { randomBytes, timingSafeEqual } from 'node:crypto'
import http from 'node:http'
import { type Clock, errorMessageOf, MINUTE_MS, systemClock } from '#base'
import type { ClientResponse } from '#client'
import { kubernetesError } from '#kubernetes'
import { listeningAddress, listenOn } from '#net'
import type { ClusterConnection } from '../cluster/cluster-connection.ts'
import { SESSION_SCRIPT, SESSION_SCRIPT_PATH, SIGN_IN_PAGE, SIGN_IN_PATH, withSessionScript } from './sign-in-page.ts'

const LINK_MINUTES = 5
/** Longer than the longest blocking query. */
const REQUEST_TIMEOUT_MS = 12 * MINUTE_MS
const MAX_BODY_BYTES = 16 * 1024 * 1024
const MAX_CONNECTIONS = 256
const ASSET_PATH = /^\/ui\/assets\/\w[\w.-]*$/
const RELAYED_HEADER = /^(?:content-type|x-consul-.*|x-hanse-.*)$/
const HTML = { 'content-type': 'text/html; charset=utf-8' }

/** A later session with another cluster may use the same port, so no cached file or service worker may outlive this one. */
const SECURITY_HEADERS = {
  'cache-control': 'no-store',
  'content-security-policy':
    "default-src 'self'; worker-src 'none'; object-src 'none'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'",
  'cross-origin-opener-policy': 'same-origin',
  'cross-origin-resource-policy': 'same-origin',
  'referrer-policy': 'same-origin',
  'x-content-type-options': 'nosniff',
}

interface Reply {
  readonly status: number
  readonly headers?: http.OutgoingHttpHeaders
  readonly body: string | Buffer
}

export interface UiProxyOptions {
  /** 0 selects a free port. */
  readonly port: number
  /** What the UI shows in place of its login button. */
  readonly label: string
  /** Receives the link that signs a browser in. */
  readonly onListening: (link: string) => void | Promise<void>
  readonly clock?: Clock
}

const newSecret = (): string => randomBytes(32).toString('base64url')

function isSecret(given: string | string[] | undefined, secret: string): boolean {
  const bytes = Buffer.from(String(given))
  return bytes.length === secret.length && timingSafeEqual(bytes, Buffer.from(secret))
}

const relayed = ({ status, headers }: ClientResponse, body: string | Buffer): Reply => ({
  status,
  headers: Object.fromEntries(Object.entries(headers).filter(([name]) => RELAYED_HEADER.test(name))),
  body,
})

/** Needs no session. The path is one of a few fixed forms, so that it cannot lead to the API. */
async function getUiFile({ client }: ClusterConnection, path: string, signal: AbortSignal): Promise<Reply> {
  const isAsset = ASSET_PATH.test(path)
  const response = await client.request('GET', isAsset ? path : '/ui/', { token: '', signal })
  return relayed(response, isAsset ? response.body : withSessionScript(response.body.toString()))
}

async function callApi(
  { client, clientOptions: { tokenSource } }: ClusterConnection,
  request: http.IncomingMessage,
  path: string,
  signal: AbortSignal,
): Promise<Reply> {
  if (request.headers['transfer-encoding'] || Number(request.headers['content-length']) > MAX_BODY_BYTES)
    return { status: 413, body: `The request needs a Content-Length of at most ${MAX_BODY_BYTES} bytes` }
  const body = Buffer.concat(await request.toArray())
  const before = await tokenSource.get()
  const options = { signal, timeoutMs: REQUEST_TIMEOUT_MS, ...(body.length > 0 && { body }) }
  const response = await client.request(request.method ?? 'GET', path, options)
  // The ACL routes return a token's own secret. The request may also have logged in again.
  let text = response.body.toString('latin1')
  for (const token of [before, await tokenSource.get()]) if (token !== '') text = text.replaceAll(token, '<hidden>')
  return relayed(response, Buffer.from(text, 'latin1'))
}

/**
 * Serves the UI until the connection's signal is aborted.
 * @throws UI_UNAVAILABLE, UI_SESSION_ENDED; errors from listenOn() and the connection
 */
export async function serveUi(
  cluster: ClusterConnection,
  { port, label, onListening, clock = systemClock }: UiProxyOptions,
): Promise<void> {
  const { signal, name } = cluster.tools
  const { status } = await cluster.client.request('GET', '/ui/', { token: '' })
  if (status !== 200) throw kubernetesError('UI_UNAVAILABLE', { cluster: name, statusCode: status })

  const [code, secret] = [newSecret(), newSecret()]
  let state: 'waiting' | 'signed-in' | 'ended' = 'waiting'
  /** Resolves with the reason, unless the user has ended the session. */
  const ended = Promise.withResolvers<string | undefined>()
  const end = (reason?: string) => {
    state = 'ended'
    ended.resolve(reason)
  }
  const expiry = clock.after(LINK_MINUTES * MINUTE_MS, () =>
    end(`nobody opened the link within ${LINK_MINUTES} minutes`),
  )

  const redeem = (request: http.IncomingMessage, response: http.ServerResponse): Reply => {
    if (!isSecret(request.headers['x-hanse-code'], code))
      return { status: 403, body: 'This link is not valid. Run "hanse k8s ui" again.' }
    if (state !== 'waiting') {
      // The first browser may have been someone else's.
      state = 'ended'
      response.once('close', () => end('a second browser used the link, so someone else may have had your session'))
      return { status: 403, body: 'This link was already used, so its session has ended. Run "hanse k8s ui" again.' }
    }
    state = 'signed-in'
    expiry.cancel()
    return { status: 200, headers: { 'content-type': 'application/json' }, body: JSON.stringify({ secret, label }) }
  }

  const answer = async (request: http.IncomingMessage, response: http.ServerResponse): Promise<Reply> => {
    const { method, headers, socket, url = '' } = request
    const own = new URL(`http://127.0.0.1:${socket.localPort}`)
    // A page whose domain resolves to this address sends another Host.
    if (headers.host !== own.host || (headers.origin ?? own.origin) !== own.origin)
      return { status: 403, body: `Only pages of ${own.origin} may use this address` }
    const [path = ''] = url.split('?')
    if (path === SIGN_IN_PATH && method === 'POST') return redeem(request, response)
    const closed = new AbortController()
    response.once('close', () => closed.abort())
    if (path.startsWith('/v1/')) {
      if (state === 'signed-in' && isSecret(headers['x-consul-token'], secret))
        return callApi(cluster, request, url, closed.signal)
      return { status: 403, body: 'Permission denied: to sign in, run "hanse k8s ui" and open its link' }
    }
    if (method !== 'GET') return { status: 405, body: 'Method not allowed' }
    if (path === SIGN_IN_PATH) return { status: 200, headers: HTML, body: SIGN_IN_PAGE }
    if (path === SESSION_SCRIPT_PATH)
      return { status: 200, headers: { 'content-type': 'text/javascript; charset=utf-8' }, body: SESSION_SCRIPT }
    if (!path.startsWith('/ui/')) return { status: 307, headers: { location: '/ui/' }, body: '' }
    // kubectl's errors can name the user, and this request is anonymous.
    return getUiFile(cluster, path, closed.signal).catch(() => ({
      status: 502,
      body: 'The servers are not responding',
    }))
  }

  const server = http.createServer(async (request, response) => {
    const reply = await answer(request, response).catch(
      (error): Reply => ({ status: 502, body: errorMessageOf(error) }),
    )
    const headers = { 'content-type': 'text/plain; charset=utf-8', ...reply.headers, ...SECURITY_HEADERS }
    response.writeHead(reply.status, headers).end(reply.body)
  })
  server.maxConnections = MAX_CONNECTIONS
  const onAbort = () => end()
  signal.addEventListener('abort', onAbort)
  try {
    signal.throwIfAborted()
    await listenOn(server, { host: '127.0.0.1', port, setting: '-port' })
    await onListening(`http://127.0.0.1:${listeningAddress(server)?.port}${SIGN_IN_PATH}#${code}`)
    const reason = await ended.promise
    if (reason !== undefined) throw kubernetesError('UI_SESSION_ENDED', { reason })
  } finally {
    signal.removeEventListener('abort', onAbort)
    expiry.cancel()
    server.close()
    server.closeAllConnections()
  }
}
