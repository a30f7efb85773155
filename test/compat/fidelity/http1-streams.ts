/**
 * HTTP/1.1 exchanges in which time matters: early responses, streams, slow and large bodies, and a peer that stops midway.
 */
import { createHash } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Exchange, Observation } from './exchange.ts'
import { type Caller, fieldOf, SCRIPTED, type Script, scripted, type Wire } from './wire.ts'

/** More than the buffers of the sockets and proxies on any path hold. */
export const LARGE = Buffer.alloc(24 << 20, 'abcdefghijklmnopqrstuvw')
const CHUNKED = 'Transfer-Encoding: chunked'
const OK = 'HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok'
const STREAM = `HTTP/1.1 200 OK\r\nContent-Type: text/event-stream\r\n${CHUNKED}\r\n\r\n`
const REFUSAL = 'HTTP/1.1 401 Unauthorized\r\nContent-Length: 2\r\n\r\nno'
const chunk = (text: string) => `${text.length.toString(16)}\r\n${text}\r\n`
const digest = (text: string) => `${text.length} ${createHash('md5').update(text, 'latin1').digest('hex')}`
/** Longer than a path takes to pass something on, also on a busy machine. */
const PATIENCE_MS = 10_000
/** Longer than Envoy's delay before it closes a connection. */
const PAUSE_MS = 1_500

const soon = <T>(result: Promise<T>) => Promise.race([result, sleep(PATIENCE_MS, 'nothing' as const, { ref: false })])

type Rest = Pick<Exchange, 'shows' | 'differs' | 'isLong'>
const stream = (
  name: string,
  client: (wire: Wire, caller: Caller) => Promise<Observation>,
  script: Script,
  rest: Rest,
) =>
  ({
    name: `HTTP/1.1: ${name}`,
    application: SCRIPTED,
    run: scripted((caller) => client(caller.open(), caller), script),
    ...rest,
  }) satisfies Exchange

async function response(wire: Wire): Promise<Observation> {
  const head = await wire.head()
  const { text, isComplete } = await wire.body(head)
  return { line: head.line, body: text.length > 100 ? digest(text) : text, whole: isComplete }
}

const echoDigest: Script = async (wire, head) => {
  const { text, isComplete } = await wire.body(head)
  await wire.send(OK)
  return { body: digest(text), whole: isComplete }
}

const EXPECT = ['POST / HTTP/1.1', 'Content-Length: 4', 'Expect: 100-continue'] as const

const EARLY = [
  stream(
    'Expect, and the application continues',
    async (wire, { head }) => {
      await wire.send(head(...EXPECT))
      const interim = (await wire.head()).line
      await wire.send('body')
      return { interim, ...(await response(wire)) }
    },
    async (wire, head) => {
      await wire.send('HTTP/1.1 100 Continue\r\n\r\n')
      return { expect: fieldOf(head, 'expect'), ...(await echoDigest(wire, head)) }
    },
    { shows: { interim: /100/, body: 'ok', 'app expect': '100-continue' } },
  ),
  ...[REFUSAL, 'HTTP/1.1 307 Temporary Redirect\r\nLocation: /b\r\nContent-Length: 0\r\n\r\n'].map((answer) =>
    stream(
      `Expect, and the application responds with ${answer.slice(9, 12)}`,
      async (wire, { head }) => {
        await wire.send(head(...EXPECT))
        return response(wire)
      },
      async (wire) => void (await wire.send(answer)),
      { shows: { line: new RegExp(answer.slice(0, 12)) } },
    ),
  ),
  stream(
    'Expect, and the application never continues',
    async (wire, { head }) => {
      await wire.send(head(...EXPECT))
      await sleep(200)
      await wire.send('body')
      return response(wire)
    },
    echoDigest,
    { shows: { body: 'ok', 'app whole': true } },
  ),
  stream(
    'a response while the client pauses its upload',
    async (wire, { head }) => {
      await wire.send(`${head('POST / HTTP/1.1', 'Content-Length: 8')}half`)
      const seen = await response(wire)
      await wire.send('more')
      return seen
    },
    async (wire, head) => {
      await wire.send(REFUSAL)
      return { whole: (await wire.body(head)).isComplete }
    },
    { shows: { line: /401/, 'app whole': true }, differs: [{ row: 'earlyResponses', sees: { 'app whole': false } }] },
  ),
  stream(
    'a request and its response stream at the same time',
    async (wire, { head }) => {
      await wire.send(head('POST / HTTP/1.1', CHUNKED) + chunk('ping'))
      await wire.upTo('pong')
      await wire.send(`${chunk('last')}0\r\n\r\n`)
      return { end: await wire.upTo('0\r\n\r\n') }
    },
    async (wire) => {
      await wire.upTo('ping')
      await wire.send(STREAM + chunk('pong'))
      const rest = await wire.upTo('0\r\n\r\n')
      await wire.send('0\r\n\r\n')
      return { rest }
    },
    { shows: { end: '\r\n', 'app rest': /last/ } },
  ),
]

