/**
 * Tests the PoolCore state machine: inputs, effects and their timing.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ipToBytes, seededRandom } from '#base'
import { decode } from '#codec'
import { LEAVING_STATUS_TIMEOUT_MS } from '../serf/member-table.ts'
import { MAX_PENDING_QUERIES } from '../serf/queries.ts'
import {
  encodeSerfMessage,
  encodeTags,
  MAX_ENCODED_TAGS_BYTES,
  SERF_MESSAGE_TYPE,
  SerfJoin,
  SerfLeave,
  SerfPushPull,
  SerfUserEvent,
} from '../serf/serf-messages.ts'
import {
  AckResp,
  Alive,
  Dead,
  encodeMessage,
  IndirectPing,
  LOCAL_PROTOCOL_VERSIONS,
  NackResp,
  Ping,
  type PushNodeState,
  Suspect,
  SWIM_MESSAGE_TYPE,
} from '../swim/messages.ts'
import { forEachPacketMessage, unwrapPacket } from '../wire/packet.ts'
import type { PoolCoreEffect } from './effects.ts'
import { KnownMembers } from './known-members.ts'
import { PoolCore, type PoolCoreOptions } from './pool-core.ts'
import { gossipTiming } from './timing.ts'

const layers = { label: '', keyring: undefined }
const timing = gossipTiming('lan')
const tagsOf = (name: string) => ({ dc: 'dc1', role: 'node', id: `id-${name}` })

function agent(restored?: KnownMembers, more: Partial<PoolCoreOptions> = {}): PoolCore {
  const core = new PoolCore(
    {
      name: 'me',
      address: '10.0.0.1',
      port: 8301,
      timing,
      layers,
      identity: { pool: 'lan', localName: 'me', datacenter: 'dc1', nodeId: 'id-me' },
      tags: tagsOf('me'),
      streamPingAllowed: () => true,
      ...more,
    },
    { random: seededRandom(1), nowMs: 0, restored },
  )
  // Discard the effects of the node's own join.
  core.step({ kind: 'tick' }, 0)
  return core
}

/** The messages that were sent, in order, including piggybacked broadcasts. */
function sent(effects: readonly PoolCoreEffect[]): { type: number; to: string; body: Buffer }[] {
  return effects.flatMap((effect) => {
    if (effect.kind !== 'send') return []
    const messages: { type: number; to: string; body: Buffer }[] = []
    forEachPacketMessage(unwrapPacket(effect.bytes, layers), (type, body) =>
      messages.push({ type, to: effect.to.address, body }),
    )
    return messages
  })
}

const ofType = (effects: readonly PoolCoreEffect[], type: number) =>
  sent(effects).filter((message) => message.type === type)

function aliveMessage(name: string, address: string, incarnation = 1, meta = encodeTags(tagsOf(name))): Buffer {
  const Addr = ipToBytes(address) ?? null
  const message = { Incarnation: incarnation, Node: name, Addr, Port: 8301, Meta: meta, Vsn: LOCAL_PROTOCOL_VERSIONS }
  return encodeMessage(SWIM_MESSAGE_TYPE.alive, Alive, message)
}

function receive(core: PoolCore, bytes: Buffer, now: number): readonly PoolCoreEffect[] {
  return core.step({ kind: 'datagram', bytes, address: '10.0.0.9', port: 8301 }, now)
}

/** Advances time as the driver does, and returns all effects until `untilMs`. */
function run(core: PoolCore, untilMs: number): PoolCoreEffect[] {
  const effects: PoolCoreEffect[] = []
  while (core.nextDueMs() <= untilMs) effects.push(...core.step({ kind: 'tick' }, core.nextDueMs()))
  return effects
}

const events = (effects: readonly PoolCoreEffect[]) =>
  effects.flatMap((effect) => (effect.kind === 'event' ? [effect.event] : []))
const eventTypes = (effects: readonly PoolCoreEffect[]) => events(effects).map((event) => event.type)
const status = (core: PoolCore, name: string) => core.members().find((member) => member.name === name)?.status

