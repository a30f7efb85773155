/**
 * Exchanges with a client that writes HTTP/2 frames itself, for valid sequences that Node's client never sends.
 */
import { connect, type Socket } from 'node:net'
import { type Exchange, LOOPBACK, type Observation } from './exchange.ts'
import { type Caller, MARK, NODE_HTTP2, readAll, type Script, scripted } from './http2-script.ts'

const [DATA, HEADERS, PRIORITY, RST_STREAM, SETTINGS, GOAWAY, WINDOW_UPDATE, CONTINUATION] = [0, 1, 2, 3, 4, 7, 8, 9]
const [END_STREAM, ACK, END_HEADERS, PADDED] = [1, 1, 4, 8]
const PREFACE = 'PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n'
const LARGEST_WINDOWS = [frame(SETTINGS, 0, 0, '\0\x04\x7f\0\0\0'), frame(WINDOW_UPDATE, 0, 0, '\x7f\0\0\0')]

function frame(type: number, flags: number, stream: number, payload = ''): string {
  const head = Buffer.from([0, 0, 0, type, flags, 0, 0, 0, stream])
  head.writeUIntBE(payload.length, 0, 3)
  return head.toString('latin1') + payload
}

/** Encodes short fields as literals. */
const block = (id: string, more: Readonly<Record<string, string>> = {}) =>
  Object.entries({ ':method': 'POST', ':scheme': 'http', ':authority': 'app', ':path': '/', [MARK]: id, ...more })
    .map((field) => `\0${field.map((text) => String.fromCharCode(text.length) + text).join('')}`)
    .join('')

async function* untilClosed(socket: Socket): AsyncGenerator<Buffer> {
  try {
    yield* socket
  } catch {
    // The response stays incomplete.
  }
}

/** Sends frames, waits for `pause`, and reads the response on stream 1. */
async function send({ port }: Caller, frames: readonly string[], pause?: Promise<unknown>): Promise<Observation> {
  const socket = connect(port, LOOPBACK).on('error', () => {})
  socket.write([PREFACE, ...LARGEST_WINDOWS, ...frames].join(''), 'latin1')
  await pause
  let [unread, bytes] = [Buffer.alloc(0), 0]
  for await (const chunk of untilClosed(socket)) {
    unread = Buffer.concat([unread, chunk])
    while (unread.length >= 9 && unread.length >= 9 + unread.readUIntBE(0, 3)) {
      const [size, type, flags, isOwn] = [unread.readUIntBE(0, 3), unread[3], unread[4]!, unread[8] === 1]
      unread = unread.subarray(9 + size)
      if (type === SETTINGS && flags !== ACK) socket.write(frame(SETTINGS, ACK, 0), 'latin1')
      if (type === GOAWAY || (isOwn && type === RST_STREAM)) return { bytes, isComplete: false }
      if (isOwn && type === DATA) bytes += size
      if (isOwn && (type === DATA || type === HEADERS) && flags & END_STREAM) return { bytes, isComplete: true }
    }
  }
  return { bytes, isComplete: false }
}

const store: Script = (stream) =>
  readAll(
    stream.once('end', () => {
      if (stream.closed) return
      stream.respond()
      stream.end('ok')
    }),
  )

/** An upload with other frames in the middle of its body. */
const upload = (name: string, middle: (id: string) => readonly string[], more: Partial<Exchange> = {}): Exchange => ({
  name: `HTTP/2 frames: ${name}`,
  application: NODE_HTTP2,
  run: scripted(async (caller) => {
    const [start, rest] = [block(caller.id).slice(0, 20), block(caller.id).slice(20)]
    const head = [frame(HEADERS, 0, 1, start), frame(CONTINUATION, END_HEADERS, 1, rest), frame(DATA, 0, 1, 'a')]
    return send(caller, [...head, ...middle(caller.id), frame(DATA, END_STREAM, 1, 'b')])
  }, store),
  shows: { bytes: 2, isComplete: true, 'app body': 'ab' },
  ...more,
})
const times = (count: number, each: string) => () => Array.from({ length: count }, () => each)

const CLOSED = {
  bytes: /^/,
  isComplete: false,
  'app requests': /^[01]$/,
  'app body': /^(a?|undefined)$/,
  'app reset': /^(2|undefined)$/,
  'app interim': undefined,
  'app headers': undefined,
  'app trailers': undefined,
}
const AT_GATEWAYS = { differs: [{ row: 'floods', paths: ['API gateway'], sees: CLOSED }] } as const

const SMALL_MESSAGES = 120_000

/** The kernel's buffers fill up first, and then Envoy queues a frame for each message. */
function smallMessages(port: number): Promise<Observation> {
  const written = Promise.withResolvers<void>()
  return scripted(
    (caller) => send(caller, [frame(HEADERS, END_HEADERS | END_STREAM, 1, block(caller.id))], written.promise),
    async (stream) => {
      const stalled = setTimeout(written.resolve, 1_000)
      stream.resume().respond()
      for (let count = 0; count < SMALL_MESSAGES && !stream.closed; count++) {
        await new Promise((resolve) => stream.write('a'.repeat(60), resolve))
        stalled.refresh()
      }
      stream.end()
    },
  )(port)
}

export const FRAME_EXCHANGES: readonly Exchange[] = [
  upload('a frame of an unknown type', () => [frame(0x42, 0, 1, 'extension')]),
  upload('padding', () => [frame(DATA, PADDED, 1, '\x03\0\0\0')]),
  upload('empty DATA frames', times(5, frame(DATA, 0, 1)), AT_GATEWAYS),
  upload('many PRIORITY frames', times(300, frame(PRIORITY, 0, 1, '\0\0\0\0\x10')), AT_GATEWAYS),
  upload('many WINDOW_UPDATE frames', times(100, frame(WINDOW_UPDATE, 0, 1, '\0\0\0\x01')), {
    differs: [{ row: 'floods', sees: CLOSED }],
  }),
  upload(
    'a malformed request on the same connection',
    (id) => [frame(HEADERS, END_HEADERS | END_STREAM, 3, block(id, { connection: 'keep-alive' }))],
    AT_GATEWAYS,
  ),
  {
    name: 'HTTP/2 frames: many small messages to a client that pauses',
    application: NODE_HTTP2,
    run: smallMessages,
    shows: { bytes: SMALL_MESSAGES * 60, isComplete: true },
    // Whether that many frames wait depends on how many messages the other proxies have joined.
    differs: [{ ...AT_GATEWAYS.differs[0], isOptional: true }],
    isLong: true,
    isExclusive: true,
  },
]
