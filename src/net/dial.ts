/**
 * Dials other servers over TCP or mTLS, with errors that name the address, the server name and the step that failed.
 *
 * The peer's certificate must always chain to our CA. The certificate must also cover `verifyName`, unless the caller
 * explicitly omits that name (local datacenter without verify_server_hostname).
 *
 * Source: docs/protocol/rpc.md §2 (TLS, ALPN, SNI), §13 (timeouts).
 */

import { X509Certificate } from 'node:crypto'
import { connect as connectTcp, isIP, type LookupFunction, type Socket } from 'node:net'
import { checkServerIdentity, connect as connectTls, type PeerCertificate, type TLSSocket } from 'node:tls'
import {
  type Clock,
  errorCodeOf,
  errorMessageOf,
  formatHostPort,
  HanseError,
  type HostPort,
  systemClock,
  trustSystemCas,
} from '#base'
import { certificatePath, certificatesFromPem, summarizeCertificate } from '#codec'
import { netError } from './errors.ts'
import { requestProxyConnect, urlAddress } from './http-proxy.ts'
import { cachedSecureContext, type TlsIdentity } from './tls-identity.ts'

export const DIAL_TIMEOUT_MS = 10_000
/** Idle time before the first TCP keepalive probe. Node sends ten probes, one per second, and then gives up. */
export const KEEPALIVE_DELAY_MS = 15_000
/** The protocol byte that announces TLS. Another protocol byte follows inside the TLS stream. */
const TLS_BYTE = 3

/** The address to dial and the timeout. The signal cancels an attempt in progress. */
export interface DialOptions {
  readonly host: string
  readonly port: number
  /** The source address. By default, the kernel chooses it. */
  readonly localAddress?: string | undefined
  readonly signal?: AbortSignal
  /** Total timeout for name resolution, TCP and TLS. */
  readonly timeoutMs?: number
  readonly clock?: Clock
  /** Allows half-close in either direction, for snapshots. The caller must close the socket. */
  readonly allowHalfOpen?: boolean
  /** An HTTP proxy to connect through, which also resolves the host name. Its failures have the code DIAL_PROXY. */
  readonly proxy?: URL | undefined
  /** Replaces the system's resolver, also for the proxy's name. */
  readonly lookup?: LookupFunction
}

/**
 * Options for an mTLS connection: the local identity, the SNI, and the host name that the peer's certificate must
 * match.
 */
export interface DialTlsOptions extends DialOptions {
  readonly identity: TlsIdentity
  /** The server name to send (SNI). */
  readonly servername: string
  /**
   * The host name that the peer's certificate must match. If undefined, any certificate signed by the CA is accepted.
   */
  readonly verifyName: string | undefined
  /**
   * The ALPN protocol to offer. Undefined for local-datacenter connections, which send a protocol byte inside TLS
   * instead.
   */
  readonly alpn?: string
  /** Accepts a server that selects no protocol. */
  readonly isAlpnOptional?: boolean
  /** Sends a protocol byte before the handshake, as local-datacenter connections do. `true` means 3 (TLS). */
  readonly tlsByte?: boolean | number
}

const UNKNOWN_CA_CODES = new Set([
  'SELF_SIGNED_CERT_IN_CHAIN',
  'DEPTH_ZERO_SELF_SIGNED_CERT',
  'UNABLE_TO_VERIFY_LEAF_SIGNATURE',
  'UNABLE_TO_GET_ISSUER_CERT',
  'UNABLE_TO_GET_ISSUER_CERT_LOCALLY',
  'CERT_SIGNATURE_FAILURE',
  'CERT_UNTRUSTED',
])
/**
 * TLS alerts that indicate mismatched client and server settings, rather than a rejected certificate. Each alert maps
 * to the setting to check.
 */
const MISMATCHED_SETTING_BY_ALERT = new Map([
  ['protocol version', 'TLS version ("tls_min_version")'],
  ['handshake failure', 'cipher suite ("tls_cipher_suites")'],
  ['insufficient security', 'cipher suite ("tls_cipher_suites")'],
])
/** Errors for exhausted file descriptors or socket memory on this host. */
const EXHAUSTION_CODES = new Set(['EMFILE', 'ENFILE', 'ENOBUFS', 'ENOMEM'])
const CLOSED_CODES = new Set(['ECONNRESET', 'EPIPE', 'ECONNABORTED'])

interface DialTarget extends Record<string, string> {
  readonly address: string
  readonly servername: string
}

