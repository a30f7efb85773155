/**
 * Tests restores on etcd when members close streams or stop responding, and the cleanup afterwards.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { status } from '@grpc/grpc-js'
import { type Clock, systemClock, systemRandom } from '#base'
import { startMember } from '../../../test/support/etcd-member.ts'
import type { KeyValueRecord } from '../engine.ts'
import { EtcdClient } from './client.ts'
import { Keyspace } from './keyspace.ts'
import { leaseGrantRpc, leaseKeepAliveRpc, rangeRpc, txnRpc } from './methods.ts'
import { deleteUnusedGenerations, writeDraftGeneration } from './replacement.ts'

const NOTHING = Buffer.alloc(0)

test('a restore keeps its lease when keep-alive streams close or stop responding', async (t) => {
  const lease = 7n
  const renewals: number[] = []
  const { promise: renewed, resolve } = Promise.withResolvers<void>()
  let streams = 0
  const done = (succeeded: boolean) => txnRpc.reply.encode({ header: null, succeeded, replies: null })
  const member = await startMember(
    {
      'KV/Txn': (_call, answer) => answer(null, done(true)),
      'KV/Range': (_call, answer) => answer(null, NOTHING),
      'Lease/LeaseGrant': (_call, answer) =>
        answer(null, leaseGrantRpc.reply.encode({ header: null, id: lease, ttlSeconds: 60 })),
      'Lease/LeaseRevoke': (_call, answer) => answer(null, NOTHING),
    },
    {
      'Lease/LeaseKeepAlive': (stream) => {
        const number = ++streams
        stream.on('end', () => stream.end())
        stream.on('data', () => {
          if (number === 2) stream.emit('error', { code: status.UNAVAILABLE, details: 'etcdserver: server stopped' })
          if (number === 2 || number === 3) return
          renewals.push(number)
          stream.write(leaseKeepAliveRpc.reply.encode({ header: null, id: lease, ttlSeconds: 60 }))
          if (renewals.length === 4) resolve()
        })
      },
    },
  )
  t.after(() => member.stop())
  const endpoints = [member.endpoint]
  const client = new EtcdClient({ endpoints, identity: () => undefined, clock: systemClock, random: systemRandom })
  t.after(() => client.close())
  const fast: Clock = { ...systemClock, after: (delayMs, task) => systemClock.after(delayMs / 50, task) }
  async function* records(): AsyncGenerator<readonly KeyValueRecord[]> {
    await renewed
    yield [{ key: 'a', value: Buffer.from('1') }]
  }
  await writeDraftGeneration({ client, keyspace: new Keyspace('a/'), clock: fast }, records())
  assert.deepEqual(renewals.slice(0, 4), [1, 4, 5, 6])
})

test('deleteUnusedGenerations() removes the leftovers of a restore, and terminates if foreign keys share the prefix', async (t) => {
  const keyspace = new Keyspace('a/')
  const keys = ['1', '07', '1e3', 'other'].flatMap((part) => [`a/g/${part}/r/x`, `a/g/${part}`])
  keys.push('a/g/', 'a/g/5/r/x', 'a/g/5/r/y')
  const deleted: string[] = []
  const kvs = (key: string) => [
    { key, value: Buffer.from('1'), createRevision: 1, modRevision: 1, version: 1, lease: 0n },
  ]
  const member = await startMember({
    'KV/Range': ({ request }, answer) => {
      const { key, rangeEnd } = rangeRpc.request.decode(request)
      const found = key === keyspace.generation ? key : keys.sort().find((each) => each >= key && each < rangeEnd)
      const reply = { header: null, kvs: found === undefined ? null : kvs(found), more: false, count: 1 }
      answer(null, rangeRpc.reply.encode(reply))
    },
    'KV/Txn': ({ request }, answer) => {
      const from = txnRpc.request.decode(request).success?.[0]?.delete
      for (const key of [...keys]) {
        if (from && key >= from.key && key < from.rangeEnd) deleted.push(...keys.splice(keys.indexOf(key), 1))
      }
      answer(null, txnRpc.reply.encode({ header: null, succeeded: true, replies: null }))
    },
  })
  t.after(() => member.stop())
  const endpoints = [member.endpoint]
  const client = new EtcdClient({ endpoints, identity: () => undefined, clock: systemClock, random: systemRandom })
  t.after(() => client.close())
  await deleteUnusedGenerations({ client, keyspace, clock: systemClock })
  assert.deepEqual(deleted, ['a/g/5/r/x', 'a/g/5/r/y'])
})