test('an unresponsive node gets a ping, then indirect and TCP pings, then is suspected, then declared dead', () => {
  const core = agent()
  receive(core, aliveMessage('you', '10.0.0.2'), 0)
  receive(core, aliveMessage('helper', '10.0.0.3'), 0)
  const log: [number, string][] = []
  let dead = 0
  while (dead === 0 && core.nextDueMs() < 60_000) {
    const now = core.nextDueMs()
    const effects = core.step({ kind: 'tick' }, now)
    for (const { type, to, body } of sent(effects)) {
      // The helper acknowledges every ping, so only the other node is suspected.
      if (type === SWIM_MESSAGE_TYPE.ping && to === '10.0.0.3') {
        const ack = { SeqNo: decode(Ping, body).SeqNo, Payload: null }
        receive(core, encodeMessage(SWIM_MESSAGE_TYPE.ackResp, AckResp, ack), now)
      } else if (type === SWIM_MESSAGE_TYPE.ping) log.push([now, 'ping'])
      else if (type === SWIM_MESSAGE_TYPE.indirectPing) {
        log.push([now, 'indirect'])
        receive(
          core,
          encodeMessage(SWIM_MESSAGE_TYPE.nackResp, NackResp, { SeqNo: decode(IndirectPing, body).SeqNo }),
          now + 1,
        )
      }
    }
    for (const effect of effects) if (effect.kind === 'exchange') log.push([now, `stream ${effect.to.address}`])
    if (eventTypes(effects).includes('member-failed')) dead = now
  }
  const [ping, indirect, stream] = log
  assert.ok(ping && indirect && stream)
  assert.deepEqual([ping[1], indirect[1], stream[1]], ['ping', 'indirect', 'stream 10.0.0.2'])
  assert.equal(indirect[0] - ping[0], timing.probeTimeoutMs)
  // A pool of three needs no confirmations: the node is dead 4 × 1 s after the probe ends.
  assert.equal(dead - ping[0], timing.probeIntervalMs + 4_000)
  assert.equal(status(core, 'you'), 'failed')
  assert.equal(core.stats()['health_score'], '0', 'the helper sent a nack, so the local node is healthy')
})

test('an indirect ping is forwarded, and its ack is relayed or a nack is sent on timeout', () => {
  const core = agent()
  const source = { SourceAddr: ipToBytes('10.0.0.7') ?? null, SourcePort: 8301, SourceNode: 'requester' }
  const ask = (SeqNo: number) =>
    encodeMessage(SWIM_MESSAGE_TYPE.indirectPing, IndirectPing, {
      SeqNo,
      Target: ipToBytes('10.0.0.2') ?? null,
      Port: 8301,
      Node: 'you',
      Nack: true,
      ...source,
    })
  const [ping] = ofType(receive(core, ask(77), 0), SWIM_MESSAGE_TYPE.ping)
  assert.equal(ping?.to, '10.0.0.2')
  const SeqNo = decode(Ping, ping?.body ?? Buffer.alloc(0)).SeqNo
  const [ack] = ofType(
    receive(core, encodeMessage(SWIM_MESSAGE_TYPE.ackResp, AckResp, { SeqNo, Payload: null }), 5),
    SWIM_MESSAGE_TYPE.ackResp,
  )
  assert.deepEqual([ack?.to, decode(AckResp, ack?.body ?? Buffer.alloc(0)).SeqNo], ['10.0.0.7', 77])
  receive(core, ask(78), 10)
  const [nack] = ofType(run(core, 10 + timing.probeTimeoutMs), SWIM_MESSAGE_TYPE.nackResp)
  assert.equal(decode(NackResp, nack?.body ?? Buffer.alloc(0)).SeqNo, 78)
})

test('a suspicion of the local node is refuted with a higher incarnation, and worsens the health score', () => {
  const core = agent()
  receive(core, aliveMessage('you', '10.0.0.2'), 0)
  const accuse = { Incarnation: 5, Node: 'me', From: 'you' }
  receive(core, encodeMessage(SWIM_MESSAGE_TYPE.suspect, Suspect, accuse), 10)
  const refutation = ofType(run(core, 1_000), SWIM_MESSAGE_TYPE.alive)
    .map(({ body }) => decode(Alive, body))
    .find((message) => message.Node === 'me')
  assert.equal(refutation?.Incarnation, 6)
  assert.equal(core.stats()['health_score'], '1')
  receive(core, encodeMessage(SWIM_MESSAGE_TYPE.dead, Dead, { ...accuse, Incarnation: 6 }), 1_000)
  assert.equal(status(core, 'me'), 'alive')
})

