/**
 * Generates docs/reference/connection-settings.md from the table of hops and the comments of its rows.
 */
import { readFileSync } from 'node:fs'
import { ENVOY_MEMORY_LIMIT_VARIABLE } from '#mesh'
import { HEAP_SHARES, SHORTEST_IDLE_SECONDS } from '../../src/xds/bootstrap/overload.ts'
import { GATEWAY_BUFFERS, STREAMS_PER_CONNECTION } from '../../src/xds/resources/flow-control.ts'
import {
  FAR_HTTP2_AGE_MS,
  HOPS,
  type HopSettings,
  type PeerSettings,
  REPLACEABLE,
  type ServerSettings,
  STREAM_WINDOWS,
  TLS_HANDSHAKE_TIMEOUT_MS,
  UNLIMITED,
} from '../../src/xds/resources/hops.ts'
import { HTTP2_USER_TIMEOUT_MS } from '../../src/xds/resources/socket-options.ts'
import { code, findDocMismatches, page, type ReferencePage, ROOT, table } from './reference.ts'

const time = (ms: number) => (ms === 0 ? 'none' : ms > 60_000 ? `${ms / 60_000} min` : `${ms / 1_000} s`)
const count = (value: number) => (value === UNLIMITED ? 'no limit' : value.toLocaleString('en-US'))
const yes = (value?: boolean) => (value ? 'yes' : 'no')

const PEER_COLUMNS = ['TCP keepalive', 'Header size and count']
const probes = (probe: PeerSettings['keepalive']) =>
  probe ? `${probe.keepalive_time} s + ${probe.keepalive_probes} × ${probe.keepalive_interval} s` : 'none'
const peerCells = ({ keepalive, headers }: PeerSettings) => [
  probes(keepalive),
  `${count(headers.kilobytes)} KiB; ${count(headers.count)}`,
]

/** Renders one line for all hops that have the same cells. */
function groupedTable(columns: readonly string[], cellsOf: (row: HopSettings) => readonly string[]): string {
  const groups = Map.groupBy(Object.entries(HOPS), ([, row]) => cellsOf(row).join())
  const rows = [...groups.values()].map((hops) => [
    hops.map(([name]) => code(name)).join(', '),
    ...cellsOf(hops[0]![1]),
  ])
  return table(['Hops', ...columns], rows)
}

const clientTable = () =>
  groupedTable(
    [
      ...PEER_COLUMNS,
      'Idle HTTP connection',
      'Idle stream',
      'Time to send headers',
      'HTTP/2 streams',
      'HTTP/2 PING; timeout',
    ],
    ({ client }) => [
      ...peerCells(client),
      ...[client.idleTimeoutMs, client.streamIdleTimeoutMs, client.headersTimeoutMs].map(time),
      count(client.http2Streams),
      client.ping ? `every ${time(client.ping.intervalMs)}; ${time(client.ping.timeoutMs)}` : 'none',
    ],
  )

const times = ({ afterMs, timeoutMs }: NonNullable<ServerSettings['ping']>) => `${time(afterMs)}; ${time(timeoutMs)}`

const serverTable = () =>
  groupedTable(
    [...PEER_COLUMNS, 'Limits retransmission', 'Idle in the pool: HTTP/1.1; HTTP/2', 'HTTP/2 PING; timeout'],
    ({ server }) => {
      const { ping, idleTimeoutMs, http1IdleTimeoutMs = idleTimeoutMs } = server
      const when = ping?.isPeriodic ? 'every' : 'with a request, if silent for'
      return [
        ...peerCells(server),
        yes(server.limitsRetransmission),
        `${time(http1IdleTimeoutMs)}; ${time(idleTimeoutMs)}`,
        ping ? `${when} ${times(ping)}` : 'none',
      ]
    },
  )

