/**
 * Network errors: dialing, handshakes, frames, streams and RPC calls.
 *
 * A dial error always includes the address, the server name (SNI) and the failed step, which together distinguish a
 * wrong gateway from a wrong certificate. Remote errors (RPC_REMOTE) carry the remote server's message byte for byte.
 * The first two messages in this file start with the same text as Consul's, because clients match on that text.
 */
import { errorTable } from '#base'

interface Dial extends Record<string, string | number> {
  /** The dialed address as host:port, such as "10.0.0.1:8443". */
  address: string
  /** The TLS server name (SNI), or "" if none. */
  servername: string
}

const to = ({ address, servername }: Dial) => `"${address}"${servername === '' ? '' : ` for "${servername}"`}`

interface UnreachableFacts {
  readonly datacenter: string
  readonly primary: boolean
  readonly gateways: readonly string[]
  /** Whether `gateways` has the addresses of the servers themselves. */
  readonly isDirect?: boolean
  readonly silentMs: number
  readonly reason: string
}

function describeUnreachable({ datacenter, primary, gateways, isDirect, silentMs, reason }: UnreachableFacts): string {
  const hop = isDirect ? 'server' : 'mesh gateway'
  const known = gateways.length === 0 ? `no ${hop} known` : `${hop}s tried: ${gateways.join(', ')}`
  const since = Number.isFinite(silentMs) ? `no response for ${(silentMs / 1000).toFixed(1)} s` : 'never reached'
  const why = reason === '' ? '' : ` (${reason})`
  return `${primary ? 'primary datacenter' : 'datacenter'} "${datacenter}", ${known}, ${since}${why}`
}

