/**
 * Exchanges with Go at both ends: gRPC's interop test cases that need no cloud credentials, and net/http.
 */
import type { Application, Deviation, Exchange, Expectation } from './exchange.ts'
import { goClient, goServer } from './go-peer.ts'

const INTEROP = goServer('go-interop', 'grpc', 'interop-server')
const HTTP1 = goServer('go-http', 'http', 'http-server')
const HTTP2 = goServer('go-http2', 'http2', 'http-server')
const GRPC = goServer('go-grpc', 'grpc', 'http-server')

/** `pick_first_unary` is left out too: it needs several servers that report their names, and Go's does not. */
const INTEROP_CASES = [
  ...['empty_unary', 'large_unary', 'compressed_unary', 'client_streaming', 'server_streaming', 'ping_pong'],
  ...['empty_stream', 'timeout_on_sleeping_server', 'cancel_after_begin', 'cancel_after_first_response'],
  ...['status_code_and_message', 'special_status_message', 'custom_metadata', 'unimplemented_method'],
  ...['unimplemented_service', 'orca_per_rpc'],
]
const interop = (name: string): Exchange => ({
  name: `gRPC interop: ${name}`,
  application: INTEROP,
  run: (port) => goClient('interop-client', port, name),
  shows: { passed: true },
})

const WHOLE = { status: 200, complete: true, body: /^2097152 bytes/ }
const REQUESTS: Readonly<Record<string, Expectation>> = {
  download: WHOLE,
  head: { length: 2_097_152, body: /^0 bytes/ },
  range: { status: 206, range: 'bytes 5-20/2097152' },
  conditional: { status: 304 },
  gzip: { ...WHOLE, unzipped: true },
  upload: { status: 200, trailer: /^2097152 bytes/ },
  redirect: { status: 200, trailer: /^5 bytes/ },
  trailers: { trailer: /^2097152 bytes/, application: /Checksum:\[2097152 bytes/ },
  duplex: { body: /^11 bytes/, complete: true },
  abort: { status: 200, complete: false },
}
const request = (
  client: string,
  application: Application,
  name: string,
  shows: Expectation,
  ...differs: readonly Deviation[]
): Exchange => ({
  name: `Go's ${client} client on a port of ${application.protocol}: ${name}`,
  application,
  run: (port) => goClient(`${client}-client`, port, name),
  shows,
  differs,
})
/** @param withTrailers - the differences of the responses that have trailers */
const requests = (client: string, application: Application, ...withTrailers: readonly Deviation[]) =>
  Object.entries(REQUESTS).map(([name, shows]) =>
    request(client, application, name, shows, ...('trailer' in shows ? withTrailers : [])),
  )

/** Any other field may differ once the request has failed. */
const failure = (status: RegExp) => ({
  ...Object.fromEntries(
    ['length', 'body', 'complete', 'range', 'unzipped', 'application', 'trailer', 'large', 'grpc-status'].map((key) => [
      key,
      /^/,
    ]),
  ),
  status,
})
const largeHeader = (kilobytes: number, isTooLarge: boolean) =>
  request(
    'h2c',
    HTTP2,
    `header-${kilobytes}k`,
    { application: String(kilobytes << 10), large: kilobytes << 10 },
    { row: 'gatewayLimits', paths: ['API gateway'], sees: failure(/^0$/) },
    ...(isTooLarge
      ? ([{ row: 'headerSize', paths: ['sidecars', 'mesh gateways'], sees: failure(/^0$/) }] as const)
      : []),
  )

export const GO_EXCHANGES: readonly Exchange[] = [
  ...INTEROP_CASES.map(interop),
  ...['rpc_soak', 'channel_soak'].map((name) => ({ ...interop(name), isLong: true })),
  // The server has one set of metrics for all clients.
  { ...interop('orca_oob'), isLong: true, isExclusive: true },
  ...requests('http1', HTTP1),
  ...requests('h2c', HTTP2),
  ...requests('http1', HTTP2, { row: 'portVersion', sees: { length: 6, trailer: '' } }),
  ...requests('h2c', HTTP1, { row: 'portVersion', sees: { length: -1 } }),
  request('http1', HTTP1, 'websocket', { status: 101 }),
  request('http1', HTTP2, 'websocket', { status: 101 }, { row: 'portVersion', sees: failure(/^50[23]$/) }),
  largeHeader(200, false),
  largeHeader(600, true),
  request('http1', GRPC, 'grpc', { status: 200, 'grpc-status': '5' }),
  request('http1', GRPC, 'grpc-web', { status: 200, body: /^5 bytes/ }),
]
