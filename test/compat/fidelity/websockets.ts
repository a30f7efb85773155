/**
 * Exchanges with WebSockets over HTTP/1.1 (RFC 6455): with Node's client, and with raw frames for what it cannot send.
 */
import { createHash } from 'node:crypto'
import { once } from 'node:events'
import { setTimeout } from 'node:timers/promises'
import { constants, deflateRawSync } from 'node:zlib'
import { type Exchange, LOOPBACK, type Observation } from './exchange.ts'
import { dieAfter, digest, LARGE, MIB, PAUSE_MS, rest } from './streams.ts'
import { type Caller, fieldOf, type Head, SCRIPTED, type Script, scripted, type Wire } from './wire.ts'

/** The first bytes of frames. */
const [TEXT, BINARY, CLOSE, PING, PONG] = [0x81, 0x82, 0x88, 0x89, 0x8a]
const [FIRST_FRAGMENT, LAST_FRAGMENT, COMPRESSED_TEXT] = [0x01, 0x80, 0xc1]
const KEY = 'Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ=='
const UPGRADE = ['Connection: Upgrade', 'Upgrade: websocket']
const SWITCHING = 'HTTP/1.1 101 Switching Protocols'

/** Returns a frame. A client's has a mask of zeros. */
function frame(kind: number, payload: string, isMasked = false): string {
  const isShort = payload.length < 126
  const head = Buffer.alloc((isShort ? 2 : 10) + (isMasked ? 4 : 0))
  head.set([kind, (isMasked ? 0x80 : 0) | (isShort ? payload.length : 127)])
  if (!isShort) head.writeUInt32BE(payload.length, 6)
  return head.toString('latin1') + payload
}
const closing = (code: number, reason = '') => String.fromCharCode(code >> 8, code & 0xff) + reason

/** Reads a frame. Its kind is 0 if the connection ends first. */
async function readFrame(wire: Wire): Promise<{ readonly kind: number; readonly payload: string }> {
  const bytes = async (count: number) => Buffer.from(await wire.bytes(count), 'latin1')
  const [kind = 0, second = 0] = await bytes(2)
  const short = second & 0x7f
  const length = short < 126 ? short : (await bytes(short === 126 ? 2 : 8)).reduce((sum, byte) => sum * 256 + byte, 0)
  const mask = await bytes(second & 0x80 ? 4 : 0)
  const payload = await bytes(length)
  if (mask.some(Boolean)) for (let at = 0; at < payload.length; at++) payload[at]! ^= mask[at % 4]!
  return { kind, payload: payload.toString('latin1') }
}

function acceptance(head: Head, ...fields: readonly string[]): string {
  const key = `${fieldOf(head, 'sec-websocket-key')}258EAFA5-E914-47DA-95CA-C5AB0DC85B11`
  const proof = `Sec-WebSocket-Accept: ${createHash('sha1').update(key).digest('base64')}`
  return [SWITCHING, ...UPGRADE, proof, ...fields, '', ''].join('\r\n')
}

/** Returns a script that accepts the handshake, and closes the connection after its part. */
const accepting =
  (part: (wire: Wire, head: Head) => Promise<Observation | undefined>, ...fields: readonly string[]): Script =>
  async (wire, head) => {
    await wire.send(acceptance(head, ...fields))
    return part(wire, head).finally(() => wire.socket.destroy())
  }

/** Returns a client that runs Node's WebSocket until it closes. */
const nodeClient =
  (onOpen: (socket: WebSocket) => void = () => {}, protocols: string[] = []) =>
  async ({ port, mark }: Caller): Promise<Observation> => {
    const headers = Object.fromEntries([mark.split(': ')])
    const socket = new WebSocket(`ws://${LOOPBACK}:${port}/chat?room=1`, { headers, protocols })
    socket.binaryType = 'arraybuffer'
    const messages: string[] = []
    socket.onopen = () => onOpen(socket)
    socket.onmessage = ({ data }) =>
      messages.push(typeof data === 'string' ? data : digest(Buffer.from(data).toString('latin1')))
    const [{ code, reason, wasClean }] = await once(socket, 'close')
    const { protocol, extensions } = socket
    return { messages: messages.join('|'), protocol, extensions, code, reason, wasClean }
  }

const handshake = ({ head }: Caller, upgrade = UPGRADE) =>
  head('GET /chat HTTP/1.1', ...upgrade, KEY, 'Sec-WebSocket-Version: 13')

/** Returns a client that starts its part after the response to its handshake. */
const rawClient =
  (part: (wire: Wire, head: Head) => Promise<Observation | undefined>, { early = '', upgrade = UPGRADE } = {}) =>
  async (caller: Caller): Promise<Observation> => {
    const wire = caller.open()
    await wire.send(handshake(caller, upgrade) + early)
    const head = await wire.head()
    return { line: head.line, ...(await part(wire, head).finally(() => wire.socket.destroy())) }
  }