test('a refutation that the accuser has missed is sent again, with the same incarnation', () => {
  const core = agent()
  receive(core, aliveMessage('you', '10.0.0.2'), 0)
  const accusation = encodeMessage(SWIM_MESSAGE_TYPE.suspect, Suspect, { Incarnation: 5, Node: 'me', From: 'you' })
  const refutations = (untilMs: number) =>
    ofType(run(core, untilMs), SWIM_MESSAGE_TYPE.alive)
      .map(({ body }) => decode(Alive, body))
      .flatMap(({ Node, Incarnation }) => (Node === 'me' ? Incarnation : []))
  receive(core, accusation, 10)
  run(core, 2_000)
  assert.deepEqual(refutations(3_000), [])
  receive(core, accusation, 3_000)
  assert.deepEqual(new Set(refutations(4_000)), new Set([6]))
})

function pushPull(nodes: readonly PushNodeState[], join: boolean, userState: Buffer = Buffer.alloc(0)) {
  const state = { join, nodes, userState }
  return { kind: 'request', stream: 1, address: '10.0.0.2:4', message: { kind: 'pushPull', state } } as const
}

function entry(Name: string, address: string, State: number, Incarnation = 1): PushNodeState {
  const Addr = ipToBytes(address) ?? null
  return { Name, Addr, Port: 8301, Meta: encodeTags(tagsOf(Name)), Incarnation, State, Vsn: LOCAL_PROTOCOL_VERSIONS }
}

test('a push/pull turns remotely dead nodes into suspects, and applies leaves directly', () => {
  const core = agent()
  for (const [index, name] of ['a', 'b', 'c', 'd'].entries()) receive(core, aliveMessage(name, `10.0.1.${index}`), 0)
  const effects = core.step(pushPull([entry('a', '10.0.1.0', 2), entry('b', '10.0.1.1', 3)], false), 10)
  assert.equal(status(core, 'a'), 'alive')
  assert.equal(status(core, 'b'), 'left')
  assert.deepEqual(eventTypes(effects), ['member-leave'])
  assert.ok(effects.some((effect) => effect.kind === 'answer' && effect.bytes !== undefined))
})

test('a stale list of left members does not remove live members, but marks failed ones as left', () => {
  const core = agent()
  const names = ['back', 'gone', 'later']
  for (const name of ['back', 'gone']) receive(core, aliveMessage(name, '10.0.1.1', 2), 0)
  receive(core, encodeMessage(SWIM_MESSAGE_TYPE.dead, Dead, { Incarnation: 2, Node: 'gone', From: 'back' }), 0)
  assert.equal(status(core, 'gone'), 'failed')
  const StatusLTimes = Object.fromEntries([...names, 'me'].map((name) => [name, 90]))
  const said = { LTime: 90, StatusLTimes, LeftMembers: [...names, 'me'], EventLTime: 0, Events: [], QueryLTime: 0 }
  const list = encodeSerfMessage(SERF_MESSAGE_TYPE.pushPull, SerfPushPull, said)
  const effects = core.step(pushPull([entry('back', '10.0.1.1', 3, 1)], false, list), 10)
  receive(core, aliveMessage('later', '10.0.1.3'), 20)
  assert.deepEqual(
    [...names, 'me'].map((name) => status(core, name)),
    ['alive', 'left', 'alive', 'alive'],
  )
  const joins = [...sent(effects), ...sent(run(core, 1_000))].filter(
    ({ type, body }) => type === SWIM_MESSAGE_TYPE.user && body[0] === SERF_MESSAGE_TYPE.join,
  )
  assert.ok(joins.some(({ body }) => decode(SerfJoin, body.subarray(1)).Node === 'me'))
})

test('a push/pull with incompatible protocol versions gets a response but is not merged', () => {
  const core = agent()
  const strange = { ...entry('a', '10.0.1.0', 0), Vsn: Buffer.from([9, 9, 9, 9, 9, 9]) }
  const effects = core.step(pushPull([strange], true), 10)
  assert.ok(effects.some((effect) => effect.kind === 'answer' && effect.bytes !== undefined))
  assert.equal(status(core, 'a'), undefined)
})

