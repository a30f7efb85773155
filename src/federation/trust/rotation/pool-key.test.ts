/**
 * Tests which keyring operations bring a gossip pool to a stage of a rotation.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { advanceKeyringToStage, type GossipKeyRotationStage, type PoolKeyringResult } from './pool-key.ts'

/** Runs one attempt on a pool of two nodes. @param failing - the operation that one node fails */
async function attempt(stage: GossipKeyRotationStage, listed: Partial<PoolKeyringResult>, failing = '') {
  const sent: string[] = []
  const pool = async (operation: string, key: string): Promise<PoolKeyringResult> => {
    const empty = { Keys: null, PrimaryKeys: null, NumNodes: 2, Messages: null, Error: '' }
    if (operation === 'list') return { ...empty, ...listed }
    sent.push(`${operation} ${key}`)
    return operation === failing
      ? { ...empty, Error: '1/2 nodes reported success', Messages: { b: `no ${key}` } }
      : empty
  }
  return { reason: await advanceKeyringToStage(pool, 'NEW', stage), sent }
}

const ONE_NODE_BEHIND = { Keys: { OLD: 2, NEW: 1 }, PrimaryKeys: { OLD: 1, NEW: 1 } }

test('each stage first repeats what a node has missed', async () => {
  assert.deepEqual((await attempt('installed', ONE_NODE_BEHIND)).sent, ['install NEW'])
  assert.deepEqual((await attempt('only', ONE_NODE_BEHIND)).sent, ['install NEW', 'use NEW', 'remove OLD'])
  assert.deepEqual(await attempt('only', { Keys: { NEW: 2 }, PrimaryKeys: { NEW: 2 } }), {
    reason: undefined,
    sent: [],
  })
})

test('no key is used or removed while a node fails, and the reason has no key', async () => {
  const { reason, sent } = await attempt('only', ONE_NODE_BEHIND, 'install')
  assert.deepEqual(sent, ['install NEW'])
  assert.equal(reason, 'keyring install failed: 1/2 nodes reported success (b: no <key>)')
  const silent = await attempt('only', { ...ONE_NODE_BEHIND, Error: '1/2 nodes reported success' })
  assert.deepEqual(silent, { reason: 'keyring list failed: 1/2 nodes reported success', sent: [] })
})

test('a pool is skipped only if all of its nodes say that they do not encrypt', async () => {
  const refusal = 'Keyring is empty (encryption not enabled)'
  const listed = { Error: '0/2 nodes reported success' }
  assert.equal((await attempt('only', { ...listed, Messages: { a: refusal, b: refusal } })).reason, undefined)
  assert.match((await attempt('only', { ...listed, Messages: { a: refusal } })).reason ?? '', /list failed/)
})