/** Starts the closing handshake, and waits for the client's part of it. */
async function closeWith(wire: Wire, code: number, reason = ''): Promise<Observation> {
  await wire.send(frame(CLOSE, closing(code, reason)))
  return { closed: (await readFrame(wire)).kind === CLOSE }
}

/** Pauses twice, so that the sender closes while proxies hold the end. A truncated message must lack its Close frame. */
async function readSlowly(wire: Wire, sent: string): Promise<string> {
  let got = ''
  for (const left of [6 * MIB, 2 * MIB])
    got += await setTimeout(PAUSE_MS, await wire.bytes(sent.length - left - got.length))
  got += await rest(wire)
  if (got === sent) return 'everything'
  return sent.startsWith(got) ? 'no Close frame' : 'other bytes'
}
const lastFrames = (isMasked: boolean) => frame(BINARY, LARGE, isMasked) + frame(CLOSE, closing(1000), isMasked)
const [DOWNLOAD, UPLOAD] = [lastFrames(false), lastFrames(true)]

const exchange = (name: string, run: Exchange['run'], shows: Exchange['shows'], more: Partial<Exchange> = {}) => ({
  ...{ name: `WebSocket: ${name}`, application: SCRIPTED, run, shows },
  ...more,
})

const refusal = (status: string, ...fields: readonly string[]) =>
  exchange(
    `a handshake is refused with ${status}`,
    scripted(
      rawClient(async (wire, head) => ({
        ...(await wire.body(head)),
        ...Object.fromEntries(fields.map((field) => [field, fieldOf(head, field.split(':')[0]!.toLowerCase())])),
      })),
      async (wire) =>
        void (await wire.send([`HTTP/1.1 ${status}`, ...fields, 'Content-Length: 3', '', 'why'].join('\r\n'))),
    ),
    { line: `HTTP/1.1 ${status}`, text: 'why', isComplete: true },
    { differs: /^[23]/.test(status) ? [{ row: 'websocketRefusal', sees: { text: '' } }] : [] },
  )

