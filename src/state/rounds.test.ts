/**
 * Tests bulk deletions that exceed one transaction: each round leaves a consistent state, whatever the key and value
 * sizes, and a renamed node keeps its services and checks.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DirEntry, Session } from '#codec'
import { type ChangeBatch, MAX_KEY_BYTES } from '#store'
import type { State } from './state.ts'
import { check, entry, node, service, withState } from './testing/test-state.ts'
import type { WriteTx } from './transactions.ts'

const LARGE_BYTES = 400_000

/** Creates a session that depends on a node check and a service check, and locks three large keys. */
async function lockLargeKeys(state: State): Promise<void> {
  await state.write((tx) => [
    tx.putNode(node('n1')),
    tx.putService('n1', service('web')),
    tx.putCheck(check('n1', 'alive')),
    tx.putCheck(check('n1', 'web', { ServiceID: 'web' })),
    tx.putSession(
      Session.of({ ID: 's1', Node: 'n1', Behavior: 'release', LockDelay: 1, TTL: '10s', NodeChecks: ['alive', 'web'] }),
    ),
  ])
  for (const Key of ['a', 'b', 'c']) {
    const Value = Buffer.alloc(LARGE_BYTES, Key)
    assert.equal((await state.write((tx) => tx.lockKv(DirEntry.of({ Key, Value, Session: 's1' })))).value, true)
  }
}

const ENDINGS: Readonly<Record<string, (tx: WriteTx) => boolean>> = {
  'endSession()': (tx) => tx.invalidateSession('s1'),
  'a check that turns critical': (tx) => tx.putCheck(check('n1', 'alive', { Status: 'critical' })),
  'deleteCheck()': (tx) => tx.deleteCheck('n1', 'alive'),
  'deleteService()': (tx) => tx.deleteService('n1', 'web'),
  'deleteNode()': (tx) => tx.deleteNode('n1'),
  'renaming the node': (tx) => tx.putNode(node('n2', { ID: tx.nodes.get('n1')?.ID ?? '' })),
}

for (const [what, end] of Object.entries(ENDINGS)) {
  test(`${what} invalidates a session whose keys together exceed one transaction`, () =>
    withState(async (state) => {
      await lockLargeKeys(state)
      await state.write((tx) => tx.putNode(node('n1', { ID: '11111111-2222-3333-4444-555555555555' })))
      assert.equal((await state.write(end)).value, true)
      const { keys, sessions, delays } = state.read((tx) => ({
        keys: tx.kv.list('').map(({ Key, Value, Session }) => [Key, Value?.length, Session]),
        sessions: [...tx.sessions.all(), ...tx.sessions.renewals()],
        delays: tx.lockDelays.all().map(({ Key }) => Key),
      })).value
      assert.deepEqual(
        keys,
        ['a', 'b', 'c'].map((key) => [key, LARGE_BYTES, '']),
      )
      assert.deepEqual([sessions, delays], [[], ['a', 'b', 'c']])
    }))
}

test('a tree of maximum-length keys is deleted', () =>
  withState(async (state) => {
    const name = (at: number) => `t/${String(at).padStart(MAX_KEY_BYTES - 100, '0')}`
    await Promise.all(Array.from({ length: 150 }, (_, at) => state.write((tx) => tx.putKv(entry(name(at))))))
    assert.equal((await state.write((tx) => tx.deleteKvTree('t/'))).value, true)
    assert.equal(state.read((tx) => tx.kv.count()).value, 0)
  }))

test('a session and its renewal record are deleted in the same round, however many locks it holds', () =>
  withState(async (state, engine) => {
    const batches: ChangeBatch[] = []
    engine.subscribe(
      0,
      (batch) => batches.push(batch),
      (error) => assert.fail(String(error)),
    )
    await state.write((tx) => tx.putNode(node('n1')))
    for (let locks = 20; locks < 60; locks++) {
      const ID = `s${locks}`
      await state.write((tx) => {
        tx.putSession(Session.of({ ID, Node: 'n1', Behavior: 'delete', TTL: '10s' }))
        for (let at = 0; at < locks; at++) tx.lockKv(DirEntry.of({ Key: `${ID}/${at}`, Session: ID }))
      })
      await state.write((tx) => tx.invalidateSession(ID))
    }
    const deleted = batches.map(({ changes }) =>
      changes.filter(({ key, value }) => value === null && key.startsWith('session')).map(({ key }) => key),
    )
    assert.deepEqual(new Set(deleted.map(({ length }) => length)), new Set([0, 2]))
  }))

test("a round and its ACL preconditions stay within etcd's limit on per-key comparisons", () =>
  withState(async (state, engine) => {
    const preconditions = Array.from({ length: 60 }, (_, at) => `right/${at}`)
    await state.write((tx) => preconditions.map((key) => tx.putKv(entry(key))))
    await state.write((tx) => Array.from({ length: 200 }, (_, at) => tx.putKv(entry(`t/${at}`))))
    const rounds: ChangeBatch[] = []
    const { revision } = await engine.load(() => {})
    engine.subscribe(
      revision,
      (batch) => rounds.push(batch),
      (error) => assert.fail(String(error)),
    )
    const { watch } = state.read((tx) => preconditions.map((key) => tx.kv.get(key)))
    await state.write((tx) => tx.deleteKvTree('t/'), { preconditions: watch })
    assert.ok(rounds.length > 2)
    assert.ok((rounds[0]?.changes.length ?? 0) + preconditions.length < 128)
  }))

test('a node rename moves 200 services with their checks in one transaction; an oversized rename changes nothing', () =>
  withState(async (state) => {
    const ID = '11111111-2222-3333-4444-555555555555'
    const fill = async (from: number, to: number) => {
      const additions = Array.from({ length: to - from }, (_, at) => `s${from + at}`).map((id) =>
        state.write((tx) => [tx.putService('old', service(id)), tx.putCheck(check('old', id, { ServiceID: id }))]),
      )
      await Promise.all(additions)
    }
    const rename = (from: string, to: string) =>
      state.write((tx) => {
        const services = tx.services.ofNode(from)
        const checks = tx.checks.ofNode(from)
        tx.putNode(node(to, { ID }))
        for (const each of services) tx.putService(to, each)
        for (const each of checks) tx.putCheck({ ...each, Node: to })
      })
    const on = (name: string) =>
      state.read((tx) => [tx.services.ofNode(name).length, tx.checks.ofNode(name).length]).value
    await state.write((tx) => tx.putNode(node('old', { ID })))
    await fill(0, 200)
    await rename('old', 'new')
    assert.deepEqual(
      [on('old'), on('new')],
      [
        [0, 0],
        [200, 200],
      ],
    )
    await rename('new', 'old')
    await fill(200, 600)
    await assert.rejects(rename('old', 'new'), { code: 'STORE_TRANSACTION_TOO_LARGE' })
    assert.deepEqual(
      [on('old'), on('new')],
      [
        [600, 600],
        [0, 0],
      ],
    )
  }))
