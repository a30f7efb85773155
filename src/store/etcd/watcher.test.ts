/**
 * Tests that only one etcd watch stream is open at a time.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { test } from 'node:test'
import { ManualClock, silentLogger, systemClock, systemRandom } from '#base'
import { startMember } from '../../../test/support/etcd-member.ts'
import { ChangeLog } from '../change-log.ts'
import { EtcdClient } from './client.ts'
import { Keyspace } from './keyspace.ts'
import { rangeRpc, watchRpc } from './methods.ts'
import { rangeRequest } from './operations.ts'
import { GenerationWatcher } from './watcher.ts'

test('a broken stream is reopened only once, even if its stall is detected at the same moment', async (t) => {
  const header = { cluster: 1n, member: 1n, revision: 1, term: 1 }
  const created = { header, created: true, canceled: false, compactRevision: 0, cancelReason: '', fragment: false }
  const streams = new EventTarget()
  const open: { end(): void }[] = []
  const member = await startMember(
    {
      'KV/Range': (_call, answer) => answer(null, rangeRpc.reply.encode({ header, kvs: null, more: false, count: 0 })),
    },
    {
      'Watch/Watch': (stream) => {
        open.push(stream)
        stream.on('end', () => stream.end())
        stream.write(watchRpc.reply.encode({ ...created, events: null }))
        streams.dispatchEvent(new Event('open'))
      },
    },
  )
  t.after(() => member.stop())
  const endpoints = [member.endpoint]
  const client = new EtcdClient({ endpoints, identity: () => undefined, clock: systemClock, random: systemRandom })
  t.after(() => client.close())
  const clock = new ManualClock()
  const broke = Promise.withResolvers<void>()
  const logger = { ...silentLogger, debug: () => broke.resolve() }
  const keys = new Keyspace('a/').of({ number: 1, floor: 0 })
  const begun = Promise.withResolvers<void>()
  const verify = async () => {
    begun.resolve()
    return { member: header.member }
  }
  const watcher = new GenerationWatcher(
    { client, keys, log: new ChangeLog(1), clock, logger, ownTokenKey: '', verify, onEnd() {} },
    1,
  )
  t.after(() => watcher.end(new Error('the test is over')))
  await begun.promise
  watcher.reached(2).catch(() => {})
  clock.advance(950)
  open[0]?.end()
  await broke.promise
  const second = once(streams, 'open')
  clock.advance(50)
  await second
  clock.advance(100)
  // This call reaches the member after any stream that was opened earlier.
  await client.call(rangeRpc, rangeRequest('a'), { timeoutMs: 5_000 })
  assert.equal(open.length, 2)
})