const EVERY_HOP = `## On every hop

- **Circuit breakers** are off unless you [configure a limit](limits.md). Each limit is independent: with only \`MaxConnections\`, any number of requests can wait.
- **TCP connections** have no idle timeout in Envoy, except [those to servers](limits.md#clients-of-mesh-gateways). Between datacenters, [a load balancer may close them](mesh-gateways.md#idle-timeouts-of-load-balancers).
- **Trailers** are forwarded, also over HTTP/1.1. A route to a \`tcp\` port drops them, and accepts 100 response headers with 60 KiB.
- **HTTP, gRPC and TCP** pass unchanged, apart from [the listed differences](protocol-differences.md).
- A client must complete its **TLS handshake** within ${time(TLS_HANDSHAKE_TIMEOUT_MS)}.`

const size = (bytes: number) => (bytes < 1 << 20 ? `${bytes >> 10} KiB` : `${bytes >> 20} MiB`)
const [SMALL, NEAR, FAR] = [STREAM_WINDOWS.small, STREAM_WINDOWS.near, STREAM_WINDOWS.far].map(size)
const percent = (share: number) => `${Math.round(100 * share)}%`

const SLOW_READERS = `## Slow readers

**An HTTP/2 connection's window holds the windows of all its streams, so a slow reader delays only itself.** Envoy puts at most ${STREAMS_PER_CONNECTION} streams
on a connection, and then opens another. A stream carries at most one window in a round trip.

| A stream's window | From callers in the mesh | From the application or outside clients | From servers in the datacenter | From other datacenters |
|---|---|---|---|---|
| Sidecar | ${FAR} | ${NEAR} | ${NEAR} | ${FAR} |
| Sidecar with a memory limit | ${NEAR} | ${NEAR} | ${SMALL} | ${NEAR} |
| Ingress, API or terminating gateway | ${SMALL} | ${NEAR} | ${SMALL} | ${NEAR} |

- A stalled stream takes the windows of both its sides in each Envoy, and an upload also its copy for retries. So 100 stalled downloads take 500 MiB in a destination's sidecar
  that has no memory limit, and 150 MiB in an ingress gateway.
- Envoy **retries** a request of up to 1 MiB, or ${FAR} from an HTTP/2 upstream of a sidecar without a memory limit.
- An **extension** that needs a whole body may get only the listener's window, or 1 MiB with HTTP/1.1. Beyond that, Envoy responds with 413, or with 500 for a response.
- An upstream with \`MaxConnections\` keeps 1,024 streams on a connection, of which ${STREAMS_PER_CONNECTION} may stall.
- Callers share the connections to an application, whose own connection window still applies. If it leaves uploads unread, give it a window that holds them all.
- On exposed paths, and in the listeners of an Envoy that Consul started, the windows are 16 MiB for a stream and 24 MiB for a connection. One stalled stream can block that.

### Memory limits

Sidecars and ingress, API and terminating gateways on Kubernetes know their container's memory limit. Elsewhere, set \`${ENVOY_MEMORY_LIMIT_VARIABLE}\`
to a number of bytes for \`hanse connect envoy\`. Such a gateway buffers ${size(GATEWAY_BUFFERS.per_connection_buffer_limit_bytes)} for a connection instead of 1 MiB, unless an extension may wait for a body. Envoy's overload manager then acts, and counts that in the statistics \`overload.*\`:

| Share of the limit in Envoy's heap | Every such proxy | Ingress and API gateways also |
|---|---|---|
| From ${percent(HEAP_SHARES.shedding)} | Resets the HTTP/2 streams that buffer most, up to 50 at a time for each worker | Shorten their idle timeouts, down to ${SHORTEST_IDLE_SECONDS} s at ${percent(HEAP_SHARES.refusing)} |
| From ${percent(HEAP_SHARES.refusing)} | | Refuse new connections and requests. Probes and metrics still work |
| From ${percent(HEAP_SHARES.closing)} | | Close HTTP connections on which more data arrives |

**Choose a limit of at least twice the proxy's usual memory**, because its configuration counts too. Envoy keeps the limit with which its pod started, also after a resize.

Envoy frees the buffer of a stalled HTTP/1.1 download or TCP connection only when its client leaves. On Linux, an ingress or API gateway with a limit therefore resets a client that has read
nothing for ${time(HOPS.ingress.client.streamIdleTimeoutMs)}, whatever the route's idle timeout, and takes as long to detect a dead client. That applies to its HTTP, HTTPS and TLS passthrough ports. Envoy does not see the kernel's socket buffers.
With those, a stalled HTTP/1.1 download takes about 0.4 MiB in a gateway, so more than about 1,000 can exceed a limit of 500 MiB.`

