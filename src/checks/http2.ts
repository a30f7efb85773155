/**
 * Health checks over HTTP/2: the standard gRPC health check, and an HTTP/2 PING.
 *
 * Source: the gRPC specifications "gRPC over HTTP2" and "GRPC Health Checking Protocol"; RFC 9113, section 6.7.
 */
import { type ClientHttp2Session, connect as connectHttp2, type IncomingHttpHeaders } from 'node:http2'
import type { Socket } from 'node:net'
import { TLSSocket } from 'node:tls'
import { errorMessageOf, formatHostPort } from '#base'
import {
  type AgentCheckType,
  GRPC_HEALTH_CHECK_PATH,
  GRPC_HEALTH_SERVING,
  GrpcHealthReply,
  GrpcHealthRequest,
} from '#codec'
import { parseCheckAddress } from './dial.ts'
import { formatDialError, type Probe, type ProbeDependencies, probeTimeoutMs } from './probe.ts'
import { withProxyFallback } from './proxy.ts'
import { criticalResult, type ProbeResult } from './results.ts'
import { startTls } from './tls.ts'

/** Maximum response size. A real response has only a few bytes. */
const MAX_REPLY_BYTES = 16_384
/** Each gRPC message has a prefix: a compression flag and a four-byte length. */
const PREFIX_BYTES = 5

/** Names of the gRPC status codes that a health check may receive. */
const STATUS_NAMES: Readonly<Record<string, string>> = {
  5: 'NotFound',
  7: 'PermissionDenied',
  12: 'Unimplemented',
  14: 'Unavailable',
  16: 'Unauthenticated',
}

/** Passes if the server at `host:port`, or the service at `host:port/service`, reports SERVING. */
export const probeGrpc: Probe = (type, dependencies) => {
  const [address = '', ...rest] = type.GRPC.split('/')
  const ask = async (session: ClientHttp2Session) => {
    const state = await queryHealth(session, rest.join('/'))
    if (state === undefined) return { status: 'passing', output: `gRPC check ${type.GRPC}: success` } as const
    return criticalResult(`gRPC check ${type.GRPC}: ${state}`)
  }
  return overHttp2(type, { address, secure: type.GRPCUseTLS }, dependencies, ask)
}

/** Passes if the server acknowledges a PING frame. Uses TLS unless the check disables it. */
export const probeH2Ping: Probe = (type, dependencies) => {
  const ping = (session: ClientHttp2Session) =>
    new Promise<ProbeResult>((resolve) => {
      session.ping((error) =>
        resolve(
          error
            ? criticalResult(`HTTP2 ping of ${type.H2PING} failed: ${error.message}`)
            : { status: 'passing', output: `HTTP2 ping of ${type.H2PING} was successful` },
        ),
      )
    })
  return overHttp2(type, { address: type.H2PING, secure: type.H2PINGUseTLS !== false }, dependencies, ping)
}

async function overHttp2(
  type: AgentCheckType,
  { address, secure }: { readonly address: string; readonly secure: boolean },
  dependencies: ProbeDependencies,
  ask: (session: ClientHttp2Session) => Promise<ProbeResult>,
): Promise<ProbeResult> {
  const target = parseCheckAddress(address, 'tcp')
  if (typeof target === 'string') return criticalResult(target)
  const url = `${secure ? 'https' : 'http'}://${formatHostPort(target.host.replace(/%(?<=:[\da-f]*%)\w+$/i, ''), target.port)}`
  // Validate the URL first. For an invalid URL, Node's HTTP/2 client throws and leaves a socket without an error
  // handler, which would crash the process.
  if (!URL.canParse(url)) return criticalResult(`dial tcp: address ${address}: invalid host name`)
  return withProxyFallback(dependencies, probeTimeoutMs(type), async (dial, limit) => {
    try {
      const { socket } = await dial(target, 'https')
      const tls = { type, hosts: [target.host], identity: dependencies.identity, protocols: ['h2'] }
      return await inSession(url, secure ? await startTls(socket, tls, limit) : socket, limit, ask)
    } catch (error) {
      return criticalResult(formatDialError(address, limit.aborted ? 'context deadline exceeded' : error))
    }
  })
}

async function inSession(
  url: string,
  socket: Socket,
  limit: AbortSignal,
  ask: (session: ClientHttp2Session) => Promise<ProbeResult>,
): Promise<ProbeResult> {
  limit.throwIfAborted()
  // A TLS terminator in front of a gRPC server often has no ALPN, so its absence only explains a failure.
  const lacksAlpn = socket instanceof TLSSocket && socket.alpnProtocol !== 'h2'
  const session = connectHttp2(url, { createConnection: () => socket })
  try {
    return await new Promise<ProbeResult>((resolve, reject) => {
      limit.addEventListener('abort', () => reject(limit.reason), { once: true })
      session.on('error', reject)
      session.on('close', () => reject(new Error('EOF')))
      // A port that is shared with cmux sends its settings only after the request's headers.
      session.once('connect', () => ask(session).then(resolve, reject))
    })
  } catch (error) {
    throw lacksAlpn ? new Error('the server does not support HTTP/2') : error
  } finally {
    session.destroy()
  }
}

/**
 * Calls the gRPC health service, and rejects if there is no response. @returns why the service is unhealthy, or
 * undefined if it is healthy
 */
function queryHealth(session: ClientHttp2Session, service: string): Promise<string | undefined> {
  const stream = session.request({
    ':method': 'POST',
    ':path': GRPC_HEALTH_CHECK_PATH,
    'content-type': 'application/grpc',
    te: 'trailers',
    'user-agent': 'Consul Health Check',
  })
  return new Promise((resolve, reject) => {
    const chunks: Buffer[] = []
    let length = 0
    let facts: IncomingHttpHeaders = {}
    // Read both headers and trailers, because a trailers-only response has its status in the initial headers.
    for (const event of ['response', 'trailers'] as const) {
      stream.on(event, (headers: IncomingHttpHeaders) => {
        facts = { ...facts, ...headers }
      })
    }
    stream.on('data', (chunk: Buffer) => {
      length += chunk.length
      if (length > MAX_REPLY_BYTES) stream.destroy(new Error('the response is too large'))
      else chunks.push(chunk)
    })
    stream.on('error', reject)
    stream.on('close', () => resolve(grpcHealthFailureReason(facts, Buffer.concat(chunks))))
    stream.end(framed(GrpcHealthRequest.encode({ service })))
  })
}

function framed(message: Buffer): Buffer {
  const prefix = Buffer.alloc(PREFIX_BYTES)
  prefix.writeUInt32BE(message.length, 1)
  return Buffer.concat([prefix, message])
}

/** Returns the problem that a gRPC health response reports, or undefined if the service is healthy. No I/O. */
export function grpcHealthFailureReason(headers: IncomingHttpHeaders, body: Buffer): string | undefined {
  const status = headers['grpc-status']
  if (status === undefined) return `not a gRPC response, HTTP status ${headers[':status'] ?? 'unknown'}`
  if (status !== '0') return `rpc error: code = ${STATUS_NAMES[String(status)] ?? String(status).slice(0, 10)}`
  if (body.length < PREFIX_BYTES || body[0] !== 0 || body.readUInt32BE(1) !== body.length - PREFIX_BYTES) {
    return 'malformed gRPC response'
  }
  try {
    const serving = GrpcHealthReply.decode(body.subarray(PREFIX_BYTES)).status === GRPC_HEALTH_SERVING
    return serving ? undefined : 'the service is not serving'
  } catch (error) {
    return errorMessageOf(error)
  }
}