/**
 * Dials over TCP, with keepalive and TCP_NODELAY.
 *
 * @throws DIAL_REFUSED, DIAL_TIMEOUT, DIAL_UNREACHABLE, DIAL_EXHAUSTED, DIAL_ABORTED
 */
export function dialTcp(options: DialOptions): Promise<Socket> {
  return connect(options, dialTargetOf(options))
}

async function connect(options: DialOptions, where: DialTarget): Promise<Socket> {
  if (options.proxy) return connectThroughProxy(options.proxy, options, where)
  const socket = openTcp(options)
  return awaitConnected(socket, 'connect', 'connection request', where, options, () => socket)
}

async function connectThroughProxy(proxy: URL, options: DialOptions, where: DialTarget): Promise<Socket> {
  const { host, port } = urlAddress(proxy)
  const isTls = proxy.protocol === 'https:'
  if (isTls) trustSystemCas()
  const tcp = openTcp({ ...options, host, port })
  const socket = isTls ? connectTls({ socket: tcp, host, servername: isIP(host) ? '' : host }) : tcp
  socket.once(isTls ? 'secureConnect' : 'connect', () =>
    requestProxyConnect(socket, where.address, proxy).then(
      () => socket.emit('proxyConnect'),
      (error) => socket.destroy(error),
    ),
  )
  try {
    return await awaitConnected(socket, 'proxyConnect', 'connection request', where, options, () => socket)
  } catch (error) {
    const failure = (reason: string) => netError('DIAL_PROXY', { ...where, proxy: proxy.host, reason }, error)
    if (netError.is(error, 'DIAL_UNREACHABLE')) throw failure(String(error.facts.reason))
    if (netError.is(error, 'DIAL_REFUSED')) throw failure('connection refused')
    if (netError.is(error, 'DIAL_CLOSED')) throw failure('closed without a response')
    if (netError.is(error, 'DIAL_TIMEOUT')) throw failure(`no response in ${error.facts.timeoutMs} ms`)
    throw error
  }
}

const dialTargetOf = ({ host, port }: HostPort): DialTarget => ({ address: formatHostPort(host, port), servername: '' })

/** Converts a socket's connect error to the error that dialTcp() would throw. */
export function toTcpDialError(at: HostPort, error: Error): HanseError {
  return requestFailure(error, dialTargetOf(at))
}

/** Creates the error that dialTcp() throws on timeout. */
export function tcpDialTimeoutError(at: HostPort, timeoutMs: number): HanseError {
  return netError('DIAL_TIMEOUT', { ...dialTargetOf(at), step: 'connection request', timeoutMs: Math.round(timeoutMs) })
}

/** Connects to a Unix socket. @throws the same errors as dialTcp() */
export async function dialUnixSocket(path: string, options: Omit<DialOptions, 'host' | 'port'>): Promise<Socket> {
  const socket = connectTcp({ path, allowHalfOpen: options.allowHalfOpen ?? false })
  return awaitConnected(
    socket,
    'connect',
    'connection request',
    { address: path, servername: '' },
    options,
    () => socket,
  )
}

/**
 * Dials over mTLS.
 *
 * @throws DIAL_REFUSED, DIAL_TIMEOUT, DIAL_UNREACHABLE, DIAL_EXHAUSTED, DIAL_ABORTED, DIAL_CLOSED, DIAL_UNKNOWN_CA,
 *   DIAL_EXPIRED, DIAL_NAME_MISMATCH, DIAL_REJECTED, DIAL_ALPN, DIAL_TLS, DIAL_IDENTITY
 */
export async function dialTls(options: DialTlsOptions): Promise<TLSSocket> {
  const where = { address: formatHostPort(options.host, options.port), servername: options.servername }
  // Reject an empty CA, because Node would fall back to trusting all public CAs.
  if (options.identity.caPem.trim() === '') throw netError('DIAL_IDENTITY', { reason: 'no CA is configured' })
  const started = (options.clock ?? systemClock).nowMs()
  const tcp = await connect(options, where)
  if (options.tlsByte) tcp.write(Buffer.from([options.tlsByte === true ? TLS_BYTE : options.tlsByte]))
  const spentMs = (options.clock ?? systemClock).nowMs() - started
  const timeoutMs = Math.max(1, (options.timeoutMs ?? DIAL_TIMEOUT_MS) - spentMs)
  const socket = startTls(tcp, options)
  return await awaitConnected(socket, 'secureConnect', 'TLS handshake', where, { ...options, timeoutMs }, () => {
    if (options.alpn && !options.isAlpnOptional && socket.alpnProtocol !== options.alpn)
      throw netError('DIAL_ALPN', { ...where, alpn: options.alpn })
    return socket
  })
}

