/**
 * Tests how the primary distinguishes departed datacenters from datacenters that it has not seen yet.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ManualClock, Metrics, silentLogger } from '#base'
import { FederationState } from '#codec'
import { State } from '#state'
import { openMemoryStore } from '#store'
import {
  ABSENT_DATACENTER_RETENTION_MS,
  startDatacenterReaper,
  WAN_POOL_POLL_INTERVAL_MS,
} from './datacenter-reaper.ts'

test('a datacenter that left is removed, but one not seen since startup is removed only after days', async (context) => {
  const clock = new ManualClock()
  const engine = await openMemoryStore()
  const state = await State.open({ clock, log: silentLogger, metrics: new Metrics(), engine, datacenter: 'dc1' })
  await state.write((tx) => {
    for (const Datacenter of ['dc1', 'leaves', 'silent']) tx.putFederationState(FederationState.of({ Datacenter }))
  })
  let there = ['dc1', 'leaves']
  const forgotten = new Set<string>()
  const stop = startDatacenterReaper({
    state,
    datacenters: () => there,
    remove: async ({ Datacenter }) => void forgotten.add(Datacenter),
    clock,
    log: silentLogger,
  })
  context.after(async () => {
    stop()
    await state.close()
    await engine.close()
  })
  const pass = async (ms: number) => {
    for (let passed = 0; passed < ms; passed += WAN_POOL_POLL_INTERVAL_MS) clock.advance(WAN_POOL_POLL_INTERVAL_MS)
    await new Promise((resolve) => setImmediate(resolve))
  }
  await pass(2 * 3_600_000)
  assert.deepEqual([...forgotten], [])
  there = ['dc1']
  await pass(3_600_000)
  assert.deepEqual([...forgotten], ['leaves'])
  await pass(ABSENT_DATACENTER_RETENTION_MS)
  assert.deepEqual([...forgotten], ['leaves', 'silent'])
})
