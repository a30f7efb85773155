/**
 * Tests detecting a peer that restarts with a different data set but the same name, address and ID.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as turn } from 'node:timers/promises'
import { ManualClock, silentLogger } from '#base'
import { encode, StoreIdentity } from '#codec'
import type { GossipEvent, GossipPool, Member } from '#gossip'
import { StoreMismatchGuard } from './data-set-guard.ts'

const tags = { role: 'consul', dc: 'dc1', id: 'two', port: '8300', vsn: '2', build: '1.20.0:x', raft_vsn: '3' }
const other = { name: 's2', address: '127.0.0.1', port: 8301, status: 'alive', tags } as unknown as Member

for (const isTold of [true, false]) {
  test(`a restarted server's older data set is detected ${isTold ? 'on a gossip event' : 'within a minute'}`, async () => {
    const clock = new ManualClock()
    let theirs = StoreIdentity.of({ ID: 'shared', SinceMs: 2_000 })
    let tell = (_: GossipEvent) => {}
    const on = (listener: typeof tell) => {
      tell = listener
      return () => {}
    }
    const lan = { members: () => [other], on } as unknown as GossipPool
    const calls = { call: async () => encode(StoreIdentity, theirs) }
    const one = new StoreMismatchGuard({ datacenter: 'dc1', nodeId: 'one' }, { lan, calls, clock, log: silentLogger })
    one.monitor(theirs)
    await turn()
    assert.equal(one.signal.aborted, false)
    theirs = StoreIdentity.of({ ID: 'other', SinceMs: 1_000 })
    if (isTold) tell({ type: 'member-update', members: [other] })
    else clock.advance(60_000)
    await turn()
    assert.equal(one.signal.reason?.code, 'OTHER_DATA')
    one.stop()
  })
}
