/**
 * End-to-end test of `hanse up -envoy`: two datacenters call each other through four Envoys.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { HANSE, Programs } from '../support/programs.ts'

test('hanse up -envoy -check calls through Envoy sidecars and mesh gateways, and an intention denies the call', async (t) => {
  const programs = new Programs()
  t.after(() => programs.stop())
  const program = programs.start('hanse up', [HANSE, 'up', '-envoy', '-check'], { group: true })
  assert.deepEqual(await program.ended, { code: 0, signal: null }, program.output)
  assert.match(program.output, /^refused \(/m)
  assert.match(program.output, /^Verified: /m)
})

test('hanse up -outbound-only -check calls a secondary through its tunnel', async (t) => {
  const programs = new Programs()
  t.after(() => programs.stop())
  const program = programs.start('hanse up', [HANSE, 'up', '-outbound-only', '-check'], { group: true })
  assert.deepEqual(await program.ended, { code: 0, signal: null }, program.output)
  assert.match(program.output, /^Outbound-only: dc2\./m)
})