/** The application sends each event only after the client has the one before, so any buffering would stall. */
function events(name: string, quietMs: number, rest: Partial<Rest> = {}): Exchange {
  const run = (port: number) => {
    let received = Promise.withResolvers<void>()
    return scripted(
      async ({ open, head }) => {
        const wire = open()
        await wire.send(head('GET / HTTP/1.1'))
        let count = 0
        for (let delimiter = '\r\n\r\n'; count < 4 && (await wire.upTo(delimiter)) !== undefined; delimiter = '\n\n') {
          count++
          received.resolve()
        }
        received.resolve()
        return { count }
      },
      async (wire) => {
        for (const text of [STREAM, chunk('data: 1\n\n'), chunk('data: 2\n\n')]) {
          received = Promise.withResolvers()
          await wire.send(text)
          await received.promise
        }
        await sleep(quietMs)
        return void (await wire.send(`${chunk('data: 3\n\n')}0\r\n\r\n`))
      },
    )(port)
  }
  return { name: `HTTP/1.1: ${name}`, application: SCRIPTED, run, shows: { count: 4 }, ...rest }
}

const CONNECTIONS = [
  events('server-sent events', 0),
  events('server-sent events with 17 seconds of silence', 17_000, { isLong: true }),
  stream(
    'pipelined requests',
    async (wire, { head }) => {
      await wire.send(['/1', '/2', '/3'].map((path) => head(`GET ${path} HTTP/1.1`)).join(''))
      return {
        bodies: [await response(wire), await response(wire), await response(wire)].map((each) => each['body']).join(),
      }
    },
    async (wire, { line }) => void (await wire.send(`${OK.slice(0, -2)}${line.slice(4, 6)}`)),
    { shows: { bodies: '/1,/2,/3' } },
  ),
  ...[0, 17_000].map((idleMs) =>
    stream(
      `a second request on a connection after ${idleMs} ms`,
      async (wire, { head }) => {
        await wire.send(head('GET / HTTP/1.1'))
        await response(wire)
        await sleep(idleMs)
        await wire.send(head('GET / HTTP/1.1'))
        return response(wire)
      },
      echoDigest,
      { shows: { body: 'ok', 'app requests': 2 }, isLong: idleMs > 0 },
    ),
  ),
  stream(
    'an HTTP/1.0 client keeps its connection alive',
    async (wire, { head }) => {
      const bodies = []
      for (let times = 0; times < 2; times++) {
        await wire.send(head('GET / HTTP/1.0', 'Connection: keep-alive'))
        bodies.push((await response(wire))['body'])
      }
      return { bodies: bodies.join() }
    },
    echoDigest,
    { shows: { bodies: 'ok,ok' } },
  ),
  stream(
    'a client half-closes after its request',
    async (wire, { head }) => {
      wire.socket.end(head('GET / HTTP/1.1'))
      return { line: (await wire.head()).line }
    },
    async (wire) => {
      await sleep(200)
      return void (await wire.send(OK))
    },
    { shows: { line: /200/ }, differs: [{ row: 'halfClosedClients', sees: { line: '', 'app requests': 0 } }] },
  ),
  stream(
    'a request arrives a byte at a time',
    async (wire, { head }) => {
      for (const byte of `${head('POST / HTTP/1.1', 'Content-Length: 4')}body`)
        await wire.send(byte).then(() => sleep(2))
      return response(wire)
    },
    echoDigest,
    { shows: { body: 'ok' } },
  ),
]

const sendLarge =
  (...fields: readonly string[]): Script =>
  async (wire) => {
    await wire.send(['HTTP/1.1 200 OK', ...fields, '', ''].join('\r\n'))
    await wire.send(LARGE)
    if (fields.includes('Connection: close')) wire.socket.end()
    return undefined
  }
const SIZED = `Content-Length: ${LARGE.length}`
const WHOLE = digest(LARGE.toString('latin1'))

/** The client pauses at several places, so that one pause finds the response's end in the buffer of its nearest proxy. */
const pausedDownload = (name: string, request: readonly [string, ...string[]], script: Script, isLong = false) =>
  stream(
    `a download with pauses, ${name}`,
    async (wire, { head }) => {
      await wire.send(head(...request))
      await wire.head()
      const hash = createHash('md5')
      let length = 0
      for (const left of [16, 8, 5, 3, 0]) {
        const text = await wire.bytes(LARGE.length - (left << 20) - length)
        hash.update(text, 'latin1')
        length += text.length
        if (left > 0) await sleep(PAUSE_MS)
      }
      return { body: `${length} ${hash.digest('hex')}` }
    },
    script,
    { shows: { body: WHOLE }, isLong },
  )

