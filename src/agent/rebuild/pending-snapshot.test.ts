/**
 * Tests that a rebuilt store continues beyond the indexes and virtual IPs of the stores before it.
 */
import assert from 'node:assert/strict'
import { hash, randomUUID } from 'node:crypto'
import { mkdtempSync, rmSync } from 'node:fs'
import { writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import { buffer } from 'node:stream/consumers'
import { type TestContext, test } from 'node:test'
import { HOUR_MS, Metrics, SECOND_MS, silentLogger, systemClock } from '#base'
import { StoreIdentity } from '#codec'
import { clockBasedIndex, readVirtualIpPool } from '#endpoints'
import { buildSnapshotMeta, createArchiveStream, encodeRecords } from '#snapshot'
import { State } from '#state'
import { type KeyValueRecord, openSqlite } from '#store'
import { pendingSnapshotPath } from '../store/data-kinds.ts'
import { loadPendingSnapshot } from './pending-snapshot.ts'

const SAVED_MS = Date.UTC(2027, 0)
const common = { datacenter: 'dc1', log: silentLogger }

async function newStore(t: TestContext, firstIndex: number) {
  const [dataDir, metrics] = [mkdtempSync(join(tmpdir(), 'hanse-pending-')), new Metrics()]
  const engine = await openSqlite({ directory: join(dataDir, 'store'), metrics })
  const state = await State.open({ ...common, engine, clock: systemClock, metrics, firstIndex })
  t.after(async () => {
    await state.close()
    await engine.close()
    rmSync(dataDir, { recursive: true })
  })
  await state.write((tx) => tx.putDataSet(StoreIdentity.of({ ID: randomUUID() })))
  return { dataDir, engine, state }
}

async function backupOf(state: State): Promise<Buffer> {
  const records: KeyValueRecord[] = []
  const { index: Index, schema: Schema } = await state.dump((batch) => void records.push(...batch))
  const bytes = encodeRecords(records)
  const facts = { Index, Schema, Size: bytes.length, Datacenter: 'dc1', Records: records.length }
  const content = { chunks: () => Readable.from([bytes]), sum: hash('sha256', bytes) }
  return buffer(createArchiveStream(buildSnapshotMeta(facts, SAVED_MS), content, SAVED_MS, () => {}))
}

const SMALL = () => 0
for (const [indexes, before, after, limit] of [
  ['small indexes', SMALL, SMALL, () => 2 ** 31],
  ['indexes that follow the clock', clockBasedIndex, clockBasedIndex, clockBasedIndex],
  ['a store with small indexes after a backup with large ones', clockBasedIndex, SMALL, clockBasedIndex],
] as const) {
  test(`each rebuild from the same backup continues beyond the last one: ${indexes}`, async (t) => {
    const lost = await newStore(t, before(SAVED_MS))
    const backup = await backupOf(lost.state)
    let last = { index: lost.state.index, offset: 0 }
    for (const ageMs of [10 * SECOND_MS, 20 * SECOND_MS, 24 * HOUR_MS, 365 * 24 * HOUR_MS]) {
      const wallMs = SAVED_MS + ageMs
      const store = await newStore(t, after(wallMs))
      await writeFile(pendingSnapshotPath(store.dataDir), backup)
      const site = { primaryDatacenter: 'dc1', defaultPolicy: 'deny', wallMs } as const
      await loadPendingSnapshot({ ...common, ...store, site })
      const { index } = store.state.read((tx) => tx.nodes.all())
      const offset = store.state.read(readVirtualIpPool).value.LastOffset
      assert.ok(index > last.index + 50_000 && index < limit(wallMs + SECOND_MS), `index ${index}`)
      assert.ok(offset > last.offset, `offset ${offset}`)
      last = { index, offset }
    }
  })
}
