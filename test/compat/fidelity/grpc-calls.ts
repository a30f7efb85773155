/**
 * Exchanges of gRPC's protocol with a scripted server. The clients are Node's HTTP/2, grpc-js and gRPC-Go.
 */
import { constants } from 'node:http2'
import { Client, credentials, Metadata, type StatusObject, status } from '@grpc/grpc-js'
import { type Exchange, type Expectation, LOOPBACK, type Observation } from './exchange.ts'
import { goClient } from './go-peer.ts'
import {
  type Caller,
  die,
  exchanging,
  type Messages,
  NODE_GRPC,
  next,
  respond,
  type Script,
  scripted,
  UNSERVED,
} from './http2-script.ts'

const GRPC = { 'content-type': 'application/grpc' }
const EMPTY = '\0\0\0\0\0'
const SUCCESS = { 'grpc-status': 0 }

type More = Pick<Exchange, 'differs' | 'isLong' | 'isExclusive'>
const exchange = (name: string, run: Exchange['run'], shows: Expectation, more: More = {}): Exchange => ({
  name: `gRPC: ${name}`,
  application: NODE_GRPC,
  run,
  shows,
  ...more,
})

function unary(name: string, { request, response, ...rest }: Messages, shows: Expectation, more?: More) {
  const run = exchanging({
    request: { ':path': '/test.Service/Call', ...GRPC, te: 'trailers', ...request },
    response: { ...GRPC, ...response },
    body: EMPTY,
    ...(!response?.['grpc-status'] && { responseBody: EMPTY, trailers: SUCCESS }),
    ...rest,
  })
  return exchange(name, run, { 'app requests': 1, ...shows }, more)
}

const metadata = (count: number, size: number) =>
  Object.fromEntries(Array.from({ length: count }, (_, at) => [`key-${at}`, 'a'.repeat(size)]))
const BINARY = { 'padded-bin': 'AP8=', 'unpadded-bin': 'AP8', 'twice-bin': ['AA', '/w'] }

const UNARY = [
  unary('a deadline', { request: { 'grpc-timeout': '12345678u' } }, { 'app headers': /timeout: 12345678u/ }),
  unary('a distant deadline', { request: { 'grpc-timeout': '99999999H' } }, { 'app headers': /timeout: 99999999H/ }),
  ...['UNAVAILABLE', 'NOT_FOUND'].map((name) =>
    unary(
      `a response of only trailers with ${name}`,
      { response: { 'grpc-status': Object(status)[name], 'grpc-message': 'a%0Ab', 'grpc-status-details-bin': 'CAU' } },
      { headers: /grpc-status: /, trailers: '' },
    ),
  ),
  unary(
    'binary metadata',
    { request: BINARY, response: BINARY, trailers: { ...SUCCESS, ...BINARY } },
    { trailers: /AP8=/ },
  ),
  unary(
    'large metadata in a response',
    { response: metadata(500, 200), trailers: { ...SUCCESS, ...metadata(500, 200) } },
    { trailers: /key-499/ },
  ),
  unary(
    'large metadata in a request',
    { request: metadata(500, 200) },
    { 'app headers': /key-499/ },
    {
      differs: [
        {
          row: 'gatewayLimits',
          paths: ['API gateway'],
          sees: { ...UNSERVED, headers: '', trailers: '', body: '', reset: 2 },
        },
      ],
    },
  ),
  unary(
    'another codec and compression',
    { request: { 'content-type': 'application/grpc+json', 'grpc-encoding': 'zstd' }, body: '\x01\0\0\0\x01a' },
    { 'app body': '\x01\0\0\0\x01a' },
  ),
]

/** Like the Go client, reads a bidirectional stream to its end, and acknowledges each message. */
async function grpcJs({ port, id }: Caller): Promise<Observation> {
  const client = new Client(`${LOOPBACK}:${port}`, credentials.createInsecure(), { 'grpc.enable_http_proxy': 0 })
  const same = (bytes: Buffer) => bytes
  const call = client.makeBidiStreamRequest(`/test.Service/${id}`, same, same, new Metadata())
  let messages = 0
  call.on('data', () => {
    messages++
    call.write(Buffer.alloc(0))
  })
  const { code } = await next<StatusObject>(
    call.on('error', () => {}),
    'status',
  )
  client.close()
  return { messages, status: status[code] }
}
async function grpcGo({ port, id }: Caller): Promise<Observation> {
  const seen = await goClient('grpc-client', port, `/test.Service/${id}`)
  return { ...seen, status: String(seen['status']).toUpperCase().replace('CANCELED', 'CANCELLED') }
}

const afterMessage =
  (end: Script, trailers?: typeof SUCCESS): Script =>
  (stream, ...rest) => {
    respond(stream, GRPC, trailers)
    stream.once('data', () => end(stream, ...rest)).write(EMPTY)
  }

const INTERNAL = [{ row: 'resets', sees: { status: 'INTERNAL' } }] as const

const STREAMS = Object.entries({ 'grpc-js': grpcJs, 'gRPC-Go': grpcGo }).flatMap(([library, client]) => [
  exchange(
    `the server ends a stream that ${library} has not closed`,
    scripted(
      client,
      afterMessage((stream) => void stream.end(), SUCCESS),
    ),
    { messages: 1, status: 'OK' },
  ),
  exchange(
    `the server cancels a stream of ${library}`,
    scripted(
      client,
      afterMessage((stream) => stream.close(constants.NGHTTP2_CANCEL)),
    ),
    { messages: 1, status: 'CANCELLED' },
    { differs: INTERNAL },
  ),
  exchange(
    `the server dies before it responds to ${library}`,
    scripted(client, die),
    { messages: 0, status: 'UNAVAILABLE' },
    { isExclusive: true },
  ),
  exchange(
    `the server dies during a stream of ${library}`,
    scripted(client, afterMessage(die)),
    { messages: 1, status: 'UNAVAILABLE' },
    { isExclusive: true, differs: INTERNAL },
  ),
  exchange(
    `a connection reaches its maximum age during a stream of ${library}`,
    scripted(client, (stream, ...rest) => {
      afterMessage(() => stream.end(), SUCCESS)(stream, ...rest)
      stream.session?.close()
    }),
    { messages: 1, status: 'OK' },
    { isExclusive: true },
  ),
])

export const GRPC_EXCHANGES = [...UNARY, ...STREAMS]
