/**
 * Tests the config entry table: lookup by kind and name, fine-grained indexes and watches, and storage with each kind's
 * schema.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MeshConfigEntry, ProxyDefaults, ServiceDefaults, ServiceIntentions, SourceIntention } from '#codec'
import { openMemoryStore } from '#store'
import { stateOver, withState } from '../testing/test-state.ts'

const defaults = (Name: string, Protocol = 'http') => ServiceDefaults.of({ Name, Protocol, Meta: { owner: 'a' } })
const proxy = ProxyDefaults.of({ Name: 'global', Config: { protocol: 'http', nested: { a: [1, 'two', true] } } })
const intentions = (Name: string) =>
  ServiceIntentions.of({ Name, Sources: [SourceIntention.of({ Name: 'front', Action: 'allow' })] })

test('putConfigEntry() stores entries by kind and name, sorted, and the mesh entry under its fixed name', () =>
  withState(async (state) => {
    await state.write((tx) => {
      for (const entry of [intentions('web'), defaults('web'), defaults('api'), proxy, MeshConfigEntry.of({})])
        tx.putConfigEntry(entry)
    })
    const { value } = state.read((tx) => ({
      names: tx.federationEntries.all().map((entry) => `${entry.Kind}/${entry.Kind === 'mesh' ? '' : entry.Name}`),
      kind: tx.federationEntries.ofKind('service-defaults').map(({ Name }) => Name),
      mesh: tx.federationEntries.get('mesh', 'mesh')?.Kind,
      config: tx.federationEntries.get('proxy-defaults', 'global')?.Config,
      sources: tx.federationEntries.get('service-intentions', 'WEB')?.Sources?.map((source) => source?.Name),
      other: tx.federationEntries.get('service-resolver', 'web'),
    }))
    assert.deepEqual(value, {
      names: [
        'mesh/',
        'proxy-defaults/global',
        'service-defaults/api',
        'service-defaults/web',
        'service-intentions/web',
      ],
      kind: ['api', 'web'],
      mesh: 'mesh',
      config: proxy.Config,
      sources: ['front'],
      other: undefined,
    })
  }))

test('putConfigEntry() sets the indexes, and leaves them unchanged on a no-op write', () =>
  withState(async (state) => {
    const first = await state.write((tx) => tx.putConfigEntry(defaults('web')))
    const again = await state.write((tx) => tx.putConfigEntry({ ...defaults('web'), CreateIndex: 77, ModifyIndex: 78 }))
    assert.deepEqual([first.value, again.value], [true, false])
    await state.write((tx) => tx.putConfigEntry(defaults('web', 'tcp')))
    const { value, index } = state.read((tx) => tx.federationEntries.get('service-defaults', 'web'))
    assert.equal(value?.CreateIndex, first.index)
    assert.equal(value?.ModifyIndex, index)
    assert.ok(index > first.index)
  }))

test('deleteConfigEntry() returns whether the entry existed, and queries report the index of the deletion', () =>
  withState(async (state) => {
    await state.write((tx) => tx.putConfigEntry(defaults('web')))
    const gone = await state.write((tx) => tx.deleteConfigEntry('service-defaults', 'web'))
    const again = await state.write((tx) => tx.deleteConfigEntry('service-defaults', 'web'))
    assert.deepEqual([gone.value, again.value], [true, false])
    for (const index of [
      state.read((tx) => tx.federationEntries.get('service-defaults', 'web')).index,
      state.read((tx) => tx.federationEntries.ofKind('service-defaults')).index,
      state.read((tx) => tx.federationEntries.all()).index,
    ]) {
      assert.equal(index, gone.index)
    }
  }))

test('a watch on one entry or one kind ignores other changes', () =>
  withState(async (state) => {
    await state.write((tx) => tx.putConfigEntry(defaults('web')))
    const one = state.read((tx) => tx.federationEntries.get('service-defaults', 'web')).watch
    const kind = state.read((tx) => tx.federationEntries.ofKind('service-intentions')).watch
    const all = state.read((tx) => tx.federationEntries.all()).watch
    await state.write((tx) => tx.putConfigEntry(defaults('api')))
    assert.deepEqual([one.fired, kind.fired, all.fired], [false, false, true])
    await state.write((tx) => tx.putConfigEntry(intentions('web')))
    assert.deepEqual([one.fired, kind.fired], [false, true])
    await state.write((tx) => tx.deleteConfigEntry('service-defaults', 'web'))
    assert.equal(one.fired, true)
  }))

test('a state loaded from the store has the same entries at the same indexes', async () => {
  const engine = await openMemoryStore()
  const state = await stateOver(engine)
  await state.write((tx) => {
    for (const entry of [proxy, MeshConfigEntry.of({}), intentions('web')]) tx.putConfigEntry(entry)
  })
  await state.write((tx) => tx.putConfigEntry(defaults('web')))
  const before = state.read((tx) => tx.federationEntries.all())
  await state.close()
  const loaded = await stateOver(engine)
  const after = loaded.read((tx) => tx.federationEntries.all())
  assert.deepEqual(after.value, before.value)
  assert.equal(after.index, before.index)
  await loaded.close()
  await engine.close()
})

test('an entry of an unknown kind fails the load with an error that names the kind', async () => {
  const engine = await openMemoryStore()
  const state = await stateOver(engine)
  await state.write((tx) => tx.putConfigEntry(defaults('web')))
  await state.close()
  const future = Buffer.concat([Buffer.from([0xa6]), Buffer.from('future'), Buffer.from([0xa1, 0x80])])
  await engine.commit({ writes: [{ key: 'config-entries/future\0x', value: future }], conditions: [] })
  await assert.rejects(stateOver(engine), /config-entries.*unknown kind "future"/)
  await engine.close()
})

test('if two servers each write an entry only when none exists, exactly one succeeds', async () => {
  const engine = await openMemoryStore()
  const [one, other] = [await stateOver(engine), await stateOver(engine)]
  const write = (state: typeof one, name: string) =>
    state.write((tx) => tx.federationEntries.all().length === 0 && tx.putConfigEntry(defaults(name)))
  const results = await Promise.all([write(one, 'a'), write(other, 'b')])
  assert.deepEqual(results.map(({ value }) => value).sort(), [false, true])
  assert.equal(one.read((tx) => tx.federationEntries.all()).value.length, 1)
  await one.close()
  await other.close()
  await engine.close()
})
