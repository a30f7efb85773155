/**
 * Tests migration of data from an earlier release that case-folded names differently.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type LogFields, type Logger, silentLogger } from '#base'
import { ServiceDefaults, ServiceIntentions, Session, SourceIntention } from '#codec'
import { type KeyValueRecord, openMemoryStore, type StoreEngine } from '#store'
import { encodeStateHeader, STATE_HEADER_KEY, STATE_SCHEMA_VERSION } from '../index-base.ts'
import { configEntriesTable } from '../mesh/config-entry-declarations.ts'
import { encodeRecord } from '../records.ts'
import { RestoredRecordValidator } from '../restore.ts'
import type { State } from '../state.ts'
import { earlierNode } from '../testing/earlier-fixture.ts'
import { entry, stateOver, withState } from '../testing/test-state.ts'

const defaults = (name: string, Meta: Record<string, string> | null = null): KeyValueRecord => ({
  key: `config-entries/service-defaults\0${name.toLowerCase()}`,
  value: encodeRecord(configEntriesTable.schema, ServiceDefaults.of({ Name: name, Protocol: 'http', Meta }), 0),
})

/** Runs `use` with an engine that holds schema 1 records. */
async function withEarlier(
  records: readonly KeyValueRecord[],
  use: (engine: StoreEngine) => Promise<void>,
): Promise<void> {
  const engine = await openMemoryStore()
  try {
    const header = { key: STATE_HEADER_KEY, value: encodeStateHeader({ schema: 1, indexBase: 3 }) }
    for (const record of [header, ...records]) await engine.commit({ writes: [record] })
    await use(engine)
  } finally {
    await engine.close()
  }
}

const shown = (state: State) =>
  state.read((tx) => ({
    nodes: tx.nodes.all().map(({ Node }) => Node),
    web: tx.instances('web').map(({ Node, Service, Checks }) => [Node?.Node, Service?.ID, Checks?.length]),
    entries: tx.federationEntries.ofKind('service-defaults').map(({ Name }) => Name),
  })).value

async function opened(engine: StoreEngine, log: Logger = silentLogger) {
  const state = await stateOver(engine, 0, log)
  const value = shown(state)
  await state.close()
  return value
}

const schemaOf = async (engine: StoreEngine) => {
  let schema = 0
  await engine.load((records) => {
    for (const { key, value } of records) {
      if (key === STATE_HEADER_KEY) schema = JSON.parse(Buffer.from(value).toString()).schema
    }
  })
  return schema
}

test('names with a final sigma are migrated with all their dependent records', () =>
  withEarlier([...earlierNode('Νίκος', ['web']), ...earlierNode('n1', ['web']), defaults('Λόγος')], async (engine) => {
    const whole = {
      nodes: ['n1', 'Νίκος'],
      web: [
        ['n1', 'web', 1],
        ['Νίκος', 'web', 1],
      ],
      entries: ['Λόγος'],
    }
    assert.deepEqual(await opened(engine), whole)
    assert.equal(
      await schemaOf(engine),
      STATE_SCHEMA_VERSION,
      'the schema is raised, because an earlier release can no longer read the data',
    )
    assert.deepEqual(await opened(engine), whole)
  }))

test('two colliding names are both kept, and the one that gets a numeric suffix is logged', async () => {
  const told: (LogFields | undefined)[] = []
  const log = { ...silentLogger, warn: (_: string, fields?: LogFields) => void told.push(fields) }
  const records = [...earlierNode('Νίκος', ['web']), ...earlierNode('νίκοσ', ['web']), defaults('ς'), defaults('σ')]
  await withEarlier(records, async (engine) => {
    assert.deepEqual(await opened(engine, log), {
      nodes: ['νίκοσ', 'Νίκος-2'],
      web: [
        ['νίκοσ', 'web', 1],
        ['Νίκος-2', 'web', 1],
      ],
      entries: ['σ', 'ς-2'],
    })
  })
  assert.deepEqual(told, [
    { what: 'service-defaults', from: 'ς', to: 'ς-2' },
    { what: 'node', from: 'Νίκος', to: 'Νίκος-2' },
  ])
})

test('a caller denied by either of two colliding names stays denied, and sessions stay with their node', async () => {
  const allow = (Name: string, Action = 'allow') => SourceIntention.of({ Name, Action, Type: 'consul' })
  const intentions = (Name: string, Sources: readonly SourceIntention[]): KeyValueRecord => ({
    key: `config-entries/service-intentions\0${Name.toLowerCase()}`,
    value: encodeRecord(configEntriesTable.schema, ServiceIntentions.of({ Name, Sources }), 0),
  })
  const ID = '0d4f1c9e-1111-4111-8111-111111111111'
  const session = { key: `sessions/${ID}`, value: encodeRecord(Session, Session.of({ ID, Node: 'Νίκος' }), 0) }
  const records = [
    intentions('ς', [allow('web'), allow('db', 'deny')]),
    intentions('σ', [allow('web'), allow('db'), allow('api')]),
    ...earlierNode('Νίκος', []),
    ...earlierNode('νίκοσ', []),
    session,
  ]
  await withEarlier(records, async (engine) => {
    const state = await stateOver(engine)
    const said = state.read((tx) =>
      tx.federationEntries
        .ofKind('service-intentions')
        .map(({ Name, Sources }) => [Name, ...(Sources ?? []).map((source) => `${source?.Name} ${source?.Action}`)]),
    ).value
    assert.deepEqual(said, [
      ['σ', 'web allow', 'db deny'],
      ['ς-2', 'web allow', 'db deny'],
      ['σ-3', 'web allow', 'db allow', 'api allow'],
    ])
    assert.deepEqual(state.read((tx) => tx.sessions.ofNode('Νίκος-2').map((one) => one.ID)).value, [ID])
    await state.close()
  })
})

