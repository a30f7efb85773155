/**
 * Snapshot restores through servers on a real etcd: of another server's snapshot, and of a snapshot from a SQLite
 * datacenter.
 */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { after, test } from 'node:test'
import { GLOBAL_MANAGEMENT_ID } from '#acl'
import { silentLogger, systemClock, systemRandom } from '#base'
import { openEtcdEngine, type StoreEngine } from '#store'
import { EtcdCluster } from '../support/etcd.ts'
import { eventually } from '../support/eventually.ts'
import { restoreByAnotherServer } from '../support/restore-scenario.ts'
import { testServers } from '../support/servers.ts'

const cluster = await EtcdCluster.start(1)
after(() => cluster.stop())

const on = (prefix: string) => (writer: string) =>
  openEtcdEngine({
    endpoints: cluster.endpoints,
    identity: () => undefined,
    datacenter: 'dc1',
    prefix,
    writer,
    clock: systemClock,
    random: systemRandom,
    log: silentLogger,
  })

test('a snapshot saved by one server and restored by another takes effect on all servers', async (context) => {
  await restoreByAnotherServer(await testServers(context, {}, on('saved/')))
})

test('a datacenter of one server moves to three on etcd with a snapshot', async (context) => {
  const one = await (await testServers(context, { bootstrap_expect: 1 })).start('s1')
  for (let key = 0; key < 300; key++) await one.client.expect('PUT', `/v1/kv/k/${key}`, { body: `value ${key}` })
  const { index } = await one.client.request('GET', '/v1/kv/k/299')
  const snapshot = await one.client.expect('GET', '/v1/snapshot')
  const servers = await testServers(context, {}, on('moved/'))
  const moved = [await servers.start('m1'), await servers.start('m2'), await servers.start('m3')] as const
  await moved[1].client.expect('PUT', '/v1/snapshot', { body: snapshot.body })
  for (const { client } of moved) {
    await eventually('all keys are there', async () => {
      const keys = await client.json('GET', '/v1/kv/k/', { query: { keys: true } })
      assert.equal(Array.isArray(keys) && keys.length, 300)
    })
    const answer = await client.request('GET', '/v1/kv/k/299', { query: { raw: true } })
    assert.equal(String(answer.body), 'value 299')
    assert.ok(answer.index >= index, `index ${answer.index} is behind ${index}`)
  }
})

test('token writes during a restore neither fail it nor revive a token', async (context) => {
  const [token, successor] = [randomUUID(), randomUUID()]
  const acl = { enabled: true, default_policy: 'deny', tokens: { initial_management: token, agent: token } }
  let duringRestore = async () => {}
  const open = async (name: string): Promise<StoreEngine> => {
    const engine = await on('tokens/')(name)
    const replaceAll = engine.replaceAll.bind(engine)
    engine.replaceAll = (records, guard) =>
      replaceAll(
        (async function* () {
          yield* records
          await duringRestore()
        })(),
        guard,
      )
    return engine
  }
  const servers = await testServers(context, { acl }, open)
  const [one, other] = [await servers.start('t1'), await servers.start('t2'), await servers.start('t3')]
  const create = (AccessorID: string, fields = {}) =>
    other.client.expect('PUT', '/v1/acl/token', { token, body: JSON.stringify({ AccessorID, ...fields }) })
  const [deleted, unchanged, newer] = [randomUUID(), randomUUID(), randomUUID()]
  await eventually('ACLs are ready', () => create(deleted))
  await create(unchanged)
  const { body } = await one.client.expect('GET', '/v1/snapshot', { token })
  duringRestore = async () => {
    await create(newer)
    await create(successor, { Policies: [{ ID: GLOBAL_MANAGEMENT_ID }] })
    await other.client.expect('DELETE', `/v1/acl/token/${deleted}`, { token })
  }
  await one.client.expect('PUT', '/v1/snapshot', { token, body })
  const tokens = String((await one.client.expect('GET', '/v1/acl/tokens', { token })).body)
  assert.deepEqual(
    [deleted, newer, unchanged, successor].map((id) => tokens.includes(id)),
    [false, false, true, true],
  )
})
