/**
 * Injects faults into a federation, one at a time. Each is tolerated or named, and nothing is reported after its repair.
 * `HANSE_FAULTS` selects faults by name, separated by commas.
 */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import { FAULTS, type Fault } from './faults/faults.ts'
import {
  all,
  assertClean,
  expectClean,
  expectNamed,
  expectNoFalseSuccess,
  expectNoWrongVerdict,
  expectTolerated,
  LIMIT_MS,
} from './faults/operator.ts'
import { SERVICES, World } from './faults/world.ts'

const CALL_INTERVAL_MS = 500
const chosen = process.env.HANSE_FAULTS?.split(',') ?? Object.keys(FAULTS)
for (const name of chosen)
  assert.ok(name in FAULTS, `unknown fault "${name}": expected ${Object.keys(FAULTS).join(', ')}`)

interface Row {
  outcome: string
  'named after'?: number
  'tolerated after'?: number
  'clean after'?: number
}

const world = new World()
const rows: Record<string, Row> = {}
let traffic: NodeJS.Timeout | undefined

const secondsSince = (ms: number) => Math.round((performance.now() - ms) / 1_000)

before(async () => {
  try {
    await world.start()
    // Proxies can report failures only of calls that applications make.
    traffic = setInterval(() => SERVICES.map((source) => world.call(source)), CALL_INTERVAL_MS)
    await expectClean(world, performance.now())
  } catch (error) {
    process.stderr.write(world.logs())
    throw error
  }
})

after(async () => {
  clearInterval(traffic)
  await world.stop()
  console.table(rows)
})

async function observe({ named, isTolerated }: Fault, row: Row): Promise<void> {
  const sinceMs = performance.now()
  const timed = async (column: 'named after' | 'tolerated after', check: Promise<void>) => {
    await check
    row[column] = secondsSince(sinceMs)
  }
  await all([
    named ? timed('named after', expectNamed(world, named, sinceMs)) : Promise.resolve(),
    expectNoFalseSuccess(world).then(() => isTolerated && timed('tolerated after', expectTolerated(world, sinceMs))),
  ])
  await expectNoWrongVerdict(world, sinceMs)
}

for (const name of chosen) {
  test(name, async () => {
    const fault = FAULTS[name] as Fault
    const row: Row = { outcome: 'FAILED' }
    rows[name] = row
    const repair = await fault.inject(world)
    const recover = async () => {
      await repair()
      const sinceMs = performance.now()
      await expectClean(world, sinceMs)
      row['clean after'] = secondsSince(sinceMs)
    }
    const observed = observe(fault, row)
    await all([observed, observed.then(recover, recover)])
    row.outcome = [fault.isTolerated && 'tolerated', fault.named && 'named'].filter(Boolean).join(', ')
  })
}

if (process.env.HANSE_FAULTS === undefined) {
  test('no alarm comes late', async () => {
    for (const endMs = performance.now() + LIMIT_MS; performance.now() < endMs; await delay(5_000)) {
      await assertClean(world)
    }
  })
}