test('a migration interrupted between transactions is restarted, even by several servers at once', () => {
  // Each service needs two writes and two deletes, so they do not fit in one transaction.
  const services = Array.from({ length: 400 }, (_, number) => `s${number}`)
  return withEarlier([...earlierNode('Νίκος', services), ...earlierNode('νίκοσ', ['web'])], async (engine) => {
    let commits = 0
    const dying = Object.assign(Object.create(engine), {
      load: engine.load.bind(engine),
      peek: engine.peek?.bind(engine),
      raiseVersion: engine.raiseVersion.bind(engine),
      lease: engine.lease.bind(engine),
      commit: (...args: Parameters<StoreEngine['commit']>) => {
        if (commits++ > 0) throw new Error('killed')
        return engine.commit(...args)
      },
    })
    await assert.rejects(stateOver(dying), /killed/)
    const states = await Promise.all([stateOver(engine), stateOver(engine)])
    for (const state of states) {
      assert.deepEqual(shown(state).nodes, ['νίκοσ', 'Νίκος-2'])
      assert.equal(state.read((tx) => tx.services.ofNode('νίκος-2')).value.length, services.length)
      assert.equal(state.read((tx) => tx.services.ofNode('νίκος')).value.length, 1)
      await state.close()
    }
  })
})

test('servers that migrate concurrently all start, however many transactions it takes', () => {
  // Each of these fills a transaction.
  const large = Array.from({ length: 40 }, (_, number) => defaults(`ς${number}`, { text: 'x'.repeat(600_000) }))
  return withEarlier(large, async (engine) => {
    for (const state of await Promise.all([stateOver(engine), stateOver(engine), stateOver(engine)])) {
      assert.equal(shown(state).entries.length, large.length)
      await state.close()
    }
  })
})

test('a write completes while a server of the earlier release writes old-format records', () =>
  withEarlier([], async (engine) => {
    const state = await stateOver(engine)
    for (const record of earlierNode('Νίκος', ['web'])) void engine.commit({ writes: [record] })
    await state.write((tx) => tx.putKv(entry('a')))
    await state.consistent()
    assert.deepEqual(shown(state).nodes, ['Νίκος'])
    await state.close()
  }))

test('old-format records written after the migration are migrated too', () =>
  withEarlier(earlierNode('Νίκος', ['web']), async (engine) => {
    await opened(engine)
    for (const record of earlierNode('Νίκος', ['web', 'db'])) await engine.commit({ writes: [record] })
    assert.deepEqual((await opened(engine)).nodes, ['Νίκος'])
  }))

test('data without old-format records keeps its schema until raiseSchema(), so that the earlier release can still run', () =>
  withEarlier([...earlierNode('n1', ['web'])], async (engine) => {
    const state = await stateOver(engine)
    await state.write((tx) => tx.putKv(entry('a')))
    assert.deepEqual([state.hasEarlierSchema, await schemaOf(engine)], [true, 1])
    await state.raiseSchema()
    assert.equal(await schemaOf(engine), STATE_SCHEMA_VERSION)
    await state.consistent()
    assert.equal(state.hasEarlierSchema, false)
    await state.close()
  }))

test('restore() accepts records of an earlier release', () =>
  withState(async (state) => {
    const records = [defaults('Λόγος'), ...earlierNode('Νίκος', ['web'])].sort((a, b) => (a.key < b.key ? -1 : 1))
    const check = new RestoredRecordValidator()
    for (const record of records) check.check(record)
    await state.restore(
      (async function* () {
        yield records
      })(),
      100,
    )
    assert.deepEqual(shown(state), { nodes: ['Νίκος'], web: [['Νίκος', 'web', 1]], entries: ['Λόγος'] })
  }))

test('migrated records keep their CreateIndex', async () => {
  const indexesOf = async (name: string) => {
    let indexes: readonly number[] = []
    await withEarlier([...earlierNode(name, ['web']), defaults(name)], async (engine) => {
      const state = await stateOver(engine)
      const { value } = state.read((tx) => [
        ...tx.nodes.all(),
        ...tx.services.ofNode(name),
        ...tx.checks.ofNode(name),
        ...tx.federationEntries.ofKind('service-defaults'),
      ])
      indexes = value.map(({ CreateIndex }) => CreateIndex)
      await state.close()
    })
    return indexes
  }
  const unmigrated = await indexesOf('n1')
  assert.ok(unmigrated.length >= 4)
  for (const name of ['Νίκος', 'ΟΔΟΣ']) assert.deepEqual(await indexesOf(name), unmigrated)
})