export const netError = errorTable({
  NO_PATH_TO_DATACENTER: {
    status: 500,
    mayRepeat: true,
    message: (_facts: { datacenter: string }) => 'No path to datacenter',
    hint: ({ datacenter }: { datacenter: string }) =>
      `no server of "${datacenter}" is in the WAN pool: check the name with \`hanse catalog datacenters\`, then \`hanse federation status\``,
  },
  REMOTE_DC_UNREACHABLE: {
    status: 500,
    mayRepeat: true,
    message: (facts: {
      datacenter: string
      primary: boolean
      gateways: readonly string[]
      isDirect?: boolean
      silentMs: number
      reason: string
    }) => `Remote DC has no server currently reachable: ${describeUnreachable(facts)}`,
    hint: () => 'run `hanse federation status` to see the cause',
  },
  DIAL_REFUSED: {
    status: 500,
    mayRepeat: true,
    message: (facts: Dial) => `cannot connect to ${to(facts)}: connection refused`,
    hint: () =>
      "nothing is listening at that address: compare the address with the server's or gateway's listen address",
  },
  DIAL_TIMEOUT: {
    status: 500,
    mayRepeat: true,
    message: (facts: Dial & { step: string; timeoutMs: number }) =>
      `cannot connect to ${to(facts)}: no response to the ${facts.step} in ${facts.timeoutMs} ms`,
  },
  DIAL_UNREACHABLE: {
    status: 500,
    mayRepeat: true,
    message: (facts: Dial & { reason: string }) => `cannot connect to ${to(facts)}: ${facts.reason}`,
  },
  DIAL_PROXY: {
    status: 500,
    mayRepeat: true,
    message: (facts: Dial & { proxy: string; reason: string }) =>
      `cannot connect to ${to(facts)} through the proxy "${facts.proxy}": ${facts.reason}`,
    hint: () => 'check the address and credentials in HTTPS_PROXY, and that the proxy allows CONNECT to that port',
  },
  DIAL_EXHAUSTED: {
    status: 500,
    mayRepeat: true,
    message: (facts: Dial & { reason: string }) =>
      `cannot connect to ${to(facts)}: this host is out of file descriptors or socket memory (${facts.reason})`,
    hint: () => 'raise the open file limit (`ulimit -n`, `LimitNOFILE=`), or find out what is using the descriptors',
  },
  DIAL_CLOSED: {
    status: 500,
    mayRepeat: true,
    message: (facts: Dial) => `cannot connect to ${to(facts)}: closed during the TLS handshake`,
    hint: () =>
      'this happens when a gateway has no route for the TLS server name (SNI), or when the server does not use TLS',
  },
  DIAL_UNKNOWN_CA: {
    status: 500,
    mayRepeat: true,
    message: (facts: Dial & { issuer: string }) =>
      `cannot connect to ${to(facts)}: its certificate is signed by another CA ("${facts.issuer}")`,
    hint: () => 'all federated datacenters need certificates from the same CA (ca_file)',
  },
  DIAL_EXPIRED: {
    status: 500,
    mayRepeat: true,
    message: (facts: Dial & { reason: string }) => `cannot connect to ${to(facts)}: ${facts.reason}`,
    hint: () =>
      'issue a new certificate for the remote host, from a new CA if the CA has expired, or check for clock skew between the two hosts',
  },
  DIAL_NAME_MISMATCH: {
    status: 500,
    mayRepeat: true,
    message: (facts: Dial & { name: string; names: string }) =>
      `cannot connect to ${to(facts)}: its certificate is not for "${facts.name}" but for ${facts.names}`,
    hint: () => 'a server certificate must have the SANs server.<dc>.<domain> and <node>.server.<dc>.<domain>',
  },
  DIAL_REJECTED: {
    status: 500,
    mayRepeat: true,
    message: (facts: Dial & { reason: string }) =>
      `cannot connect to ${to(facts)}: it rejected our certificate (${facts.reason})`,
    hint: () => 'the other side trusts another CA, or our certificate has expired',
  },
  DIAL_ALPN: {
    status: 500,
    mayRepeat: true,
    message: (facts: Dial & { alpn: string }) =>
      `cannot connect to ${to(facts)}: it does not support the ALPN protocol "${facts.alpn}"`,
    hint: () => "the address is not a server's RPC port: check the address and port",
  },
  DIAL_TLS: {
    status: 500,
    mayRepeat: true,
    message: (facts: Dial & { reason: string }) => `cannot connect to ${to(facts)}: TLS failed: ${facts.reason}`,
  },
  DIAL_IDENTITY: {
    status: 500,
    mayRepeat: true,
    message: ({ reason }: { reason: string }) => `cannot use the local certificate, key or CA: ${reason}`,
    hint: () => 'check ca_file, cert_file and key_file',
  },
  DIAL_ABORTED: {
    status: 500,
    mayRepeat: true,
    message: (facts: Dial) => `cannot connect to ${to(facts)}: cancelled by the caller`,
  },
  LISTEN_IN_USE: {
    status: 500,
    message: ({ address, setting }: { address: string; setting: string }) =>
      `cannot listen on "${address}" (${setting}): the address is in use`,
    hint: ({ setting }: { address: string; setting: string }) =>
      `stop the process that is listening there, or change ${setting}`,
  },
  LISTEN_FAILED: {
    status: 500,
    message: ({ address, setting, reason }: { address: string; setting: string; reason: string }) =>
      `cannot listen on "${address}" (${setting}): ${reason}`,
  },
  SOCKET_FAILED: {
    status: 500,
    message: ({ path, reason }: { path: string; reason: string }) =>
      `Cannot listen on Unix socket "${path}": ${reason}`,
    hint: () => "choose another path, or check that this user may set the socket file's owner, group and mode",
  },
  YAMUX_PROTOCOL: {
    status: 500,
    message: ({ reason }: { reason: string }) => `yamux session failed: ${reason}`,
  },
  YAMUX_WINDOW: {
    status: 500,
    message: ({ stream, bytes, window }: { stream: number; bytes: number; window: number }) =>
      `yamux session failed: recv window exceeded (remain: ${window}, recv: ${bytes}) on stream ${stream}`,
  },
  YAMUX_KEEPALIVE: {
    status: 500,
    message: ({ timeoutMs }: { timeoutMs: number }) =>
      `yamux session failed: keepalive timeout, no response in ${timeoutMs} ms`,
  },
  YAMUX_OPEN_TIMEOUT: {
    status: 500,
    message: ({ stream, timeoutMs }: { stream: number; timeoutMs: number }) =>
      `yamux session failed: stream ${stream} was not acknowledged in ${timeoutMs} ms`,
  },
  YAMUX_FLOOD: {
    status: 500,
    message: ({ limitBytes }: { limitBytes: number }) =>
      `yamux session failed: the peer is sending but not reading (${limitBytes} bytes of responses queued)`,
  },
  YAMUX_SHUTDOWN: {
    status: 500,
    mayRepeat: true,
    message: ({ reason }: { reason: string }) => `cannot use yamux session: session shutdown (${reason})`,
  },
  YAMUX_GO_AWAY: {
    status: 500,
    mayRepeat: true,
    message: ({ by }: { by: string }) => `cannot open yamux stream: ${by} end is going away`,
  },
  YAMUX_STREAMS: {
    status: 500,
    mayRepeat: true,
    message: ({ limit }: { limit: number }) => `cannot open yamux stream: limit of ${limit} streams is reached`,
  },
  YAMUX_REFUSED: {
    status: 500,
    mayRepeat: true,
    message: ({ stream }: { stream: number }) => `yamux stream ${stream} was not accepted by the peer`,
  },
  YAMUX_RESET: {
    status: 500,
    message: ({ stream }: { stream: number }) => `yamux stream ${stream} ended: stream reset by the other side`,
  },
  RPC_TOO_LARGE: {
    status: 413,
    message: ({ limitBytes }: { limitBytes: number }) => `rpc: message is above the limit of ${limitBytes} bytes`,
  },
  REQUEST_MEMORY_FULL: {
    status: 429,
    message: ({ limitBytes }: { limitBytes: number }) =>
      `rpc: in-flight requests exceed the memory limit of ${limitBytes} bytes, and this request is the largest`,
    hint: () => 'send large requests one at a time',
  },
  RPC_MALFORMED: {
    status: 400,
    message: ({ reason }: { reason: string }) => `rpc: cannot decode message: ${reason}`,
  },
  RPC_REMOTE: {
    status: 500,
    message: ({ text }: { text: string; method: string; target: string }) => text,
  },
  RPC_TIMEOUT: {
    status: 500,
    message: ({ method, target, timeoutMs }: { method: string; target: string; timeoutMs: number; isBusy: boolean }) =>
      `cannot call "${method}" on "${target}": no reply in ${timeoutMs} ms`,
  },
  RPC_CLOSED: {
    status: 500,
    message: ({ method, target }: { method: string; target: string }) =>
      `cannot call "${method}" on "${target}": connection closed before the reply: EOF`,
  },
  RPC_ABORTED: {
    status: 500,
    message: ({ method, target }: { method: string; target: string }) =>
      `cannot call "${method}" on "${target}": cancelled by the caller`,
  },
  RPC_CLIENT_GONE: {
    status: 500,
    message: ({ client }: { client: string }) => `call from "${client}" cancelled: the client disconnected`,
  },
  RPC_POOL_FULL: {
    status: 429,
    mayRepeat: true,
    message: ({ target, limit }: { target: string; limit: number }) =>
      `cannot connect to "${target}": limit of ${limit} connections is reached`,
  },
  RPC_CALLS_FULL: {
    status: 429,
    mayRepeat: true,
    message: ({ target, limit }: { target: string; limit: number }) =>
      `cannot call "${target}": limit of ${limit} concurrent calls is reached`,
    hint: () => 'look for clients that run many distinct blocking queries against another datacenter',
  },
  RPC_POOL_CLOSED: {
    status: 500,
    mayRepeat: true,
    message: ({ target }: { target: string }) => `cannot call "${target}": the connection pool is closed`,
  },
  PACKET_TOO_LARGE: {
    status: 413,
    message: ({ packetBytes, limitBytes }: { packetBytes: number; limitBytes: number }) =>
      `WAN packet of ${packetBytes} bytes rejected: the limit is ${limitBytes}`,
  },
  CLIENT_HELLO_INVALID: {
    status: 400,
    message: ({ reason }: { reason: string }) => `cannot read TLS client hello: ${reason}`,
  },
})