const BODIES = [
  pausedDownload('and Connection: close', ['GET / HTTP/1.1', 'Connection: close'], sendLarge(SIZED)),
  pausedDownload('in HTTP/1.0 without a length', ['GET / HTTP/1.0'], sendLarge('Connection: close')),
  pausedDownload('and keep-alive', ['GET / HTTP/1.1'], sendLarge(SIZED), true),
  pausedDownload('from an application that closes', ['GET / HTTP/1.1'], sendLarge(SIZED, 'Connection: close'), true),
  stream(
    'a large upload to an application that pauses',
    async (wire, { head }) => {
      await wire.send(head('PUT / HTTP/1.1', SIZED))
      await wire.send(LARGE)
      return response(wire)
    },
    (wire, head) => sleep(PAUSE_MS).then(() => echoDigest(wire, head)),
    { shows: { body: 'ok', 'app body': WHOLE } },
  ),
]

const ENDINGS = { closes: (wire: Wire) => wire.socket.end(), resets: (wire: Wire) => wire.socket.resetAndDestroy() }
const FRAMINGS = {
  'a length': 'HTTP/1.1 200 OK\r\nContent-Length: 8\r\n\r\nhalf',
  chunks: STREAM + chunk('half'),
  'no framing': 'HTTP/1.1 200 OK\r\n\r\nhalf',
}

/** The application ends its connection once the client has the first half of the body. */
function brokenResponse(
  name: string,
  request: string,
  first: string,
  end: (wire: Wire) => unknown,
  rest: Rest,
): Exchange {
  const run = (port: number) => {
    const received = Promise.withResolvers<void>()
    return scripted(
      async ({ open, head }) => {
        const wire = open()
        await wire.send(head(request))
        const start = await wire.head()
        const body = soon(wire.body(start))
        await sleep(200)
        received.resolve()
        const result = await body
        return result === 'nothing' ? { body: result } : { body: result.text, whole: result.isComplete }
      },
      async (wire) => {
        await wire.send(first)
        await received.promise
        return void end(wire)
      },
    )(port)
  }
  return { name: `HTTP/1.1: ${name}`, application: SCRIPTED, run, ...rest }
}

const FAILURES = [
  ...Object.entries(ENDINGS).flatMap(([verb, end]) => [
    ...Object.entries(FRAMINGS).map(([framing, first]) =>
      brokenResponse(`the application ${verb} during a response with ${framing}`, 'GET / HTTP/1.1', first, end, {
        shows: { body: 'half', whole: verb === 'closes' && framing === 'no framing' },
        differs:
          verb === 'resets' && framing === 'no framing' ? [{ row: 'unframedResets', sees: { whole: true } }] : [],
      }),
    ),
    stream(
      `the application ${verb} before it responds`,
      async (wire, { head }) => {
        await wire.send(head('POST / HTTP/1.1', 'Content-Length: 0'))
        return { line: (await wire.head()).line }
      },
      async (wire) => void end(wire),
      { shows: { line: '', 'app requests': 1 }, differs: [{ row: 'failures', sees: { line: /^HTTP\/1.1 503 / } }] },
    ),
    ...Object.entries({ 'a length': ['Content-Length: 8', 'half'], chunks: [CHUNKED, chunk('half')] }).map(
      ([framing, [field = '', half]]) =>
        stream(
          `the client ${verb} during an upload with ${framing}`,
          async (wire, { head }) => {
            await wire.send(head('POST / HTTP/1.1', field) + half)
            await wire.head()
            end(wire)
            return {}
          },
          async (wire, head) => {
            await wire.send(STREAM)
            const body = await soon(wire.body(head))
            wire.socket.destroy()
            return { whole: body === 'nothing' ? body : body.isComplete }
          },
          { shows: { 'app whole': false } },
        ),
    ),
    stream(
      `the client ${verb} during a response`,
      async (wire, { head }) => {
        await wire.send(head('GET / HTTP/1.1'))
        await wire.head()
        end(wire)
        return {}
      },
      async (wire) => {
        await wire.send(STREAM)
        const next = await soon(wire.bytes(1))
        wire.socket.destroy()
        return { next }
      },
      { shows: { 'app next': '' } },
    ),
  ]),
  brokenResponse(
    'the application closes during a response to HTTP/1.0',
    'GET / HTTP/1.0',
    FRAMINGS['a length'],
    ENDINGS.closes,
    {
      shows: { body: 'half', whole: false },
    },
  ),
]

export const TRANSFER_EXCHANGES: readonly Exchange[] = [...BODIES, ...EARLY, ...CONNECTIONS, ...FAILURES]