const RETRIES = `## When the next hop fails

**A request that has not reached an application goes to another instance. One that may have reached it is repeated only if that is safe.**

| Event | HTTP and gRPC | A new TCP connection |
|---|---|---|
| A sidecar or gateway refuses the connection | The caller retries | The caller retries |
| The application refuses the connection or an HTTP/2 stream, or its pod is terminating | Its sidecar marks the request as *refused*, and the caller retries it with any method | Closes, until the instance fails its checks. The caller cannot tell that from the application's own close |
| The application closes the connection before it responds | Its sidecar repeats a *safe request* (GET, HEAD, OPTIONS or TRACE) once. Otherwise the caller gets status 503, so a request that crashes one instance reaches no other | Closes |
| A sidecar or gateway dies during the request | Status 503. Ingress and API gateways retry a safe request, unless the route has its own policy or leads to a ServiceImport | Closes |
| An instance or gateway drops all packets | The caller retries after 3 s, or ${time(REPLACEABLE.http2.connectTimeoutMs)} for HTTP/2. Requests on its open connections wait until those [close](#dead-peers) | The caller retries after 3 s |

- A request has twelve attempts, and a TCP connection four. A request moves on to the next zone or failover target after every second attempt.
  A route with its own retry conditions uses its own number, and moves on only after ejections.
- The only healthy instance of a service without failover gets the whole connect timeout of 5 s. Any other timeout that you configure applies to every instance.
- Concurrent retries are limited to the number of running requests, but at least 1,000.
- A terminating gateway retries the other instances of a service itself, a safe request also after a reset. It marks no refusal, so a failover waits for an ejection.
- A sidecar marks refusals if Hanse has started it, except in a pod that [tries loopback before its IP](applications.md#listeners-on-loopback), or with an escape hatch for its listener.`

