/**
 * Several servers concurrently open and migrate etcd data from an earlier release, and all of them see all the data.
 */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { Metrics, silentLogger, systemClock } from '#base'
import { State } from '#state'
import { type KeyValueRecord, STORE_VERSION } from '#store'
import { earlierNode } from '../../src/state/testing/earlier-fixture.ts'
import { EtcdCluster } from '../support/etcd.ts'
import { leaderOf } from './admin.ts'
import { openEngine } from './storm.ts'

/** Each service has two records, each deleted and rewritten: far more operations than fit in one etcd transaction. */
const SERVICES = 600
const PREFIX = 'migration/'

let cluster: EtcdCluster

before(async () => {
  cluster = await EtcdCluster.start(3)
  await leaderOf(cluster)
})
after(() => cluster.stop())

const base64 = (text: string) => Buffer.from(text).toString('base64')

/** Calls etcd's HTTP API directly, bypassing the engine. */
async function ask(call: string, body: object): Promise<{ kvs?: { value: string }[] }> {
  const reply = await fetch(`${cluster.endpoints[0]}/v3/kv/${call}`, { method: 'POST', body: JSON.stringify(body) })
  assert.ok(reply.ok, String(reply.status))
  return (await reply.json()) as { kvs?: { value: string }[] }
}

/** Yields records as a snapshot from the earlier release would. */
async function* snapshotOf(records: readonly KeyValueRecord[]): AsyncGenerator<readonly KeyValueRecord[]> {
  yield records.toSorted((one, other) => Buffer.compare(Buffer.from(one.key), Buffer.from(other.key)))
}

test('three servers see all data from an earlier release, after a concurrent start and after a restore', async () => {
  const services = Array.from({ length: SERVICES }, (_, number) => `s${number}`)
  const id = { layout: 1, datacenter: 'dc1', name: 'made by the release before' }
  await ask('put', { key: base64(`${PREFIX}generation`), value: base64('1') })
  await ask('put', { key: base64(`${PREFIX}id`), value: base64(JSON.stringify(id)) })
  const engines = await Promise.all(['s1', 's2', 's3'].map((name) => openEngine(cluster.endpoints, PREFIX, name)))
  try {
    const records = earlierNode('Νίκος', services)
    const [first] = engines
    for (let at = 0; at < records.length; at += 100) {
      await first?.commit({ writes: records.slice(at, at + 100) })
    }
    const options = { clock: systemClock, log: silentLogger, metrics: new Metrics(), datacenter: 'dc1' }
    const states = await Promise.all(engines.map((engine) => State.open({ engine, ...options })))
    const has = async (state: State, name: string) => {
      await state.consistent()
      const found = state.read((tx) => ({ nodes: tx.nodes.all(), ids: tx.services.ofNode(name) })).value
      assert.deepEqual(
        found.nodes.map(({ Node }) => Node),
        [name],
      )
      assert.equal(found.ids.length, SERVICES)
    }
    for (const state of states) await has(state, 'Νίκος')
    await states[0]?.restore(snapshotOf(earlierNode('Λόγος', services)), 1)
    for (const state of states) await has(state, 'Λόγος')
    for (const state of states) await state.close()
    const { kvs } = await ask('range', { key: base64(`${PREFIX}id`) })
    const raised = JSON.parse(Buffer.from(kvs?.[0]?.value ?? '', 'base64').toString())
    assert.deepEqual(raised, { ...id, layout: STORE_VERSION }, 'the previous release rejects this layout')
  } finally {
    await Promise.all(engines.map((engine) => engine.close()))
  }
})
