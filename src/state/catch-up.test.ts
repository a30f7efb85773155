/**
 * Tests writes on a server that lags behind another: a write that would throw or be a no-op waits to catch up and runs
 * again.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DirEntry, Session } from '#codec'
import { openMemoryStore } from '#store'
import { lagging } from '../store/testing/lagging-fixture.ts'
import type { State } from './state.ts'
import { check, entry, node, service, stateOver } from './testing/test-state.ts'
import type { WriteTx } from './transactions.ts'

const session = Session.of({ ID: 's1', Node: 'n1', NodeChecks: ['c1'] })
const locking = DirEntry.of({ Key: 'k', Session: 's1' })

interface Case {
  readonly what: string
  /** The write that another server has committed. */
  readonly there: (tx: WriteTx) => unknown
  readonly here: (tx: WriteTx) => unknown
  readonly value: unknown
}
const CASES: readonly Case[] = [
  {
    what: 'locking with a session that was just created',
    there: (tx) => tx.putSession(session),
    here: (tx) => tx.lockKv(locking),
    value: true,
  },
  {
    what: 'invalidating a session that was just created',
    there: (tx) => tx.putSession(session),
    here: (tx) => tx.invalidateSession('s1'),
    value: true,
  },
  {
    what: 'deleting a key that was just written',
    there: (tx) => tx.putKv(entry('new')),
    here: (tx) => tx.deleteKv('new'),
    value: true,
  },
  {
    what: 'adding a check to a node that was just registered',
    there: (tx) => tx.putNode(node('n2')),
    here: (tx) => tx.putCheck(check('n2', 'c')),
    value: true,
  },
]

for (const { what, there, here, value } of CASES) {
  test(`${what} on another server succeeds although the change stream lags`, async () => {
    const inner = await openMemoryStore()
    const other = await stateOver(inner)
    await other.write((tx) => [tx.putNode(node('n1')), tx.putCheck(check('n1', 'c1'))])
    const { engine, resume: letGo } = lagging(inner)
    const late: State = await stateOver(engine)
    await other.write(there)
    let answered = false
    const writing = late.write(here).finally(() => {
      answered = true
    })
    await other.consistent()
    assert.equal(answered, false)
    letGo()
    assert.equal((await writing).value, value)
    await Promise.all([other.close(), late.close()])
    await inner.close()
  })
}

test('a node that another server has recreated is deleted with its current services although the change stream lags', async () => {
  const inner = await openMemoryStore()
  const other = await stateOver(inner)
  await other.write((tx) => tx.putNode(node('n1')))
  const { engine, committing, resume: letGo } = lagging(inner)
  const late = await stateOver(engine)
  await other.write((tx) => tx.deleteNode('n1'))
  await other.write((tx) => [
    tx.putNode(node('n1')),
    tx.putService('n1', service('web')),
    tx.putCheck(check('n1', 'c')),
  ])
  const deleting = late.write((tx) => tx.deleteNode('n1'))
  await committing
  letGo()
  await deleting
  const left = other.read((tx) => [tx.nodes.all(), tx.services.records(), tx.checks.inState('any')]).value
  assert.deepEqual(left, [[], [], []])
  await Promise.all([other.close(), late.close()])
  await inner.close()
})

test('a write that is rejected on an up-to-date server runs only once', async () => {
  const engine = await openMemoryStore()
  const state = await stateOver(engine)
  let runs = 0
  const refuse = (tx: WriteTx) => {
    runs++
    return tx.putCheck(check('ghost', 'c'))
  }
  await assert.rejects(state.write(refuse), { code: 'STATE_MISSING_NODE' })
  assert.equal(runs, 1)
  await state.close()
  await engine.close()
})

test('a write succeeds if the missing change arrives while its rejection is being confirmed', async () => {
  const inner = await openMemoryStore()
  const other = await stateOver(inner)
  const { engine, resume: letGo } = lagging(inner)
  const late = await stateOver(engine)
  await other.write((tx) => tx.putNode(node('n2')))
  const writing = late.write((tx) => tx.putCheck(check('n2', 'c')))
  letGo()
  await writing
  await Promise.all([other.close(), late.close()])
  await inner.close()
})