/**
 * Dials over TLS without a client certificate. The server is authenticated by a pinned CA fingerprint instead of a CA
 * certificate.
 *
 * @param options.verify - throws unless the server's certificates match the pin; nothing is sent before it returns
 * @throws the errors of dialTls() and of `verify`
 */
export async function dialPinnedTls(
  options: DialOptions & { readonly servername: string; readonly alpn: string; verify(socket: TLSSocket): void },
): Promise<TLSSocket> {
  const { servername, alpn } = options
  const where = { address: formatHostPort(options.host, options.port), servername }
  const tcp = await dialTcp(options)
  const socket = connectTls({ socket: tcp, servername, ALPNProtocols: [alpn], rejectUnauthorized: false })
  return await awaitConnected(socket, 'secureConnect', 'TLS handshake', where, options, () => {
    if (socket.alpnProtocol !== alpn) throw netError('DIAL_ALPN', { ...where, alpn })
    options.verify(socket)
    return socket
  })
}

function openTcp({ host, port, localAddress, lookup, allowHalfOpen = false }: DialOptions): Socket {
  return connectTcp({
    host,
    port,
    localAddress,
    lookup,
    allowHalfOpen,
    noDelay: true,
    keepAlive: true,
    keepAliveInitialDelay: KEEPALIVE_DELAY_MS,
  })
}

function startTls(socket: Socket, { identity, servername, verifyName, alpn }: DialTlsOptions): TLSSocket {
  try {
    const tls = connectTls({
      secureContext: cachedSecureContext(identity),
      socket,
      servername: isIP(servername) ? '' : servername,
      ALPNProtocols: alpn === undefined ? [] : [alpn],
      checkServerIdentity: (_host, certificate) =>
        verifyName === undefined ? undefined : checkServerIdentity(verifyName, certificate),
    })
    tls.prependListener('secure', () => rememberPeer(tls, identity.caPem))
    return tls
  } catch (error) {
    socket.destroy()
    throw netError('DIAL_IDENTITY', { reason: errorMessageOf(error) }, error)
  }
}

/** Waits for `event`. On an error, close, timeout or abort, destroys the socket and throws a DIAL_ error. */
function awaitConnected<S extends Socket, R>(
  socket: S,
  event: string,
  step: string,
  where: DialTarget,
  { signal, timeoutMs = DIAL_TIMEOUT_MS, clock = systemClock }: Omit<DialOptions, 'host' | 'port'>,
  result: () => R,
): Promise<R> {
  return new Promise((resolve, reject) => {
    let isSettled = false
    const settle = () => {
      isSettled = true
      timer.cancel()
      signal?.removeEventListener('abort', onAbort)
    }
    const fail = (error: unknown) => {
      if (isSettled) return
      settle()
      socket.destroy()
      reject(error)
    }
    const onAbort = () => fail(signal?.reason instanceof HanseError ? signal.reason : netError('DIAL_ABORTED', where))
    const timer = clock.after(timeoutMs, () =>
      fail(netError('DIAL_TIMEOUT', { ...where, step, timeoutMs: Math.round(timeoutMs) })),
    )
    socket.once(event, () => {
      if (isSettled) return
      try {
        const value = result()
        settle()
        resolve(value)
      } catch (error) {
        fail(error)
      }
    })
    // This listener is never removed, so that a socket error cannot crash the process before the calling function adds
    // its listener.
    socket.on('error', (error) => {
      if (!isSettled) fail(toDialError(error, step, where, socket))
    })
    socket.once('close', () => {
      if (!isSettled) fail(netError('DIAL_CLOSED', where))
    })
    signal?.addEventListener('abort', onAbort, { once: true })
    if (signal?.aborted) onAbort()
  })
}

function requestFailure(error: Error, where: DialTarget): HanseError {
  const code = errorCodeOf(error) ?? ''
  if (code === 'ECONNREFUSED') return netError('DIAL_REFUSED', where, error)
  if (EXHAUSTION_CODES.has(code)) return netError('DIAL_EXHAUSTED', { ...where, reason: code }, error)
  return netError('DIAL_UNREACHABLE', { ...where, reason: reachability(error) }, error)
}