const DEAD_PEERS = `## Dead peers

TCP keepalive detects a dead peer on an idle connection. While data is unacknowledged, the kernel retransmits instead. Hops that limit retransmission give up on a server as follows:

| Connection | Socket option | Closed after |
|---|---|---|
| HTTP/2 and gRPC, except to a local mesh gateway | \`TCP_USER_TIMEOUT\` | ${time(HTTP2_USER_TIMEOUT_MS)}, or ${time(REPLACEABLE.http2.userTimeoutMs)} if another instance can take the calls; the keepalive is then ${probes(REPLACEABLE.http2.keepalive)} |
| To the xDS server | \`TCP_USER_TIMEOUT\` | As long as its keepalive takes |
| Others, on Linux 6.15 or later | \`TCP_RTO_MAX_MS\` | About 22 s |
| Others, on older kernels or with \`hanse connect envoy -bootstrap\` | None | About 15 minutes, as without the mesh |

Towards a client, Envoy retransmits for about 15 minutes, as the application would, because both options can cut off a slow download.
With \`TCP_RTO_MAX_MS\`, a TCP server that half-closes its connection and then stops reading for three seconds can lose the end of a large upload.
For such a server, set a high \`envoy_tcp_user_timeout_ms\` on its callers and gateways, which replaces that option.

The destination's PINGs are such unacknowledged data. So its end of an HTTP/2 connection to a dead caller usually closes at the PING timeout, even when idle.
Any frame restarts a PING's timeout. A PING waits behind data, so a transfer of many MiB can time out below about 50 kB/s.
If the caller's sidecar forwards TCP, the application acknowledges the PINGs, and must not stop reading for that long.

Behind mesh gateways, silence looks like a queue. An HTTP/2 connection there takes new requests for ${time(FAR_HTTP2_AGE_MS)}, unless \`MaxConnections\` is set.
Its requests wait until a kernel or the PING gives up.

On other operating systems, Envoy uses only keepalive towards servers, and PINGs. These keys in a proxy's \`Config\`, or in \`proxy-defaults\`, change the settings towards servers:

| Key | Effect |
|---|---|
| \`envoy_tcp_user_timeout_ms\` | Sets \`TCP_USER_TIMEOUT\` for all protocols, on any Linux. **It also closes a live connection whose receiver does not read for that long** |
| \`envoy_gateway_remote_tcp_keepalive_time\`, \`…_interval\`, \`…_probes\` | Keepalive of \`gatewayToRemote\` and \`externalService\`. Times are in seconds. Once you set one key, the others default to ${probes(HOPS.gatewayToRemote.server.keepaliveKeyDefaults)} for \`gatewayToRemote\` |
| \`envoy_gateway_remote_tcp_enable_keepalive\` | \`false\` turns that keepalive off |

## TCP resets

When one end resets a TCP connection, the other gets the bytes that the proxies have read, and then an orderly close. If only the close ends your protocol's data,
set \`envoy_forwards_tcp_resets = true\` in the \`Config\` of every proxy on the path, or in \`proxy-defaults\`, and restart them. It needs Envoy 1.40.

**Those proxies then discard the bytes that arrive just before a reset**, on all their ports. An application's last error message is usually lost,
and an HTTP response can become status 503. Envoy 1.41 always does so, which is why 1.40 is the default.

## Envoys that Consul started

An Envoy that Consul or Consul Dataplane started keeps Envoy's defaults towards clients, such as a request timeout of 15 s, because changing a listener closes its connections.
It also gets no retries of safe requests, and no limit on retransmission. Its TCP connections to the application, or from a terminating gateway, stay
limited to 1,024, so that [a deny can still close them](../decisions/0015-revocation.md). Restart the proxy with Hanse to get all settings.`

/** Returns the page. A row without a comment is a problem. */
export function connectionSettingsReference(): ReferencePage {
  const source = readFileSync(new URL('src/xds/resources/hops.ts', ROOT), 'utf8')
  const comments = source.slice(source.indexOf('const TABLE')).matchAll(/^ {2}\/\*\*(.*?)\*\/\n {2}(\w+):/gms)
  const summaries = new Map(
    [...comments].map(([, text = '', name = '']) => [
      name,
      text
        .replace(/[\s*]+/g, ' ')
        .split('. ')[0]!
        .trim(),
    ]),
  )
  const hops = Object.entries(HOPS).map(([name, row]) => [
    code(name),
    summaries.get(name) ?? '',
    yes(row.retriesSafeRequests),
    yes(row.retriesRefusals),
  ])
  const text = page('Connection settings', 'connection-settings.ts', [
    'The timeouts, limits and keepalives that Envoy uses on each kind of hop. Configured values take precedence. Escape-hatch overrides get none of these settings.',
    table(['Hop', 'Path', 'Retries safe requests', 'Retries refused requests'], hops),
    RETRIES,
    EVERY_HOP,
    SLOW_READERS,
    '## Towards clients (listeners)',
    clientTable(),
    'No hop has a default [request timeout](traffic-management.md#timeouts), except `admin` with 15 s.',
    '## Towards servers (clusters)',
    serverTable(),
    DEAD_PEERS,
  ])
  return { text, problems: findDocMismatches(Object.keys(HOPS), summaries.keys()) }
}
