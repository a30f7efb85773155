/**
 * Runs the engine contract against the embedded engine, on disk and in memory, and tests its limits.
 */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { errorCodeOf, Metrics } from '#base'
import type { ChangeBatch } from './engine.ts'
import { openMemoryStore, openSqlite } from './sqlite-engine.ts'
import type { EngineUnderTest } from './testing/contract-fixture.ts'
import { engineContract } from './testing/engine-contract.ts'

async function onDisk(): Promise<EngineUnderTest> {
  const root = mkdtempSync(join(tmpdir(), 'hanse-store-'))
  const directory = join(root, 'data')
  let engine = await openSqlite({ directory })
  return {
    engine,
    reopen: async () => {
      await engine.close()
      engine = await openSqlite({ directory })
      return engine
    },
    dispose: async () => {
      await engine.close()
      rmSync(root, { recursive: true })
    },
  }
}

async function inMemory(): Promise<EngineUnderTest> {
  const engine = await openMemoryStore()
  return { engine, dispose: () => engine.close() }
}

engineContract('sqlite', onDisk)
engineContract('memory', inMemory)

test('commit() fails with STORE_FULL at maxBytes, and accepts writes again when there is space', async () => {
  const metrics = new Metrics()
  const engine = await openMemoryStore({ maxBytes: 400_000, metrics })
  const value = new Uint8Array(100_000)
  const written: string[] = []
  let refused: unknown
  for (let index = 0; index < 10 && !refused; index++) {
    await engine.commit({ writes: [{ key: `k${index}`, value }] }).then(
      () => written.push(`k${index}`),
      (error: unknown) => {
        refused = error
      },
    )
  }
  assert.equal(errorCodeOf(refused), 'STORE_FULL')
  assert.equal(metrics.counters.get('hanse.store.failed')?.sum, 1)
  const full = (await engine.usage?.()) ?? assert.fail('no usage')
  assert.ok(full.usedBytes > 300_000 && full.limitBytes === 401_408, JSON.stringify(full))
  const before = await engine.barrier()
  const deleted = await engine.commit({ writes: [{ key: written[0] ?? '', value: null }] })
  assert.ok(deleted.ok && deleted.revision > before)
  assert.ok(Number((await engine.usage?.())?.usedBytes) < full.usedBytes - 90_000)
  assert.ok((await engine.commit({ writes: [{ key: 'small', value: new Uint8Array(10) }] })).ok)
  const keys: string[] = []
  await engine.load((batch) => keys.push(...batch.map((record) => record.key)))
  assert.deepEqual(keys, [...written.slice(1), 'small'])
  await engine.close()
})

test("commit() stores only a value's own bytes, not the rest of its buffer", async () => {
  const engine = await openMemoryStore()
  const slab = new Uint8Array(64).fill(7)
  const value = slab.subarray(10, 13)
  const handed: (Uint8Array | null)[] = []
  const onBatch = ({ changes }: ChangeBatch) => {
    handed.push(...changes.map((change) => change.value))
  }
  engine.subscribe(await engine.barrier(), onBatch, () => {})
  await engine.commit({ writes: [{ key: 'a', value }] })
  assert.equal(handed[0], value, 'subscribers get the original buffer')
  await engine.load(([record]) => assert.deepEqual(Buffer.from(record?.value ?? []), Buffer.from([7, 7, 7])))
  assert.equal(slab.byteLength, 64, 'the caller keeps its buffer')
  await engine.close()
})

test('replaceAll() changes nothing if it runs out of space, and later writes succeed', async () => {
  const engine = await openMemoryStore({ maxBytes: 400_000 })
  const value = new Uint8Array(100_000)
  await engine.commit({ writes: [{ key: 'old', value }] })
  async function* tooMuch() {
    for (let index = 0; index < 10; index++) yield [{ key: `new/${index}`, value }]
  }
  await assert.rejects(engine.replaceAll(tooMuch()), { code: 'STORE_FULL' })
  assert.ok((await engine.commit({ writes: [{ key: 'next', value: new Uint8Array(10) }] })).ok)
  const keys: string[] = []
  await engine.load((batch) => keys.push(...batch.map((record) => record.key)))
  assert.deepEqual(keys, ['next', 'old'])
  async function* asMuch() {
    for (let index = 0; index < 2; index++) yield [{ key: `new/${index}`, value }]
  }
  await engine.replaceAll(asMuch())
  await engine.close()
})

test("a queued load proceeds when the previous load's callback throws", async () => {
  const engine = await openMemoryStore()
  try {
    await engine.commit({ writes: [{ key: 'a', value: Buffer.from('1') }] })
    const ended = new Error('enough')
    const load = engine.load(() => {
      throw ended
    })
    const keys: string[] = []
    const next = engine.load((records) => void keys.push(...records.map(({ key }) => key)))
    await assert.rejects(load, ended)
    await next
    assert.deepEqual(keys, ['a'])
  } finally {
    await engine.close()
  }
})