/** Maps a socket error to the matching DIAL_… error. */
function toDialError(error: Error, step: string, where: DialTarget, socket: Socket): HanseError {
  const code = errorCodeOf(error) ?? ''
  if (step === 'connection request' || EXHAUSTION_CODES.has(code)) return requestFailure(error, where)
  if (UNKNOWN_CA_CODES.has(code))
    return netError('DIAL_UNKNOWN_CA', { ...where, issuer: peers.get(socket)?.issuer ?? 'unknown' }, error)
  if (code === 'CERT_HAS_EXPIRED') return netError('DIAL_EXPIRED', { ...where, reason: describeExpiry(socket) }, error)
  if (code === 'CERT_NOT_YET_VALID') {
    return netError('DIAL_EXPIRED', { ...where, reason: 'its certificate is not valid yet' }, error)
  }
  if (code === 'ERR_TLS_CERT_ALTNAME_INVALID') return nameMismatch(error, where)
  const rejection = tlsAlertFromError(error)
  if (rejection === 'no application protocol')
    return netError('DIAL_ALPN', { ...where, alpn: 'the protocol offered' }, error)
  const disagreement = rejection && MISMATCHED_SETTING_BY_ALERT.get(rejection)
  if (disagreement)
    return netError('DIAL_TLS', { ...where, reason: `the two sides have no ${disagreement} in common` }, error)
  if (rejection !== undefined) return netError('DIAL_REJECTED', { ...where, reason: rejection }, error)
  if (CLOSED_CODES.has(code)) return netError('DIAL_CLOSED', where, error)
  return netError(
    'DIAL_TLS',
    { ...where, reason: errorMessageOf(error).split(':').at(-2)?.trim() || errorMessageOf(error) },
    error,
  )
}

function reachability(error: Error): string {
  const code = errorCodeOf(error)
  if (code === 'ENOTFOUND' || code === 'EAI_AGAIN') return 'the host name is not known'
  if (code === 'EHOSTUNREACH' || code === 'ENETUNREACH') return 'no route to host'
  return errorMessageOf(error)
}

/**
 * Returns the TLS alert that the peer sent, such as "unknown ca", or undefined if `error` is not an alert. With TLS
 * 1.3, a rejected client certificate surfaces only on the first read after an apparently successful handshake.
 */
export function tlsAlertFromError(error: unknown): string | undefined {
  const code = errorCodeOf(error)
  const match = code ? /^ERR_SSL_(?:TLSV1|TLSV13|SSLV3|SSL\/TLS)_ALERT_(.+)$/.exec(code) : null
  return match?.[1]?.toLowerCase().replaceAll('_', ' ')
}

/**
 * Each connection's peer certificate and trusted CAs. They are saved here because the socket no longer has the
 * certificate by the time a TLS error is reported.
 */
const peers = new WeakMap<Socket, { issuer: string; raw: Buffer | undefined; caPem: string }>()

function rememberPeer(socket: TLSSocket, caPem: string): void {
  const certificate = socket.getPeerCertificate()
  const name = certificate?.issuer?.CN
  peers.set(socket, { issuer: (Array.isArray(name) ? name[0] : name) ?? 'unknown', raw: certificate?.raw, caPem })
}

/** Tells which certificate has expired, because OpenSSL reports the same error for a certificate and for its CA. */
function describeExpiry(socket: Socket): string {
  const { raw, caPem = '', issuer } = peers.get(socket) ?? {}
  const own = 'its certificate has expired'
  try {
    const path = raw ? certificatePath([new X509Certificate(raw)], certificatesFromPem(caPem, 'ca_file')) : []
    const expired = path.map(summarizeCertificate).findLast(({ notAfterMs }) => notAfterMs <= systemClock.wallMs())
    if (expired === undefined) return raw ? `its CA "${issuer}", or a CA above that, has expired` : own
    return expired.isCa ? `its CA "${expired.subject}" expired at ${new Date(expired.notAfterMs).toISOString()}` : own
  } catch {
    // OpenSSL accepts bundles that certificatesFromPem() rejects, such as very large ones.
    return 'its certificate or its CA has expired'
  }
}

function nameMismatch(error: Error, where: DialTarget): HanseError {
  const host = 'host' in error && typeof error.host === 'string' ? error.host : where.servername
  const certificate = 'cert' in error ? (error.cert as Partial<PeerCertificate>) : {}
  const names = [...(certificate.subjectaltname ?? '').matchAll(/DNS:([^,]+)/g)].map((match) => `"${match[1]}"`)
  const facts = { ...where, name: host, names: names.length === 0 ? 'no name' : names.join(', ') }
  return netError('DIAL_NAME_MISMATCH', facts, error)
}
