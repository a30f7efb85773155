/** When a local federation that was seeded begins anew. */
import assert from 'node:assert/strict'
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { filesOf } from './datacenter-files.ts'
import { makePlan } from './plan.ts'
import { beginAnewIfEmptied, isSeeded, markSeeded } from './seeding.ts'

test('only where all its data are gone, and only on the new data', async (t) => {
  const root = mkdtempSync(join(tmpdir(), 'hanse-seeding-'))
  t.after(() => rmSync(root, { recursive: true }))
  const safeguards = { acls: true, gossipEncryption: true }
  const { datacenters } = await makePlan(root, ['dc1', 'dc2'], { servers: 1, basePort: 20_000 }, safeguards)
  const primary = datacenters[0] ?? assert.fail()
  const [first = '', second = ''] = datacenters.map((plan) => filesOf(plan).server(0).data)
  const seeded = () => {
    beginAnewIfEmptied(datacenters)
    return datacenters.map((plan) => isSeeded(plan, primary))
  }
  for (const data of [first, second]) mkdirSync(data, { recursive: true })
  for (const plan of datacenters) markSeeded(plan, primary)
  rmSync(first, { recursive: true })
  assert.throws(seeded, { code: 'UP_PRIMARY_EMPTIED' })

  rmSync(second, { recursive: true })
  symlinkSync(join(root, 'absent disk'), first)
  assert.deepEqual(seeded(), [true, true])

  rmSync(first)
  assert.deepEqual(seeded(), [false, false])
  markSeeded(primary, primary)
  assert.deepEqual(seeded(), [true, false], 'a start that broke off goes on')

  writeFileSync(join(first, 'node-id'), 'of a backup')
  assert.deepEqual(seeded(), [true, true], 'the old data are back')
})
