/**
 * The yamux state machine: a recorded session of a real server and client, each protocol rule, and corrupted bytes.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { HanseError, seededRandom } from '#base'
import { applyYamuxInput } from './yamux-core.ts'
import { encodeFrameHeader, FRAME_FLAG, FRAME_TYPE, type FrameHeader, FrameParser } from './yamux-frame.ts'
import {
  ACCEPT_BACKLOG,
  INITIAL_WINDOW_BYTES,
  KEEPALIVE_TIMEOUT_MS,
  MAX_STREAMS_PER_SESSION,
  newYamuxState,
  PROGRESS_INTERVAL_MS,
  STREAM_OPEN_TIMEOUT_MS,
  type YamuxEffect,
  type YamuxState,
} from './yamux-state.ts'

interface Session {
  readonly client_to_server_hex: string
  readonly server_to_client_hex: string
  readonly client_frames: readonly { type: number; flags: number; stream: number; length: number }[]
  readonly server_frames: readonly { type: number; flags: number; stream: number; length: number }[]
}
const vectors: { sessions: readonly Session[] } = JSON.parse(
  readFileSync(new URL('../../test/vectors/yamux-session-raw.json', import.meta.url), 'utf8'),
)
const session = vectors.sessions[0]!
const clientBytes = Buffer.from(session.client_to_server_hex, 'hex')
const serverBytes = Buffer.from(session.server_to_client_hex, 'hex')

interface Frame {
  readonly header: FrameHeader
  payload: Buffer
}

function parse(bytes: Buffer, pieceBytes: number): Frame[] {
  const frames: Frame[] = []
  const parser = new FrameParser({
    onHeader: (header) => frames.push({ header, payload: Buffer.alloc(0) }),
    onPayload: (_header, piece) => {
      const last = frames.at(-1)
      if (last) last.payload = Buffer.concat([last.payload, piece])
    },
  })
  for (let at = 0; at < bytes.length; at += pieceBytes) parser.push(bytes.subarray(at, at + pieceBytes))
  return frames
}

function feed(state: YamuxState, bytes: Buffer, nowMs = 0): YamuxEffect[] {
  const out: YamuxEffect[] = []
  const parser = new FrameParser({
    onHeader: (header) => out.push(...applyYamuxInput(state, { type: 'header', header }, nowMs)),
    onPayload: (header, piece, last) =>
      out.push(...applyYamuxInput(state, { type: 'payload', header, piece, last }, nowMs)),
  })
  parser.push(bytes)
  return out
}

function received(effects: readonly YamuxEffect[], stream: number): Buffer {
  return Buffer.concat(
    effects.flatMap((effect) => (effect.type === 'data' && effect.stream === stream ? [effect.bytes] : [])),
  )
}

function payloads(frames: readonly Frame[], stream: number): Buffer {
  return Buffer.concat(frames.filter(({ header }) => header.stream === stream).map(({ payload }) => payload))
}

const frame = (type: FrameHeader['type'], flags: number, stream: number, length: number) =>
  encodeFrameHeader({ type, flags, stream, length })

function fatalCode(effects: readonly YamuxEffect[]): string | undefined {
  const found = effects.find((effect) => effect.type === 'fatal')
  return found?.type === 'fatal' ? found.error.code : undefined
}

test('FrameParser reads both directions of the recorded session, split anywhere, and re-encodes them byte for byte', () => {
  for (const [bytes, frames] of [
    [clientBytes, session.client_frames],
    [serverBytes, session.server_frames],
  ] as const) {
    for (const pieceBytes of [1, 7, 1000, bytes.length]) {
      const parsed = parse(bytes, pieceBytes)
      assert.deepEqual(
        parsed.map(({ header }) => header),
        frames,
      )
      const again = Buffer.concat(parsed.flatMap(({ header, payload }) => [encodeFrameHeader(header), payload]))
      assert.ok(again.equals(bytes))
    }
  }
})

test('applyYamuxInput() as server acknowledges and delivers what the recorded client sent', () => {
  const effects = feed(newYamuxState('server'), clientBytes)
  const opened = session.client_frames.filter(
    (each) => each.flags === FRAME_FLAG.syn && each.type === FRAME_TYPE.windowUpdate,
  )
  const accepted = effects.flatMap((effect) => (effect.type === 'accepted' ? [effect.stream] : []))
  assert.deepEqual(
    accepted,
    opened.map((each) => each.stream),
  )
  for (const stream of accepted) assert.ok(received(effects, stream).equals(payloads(parse(clientBytes, 9999), stream)))
  const pongs = effects.filter((effect) => effect.type === 'send' && effect.header.type === FRAME_TYPE.ping)
  assert.equal(
    pongs.length,
    session.client_frames.filter((each) => each.type === FRAME_TYPE.ping && each.flags === FRAME_FLAG.syn).length,
  )
  assert.equal(fatalCode(effects), undefined)
})

test('applyYamuxInput() as client receives the recorded server responses on the streams it opened', () => {
  const state = newYamuxState('client')
  const ids = [...new Set(session.client_frames.filter((each) => each.stream > 0).map((each) => each.stream))]
  const sent = ids.flatMap(() => applyYamuxInput(state, { type: 'open' }, 0))
  assert.deepEqual(
    sent.flatMap((effect) => (effect.type === 'opened' ? [effect.stream] : [])),
    ids,
  )
  const effects = feed(state, serverBytes)
  for (const stream of ids) assert.ok(received(effects, stream).equals(payloads(parse(serverBytes, 9999), stream)))
  assert.equal(state.unacked, 0)
  assert.equal(fatalCode(effects), undefined)
})

test('applyYamuxInput() accepts data that comes in the opening frame, and a FIN with it', () => {
  const state = newYamuxState('server')
  const bytes = Buffer.concat([frame(FRAME_TYPE.data, FRAME_FLAG.syn | FRAME_FLAG.fin, 1, 3), Buffer.from('abc')])
  const effects = feed(state, bytes)
  assert.deepEqual(
    effects.map((effect) => effect.type),
    ['send', 'accepted', 'data', 'remoteEnd'],
  )
  assert.equal(received(effects, 1).toString(), 'abc')
})

test('applyYamuxInput() sends no more than the window, and resumes after a window update', () => {
  const state = newYamuxState('client')
  applyYamuxInput(state, { type: 'open' }, 0)
  const bytes = Buffer.alloc(INITIAL_WINDOW_BYTES + 1000, 'x')
  const first = applyYamuxInput(state, { type: 'write', stream: 1, bytes }, 0)
  const sentBytes = (effects: YamuxEffect[]) =>
    effects.reduce((sum, effect) => sum + (effect.type === 'send' ? (effect.payload?.length ?? 0) : 0), 0)
  assert.equal(sentBytes(first), INITIAL_WINDOW_BYTES)
  assert.ok(!first.some((effect) => effect.type === 'written'))
  const second = feed(state, frame(FRAME_TYPE.windowUpdate, FRAME_FLAG.ack, 1, 600))
  assert.equal(sentBytes(second), 600)
  const third = feed(state, frame(FRAME_TYPE.windowUpdate, 0, 1, 600))
  assert.equal(sentBytes(third), 400)
  assert.equal(third.at(-1)?.type, 'written')
})

test('applyYamuxInput() grants more only when half of the window was read', () => {
  const state = newYamuxState('server')
  feed(state, frame(FRAME_TYPE.windowUpdate, FRAME_FLAG.syn, 1, 0))
  feed(state, Buffer.concat([frame(FRAME_TYPE.data, 0, 1, INITIAL_WINDOW_BYTES), Buffer.alloc(INITIAL_WINDOW_BYTES)]))
  const half = INITIAL_WINDOW_BYTES / 2
  assert.deepEqual(applyYamuxInput(state, { type: 'consumed', stream: 1, bytes: half - 1 }, 0), [])
  const update = applyYamuxInput(state, { type: 'consumed', stream: 1, bytes: 1 }, 0)[0]
  assert.deepEqual(update, {
    type: 'send',
    header: { type: FRAME_TYPE.windowUpdate, flags: 0, stream: 1, length: half },
  })
})

test('applyYamuxInput() closes the session on a window overrun, a duplicate open, an invalid stream ID and data after FIN', () => {
  const opened = () => {
    const state = newYamuxState('server')
    feed(state, frame(FRAME_TYPE.windowUpdate, FRAME_FLAG.syn, 1, 0))
    return state
  }
  assert.equal(fatalCode(feed(opened(), frame(FRAME_TYPE.data, 0, 1, INITIAL_WINDOW_BYTES + 1))), 'YAMUX_WINDOW')
  assert.equal(fatalCode(feed(opened(), frame(FRAME_TYPE.windowUpdate, FRAME_FLAG.syn, 1, 0))), 'YAMUX_PROTOCOL')
  assert.equal(fatalCode(feed(opened(), frame(FRAME_TYPE.windowUpdate, FRAME_FLAG.syn, 2, 0))), 'YAMUX_PROTOCOL')
  assert.equal(fatalCode(feed(opened(), frame(FRAME_TYPE.data, 0, 0, 0))), 'YAMUX_PROTOCOL')
  assert.equal(fatalCode(feed(opened(), frame(FRAME_TYPE.goAway, 0, 0, 1))), 'YAMUX_PROTOCOL')
  const state = opened()
  feed(state, frame(FRAME_TYPE.windowUpdate, FRAME_FLAG.fin, 1, 0))
  assert.equal(fatalCode(feed(state, frame(FRAME_TYPE.data, 0, 1, 5))), 'YAMUX_PROTOCOL')
})

test('applyYamuxInput() discards data for unknown streams', () => {
  const state = newYamuxState('server')
  const effects = feed(
    state,
    Buffer.concat([frame(FRAME_TYPE.data, 0, 7, 4), Buffer.from('gone'), frame(FRAME_TYPE.ping, 1, 0, 9)]),
  )
  assert.deepEqual(effects, [
    { type: 'send', header: { type: FRAME_TYPE.ping, flags: FRAME_FLAG.ack, stream: 0, length: 9 } },
  ])
})

test('applyYamuxInput() forgets a stream when both ends have closed, and at a reset', () => {
  const state = newYamuxState('client')
  applyYamuxInput(state, { type: 'open' }, 0)
  applyYamuxInput(state, { type: 'end', stream: 1 }, 0)
  const effects = feed(state, frame(FRAME_TYPE.windowUpdate, FRAME_FLAG.fin | FRAME_FLAG.ack, 1, 0))
  assert.deepEqual(
    effects.map((effect) => effect.type),
    ['acknowledged', 'remoteEnd', 'finished'],
  )
  applyYamuxInput(state, { type: 'open' }, 0)
  assert.equal(feed(state, frame(FRAME_TYPE.windowUpdate, FRAME_FLAG.rst, 3, 0))[0]?.type, 'remoteReset')
  assert.equal(state.streams.size, 0)
  assert.equal(state.unacked, 0)
})

test('applyYamuxInput() refuses streams above the limits, and after go away', () => {
  const server = newYamuxState('server')
  for (let n = 0; n < MAX_STREAMS_PER_SESSION + 1; n++)
    feed(server, frame(FRAME_TYPE.windowUpdate, FRAME_FLAG.syn, 2 * n + 1, 0))
  assert.equal(server.streams.size, MAX_STREAMS_PER_SESSION)
  assert.equal(server.refused, 1)
  const client = newYamuxState('client')
  for (let n = 0; n < ACCEPT_BACKLOG; n++) applyYamuxInput(client, { type: 'open' }, 0)
  assert.equal(applyYamuxInput(client, { type: 'open' }, 0)[0]?.type, 'openRefused')
  const leaving = newYamuxState('client')
  feed(leaving, frame(FRAME_TYPE.goAway, 0, 0, 0))
  assert.equal(applyYamuxInput(leaving, { type: 'open' }, 0)[0]?.type, 'openRefused')
})

test('applyYamuxInput() accepts a stream that was opened before the peer received the go away', () => {
  const leaving = newYamuxState('server')
  applyYamuxInput(leaving, { type: 'goAway' }, 0)
  const effects = feed(leaving, frame(FRAME_TYPE.windowUpdate, FRAME_FLAG.syn, 1, 0))
  assert.deepEqual(
    effects.filter(({ type }) => type === 'accepted'),
    [{ type: 'accepted', stream: 1 }],
  )
  assert.equal(applyYamuxInput(leaving, { type: 'open' }, 0)[0]?.type, 'openRefused')
})

test('applyYamuxInput() confirms a go away with a ping, and distinguishes its ACK from a keep-alive ACK', () => {
  const leaving = newYamuxState('server')
  const [keepAlive] = applyYamuxInput(leaving, { type: 'keepAlive' }, 0)
  const [away, ping] = applyYamuxInput(leaving, { type: 'confirmGoAway' }, 0)
  assert.ok(keepAlive?.type === 'send' && away?.type === 'send' && ping?.type === 'send')
  assert.deepEqual([away.header.type, ping.header.type], [FRAME_TYPE.goAway, FRAME_TYPE.ping])
  assert.notEqual(ping.header.length, keepAlive.header.length)
  const answer = (id: number) => feed(leaving, frame(FRAME_TYPE.ping, FRAME_FLAG.ack, 0, id)).map(({ type }) => type)
  assert.deepEqual(answer(keepAlive.header.length), ['pong'])
  assert.deepEqual(answer(ping.header.length), ['goAwayHeard'])
  assert.deepEqual(applyYamuxInput(leaving, { type: 'goAway' }, 0), [])
})

test('applyYamuxInput() refuses streams unread while not accepting, and distinguishes such a refusal from a reset', () => {
  const server = newYamuxState('server')
  const client = newYamuxState('client')
  const answerTo = (stream: number) =>
    feed(server, frame(FRAME_TYPE.windowUpdate, FRAME_FLAG.syn, stream, 0)).flatMap((effect) => {
      if (effect.type !== 'send') return []
      const { type, flags, length } = effect.header
      return feed(client, frame(type, flags, effect.header.stream, length))
    })
  for (let n = 0; n < 2; n++) applyYamuxInput(client, { type: 'open' }, 0)
  server.accepting = false
  assert.deepEqual(answerTo(1), [{ type: 'remoteReset', stream: 1, refused: true }])
  server.accepting = true
  answerTo(3)
  assert.deepEqual(feed(client, frame(FRAME_TYPE.windowUpdate, FRAME_FLAG.rst, 3, 0)), [
    { type: 'remoteReset', stream: 3, refused: false },
  ])
})

test('applyYamuxInput() closes the session when a ping or an open is never acknowledged', () => {
  const state = newYamuxState('client')
  const ping = applyYamuxInput(state, { type: 'keepAlive' }, 0)[0]
  assert.ok(ping?.type === 'send' && ping.header.type === FRAME_TYPE.ping && ping.header.flags === FRAME_FLAG.syn)
  assert.deepEqual(feed(state, frame(FRAME_TYPE.ping, FRAME_FLAG.ack, 0, ping.header.length), 25), [
    { type: 'pong', roundTripMs: 25 },
  ])
  applyYamuxInput(state, { type: 'keepAlive' }, 100)
  assert.equal(fatalCode(applyYamuxInput(state, { type: 'keepAlive' }, 100 + KEEPALIVE_TIMEOUT_MS)), 'YAMUX_KEEPALIVE')
  const opening = newYamuxState('client')
  applyYamuxInput(opening, { type: 'open' }, 0)
  assert.equal(fatalCode(applyYamuxInput(opening, { type: 'keepAlive' }, STREAM_OPEN_TIMEOUT_MS)), 'YAMUX_OPEN_TIMEOUT')
})

test('applyYamuxInput() keeps both ends of a slow transfer open, although their pings wait behind it', () => {
  const [sender, receiver] = [newYamuxState('client'), newYamuxState('server')]
  const header = { type: FRAME_TYPE.data, flags: FRAME_FLAG.syn, stream: 1, length: 1_000 }
  applyYamuxInput(receiver, { type: 'header', header }, 0)
  const verdicts = (nowMs: number) =>
    [sender, receiver].map((state) => fatalCode(applyYamuxInput(state, { type: 'keepAlive' }, nowMs)))
  const endMs = 2 * KEEPALIVE_TIMEOUT_MS
  const updates: number[] = []
  for (let nowMs = 0; nowMs <= endMs; nowMs += PROGRESS_INTERVAL_MS / 4) {
    for (const effect of applyYamuxInput(
      receiver,
      { type: 'payload', header, piece: Buffer.of(0), last: false },
      nowMs,
    )) {
      if (effect.type !== 'send') continue
      updates.push(effect.header.length)
      applyYamuxInput(sender, { type: 'header', header: effect.header }, nowMs)
    }
    assert.deepEqual(verdicts(nowMs), [undefined, undefined])
  }
  assert.deepEqual(updates, Array(endMs / PROGRESS_INTERVAL_MS).fill(0))
  assert.deepEqual(verdicts(endMs + KEEPALIVE_TIMEOUT_MS), ['YAMUX_KEEPALIVE', 'YAMUX_KEEPALIVE'])
})

test('FrameParser and applyYamuxInput() report only YAMUX_ errors on corrupted bytes', () => {
  const random = seededRandom(11)
  for (let round = 0; round < 1500; round++) {
    const source = round % 2 === 0 ? clientBytes : serverBytes
    const from = random.int(source.length)
    const bytes = round % 5 === 0 ? random.bytes(300) : Buffer.from(source.subarray(from - (from % 12), from + 2000))
    for (let change = 0; change < 6; change++) bytes[random.int(bytes.length)] = random.int(256)
    const state = newYamuxState(round % 3 === 0 ? 'client' : 'server')
    try {
      for (const effect of feed(state, bytes)) {
        if (effect.type === 'fatal') assert.match(effect.error.code, /^YAMUX_/)
      }
    } catch (error) {
      assert.ok(error instanceof HanseError && error.code === 'YAMUX_PROTOCOL', String(error))
    }
    assert.ok(state.streams.size <= MAX_STREAMS_PER_SESSION)
  }
})