export const WEBSOCKET_EXCHANGES: readonly Exchange[] = [
  exchange(
    'a subprotocol and compression',
    scripted(
      nodeClient(undefined, ['v2.chat', 'v1.chat']),
      accepting(
        async (wire, head) => {
          const packed = deflateRawSync('packed', { finishFlush: constants.Z_SYNC_FLUSH }).subarray(0, -4)
          await wire.send(frame(COMPRESSED_TEXT, packed.toString('latin1')))
          const [protocols, extensions] = ['protocol', 'extensions'].map((name) =>
            fieldOf(head, `sec-websocket-${name}`),
          )
          return { line: head.line, protocols, extensions, ...(await closeWith(wire, 1000)) }
        },
        'Sec-WebSocket-Protocol: v1.chat',
        'Sec-WebSocket-Extensions: permessage-deflate',
      ),
    ),
    { messages: 'packed', protocol: 'v1.chat', extensions: 'permessage-deflate', 'app protocols': 'v2.chat, v1.chat' },
  ),
  exchange(
    'a ping between fragments, and a close code from the application',
    scripted(
      nodeClient(),
      accepting(async (wire) => {
        await wire.send(frame(FIRST_FRAGMENT, 'one ') + frame(PING, 'there?'))
        const pong = await readFrame(wire)
        await wire.send(frame(LAST_FRAGMENT, 'two'))
        return { ...pong, ...(await closeWith(wire, 4001, 'expired')) }
      }),
    ),
    { messages: 'one two', code: 4001, reason: 'expired', wasClean: true, 'app kind': PONG, 'app payload': 'there?' },
  ),
  exchange(
    'a large message to a slow application, and a close code from the client',
    scripted(
      nodeClient((socket) => {
        socket.send(Buffer.from(LARGE, 'latin1'))
        socket.close(4002, 'done')
      }),
      accepting(async (wire) => {
        const message = await readFrame(await setTimeout(PAUSE_MS, wire))
        await wire.send(frame(CLOSE, (await readFrame(wire)).payload))
        return { got: digest(message.payload) }
      }),
    ),
    { code: 4002, reason: 'done', wasClean: true, 'app got': digest(LARGE) },
  ),
  exchange(
    'a large message to a slow client, and a close without waiting',
    scripted(
      rawClient(async (wire) => ({ got: await readSlowly(wire, DOWNLOAD) })),
      accepting(async (wire) => void (await wire.send(DOWNLOAD))),
    ),
    { got: 'everything' },
    { differs: [{ row: 'websocketClose', sees: { got: 'no Close frame' }, isOptional: true }] },
  ),
  exchange(
    'a large message to a slow application, and a close without waiting',
    scripted(
      rawClient(async (wire) => void (await wire.send(UPLOAD))),
      accepting(async (wire) => ({ got: await readSlowly(wire, UPLOAD) })),
    ),
    { 'app got': 'everything' },
    { differs: [{ row: 'websocketClose', sees: { 'app got': 'no Close frame' }, isOptional: true }] },
  ),
  exchange(
    'a small message, and a close without waiting',
    scripted(
      rawClient(async (wire) => void (await wire.send(frame(TEXT, 'bye', true)))),
      accepting(async (wire) => readFrame(wire)),
    ),
    { 'app payload': 'bye' },
  ),
  exchange(
    'frames directly after the request and after the response',
    scripted(rawClient(readFrame, { early: frame(TEXT, 'early', true) }), async (wire, head) => {
      await wire.send(acceptance(head) + frame(TEXT, 'welcome'))
      return readFrame(wire)
    }),
    { line: SWITCHING, payload: 'welcome', 'app payload': 'early' },
  ),
  exchange(
    "Firefox's and Internet Explorer's spelling of the upgrade",
    scripted(
      rawClient(async (_, head) => ({ upgrade: fieldOf(head, 'upgrade'), length: fieldOf(head, 'content-length') }), {
        upgrade: ['Connection: keep-alive, Upgrade', 'Upgrade: Websocket'],
      }),
      accepting(async (wire, head) => ({
        upgrade: fieldOf(head, 'upgrade'),
        framing: fieldOf(head, 'content-length') ?? fieldOf(head, 'transfer-encoding'),
        got: await rest(wire),
      })),
    ),
    { line: SWITCHING, 'app upgrade': 'Websocket' },
  ),
  refusal('401 Unauthorized', 'WWW-Authenticate: Bearer'),
  refusal('426 Upgrade Required', 'Sec-WebSocket-Version: 8', 'Upgrade: websocket', 'Connection: Upgrade'),
  refusal('302 Found', 'Location: /login'),
  refusal('200 OK'),
  exchange(
    'a request follows a refused handshake',
    scripted(
      async (caller) =>
        rawClient(async (wire, head) => {
          await wire.body(head)
          await wire.send(caller.head('GET /poll HTTP/1.1'))
          return { announcesClose: fieldOf(head, 'connection') === 'close', next: (await wire.head()).line }
        })(caller),
      async (wire) => void (await wire.send('HTTP/1.1 403 Forbidden\r\nContent-Length: 0\r\n\r\n')),
    ),
    { next: 'HTTP/1.1 403 Forbidden' },
    { differs: [{ row: 'websocketRefusal', sees: { announcesClose: true, next: '', 'app requests': 1 } }] },
  ),
  exchange(
    'the client half-closes',
    scripted(
      rawClient(async (wire) => {
        wire.socket.end(frame(TEXT, 'question', true), 'latin1')
        return readFrame(wire)
      }),
      accepting(async (wire) => {
        const { payload } = await readFrame(wire)
        await rest(wire)
        await wire.send(frame(TEXT, 'reply'))
        return { payload }
      }),
    ),
    { payload: 'reply', 'app payload': 'question' },
    { differs: [{ row: 'websocketClose', sees: { kind: 0, payload: '' } }] },
  ),
  exchange(
    'the application half-closes',
    scripted(
      rawClient(async (wire) => {
        const { payload } = await readFrame(wire)
        await rest(wire)
        await wire.send(frame(TEXT, 'reply', true))
        return { payload }
      }),
      accepting(async (wire) => {
        wire.socket.end(frame(TEXT, 'question'), 'latin1')
        return readFrame(wire)
      }),
    ),
    { payload: 'question', 'app payload': 'reply' },
    { differs: [{ row: 'websocketClose', sees: { 'app kind': 0, 'app payload': '' } }] },
  ),
  exchange(
    'the application dies in the middle of a message',
    scripted(
      nodeClient(),
      accepting(async (wire) => {
        await wire.send(frame(TEXT, 'whole') + frame(TEXT, 'half of it').slice(0, 2))
        return void (await dieAfter(wire, 'half'))
      }),
    ),
    { messages: 'whole', code: 1006, wasClean: false },
  ),
  exchange(
    'the client dies in the middle of a message',
    scripted(
      rawClient(async (wire) => {
        await wire.send(frame(TEXT, 'half of it', true).slice(0, 6))
        return void (await dieAfter(wire, 'half'))
      }),
      accepting(async (wire) => ({ ...(await readFrame(wire)), ending: wire.ending })),
    ),
    { 'app payload': 'half', 'app ending': 'close' },
  ),
  exchange(
    'a connection is quiet for longer than a request may take',
    scripted(
      nodeClient(),
      accepting(async (wire) => closeWith(await setTimeout(20_000, wire), 1000)),
    ),
    { code: 1000, wasClean: true },
    { isLong: true },
  ),
]
