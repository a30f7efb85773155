/**
 * Tests which client agents a rotation of the local CA names.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { HANSE_BUILD_SUFFIX } from '#base'
import type { GossipPool } from '#gossip'
import { agentsAgainstLocalCaRotation, agentsBehindLocalCaRotation } from './client-members.ts'

const build = `1.21.0${HANSE_BUILD_SUFFIX}`
const agent = (name: string, tags: object, status = 'alive') => ({
  name,
  status,
  tags: { role: 'node', build, ...tags },
})
const pool = (...members: readonly object[]) => ({ members: () => members }) as unknown as GossipPool

test("Consul's agents and those that have not reported a CA prevent the rotation until they have left", () => {
  const against = (...members: object[]) => agentsAgainstLocalCaRotation(pool(...members))
  assert.equal(against(agent('a', { build: '1.7.3:abc' })), 'client agent "a" (runs Consul)')
  assert.equal(against(agent('a', {}, 'failed')), 'client agent "a" (has not reported its CA, and is down)')
  assert.equal(against(agent('a', {}, 'left'), agent('b', { lca: '-' }), agent('c', { lca: 'none' })), '')
  const many = against(...[...'dcba'].map((letter) => agent(`${letter}\n`.repeat(99), { lca: 'cert' }, 'failed')))
  assert.match(many, /^client agent "a.*"c.* and others$/)
  assert.ok(many.length <= 256, 'the primary accepts the text in a report')
})

test('the last step waits for the agents that have a CA and have not followed this rotation', () => {
  const members = [agent('a', { lca: 'none' }), agent('b', { lca: 'new' }), agent('c', { lca: 'old' })]
  assert.equal(agentsBehindLocalCaRotation(pool(...members), 'new'), 'client agent "c" (still trusts the old CA)')
})
