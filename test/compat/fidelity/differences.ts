/**
 * Everything that HTTP, gRPC and TCP clients and applications may see differently in the mesh. The differential suite
 * fails for any other difference, and docs/reference/protocol-differences.md is generated from this table.
 */

/** One row. The texts are Markdown, with links from docs/reference/. */
export interface Difference {
  readonly protocol: 'HTTP' | 'HTTP/1.1' | 'HTTP/2 and gRPC' | 'WebSocket' | 'TCP'
  /** Nothing else justifies a difference: it protects the mesh's security, or Envoy has no means to avoid it. */
  readonly cause: 'security' | 'envoy'
  readonly difference: string
  readonly reason: string
  readonly remedy: string
}

const TCP_PORT = 'Give the port the protocol `tcp`'

export const DIFFERENCES = {
  // HTTP and HTTP/1.1
  forwardingHeaders: {
    protocol: 'HTTP',
    cause: 'security',
    difference: 'A request gets `x-forwarded-client-cert`, and `x-forwarded-proto` if it has none',
    reason:
      "Intentions and applications read the caller's identity from the first. Envoy cannot route without the second",
    remedy: 'The `mesh` entry can [remove the first](intentions.md#the-callers-identity-x-forwarded-client-cert)',
  },
  clientAddress: {
    protocol: 'HTTP',
    cause: 'security',
    difference: "A gateway replaces `X-Forwarded-*` and `Forwarded` with the client's address",
    reason: 'An outside client could claim any address',
    remedy: 'Name your load balancers as [trusted proxies](client-addresses.md#trusted-proxies)',
  },
  envoyHeaders: {
    protocol: 'HTTP',
    cause: 'security',
    difference:
      "Proxies remove a client's `x-envoy-` headers that control Envoy, its `x-envoy-external-address` and its `x-forwarded-client-cert`",
    reason: 'A client could change retries and timeouts, or pose as another service',
    remedy: 'Configure retries and timeouts in a route',
  },
  paths: {
    protocol: 'HTTP',
    cause: 'security',
    difference:
      'The destination resolves `.` and `..` in a path, decodes escaped letters and digits, and rejects `%00`',
    reason: 'Otherwise another spelling of a path could pass an intention that denies it',
    remedy: 'Set `http.incoming.requestNormalization.insecureDisablePathNormalization` in the `mesh` entry',
  },
  tunnels: {
    protocol: 'HTTP',
    cause: 'security',
    difference:
      'WebSocket is the only upgrade. Proxies remove offers such as `h2c` and `SPDY/3.1`, and reject `CONNECT`',
    reason: 'Requests inside the tunnel would bypass L7 intentions',
    remedy: TCP_PORT,
  },
  gatewayLimits: {
    protocol: 'HTTP',
    cause: 'security',
    difference:
      'A gateway [limits](connection-settings.md#towards-clients-listeners) headers to 60 KiB and 100 lines, and ends a request after 5 minutes of silence',
    reason: "Outside clients could exhaust the gateway's memory and connections",
    remedy: 'Set `max_request_headers_kb`, or [an idle timeout](traffic-management.md#timeouts) in the route',
  },
  invalidMessages: {
    protocol: 'HTTP/1.1',
    cause: 'security',
    difference:
      'Proxies reject a message with both a length and chunks, or with another transfer coding. Envoy 1.40 rejects a `QUERY` without a content type',
    reason: 'Ambiguous framing lets a client smuggle a second request past intentions',
    remedy: 'Correct the sender, and compress with `Content-Encoding`',
  },
  date: {
    protocol: 'HTTP',
    cause: 'envoy',
    difference: 'A response gets `date` if it has none',
    reason: 'Envoy always adds it, as RFC 9110 requires of a proxy',
    remedy: 'Let the application set it',
  },
  asterisk: {
    protocol: 'HTTP',
    cause: 'envoy',
    difference: '`OPTIONS *` gets status 404',
    reason: 'Envoy routes only paths that start with a slash',
    remedy: 'Send `OPTIONS /`',
  },
  interimResponses: {
    protocol: 'HTTP',
    cause: 'envoy',
    difference: 'A client gets only the first interim response, and none with an unregistered status',
    reason: 'Envoy forwards one for each request',
    remedy: 'Put all early hints into one response',
  },
  failures: {
    protocol: 'HTTP',
    cause: 'envoy',
    difference:
      'If the application closes its connection before it responds, the client gets status 503, or [a retry](connection-settings.md#when-the-next-hop-fails)',
    reason:
      'Envoy answers every request that it has accepted. Its own responses have `server: envoy`, or `envoy-destination`',
    remedy: 'Treat 503 like a failed connection',
  },
  earlyResponses: {
    protocol: 'HTTP/1.1',
    cause: 'envoy',
    difference:
      'A response that ends before its request ends the upload. A client that is still sending may get a connection error in place of that response',
    reason:
      'Envoy cannot discard the rest of a request, and its timer for a delayed close would also cut off slow downloads',
    remedy: 'Send `Expect: 100-continue` with large uploads, as curl does',
  },
  unframedResets: {
    protocol: 'HTTP/1.1',
    cause: 'envoy',
    difference: 'A response without a length or chunks looks complete if the application resets the connection',
    reason:
      'Envoy takes a reset for a close. Such a response also looks complete without the mesh if the application crashes',
    remedy: 'Send a length or chunks',
  },
  halfClosedClients: {
    protocol: 'HTTP/1.1',
    cause: 'envoy',
    difference: 'A client that half-closes its connection gets no response',
    reason: 'Envoy takes that for a cancellation, as nginx and Go do',
    remedy: 'Keep the connection open until the response arrives',
  },
  framing: {
    protocol: 'HTTP/1.1',
    cause: 'envoy',
    difference:
      'Each proxy has its own connections and framing. It drops `Connection`, `Keep-Alive` and chunk extensions, and may add `content-length: 0`',
    reason: 'They apply to one connection, and Envoy pools connections',
    remedy: `${TCP_PORT}, also for NTLM and other logins that belong to a connection`,
  },
  version: {
    protocol: 'HTTP/1.1',
    cause: 'envoy',
    difference:
      'Each side sees its own HTTP version. An absolute target becomes a path, and a missing host `unknown.invalid`',
    reason: 'Envoy sends only HTTP/1.1 requests with a path and a host',
    remedy: TCP_PORT,
  },
  spelling: {
    protocol: 'HTTP/1.1',
    cause: 'envoy',
    difference:
      '`Host` comes first, and repeated or folded lines of some headers are joined. Trailers are in lower case. An empty reason phrase gets the standard one',
    reason: 'Envoy remembers one spelling for each header name, and nothing else of the form',
    remedy: TCP_PORT,
  },

  // HTTP/2 and gRPC
  floods: {
    protocol: 'HTTP/2 and gRPC',
    cause: 'security',
    difference:
      'A gateway closes a connection after a malformed request, 250 early cancellations, repeated empty or PRIORITY frames, or 10,000 unread frames. Every proxy does so after a flood of WINDOW_UPDATE frames, and with Envoy 1.37 to 1.39 after 1,000 cancellations, plus 33 for each second',
    reason: 'These are known attacks on HTTP/2 servers',
    remedy: 'Reconnect. Send a slow outside client fewer, larger messages',
  },
  resets: {
    protocol: 'HTTP/2 and gRPC',
    cause: 'envoy',
    difference:
      'A reset loses its code. Before the response it becomes status 503 or `UNAVAILABLE`, and later `INTERNAL_ERROR`. **A gRPC stream whose server dies ends with `INTERNAL`, not `UNAVAILABLE`.** Envoy 1.36 sends `NO_ERROR` instead, so **curl and Node can take a cut HTTP/2 body without a length for a whole one**',
    reason: 'Once Envoy has sent the headers of a response, it can only reset the stream, with one code',
    remedy: 'Reconnect a stream on `INTERNAL` too, and end a failed call with a status. Use Envoy 1.37 or later',
  },
  halfClose: {
    protocol: 'HTTP/2 and gRPC',
    cause: 'envoy',
    difference:
      'The end of a response also ends its request. An application that still reads gets a reset, and so does a client that still sends while it is more than a window behind with the response',
    reason: "Envoy's switch for this is experimental, and can crash it if an HTTP/1.1 application responds early",
    remedy: 'Let the client end its side of a stream before the application ends a large response',
  },
  connections: {
    protocol: 'HTTP/2 and gRPC',
    cause: 'envoy',
    difference:
      'PING, GOAWAY and SETTINGS end at the nearest proxy. There is no server push. Cookies are joined, and a header loses its mark "never indexed"',
    reason: 'Envoy pools connections, and encodes each request again',
    remedy: `${TCP_PORT}, or detect a dead server with deadlines or heartbeats`,
  },
  portVersion: {
    protocol: 'HTTP/2 and gRPC',
    cause: 'envoy',
    difference:
      'The application gets the HTTP version of its port, whichever the client uses. On a port of `http2`, an HTTP/1.1 client gets no WebSocket, and no trailers after a body with a length',
    reason: 'Envoy does not translate the WebSocket handshake, and sends a body with a length without chunks',
    remedy: 'Give a port with HTTP/1.1 clients the protocol `http`',
  },
  extendedConnect: {
    protocol: 'HTTP/2 and gRPC',
    cause: 'envoy',
    difference: 'Gateways, and ports of `http`, do not offer WebSocket over HTTP/2',
    reason: 'Envoy would send an HTTP/1.1 application a handshake without `Sec-WebSocket-Key`',
    remedy: 'Use HTTP/1.1, as browsers then do by themselves',
  },
  headerSize: {
    protocol: 'HTTP/2 and gRPC',
    cause: 'envoy',
    difference: 'One header of more than 256 KiB closes its connection. Before Envoy 1.40, the limit may be 64 KiB',
    reason: 'Envoy allows no higher limit',
    remedy: 'Split the header, or send it in the body',
  },

  // WebSocket and TCP
  websocketRefusal: {
    protocol: 'WebSocket',
    cause: 'envoy',
    difference: 'A refused handshake closes the connection. With status 2xx or 3xx, the response has no body',
    reason: 'Envoy replaces such a response, and cannot tell a next request from frames that the client sent early',
    remedy: 'Refuse with status 4xx or 5xx',
  },
  websocketClose: {
    protocol: 'WebSocket',
    cause: 'envoy',
    difference:
      'A half-close ends both directions. If one end disconnects while the other has megabytes left to read, the other can miss the rest and the Close frame, which is close code 1006',
    reason:
      "Envoy ends the stream with either connection. A destination's sidecar then waits only 1 s for a caller that does not read",
    remedy: "Wait for the peer's Close frame before disconnecting, as RFC 6455 asks and browsers do",
  },
  tcpEndsAtProxy: {
    protocol: 'TCP',
    cause: 'envoy',
    difference:
      "A connection to an application that is not listening opens, and then closes. The application does not see the client's port",
    reason: 'Envoy accepts a connection before it opens its own',
    remedy: 'Give the application a readiness check, and let clients retry after a close',
  },
  tcpReset: {
    protocol: 'TCP',
    cause: 'envoy',
    difference:
      '**A reset arrives as an orderly close**, so a protocol without its own end marker can take an aborted transfer for a complete one',
    reason:
      'Envoy can forward either a reset or the bytes just before it, such as an error message or a whole HTTP response. Hanse keeps the bytes',
    remedy:
      'Send a length or an end marker. Or [forward resets](connection-settings.md#tcp-resets), with `envoy_forwards_tcp_resets`',
  },
  tcpStalledUpload: {
    protocol: 'TCP',
    cause: 'envoy',
    difference:
      '**An application that half-closes before it has read a large upload can lose its end**, and sees an orderly close',
    reason:
      'If the client has already half-closed, Envoy discards what it has buffered for the application. On Linux 6.15 or later, the option that [detects a dead server](connection-settings.md#dead-peers) does the same after a pause of 3 s',
    remedy: 'Half-close after reading',
  },
  tcpUrgentData: {
    protocol: 'TCP',
    cause: 'envoy',
    difference: 'An urgent byte (`MSG_OOB`) does not arrive',
    reason: 'Envoy cannot send one, and forwarding it inline would corrupt the stream',
    remedy: "Turn urgent data off, as with Oracle's `DISABLE_OOB`, or keep the port out of the mesh",
  },
} satisfies Record<string, Difference>

export type DifferenceId = keyof typeof DIFFERENCES
