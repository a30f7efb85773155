/**
 * A datacenter grows from one server to three, and its setting is then reverted: the data is migrated and preserved.
 */
import assert from 'node:assert/strict'
import { readdirSync } from 'node:fs'
import { test } from 'node:test'
import { EtcdDatacenter } from '../support/etcd-datacenter.ts'
import { eventually } from '../support/eventually.ts'

test('changing bootstrap_expect from 1 to 3 migrates the data, and changing it back leaves the data in etcd', async (context) => {
  const dc = await EtcdDatacenter.make(context, ['s1', 's2', 's3'])
  const [s1, s2, s3] = [dc.server('s1'), dc.server('s2'), dc.server('s3')]
  s1.start({ bootstrap_expect: 1 })
  await s1.serves()
  await s1.put('a', '1')
  const rootOf = async () => JSON.parse(String((await s1.ask('GET', '/v1/connect/ca/roots')).body)).ActiveRootID
  const indexOf = async () => Number((await s1.ask('GET', '/v1/kv/a')).headers['x-consul-index'])
  const [root, index] = [await rootOf(), await indexOf()]

  // A server that is configured to join s1 would start with an empty store.
  const refused = await s2.refuses()
  assert.match(refused, /server "s1" .* has a store created at .*this server would start with an empty store/)
  assert.match(refused, /hint: multiple servers must share an etcd cluster: set bootstrap_expect = 3 on each/)

  await s1.program.stop('SIGTERM')
  const waiting = s2.start()
  await waiting.says('waiting for other servers')
  s1.start({ bootstrap_expect: 3 })
  await s1.serves()
  s3.start()
  await Promise.all([s2.serves(), s3.serves()])
  await dc.assertVoters(['s1', 's2', 's3'])
  for (const server of dc.servers) await server.has('a', '1')
  assert.equal(await rootOf(), root)
  assert.ok((await indexOf()) > index, 'the index does not go backwards')
  assert.equal(readdirSync(s1.dataDir).filter((name) => name.startsWith('store.moved-')).length, 1)
  await s2.put('b', '2')

  await s1.program.stop('SIGTERM')
  s1.start({ bootstrap_expect: 1 })
  await s1.serves()
  for (const key of ['a', 'b']) await s1.has(key, key === 'a' ? '1' : '2')
  await s1.program.stop('SIGTERM')
  const { store } = s1.settings as { store: object }
  assert.match(
    await s1.refuses({ store: { ...store, engine: 'sqlite' } }),
    /has existing data in ".*etcd", which would be abandoned/,
  )
})

test('a server that is killed during the migration has all its data at the next start', async (context) => {
  const dc = await EtcdDatacenter.make(context, ['s1', 's2'], { bootstrap_expect: 2 })
  const s1 = dc.server('s1')
  s1.start({ bootstrap_expect: 1 })
  await s1.serves()
  await s1.put('a', '1')
  await s1.program.stop('SIGTERM')
  s1.start({ bootstrap_expect: 2 })
  await s1.program.says(/bootstrapping etcd/)
  await dc.kill('s1')
  s1.start()
  await s1.serves()
  await s1.has('a', '1')
  const s2 = dc.server('s2')
  s2.start()
  await s2.serves()
  await eventually('the other server has the key', () => s2.has('a', '1'))
})
