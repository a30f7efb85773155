/**
 * Tests config entry replication: which entries are replicated or skipped, and how they are batched into commits.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Metrics, silentLogger, systemClock } from '#base'
import {
  type ConfigEntry,
  ExportedServices,
  MeshConfigEntry,
  ServiceDefaults,
  ServiceIntentions,
  SourceIntention,
} from '#codec'
import { State } from '#state'
import { openMemoryStore } from '#store'
import { CONFIG_ENTRIES_PER_COMMIT, configEntryReplicationSpec, diffConfigEntries } from './config-entries.ts'

const defaults = (Name: string, Hash: number | bigint, ModifyIndex: number): ConfigEntry =>
  ServiceDefaults.of({ Name, Protocol: 'http', Hash, ModifyIndex })
const names = (entries: readonly ConfigEntry[]) =>
  entries.map((entry) => (entry.Kind === 'mesh' ? 'mesh' : `${entry.Kind}/${entry.Name}`))

test('diffConfigEntries() upserts new entries and newer entries with a different hash, and deletes removed ones', () => {
  const local = [
    defaults('same', 7, 1),
    defaults('changed', 8, 1),
    defaults('gone', 9, 1),
    MeshConfigEntry.of({ Hash: 1 }),
  ]
  const remote = [
    defaults('same', 7n, 90),
    defaults('changed', 11, 91),
    defaults('new', 12, 92),
    MeshConfigEntry.of({ Hash: 1 }),
  ]
  const { deletions, upserts } = diffConfigEntries(local, remote, 50)
  assert.deepEqual(names(deletions), ['service-defaults/gone'])
  assert.deepEqual(names(upserts), ['service-defaults/changed', 'service-defaults/new'])
})

test('diffConfigEntries() skips an entry that is not newer than the last round', () => {
  const { upserts } = diffConfigEntries([defaults('web', 1, 1)], [defaults('web', 2, 50)], 50)
  assert.deepEqual(upserts, [])
})

test('diffConfigEntries() upserts a newer entry whose hash is unknown', () => {
  const { upserts } = diffConfigEntries([defaults('web', 0, 1)], [defaults('web', 0, 51)], 50)
  assert.deepEqual(names(upserts), ['service-defaults/web'])
})

test('diffConfigEntries() distinguishes hashes that differ only beyond 53 bits', () => {
  const [ours, theirs] = [2n ** 63n + 1n, 2n ** 63n + 2n]
  const { upserts } = diffConfigEntries([defaults('web', ours, 1)], [defaults('web', theirs, 9)], 0)
  assert.deepEqual(names(upserts), ['service-defaults/web'])
})

test('diffConfigEntries() upserts an entry that an earlier release replicated without source datacenters', () => {
  const entry = (Datacenter: string, Action: string) =>
    ServiceIntentions.of({
      Name: 'api',
      Hash: 7,
      ModifyIndex: 9,
      Sources: [SourceIntention.of({ Datacenter, Action })],
    })
  const whole = entry('dc2', 'allow')
  assert.deepEqual(diffConfigEntries([entry('', 'deny')], [whole], 0).upserts, [whole])
  assert.deepEqual(diffConfigEntries([whole], [whole], 0).upserts, [])
})

test('diffConfigEntries() does not replicate exported-services entries', () => {
  const entry = ExportedServices.of({ Name: 'default' })
  assert.deepEqual(diffConfigEntries([entry], [], 0), { deletions: [], upserts: [] })
  assert.deepEqual(diffConfigEntries([], [entry], 0), { deletions: [], upserts: [] })
})

test('configEntryReplicationSpec() writes and deletes more entries than one transaction holds', async () => {
  const engine = await openMemoryStore()
  const base = { clock: systemClock, log: silentLogger, metrics: new Metrics() }
  const state = await State.open({ ...base, engine, datacenter: 'dc2' })
  const type = configEntryReplicationSpec(state, async () => ({ index: 1, items: [], isCurrent: true }))
  const many = Array.from({ length: 5 * CONFIG_ENTRIES_PER_COMMIT + 1 }, (_, at) =>
    defaults(`s${at}`, at + 1, at + 1000),
  )
  const round = () => ({
    signal: new AbortController().signal,
    internal: true as const,
    since: 0,
    confirmPrimary: async () => {},
    onUnreadable: () => assert.fail('every entry is writable'),
  })
  await type.apply({ deletions: [], upserts: many }, round())
  assert.equal(type.local().length, many.length)
  assert.deepEqual(diffConfigEntries(type.local(), many, 0), { deletions: [], upserts: [] })
  assert.ok(
    type.local().every(({ ModifyIndex }) => ModifyIndex < 1000),
    'indexes are local',
  )
  await type.apply({ deletions: type.local(), upserts: [] }, round())
  assert.deepEqual(type.local(), [])
  await state.close()
  await engine.close()
})

test('configEntryReplicationSpec() applies all intention changes atomically, however many there are', async () => {
  const engine = await openMemoryStore()
  const base = { clock: systemClock, log: silentLogger, metrics: new Metrics() }
  const state = await State.open({ ...base, engine, datacenter: 'dc2' })
  const type = configEntryReplicationSpec(state, async () => ({ index: 1, items: [], isCurrent: true }))
  const intentions = (Name: string, Action: string) =>
    ServiceIntentions.of({ Name, Sources: [SourceIntention.of({ Name: '*', Action })] })
  await state.write((tx) => void tx.putConfigEntry(intentions('*', 'deny')))
  const seen: string[] = []
  const look = () => {
    const { value, watch } = state.read((tx) => {
      const { Sources = [] } = tx.federationEntries.get('service-intentions', '*') ?? {}
      return `${Sources?.[0]?.Action}, ${tx.federationEntries.ofKind('service-intentions').length}`
    })
    if (seen.at(-1) !== value) seen.push(value)
    watch.onFire(look)
  }
  look()
  // The wildcard now allows everything, and some services deny it with their own intentions.
  const own = Array.from({ length: 2 * CONFIG_ENTRIES_PER_COMMIT }, (_, at) => intentions(`s${at}`, 'deny'))
  const round = {
    signal: new AbortController().signal,
    internal: true as const,
    since: 0,
    confirmPrimary: async () => {},
    onUnreadable: () => assert.fail('every entry is writable'),
  }
  await type.apply({ deletions: [], upserts: [intentions('*', 'allow'), ...own] }, round)
  assert.deepEqual(seen, ['deny, 1', `allow, ${own.length + 1}`])
  await state.close()
  await engine.close()
})
