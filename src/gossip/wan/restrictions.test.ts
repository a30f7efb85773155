/**
 * Tests what a WAN node accepts from and about restricted datacenters.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ipToBytes, seededRandom } from '#base'
import { decode } from '#codec'
import type { PoolCoreEffect } from '../pool/effects.ts'
import { PoolCore } from '../pool/pool-core.ts'
import { gossipTiming } from '../pool/timing.ts'
import {
  encodeSerfMessage,
  encodeTags,
  SERF_MESSAGE_TYPE,
  SerfLeave,
  SerfQuery,
  SerfQueryResponse,
} from '../serf/serf-messages.ts'
import { Alive, Dead, encodeMessage, LOCAL_PROTOCOL_VERSIONS, Suspect, SWIM_MESSAGE_TYPE } from '../swim/messages.ts'
import { frameUserMessage } from '../swim/packet-sender.ts'
import { forEachPacketMessage, unwrapPacket } from '../wire/packet.ts'
import { datacenterFromWanName } from './restrictions.ts'

const tagsOf = (name: string) => ({
  role: 'consul',
  port: '8300',
  vsn: '2',
  build: '1.21.0',
  dc: datacenterFromWanName(name),
  id: name,
})

function server(name: string): PoolCore {
  const identity = { pool: 'wan', localName: name, datacenter: datacenterFromWanName(name), nodeId: name } as const
  const core = new PoolCore(
    {
      ...{ name, address: '10.0.0.1', port: 8302, identity, tags: tagsOf(name) },
      timing: gossipTiming('wan'),
      layers: { label: '', keyring: undefined },
      streamPingAllowed: () => false,
    },
    { random: seededRandom(1), nowMs: 0 },
  )
  core.step({ kind: 'tick' }, 0)
  return core
}

function alive(Node: string, Incarnation = 1, tags = tagsOf(Node)): Buffer {
  const at = { Addr: ipToBytes('10.0.0.1') ?? null, Port: 8302 }
  return encodeMessage(SWIM_MESSAGE_TYPE.alive, Alive, {
    Incarnation,
    Node,
    ...at,
    Meta: encodeTags(tags),
    Vsn: LOCAL_PROTOCOL_VERSIONS,
  })
}

const goodbye = (Node: string) => encodeMessage(SWIM_MESSAGE_TYPE.dead, Dead, { Incarnation: 9, Node, From: Node })
const receive = (core: PoolCore, sender: string, bytes: Buffer) =>
  core.step({ kind: 'datagram', bytes, address: '', port: 0, sender }, 0)
const statuses = (core: PoolCore) =>
  core
    .members()
    .map(({ name, status }) => `${name} ${status}`)
    .sort()
const packets = (effects: readonly PoolCoreEffect[]) =>
  effects.flatMap((effect) => (effect.kind === 'send' ? [effect] : []))

/** Returns the server `name` of a pool with one server in each of dc1, dc2 and dc3, where dc3 is limited. */
function poolAt(name: string): PoolCore {
  const core = server(name)
  core.act(0, () => core.restrict({ excluded: [], limited: ['dc3'] }))
  for (const other of ['s.dc1', 's.dc2', 's.dc3'])
    if (other !== name) receive(core, datacenterFromWanName(other), alive(other))
  return core
}

test('an excluded datacenter is removed, and no other datacenter can bring it back', () => {
  const core = poolAt('s.dc1')
  core.act(0, () => core.restrict({ excluded: ['dc3'], limited: [] }))
  assert.deepEqual(statuses(core), ['s.dc1 alive', 's.dc2 alive'])
  receive(core, 'dc2', alive('s.dc3', 2))
  receive(core, 'dc2', alive('new.DC3'))
  receive(core, 'dc2', alive('disguised.dc2', 1, tagsOf('disguised.dc3')))
  assert.deepEqual(statuses(core), ['s.dc1 alive', 's.dc2 alive'])
  const query = core.act(0, () => core.keys('list-keys', Buffer.alloc(0), 0, () => {}))
  const later = Array.from({ length: 60 }, (_, second) => core.step({ kind: 'tick' }, second * 1_000)).flat()
  assert.deepEqual([...new Set(packets([...query, ...later]).map(({ to }) => to.name))], ['s.dc2'])

  core.act(60_000, () => core.restrict({ excluded: [], limited: [] }))
  core.step({ kind: 'datagram', bytes: alive('s.dc3'), address: '', port: 0, sender: 'dc3' }, 60_000)
  assert.ok(statuses(core).includes('s.dc3 alive'))
})

