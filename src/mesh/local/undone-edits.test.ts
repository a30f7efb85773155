/**
 * Tests the states of a resource that cli/config/owned-entries.test.ts cannot reach without waiting for a lease.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EntryOwnership, EntryResource, ServiceIntentions } from '#codec'
import { findUndoneEdit } from './undone-edits.ts'

test('a refusal admits that the resource of a silent or unchecked cluster may be gone', () => {
  const Meta = { 'external-source': 'kubernetes', 'consul.hashicorp.com/source-datacenter': 'dc1/blue' }
  const Entry = ServiceIntentions.of({ Kind: 'service-intentions', Name: 'api', Meta })
  for (const [State, isConfirmed] of Object.entries({
    present: true,
    withdrawn: true,
    silent: false,
    unknown: false,
  })) {
    const Resources = [EntryResource.of({ Owner: 'dc1/blue', State })]
    const ownership = EntryOwnership.of({ Entry, PrimaryDatacenter: 'dc1', Resources })
    assert.equal(findUndoneEdit(ownership, 'changed')?.IsConfirmed, isConfirmed, State)
    assert.equal(findUndoneEdit(ownership, { ...Entry, Meta: null }), undefined, State)
  }
})
