/**
 * HTTP requests to an identity provider: a Kubernetes API server, or a JWKS or OIDC endpoint. The mesh CA also calls
 * Vault with it.
 *
 * The transport is a function type, so that tests can log in without a network. By default TLS is verified, against the
 * given CA or the system trust store. Redirects are not followed, because they would forward bearer tokens.
 */
import { once } from 'node:events'
import { request as httpRequest } from 'node:http'
import { Agent, request as httpsRequest } from 'node:https'
import { isIP, type Socket } from 'node:net'
import { addAbortSignal } from 'node:stream'
import { type ConnectionOptions, connect as connectTls } from 'node:tls'
import { type Clock, errorCodeOf, trustSystemCas } from '#base'
import { dialTcp, urlAddress } from '#net'

export interface IdentityProviderRequest {
  readonly method: 'GET' | 'POST'
  /** An `https://` URL. An auth method may also specify an `http://` URL on loopback. */
  readonly url: string
  readonly headers: Readonly<Record<string, string>>
  readonly body?: string
  /** PEM of the CAs to verify the provider's certificate against. Defaults to the system trust store. */
  readonly caPem?: string
  /** How errors refer to `caPem`. */
  readonly caName?: string
  readonly tls?: Pick<ConnectionOptions, 'cert' | 'key' | 'servername' | 'checkServerIdentity' | 'rejectUnauthorized'>
  /** The HTTP proxy to tunnel an `https://` request through. */
  readonly proxy?: URL | undefined
  readonly signal?: AbortSignal
}

/** The provider's response, with any status. */
export interface IdentityProviderResponse {
  readonly status: number
  readonly body: string
  /** The target of a redirect. */
  readonly location?: string
  /** The header `WWW-Authenticate`. */
  readonly challenge?: string
}

/**
 * Sends one request and returns the response.
 *
 * @throws Error with the network error's message: connection refused, unreachable, bad certificate, response too large,
 *   or timeout
 */
export type HttpTransport = (providerRequest: IdentityProviderRequest) => Promise<IdentityProviderResponse>

/** The dependencies of a login: an HTTP transport to the identity provider, and a clock. */
export interface AuthMethodDependencies {
  readonly transport: HttpTransport
  readonly clock: Clock
}

/** Maximum response size. */
export const MAX_PROVIDER_RESPONSE_BYTES = 1024 * 1024
/** Timeout for one request, including connecting. */
export const IDENTITY_PROVIDER_TIMEOUT_MS = 10_000

const UNKNOWN_CA_CODES = new Set([
  'DEPTH_ZERO_SELF_SIGNED_CERT',
  'SELF_SIGNED_CERT_IN_CHAIN',
  'UNABLE_TO_GET_ISSUER_CERT',
  'UNABLE_TO_GET_ISSUER_CERT_LOCALLY',
  'UNABLE_TO_VERIFY_LEAF_SIGNATURE',
])

/**
 * Rewords the Node.js errors for a timeout and an unknown CA. The latter suggests Node.js command-line options, but the
 * user needs to fix the auth method's configuration.
 */
function explainFailure(error: Error, limit: AbortSignal, providerRequest: IdentityProviderRequest): Error {
  const { caPem, caName = "the auth method's CA" } = providerRequest
  if (limit.aborted) return new Error(`no response within ${IDENTITY_PROVIDER_TIMEOUT_MS} ms`)
  if (!UNKNOWN_CA_CODES.has(errorCodeOf(error) ?? '')) return error
  const trusted = caPem === undefined ? 'a CA that this system trusts' : caName
  return new Error(`the endpoint's TLS certificate is not signed by ${trusted}`, { cause: error })
}

/** Long enough for the logins of a rollout, and too short for a firewall to forget the connection. */
const IDLE_CONNECTION_MS = 2_000
const MAX_IDLE_CONNECTIONS = 64
/** A TLS handshake costs more than the rest of a login. The agent keeps the connections of different CAs apart. */
const connections = new Agent({
  keepAlive: true,
  timeout: IDLE_CONNECTION_MS,
  maxFreeSockets: MAX_IDLE_CONNECTIONS,
  maxCachedSessions: 0,
})

/** The real network transport. Tests use other transports. */
export const httpsTransport: HttpTransport = async (providerRequest) => {
  const { url, proxy } = providerRequest
  const limit = AbortSignal.timeout(IDENTITY_PROVIDER_TIMEOUT_MS)
  if (!proxy) return exchange(providerRequest, limit, url.startsWith('https:') && connections)
  const socket = await openTunnel(providerRequest, proxy, limit)
  const agent = Object.assign(new Agent(), { createConnection: () => socket })
  return exchange(providerRequest, limit, agent).finally(() => socket.destroy())
}

const signalOf = ({ signal }: IdentityProviderRequest, limit: AbortSignal) =>
  signal === undefined ? limit : AbortSignal.any([limit, signal])

/** Node's own proxy support is not used, because its errors quote the proxy's password. */
async function openTunnel(providerRequest: IdentityProviderRequest, proxy: URL, limit: AbortSignal): Promise<Socket> {
  const { url, caPem, signal, tls } = providerRequest
  const { host, port } = urlAddress(new URL(url))
  const tunnel = await dialTcp({
    host,
    port,
    proxy,
    timeoutMs: IDENTITY_PROVIDER_TIMEOUT_MS,
    ...(signal && { signal }),
  })
  if (!caPem) trustSystemCas()
  const socket = connectTls({ socket: tunnel, host, servername: isIP(host) ? '' : host, ca: caPem, ...tls })
  // Node's HTTP client discards a connection with unread bytes, even if they belong to the handshake.
  await once(addAbortSignal(signalOf(providerRequest, limit), socket), 'secureConnect').catch((error: Error) => {
    throw explainFailure(error, limit, providerRequest)
  })
  return socket
}

function exchange(
  providerRequest: IdentityProviderRequest,
  limit: AbortSignal,
  agent: Agent | false,
): Promise<IdentityProviderResponse> {
  const signal = signalOf(providerRequest, limit)
  return new Promise((resolve, reject) => {
    const { method, url, headers, caPem, tls } = providerRequest
    const ca = caPem === undefined ? {} : { ca: caPem }
    const send = url.startsWith('http:') ? httpRequest : httpsRequest
    if (send === httpsRequest && !caPem) trustSystemCas()
    const request = send(url, { method, headers, signal, agent, ...ca, ...tls }, (response) => {
      const chunks: Buffer[] = []
      let size = 0
      response.on('data', (chunk: Buffer) => {
        size += chunk.length
        if (size > MAX_PROVIDER_RESPONSE_BYTES)
          request.destroy(new Error(`the response is larger than ${MAX_PROVIDER_RESPONSE_BYTES} bytes`))
        else chunks.push(chunk)
      })
      const { location, 'www-authenticate': challenge } = response.headers
      const fromHeaders = { ...(location !== undefined && { location }), ...(challenge !== undefined && { challenge }) }
      response.on('end', () =>
        resolve({ status: response.statusCode ?? 0, body: Buffer.concat(chunks).toString('utf8'), ...fromHeaders }),
      )
      response.on('error', reject)
    })
    request.on('error', (error) => {
      // The provider may have closed the idle connection just now. A repetition is harmless: at worst, the provider
      // rejects an authorization code as used.
      if (request.reusedSocket && ['ECONNRESET', 'EPIPE'].includes(errorCodeOf(error) ?? ''))
        return resolve(exchange(providerRequest, limit, false))
      reject(explainFailure(error, limit, providerRequest))
    })
    request.end(providerRequest.body)
  })
}