test('a limited datacenter speaks only for its own servers', () => {
  const core = poolAt('s.dc1')
  const prune = frameUserMessage(
    encodeSerfMessage(SERF_MESSAGE_TYPE.leave, SerfLeave, { LTime: 9, Node: 's.dc2', Prune: true }),
  )
  for (const bytes of [goodbye('s.dc2'), prune, alive('s.dc4'), alive('t.dc3', 1, tagsOf('t.dc2')), alive('u.dc3')]) {
    receive(core, 'dc3', bytes)
  }
  assert.deepEqual(statuses(core), ['s.dc1 alive', 's.dc2 alive', 's.dc3 alive', 'u.dc3 alive'])
  receive(core, 'dc3', goodbye('u.dc3'))
  receive(core, 'dc2', alive('s.dc4'))
  assert.deepEqual(statuses(core), ['s.dc1 alive', 's.dc2 alive', 's.dc3 alive', 's.dc4 alive', 'u.dc3 left'])
})

test('a keyring query goes directly to every server, and is ignored if it comes from a limited datacenter', () => {
  const primary = poolAt('s.dc1')
  const sent = packets(primary.act(0, () => primary.keys('list-keys', Buffer.alloc(0), 0, () => {})))
  assert.deepEqual(sent.map(({ to }) => to.name).sort(), ['s.dc2', 's.dc3'])
  const query = sent[0]?.bytes ?? assert.fail()
  const secondary = poolAt('s.dc2')
  assert.deepEqual(packets(receive(secondary, 'dc3', query)), [])
  assert.deepEqual(
    packets(receive(secondary, 'dc1', query)).map(({ to }) => to.name),
    ['s.dc1'],
  )
})

test('a server refutes the suspicion of a limited datacenter, and tells every server directly', () => {
  const core = poolAt('s.dc2')
  const suspicion = encodeMessage(SWIM_MESSAGE_TYPE.suspect, Suspect, { Incarnation: 1, Node: 's.dc2', From: 's.dc3' })
  assert.deepEqual(
    packets(receive(core, 'dc3', suspicion))
      .map(({ to }) => to.name)
      .sort(),
    ['s.dc1', 's.dc3'],
  )
})

test('a limited datacenter cannot complete a keyring query with the responses of invented servers', () => {
  const core = poolAt('s.dc1')
  let responses = 0
  const [sent] = packets(
    core.act(0, () =>
      core.keys('list-keys', Buffer.alloc(0), 0, (result) => {
        responses = result.numResponses
      }),
    ),
  )
  forEachPacketMessage(unwrapPacket(sent?.bytes ?? assert.fail(), { label: '', keyring: undefined }), (type, body) => {
    if (type !== SWIM_MESSAGE_TYPE.user || body[0] !== SERF_MESSAGE_TYPE.query) return
    const { LTime, ID } = decode(SerfQuery, body.subarray(1))
    for (const From of ['s.dc3', 'invented.dc3']) {
      const response = encodeSerfMessage(SERF_MESSAGE_TYPE.queryResponse, SerfQueryResponse, {
        LTime,
        ID,
        From,
        Flags: 0,
        Payload: null,
      })
      receive(core, 'dc3', alive(From))
      receive(core, 'dc3', frameUserMessage(response))
    }
  })
  core.step({ kind: 'tick' }, 60_000)
  assert.equal(responses, 2)
})

test('a refutation that other nodes may not relay goes directly to every member of a large pool', () => {
  const core = poolAt('s.dc3')
  for (let n = 0; n < 100; n++) receive(core, 'dc1', alive(`s${n}.dc1`))
  const suspicion = encodeMessage(SWIM_MESSAGE_TYPE.suspect, Suspect, { Incarnation: 9, Node: 's.dc3', From: 's.dc1' })
  assert.equal(new Set(packets(receive(core, 'dc1', suspicion)).map(({ to }) => to.name)).size, 102)
})
