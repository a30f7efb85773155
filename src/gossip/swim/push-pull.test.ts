/**
 * Tests how much a new member gossips after joining.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '#base'
import { PoolCore } from '../pool/pool-core.ts'
import { gossipTiming } from '../pool/timing.ts'
import { encodeTags } from '../serf/serf-messages.ts'
import { LOCAL_PROTOCOL_VERSIONS, type PushNodeState } from './messages.ts'

const TAGS = { dc: 'dc1', role: 'node' }

function member(index: number): PushNodeState {
  const Addr = Buffer.from([10, 0, index >> 8, index & 255])
  return {
    Name: `n${index}`,
    Addr,
    Port: 8301,
    Meta: encodeTags(TAGS),
    Incarnation: 1,
    State: 0,
    Vsn: LOCAL_PROTOCOL_VERSIONS,
  }
}

/** Bytes that a node gossips in the 20 s after it has joined a pool of this size. */
function gossipAfterJoin(size: number): number {
  const core = new PoolCore(
    {
      name: 'new',
      address: '10.1.0.1',
      port: 8301,
      timing: gossipTiming('lan'),
      layers: { label: '', keyring: undefined },
      identity: { pool: 'lan', localName: 'new', datacenter: 'dc1', nodeId: 'new' },
      tags: TAGS,
      streamPingAllowed: () => false,
    },
    { random: seededRandom(1), nowMs: 0 },
  )
  const nodes = Array.from({ length: size }, (_, index) => member(index))
  const message = { kind: 'pushPull', state: { join: true, nodes, userState: Buffer.alloc(0) } } as const
  const joining = core.act(0, () => core.join([{ name: '', address: '10.0.0.1', port: 8301 }], false, () => {}))
  for (const effect of joining) {
    if (effect.kind === 'exchange') core.step({ kind: 'answered', exchange: effect.exchange, message }, 0)
  }
  assert.equal(core.members().length, size + 1)
  let bytes = 0
  for (let now = core.nextDueMs(); now < 20_000; now = core.nextDueMs()) {
    for (const effect of core.step({ kind: 'tick' }, now)) if (effect.kind === 'send') bytes += effect.bytes.length
  }
  return bytes
}

test('a node that joins a pool of thousands does not rebroadcast its members', () => {
  assert.ok(gossipAfterJoin(4_000) < 3 * gossipAfterJoin(20))
})