test('a name at another address is a conflict while its node lives, and may move once it has left', () => {
  const core = agent()
  receive(core, aliveMessage('a', '10.0.1.1'), 0)
  const other = encodeTags({ ...tagsOf('a'), id: 'another' })
  const clash = receive(core, aliveMessage('a', '10.0.1.2', 9, other), 10)
  assert.deepEqual(
    events(clash).map((event) => event.type === 'mismatch' && [event.kind, event.detail]),
    [
      [
        'node-id',
        "Another node is named 'a': the node at 10.0.1.1:8301 keeps the name, and the node at 10.0.1.2:8301 is rejected",
      ],
    ],
  )
  assert.equal(core.members().find(({ name }) => name === 'a')?.address, '10.0.1.1')
  receive(core, encodeMessage(SWIM_MESSAGE_TYPE.dead, Dead, { Incarnation: 9, Node: 'a', From: 'a' }), 20)
  receive(core, aliveMessage('a', '10.0.1.2', 1), 30)
  assert.equal(core.members().find(({ name }) => name === 'a')?.address, '10.0.1.2')
})

test('a node restarted at another address is accepted at once, given the same node ID and a higher incarnation', () => {
  const core = agent()
  const address = () => core.members().find(({ name }) => name === 'a')?.address
  receive(core, aliveMessage('a', '10.0.1.1', 5), 0)
  assert.deepEqual(eventTypes(receive(core, aliveMessage('a', '10.0.1.2', 1), 10)), [])
  assert.equal(address(), '10.0.1.1', 'its first message has a stale incarnation')
  assert.deepEqual(eventTypes(receive(core, aliveMessage('a', '10.0.1.2', 6), 20)), ['member-update'])
  assert.equal(address(), '10.0.1.2')
})

test('after a restart at another address, gossip about the old one is refuted; a duplicate node is reported', () => {
  const core = agent()
  const kinds: string[] = []
  for (const claim of [1, 2, 3]) {
    const effects = receive(core, aliveMessage('me', '10.0.0.99', claim * 10), claim * 100)
    for (const event of events(effects)) if (event.type === 'mismatch') kinds.push(event.kind)
    const own = ofType(run(core, claim * 100 + 90), SWIM_MESSAGE_TYPE.alive).map(({ body }) => decode(Alive, body))
    if (own.length > 0) assert.ok(own.every((alive) => alive.Addr?.at(-1) === 1))
    assert.deepEqual(kinds, claim < 3 ? [] : ['node-id'])
  }
  receive(core, aliveMessage('you', '10.0.0.2'), 400)
  const told = ofType(run(core, 2_000), SWIM_MESSAGE_TYPE.alive).map(({ body }) => decode(Alive, body))
  assert.equal(told.find((alive) => alive.Node === 'me')?.Incarnation, 21)
})

test('repeated claims of the local name with another node ID are reported, but a stale claim is not', () => {
  const core = agent()
  const foreign = encodeTags({ ...tagsOf('me'), id: 'foreign' })
  const kinds: string[] = []
  for (let claim = 1; claim <= 3; claim++) {
    const effects = receive(core, aliveMessage('me', '10.0.0.1', claim * 10, foreign), claim * 100)
    for (const event of events(effects)) if (event.type === 'mismatch') kinds.push(event.kind)
    if (claim < 3) assert.deepEqual(kinds, [])
  }
  assert.deepEqual(kinds, ['node-id'])
})

const serf = (message: Buffer) => Buffer.concat([Buffer.from([SWIM_MESSAGE_TYPE.user]), message])

test('a leaving member that still acks probes after the leave timeout is alive again, without a join intent', () => {
  const core = agent()
  receive(core, aliveMessage('a', '10.0.1.1'), 0)
  receive(core, serf(encodeSerfMessage(SERF_MESSAGE_TYPE.leave, SerfLeave, { LTime: 5, Node: 'a', Prune: false })), 0)
  const answerUntil = (untilMs: number) => {
    while (core.nextDueMs() < untilMs) {
      const now = core.nextDueMs()
      for (const { body } of ofType(core.step({ kind: 'tick' }, now), SWIM_MESSAGE_TYPE.ping)) {
        receive(
          core,
          encodeMessage(SWIM_MESSAGE_TYPE.ackResp, AckResp, { SeqNo: decode(Ping, body).SeqNo, Payload: null }),
          now,
        )
      }
    }
  }
  answerUntil(LEAVING_STATUS_TIMEOUT_MS)
  assert.equal(status(core, 'a'), 'leaving')
  answerUntil(LEAVING_STATUS_TIMEOUT_MS + 2 * timing.probeIntervalMs)
  assert.equal(status(core, 'a'), 'alive')
})