/**
 * Whether a call failed because of a resource limit in this process. Such a failure says nothing about the remote
 * server's health.
 */
export function isLocalLimitError(error: unknown): boolean {
  return netError.is(error, 'DIAL_EXHAUSTED', 'YAMUX_STREAMS', 'RPC_POOL_FULL', 'RPC_CALLS_FULL')
}

/** Whether a call timed out while its connection was still receiving. The link is slow, but the server is reachable. */
export function isBusyTimeout(error: unknown): boolean {
  const cause = netError.is(error, 'REMOTE_DC_UNREACHABLE') ? error.cause : error
  return netError.is(cause, 'RPC_TIMEOUT') && cause.facts.isBusy === true
}

/** Thrown by a handler for an unknown RPC method. The stream is closed after the response. */
export class UnknownMethodError extends Error {
  /** @param missing - `service` if the whole service is unknown, `method` if only the method is */
  constructor(method: string, missing: 'service' | 'method') {
    super(`rpc: can't find ${missing} ${method}`)
    this.name = 'UnknownMethodError'
  }
}

/**
 * Returns the advice for an error message that says that a TCP connection opened, but its TLS handshake hung; otherwise
 * undefined. It reads the text, because tunnel agents and other servers report their errors only as text.
 */
export const stalledHandshakeHint = (message: string): string | undefined =>
  message.includes('no response to the TLS handshake')
    ? 'the TCP connection opened and then stalled, as it does if the path drops large packets: lower the MTU, or let firewalls pass the ICMP messages for path MTU discovery'
    : undefined
