/**
 * Tests which datacenters are queried for their federation status.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { requireHanseServers } from './status-call.ts'

test('requireHanseServers() rejects a datacenter with only Consul servers, but not one with a Hanse server or no known servers', () => {
  const [ours, consuls] = [{ isHanse: true }, { isHanse: false }]
  assert.throws(
    () => requireHanseServers('dc3', [consuls, consuls], 'STATUS_OF_CONSUL'),
    /"dc3".*its servers run Consul/,
  )
  requireHanseServers('dc2', [consuls, ours], 'STATUS_OF_CONSUL')
  requireHanseServers('dc4', [], 'STATUS_OF_CONSUL')
})
