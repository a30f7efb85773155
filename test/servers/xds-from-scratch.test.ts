/**
 * Proxies share values that the server updates incrementally. After random changes, each proxy must still have what a
 * computation from scratch gives it. HANSE_SEED replays one run.
 */

import assert from 'node:assert/strict'
import { env } from 'node:process'
import { test } from 'node:test'
import { errorMessageOf, seededRandom, shuffled } from '#base'
import { eventually } from '../support/eventually.ts'
import { Fleet, numbers } from '../support/fleet/fleet.ts'
import { assertSameAsFromScratch } from '../support/fleet/from-scratch.ts'
import { RandomChanges } from '../support/fleet/random-changes.ts'
import { KINDS } from '../support/fleet/resource-pool.ts'
import type { SimulatedEnvoy } from '../support/fleet/simulated-envoy.ts'
import { rounds } from '../support/long.ts'

const SEEDS = env['HANSE_SEED'] ? [Number(env['HANSE_SEED'])] : numbers(rounds(1, 10))
/** A later change can repair a missed update, so the long form compares more often. */
const CHANGES_PER_COMPARISON = rounds(5, 2)
const COMPARISONS = rounds(3, 21)

/** The comparison would miss a leak that every server has. */
function assertNoHiddenEndpoints({ pods }: Fleet, { restricted }: RandomChanges): void {
  for (const [{ name, envoy }, { hidden }] of restricted) {
    const resources = envoy && [...envoy.resources('endpoints'), ...envoy.resources('extensionConfigs')]
    const sent = resources?.flatMap(({ bytes }) => String(bytes).match(/10\.8\.\d+\.\d+/g) ?? [])
    const leaked = [...pods].filter(({ service, ip }) => hidden.includes(service) && sent?.includes(ip))
    assert.equal(leaked.map((pod) => pod.name).join(), '', `${name} has endpoints that its token cannot read`)
  }
}

function assertNewestPodRules(envoy: SimulatedEnvoy): void {
  const names = KINDS.flatMap((kind) => envoy.resources(kind)).map(({ name }) => name.text)
  for (const name of ['addresses~0', 'refused_addresses', 'caller_ip']) assert.ok(names.includes(name), name)
}

/** The next changes then reach a stream that has adopted its Envoy's resources. */
async function reconnect(envoy: SimulatedEnvoy): Promise<void> {
  const { responses } = envoy
  envoy.interrupt()
  await eventually('Envoy has reconnected', () => envoy.responses > responses && envoy.isReady)
}

for (const seed of SEEDS) {
  test(`after random changes, each proxy has what a new server gives it (seed ${seed})`, async (t) => {
    const fleet = new Fleet({ podsPerNode: 4 })
    t.after(() => fleet.stop())
    await fleet.start()
    const random = seededRandom(seed)
    const changes = new RandomChanges(fleet, random)
    const envoys = () => [...fleet.pods].flatMap(({ envoy }) => envoy ?? [])
    await changes.start()
    envoys().forEach(assertNewestPodRules)
    try {
      for (const comparison of numbers(COMPARISONS)) {
        if (comparison % 3 === 1) await Promise.all(envoys().map(reconnect))
        for (const _ of numbers(CHANGES_PER_COMPARISON)) await changes.next()
        // At the end, each proxy gets a server of its own, which can share nothing with another proxy.
        const groups = comparison < COMPARISONS - 1 ? [shuffled(envoys(), random)] : envoys().map((envoy) => [envoy])
        for (const group of groups) await assertSameAsFromScratch(fleet, group)
        assertNoHiddenEndpoints(fleet, changes)
      }
    } catch (error) {
      assert.fail(`${errorMessageOf(error)}\nafter these changes:\n${changes.log.join('\n')}`)
    }
  })
}
