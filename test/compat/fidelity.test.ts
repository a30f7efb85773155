/**
 * The differential suite: sends each exchange directly, through two sidecars, across mesh gateways and through an API
 * gateway, and compares what the client and the application saw. `HANSE_EXCHANGES=REGEX` selects exchanges by name.
 */
import assert from 'node:assert/strict'
import { after, before, describe, test } from 'node:test'
import { LONG } from '../support/long.ts'
import { DIFFERENCES } from './fidelity/differences.ts'
import { directProblems, type Exchange, type Observation, PATHS, pathProblems } from './fidelity/exchange.ts'
import { EXCHANGES } from './fidelity/exchanges.ts'
import { FidelityWorld } from './fidelity/world.ts'

/** Most of an exchange's time is spent waiting. */
const CONCURRENCY = 6
const TIMEOUT_MS = LONG ? 600_000 : 60_000

const selection = process.env.HANSE_EXCHANGES
const selected = EXCHANGES.filter(({ name, isLong }) => (selection ? name.match(selection) : LONG || !isLong))
const world = new FidelityWorld()
before(() => world.start([...new Set(selected.map(({ application }) => application))]))
after(() => world.bed.stop())

async function compare(exchange: Exchange): Promise<void> {
  const ports = world.ports.get(exchange.application)!
  const runs: Promise<Observation>[] = []
  for (const path of ['direct', ...PATHS] as const) {
    runs.push(exchange.run(ports[path]).catch((error) => ({ threw: String(error) })))
    if (exchange.isExclusive) await runs.at(-1)
  }
  const [direct = {}, ...seen] = await Promise.all(runs)
  assert.equal(direct['threw'], undefined)
  const problems = [
    ...directProblems(exchange, direct),
    ...PATHS.flatMap((path, at) => pathProblems(exchange, path, direct, seen[at]!)),
  ]
  if (problems.length > 0) assert.fail(problems.join('\n'))
}

for (const isExclusive of [false, true]) {
  const exchanges = selected.filter((each) => (each.isExclusive ?? false) === isExclusive)
  if (exchanges.length === 0) continue
  describe(isExclusive ? 'one at a time' : 'side by side', { concurrency: isExclusive ? 1 : CONCURRENCY }, () => {
    for (const each of exchanges) test(each.name, { timeout: TIMEOUT_MS }, () => compare(each))
  })
}

test('an exchange shows each listed difference', () => {
  const shown = new Set(EXCHANGES.flatMap(({ differs = [] }) => differs.map(({ row }) => row)))
  assert.deepEqual([...shown].sort(), Object.keys(DIFFERENCES).sort())
})
