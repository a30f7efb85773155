/**
 * Tests which datacenters are queried for their federation status.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { requireHanse } from './status-call.ts'

test('requireHanse() rejects a datacenter with only Consul servers, but not one with a Hanse server or no known servers', () => {
  const [ours, consuls] = [{ isHanse: true }, { isHanse: false }]
  assert.throws(() => requireHanse('dc3', [consuls, consuls], 'STATUS_OF_CONSUL'), /"dc3".*its servers run Consul/)
  requireHanse('dc2', [consuls, ours], 'STATUS_OF_CONSUL')
  requireHanse('dc4', [], 'STATUS_OF_CONSUL')
})