test('a leave intent that arrives before its node is remembered: the node is leaving from the start', () => {
  const core = agent()
  const intent = encodeSerfMessage(SERF_MESSAGE_TYPE.leave, SerfLeave, { LTime: 5, Node: 'a', Prune: false })
  receive(core, serf(intent), 0)
  receive(core, aliveMessage('a', '10.0.1.1'), 10)
  assert.equal(status(core, 'a'), 'leaving')
  const join = encodeSerfMessage(SERF_MESSAGE_TYPE.join, SerfJoin, { LTime: 6, Node: 'a' })
  receive(core, serf(join), 20)
  assert.equal(status(core, 'a'), 'alive')
  receive(core, serf(intent), 30)
  assert.equal(status(core, 'a'), 'alive', 'an older intent changes nothing')
})

test('leave() sends the leave intent and then the dead message directly to every live member', () => {
  const core = agent()
  const names = ['a', 'b', 'c', 'd', 'e', 'gone']
  for (const [index, name] of names.entries()) receive(core, aliveMessage(name, `10.0.1.${index}`), 0)
  const dead = { Incarnation: 1, Node: 'gone', From: 'gone' }
  receive(core, encodeMessage(SWIM_MESSAGE_TYPE.dead, Dead, dead), 1)
  const live = ['10.0.1.0', '10.0.1.1', '10.0.1.2', '10.0.1.3', '10.0.1.4']
  run(core, 5_000)
  const effects = core.act(5_000, (acting) => acting.leave(() => {}))
  const intents = sent(effects).filter(
    ({ type, body }) => type === SWIM_MESSAGE_TYPE.user && body[0] === SERF_MESSAGE_TYPE.leave,
  )
  assert.deepEqual(intents.map(({ to }) => to).sort(), live)
  const goodbyes = sent(run(core, 20_000)).filter(
    ({ type, body }) => type === SWIM_MESSAGE_TYPE.dead && decode(Dead, body).Node === 'me',
  )
  assert.deepEqual([...new Set(goodbyes.map(({ to }) => to))].sort(), live)
})

test('forceLeave() notifies every live member directly, because a member that misses it keeps the node forever', () => {
  const core = agent()
  for (const [index, name] of ['a', 'b', 'c', 'gone'].entries()) receive(core, aliveMessage(name, `10.0.1.${index}`), 0)
  receive(core, encodeMessage(SWIM_MESSAGE_TYPE.dead, Dead, { Incarnation: 1, Node: 'gone', From: 'a' }), 1)
  run(core, 5_000)
  const intents = sent(core.act(5_000, (acting) => acting.forceLeave('gone', true, () => {}))).filter(
    ({ type, body }) => type === SWIM_MESSAGE_TYPE.user && body[0] === SERF_MESSAGE_TYPE.leave,
  )
  assert.deepEqual(intents.map(({ to }) => to).sort(), ['10.0.1.0', '10.0.1.1', '10.0.1.2'])
  assert.equal(status(core, 'gone'), undefined)
})

test('a leave intent about the local node is refuted with a join intent', () => {
  const core = agent()
  receive(core, aliveMessage('a', '10.0.1.1'), 0)
  receive(core, serf(encodeSerfMessage(SERF_MESSAGE_TYPE.leave, SerfLeave, { LTime: 9, Node: 'me', Prune: true })), 10)
  assert.equal(status(core, 'me'), 'alive')
  const joins = ofType(run(core, 1_000), SWIM_MESSAGE_TYPE.user).filter(
    ({ body }) => body[0] === SERF_MESSAGE_TYPE.join,
  )
  assert.ok(decode(SerfJoin, joins[0]?.body.subarray(1) ?? Buffer.alloc(0)).LTime > 9)
})

test('joining known members again does a push/pull but broadcasts no join intent', () => {
  const core = agent()
  const join = (now: number) => {
    const target = { name: '', address: '10.0.0.2', port: 8301 }
    const asked = core.act(now, () => core.join([target], false, () => {})).find((effect) => effect.kind === 'exchange')
    assert.ok(asked?.kind === 'exchange')
    const { message } = pushPull([entry('you', '10.0.0.2', 0)], false)
    core.step({ kind: 'answered', exchange: asked.exchange, message }, now)
    return ofType(run(core, now + 900), SWIM_MESSAGE_TYPE.user).length
  }
  assert.ok(join(0) > 0)
  assert.equal(join(1_000), 0)
})

