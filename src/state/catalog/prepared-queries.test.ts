/**
 * Tests the prepared query table: unique names, and deletion together with the session.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { PreparedQuery, Session } from '#codec'
import { openMemoryStore } from '#store'
import { node, stateOver } from '../testing/test-state.ts'

const query = (ID: string, more: Partial<PreparedQuery> = {}) => PreparedQuery.of({ ID, ...more })

test('putPreparedQuery() enforces case-insensitively unique names', async (context) => {
  const engine = await openMemoryStore()
  context.after(() => engine.close())
  const state = await stateOver(engine)
  context.after(() => state.close())
  await state.write((tx) => tx.putPreparedQuery(query('q1', { Name: 'Web' })))
  const again = state.write((tx) => tx.putPreparedQuery(query('q2', { Name: 'wEB' })))
  await assert.rejects(again, { code: 'STATE_NAME_TAKEN' })
  await state.write((tx) => {
    tx.putPreparedQuery(query('q1', { Name: 'api' }))
    tx.putPreparedQuery(query('q2', { Name: 'web' }))
    tx.putPreparedQuery(query('q3'))
    tx.putPreparedQuery(query('q4'))
  })
  const found = state.read((tx) => [tx.preparedQueries.byName('WEB')?.ID, tx.preparedQueries.byName('')?.ID]).value
  assert.deepEqual(found, ['q2', undefined])
})

test('a prepared query is deleted with its session, even if another server invalidates the session concurrently', async (context) => {
  const engine = await openMemoryStore()
  context.after(() => engine.close())
  const [one, other] = [await stateOver(engine), await stateOver(engine)]
  context.after(() => Promise.all([one.close(), other.close()]))
  for (let round = 0; round < 20; round++) {
    const ID = `s${round}`
    await one.write((tx) => {
      tx.putNode(node('n1'))
      tx.putSession(Session.of({ ID, Node: 'n1', Behavior: 'release' }))
    })
    await other.consistent()
    const put = other.write((tx) => tx.putPreparedQuery(query(`q${round}`, { Session: ID })))
    const [ended, made] = await Promise.allSettled([one.write((tx) => tx.invalidateSession(ID)), put])
    assert.equal(ended.status, 'fulfilled')
    if (made.status === 'rejected') assert.equal(made.reason.code, 'STATE_SESSION_INVALID')
    await one.consistent()
    assert.deepEqual(one.read((tx) => tx.preparedQueries.all()).value, [])
  }
})
