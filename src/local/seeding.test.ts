/**
 * Tests when a seeded local federation is seeded again.
 */
import assert from 'node:assert/strict'
import { mkdirSync, mkdtempSync, rmSync, symlinkSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { datacenterFilePaths } from './datacenter-files.ts'
import { createFederationPlan } from './plan.ts'
import { markDatacenterSeeded, seededDatacenters } from './seeding.ts'

test('a federation is seeded again only if all of its data is currently gone', async (t) => {
  const root = mkdtempSync(join(tmpdir(), 'hanse-seeding-'))
  t.after(() => rmSync(root, { recursive: true }))
  const safeguards = { acls: true, gossipEncryption: true }
  const { datacenters } = await createFederationPlan(root, ['dc1', 'dc2'], { servers: 1, basePort: 20_000 }, safeguards)
  const [first = '', second = ''] = datacenters.map((plan) => datacenterFilePaths(plan).server(0).data)
  const seeded = () => seededDatacenters(datacenters).map(({ name }) => name)
  for (const plan of datacenters) {
    mkdirSync(plan.directory, { recursive: true })
    markDatacenterSeeded(plan)
  }
  mkdirSync(second)
  assert.throws(seeded, { code: 'UP_PRIMARY_EMPTIED' })

  rmSync(second, { recursive: true })
  symlinkSync(join(root, 'absent disk'), first)
  assert.deepEqual(seeded(), ['dc1', 'dc2'])

  rmSync(first)
  assert.deepEqual(seeded(), [])

  mkdirSync(first)
  assert.deepEqual(seeded(), ['dc1', 'dc2'], 'this may be the old data')
})