test('user events are deduplicated, and dropped if 512 Lamport times old or from before a restart', () => {
  const event = (LTime: number, Name = 'e') =>
    serf(
      encodeSerfMessage(SERF_MESSAGE_TYPE.userEvent, SerfUserEvent, {
        LTime,
        Name,
        Payload: Buffer.from('x'),
        CC: false,
      }),
    )
  const core = agent()
  const got = (bytes: Buffer) => eventTypes(receive(core, bytes, 1)).length
  assert.deepEqual([got(event(3)), got(event(3)), got(event(3, 'f'))], [1, 0, 1])
  assert.deepEqual([got(event(2000)), got(event(1400)), got(event(1600))], [1, 0, 1])
  const restored = new KnownMembers({ rejoinAfterLeave: false })
  restored.replay('event-clock: 50')
  const again = agent(restored)
  assert.equal(eventTypes(receive(again, event(50), 1)).length, 0)
  assert.equal(eventTypes(receive(again, event(51), 1)).length, 1)
})

test('a failed member is reaped after the reconnect timeout, which its own tag can override', () => {
  const core = agent()
  const short = encodeTags({ ...tagsOf('b'), rc_tm: '1m' })
  receive(core, aliveMessage('a', '10.0.1.1'), 0)
  receive(core, aliveMessage('b', '10.0.1.2', 1, short), 0)
  for (const Node of ['a', 'b'])
    receive(core, encodeMessage(SWIM_MESSAGE_TYPE.dead, Dead, { Incarnation: 1, Node, From: 'c' }), 10)
  const effects = run(core, 120_000)
  assert.deepEqual(
    events(effects).flatMap((event) => (event.type === 'member-reap' ? event.members.map(({ name }) => name) : [])),
    ['b'],
  )
  assert.ok(effects.some((effect) => effect.kind === 'members' && effect.removed.includes('b')))
  assert.equal(status(core, 'a'), 'failed')
})

test('oversized tags are rejected and nothing changes', () => {
  const core = agent()
  assert.throws(() => core.act(1, (pool) => pool.setTags({ big: 'x'.repeat(MAX_ENCODED_TAGS_BYTES) })), {
    code: 'GOSSIP_TAGS_TOO_LONG',
  })
  assert.deepEqual(core.members()[0]?.tags, tagsOf('me'))
  assert.throws(() => core.act(1, (pool) => pool.userEvent('x', Buffer.alloc(512), false)), {
    code: 'GOSSIP_EVENT_TOO_LARGE',
  })
})

test('a push/pull of 1,000 members is merged and answered', () => {
  const core = agent()
  const nodes = Array.from({ length: 1000 }, (_, i) => entry(`node-${i}`, `10.1.${i >> 8}.${i & 255}`, 0))
  const effects = core.step(pushPull(nodes, true), 10)
  assert.equal(core.members().length, 1001)
  assert.equal(eventTypes(effects).filter((type) => type === 'member-join').length, 1000)
})

test("a member's move to an address outside the allowed networks is ignored", () => {
  const core = agent(undefined, { allowed: (address) => address.startsWith('10.') })
  receive(core, aliveMessage('you', '10.0.0.2'), 0)
  receive(core, aliveMessage('you', '192.0.2.2', 2), 1)
  receive(core, aliveMessage('you', '10.0.0.3', 3), 2)
  assert.equal(core.members().find(({ name }) => name === 'you')?.address, '10.0.0.3')
  receive(core, aliveMessage('other', '192.0.2.3'), 3)
  assert.equal(status(core, 'other'), undefined)
})

test('a rejected query names the limit that it exceeds', () => {
  const core = agent()
  const query = (bytes: number) => core.query('q', Buffer.alloc(bytes), {}, () => undefined)
  const code = 'GOSSIP_QUERY_TOO_LARGE'
  assert.throws(() => query(2_000), { code, message: 'query exceeds limit of 1024 bytes' })
  for (let n = 0; n < MAX_PENDING_QUERIES; n++) query(1)
  assert.throws(() => query(1), { code, message: /1024 pending queries/ })
})
