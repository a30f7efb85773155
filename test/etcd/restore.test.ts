/**
 * A restore is atomic for servers that write and read concurrently, and no later read returns data from before the
 * restore.
 */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { errorCodeOf } from '#base'
import type { EtcdEngine, KeyValueRecord } from '#store'
import { EtcdCluster } from '../support/etcd.ts'
import { rounds } from '../support/long.ts'
import { leaderOf } from './admin.ts'
import { openEngine } from './storm.ts'

const RESTORES = rounds(8, 200)
const RECORDS = 300
const WRITERS = 3
const PREFIX = 'restore/'

let cluster: EtcdCluster

before(async () => {
  cluster = await EtcdCluster.start(3)
  await leaderOf(cluster)
})
after(() => cluster.stop())

async function* restored(number: number): AsyncGenerator<readonly KeyValueRecord[]> {
  for (let at = 0; at < RECORDS; at += 100) {
    yield Array.from({ length: 100 }, (_, index) => ({
      key: `k/${String(at + index).padStart(4, '0')}`,
      value: Buffer.from(String(number)),
    }))
  }
}

/** Loads all records, asserts that they come from a single restore, and returns its number. */
async function numberIn(engine: EtcdEngine): Promise<number> {
  const numbers = new Set<string>()
  let count = 0
  await engine.load((records) => {
    for (const { key, value } of records) {
      if (!key.startsWith('k/')) continue
      count++
      numbers.add(Buffer.from(value).toString())
    }
  })
  assert.equal(count, RECORDS)
  assert.equal(numbers.size, 1, `a mixture of ${[...numbers].join(', ')}`)
  return Number([...numbers][0])
}

test(`${RESTORES} restores are atomic for servers that write and read concurrently`, async () => {
  const engines = [
    await openEngine(cluster.endpoints, PREFIX, 's1'),
    await openEngine(cluster.endpoints, PREFIX, 's2'),
    await openEngine(cluster.endpoints, PREFIX, 's3'),
  ]
  const [restorer, ...others] = engines
  assert.ok(restorer)
  await restorer.replaceAll(restored(0))
  let answered = 0
  let running = true
  let writes = 0
  let refusals = 0
  const write = async (engine: EtcdEngine, name: string) => {
    for (let at = 0; running; at++) {
      try {
        const result = await engine.commit({ writes: [{ key: `w/${name}/${at}`, value: Buffer.from('1'), expect: 0 }] })
        assert.ok(result.ok, 'a write conflicted with its own retry')
        writes++
      } catch (error) {
        assert.equal(errorCodeOf(error), 'STORE_REPLACED')
        refusals++
      }
    }
  }
  const read = async (engine: EtcdEngine) => {
    let last = 0
    while (running) {
      const before = answered
      await engine.barrier()
      try {
        const number = await numberIn(engine)
        assert.ok(number >= before, `restore ${number} was read after ${before} was acknowledged`)
        assert.ok(number >= last, `restore ${number} was read after ${last}`)
        last = number
      } catch (error) {
        // The data that a load is reading may be garbage-collected.
        if (errorCodeOf(error) === undefined) throw error
        assert.ok(['STORE_REPLACED', 'STORE_HISTORY_GONE'].includes(errorCodeOf(error) ?? ''), String(error))
      }
    }
  }
  const busy = others.flatMap((engine, at) => [
    ...Array.from({ length: WRITERS }, (_, writer) => write(engine, `${at}-${writer}`)),
    read(engine),
  ])
  const revisions: number[] = []
  for (let number = 1; number <= RESTORES; number++) {
    revisions.push((await restorer.replaceAll(restored(number))).revision)
    answered = number
    for (const engine of engines) {
      const seen = await engine.barrier()
      assert.ok(seen >= (revisions.at(-1) ?? 0), `a read after the restore returned an earlier revision: ${seen}`)
    }
  }
  running = false
  await Promise.all(busy)
  assert.deepEqual(
    revisions,
    [...revisions].sort((a, b) => a - b),
  )
  assert.ok(writes > 0, `${writes} writes, ${refusals} rejected`)
  assert.equal(await numberIn(restorer), RESTORES)
  await Promise.all(engines.map((engine) => engine.close()))
})
