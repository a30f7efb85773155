/**
 * Tests the pool driver when running an effect fails.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ManualClock, seededRandom } from '#base'
import { GossipPoolDriver } from './pool.ts'
import { gossipTiming } from './timing.ts'
import { GossipTransport } from './transport.ts'

test('a pool schedules its next tick even after a tick has thrown', async (context) => {
  const bind = { bindAddress: '127.0.0.1', bindPort: 0 }
  const transport = await GossipTransport.open({ pool: 'LAN', ...bind }, { datagram: () => {}, stream: () => {} })
  const clock = new ManualClock()
  const after = context.mock.method(clock, 'after')
  const identity = { pool: 'lan', localName: 'a', datacenter: 'dc1', nodeId: 'a', authorities: undefined } as const
  const pool = new GossipPoolDriver(
    {
      name: 'a',
      address: '127.0.0.1',
      port: transport.port,
      timing: gossipTiming('lan', {}),
      layers: { label: '', keyring: undefined },
      identity,
      tags: {},
      allowed: undefined,
      streamPingAllowed: () => true,
      defaultPort: 8301,
    },
    {
      clock,
      random: seededRandom(1),
      transport,
      knownMembers: undefined,
      post: () => {
        throw new Error('nothing is taken')
      },
      onCoordinate: () => {},
      count: () => {},
      saveKeyring: () => {},
    },
  )
  context.after(() => pool.stop())
  assert.throws(() => pool.start(), { message: 'nothing is taken' })
  assert.equal(after.mock.callCount(), 1)
})
