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
import { SecondDatacenter } from '../support/fleet/second-datacenter.ts'
import type { SimulatedEnvoy } from '../support/fleet/simulated-envoy.ts'
import { LONG, rounds } from '../support/long.ts'

const SEEDS = env['HANSE_SEED'] ? [Number(env['HANSE_SEED'])] : numbers(rounds(1, 10))
/** How often each kind of change occurs. */
const REPEATS = rounds(1, 3)
/** A later change can repair a missed update, so the long form compares more often. */
const COMPARISONS = rounds(2, 25)

/** The comparison would miss a leak that every server has. */
function assertNoHiddenEndpoints({ pods }: Fleet, { restricted }: RandomChanges): void {
  for (const [{ name, envoy }, { hidden }] of restricted) {
    const resources = envoy && [...envoy.resources('endpoints'), ...envoy.resources('extensionConfigs')]
    const sent = resources?.flatMap(({ bytes }) => String(bytes).match(/10\.8\.\d+\.\d+/g) ?? [])
    const leaked = [...pods].filter(({ service, ip }) => hidden.includes(service) && sent?.includes(ip))
    assert.equal(leaked.map((pod) => pod.name).join(), '', `${name} has endpoints that its token cannot read`)
  }
}

function assertHas(envoy: SimulatedEnvoy | undefined, ...prefixes: readonly string[]): void {
  const names = KINDS.flatMap((kind) => envoy?.resources(kind) ?? []).map(({ name }) => name.text)
  for (const prefix of prefixes)
    assert.ok(
      names.some((name) => name.startsWith(prefix)),
      prefix,
    )
}

/** The comparison would also pass for proxies that use none of the features. */
function assertFeaturesAreUsed({ sidecars, gateways: [mesh, terminating, ingress] }: RandomChanges): void {
  for (const envoy of sidecars)
    assertHas(
      envoy,
      'addresses~0',
      'refused_addresses',
      'caller_ip',
      'destination.',
      'instances~team7_app7.default.dc2.',
    )
  assertHas(mesh, 'dc2.internal.', 'legacy.')
  assertHas(terminating, 'destination.', 'legacy.')
  assertHas(ingress, 'instances~failover-target~')
}

/** The next changes then reach a stream that has adopted its Envoy's resources. */
async function reconnect(envoy: SimulatedEnvoy): Promise<void> {
  const { responses, stream } = envoy
  // A mesh gateway has no leaf certificate to request again, and so may get no response.
  const expected = responses + Math.sign(envoy.resources('secrets').length)
  envoy.interrupt()
  await eventually(
    'Envoy has reconnected',
    () => envoy.stream !== stream && envoy.responses >= expected && envoy.isReady,
  )
}

for (const seed of SEEDS) {
  test(`after random changes, each proxy has what a new server gives it (seed ${seed})`, async (t) => {
    const fleet = new Fleet({ podsPerNode: 4 })
    const remote = new SecondDatacenter(fleet)
    t.after(() => remote.stop().finally(() => fleet.stop()))
    await fleet.start()
    await remote.start()
    const random = seededRandom(seed)
    const changes = new RandomChanges(fleet, remote, random)
    const envoys = () => [...changes.sidecars, ...changes.gateways]
    await changes.start()
    await eventually('the proxies use all features', () => assertFeaturesAreUsed(changes))
    try {
      for (const comparison of numbers(COMPARISONS)) {
        if (comparison % 3 === 1) await Promise.all(envoys().map(reconnect))
        for (const _ of numbers(Math.ceil((REPEATS * changes.kinds) / COMPARISONS))) await changes.next()
        const { sidecars, gateways } = changes
        // A terminating gateway takes ten seconds to close a removed service's lanes, so the short form waits only once.
        const together = [shuffled(LONG ? envoys() : sidecars, random)]
        // At the end, each sidecar gets a server of its own, which can share nothing with another sidecar.
        const apart = sidecars.map((envoy, at) => (at < sidecars.length - 1 ? [envoy] : [envoy, ...gateways]))
        for (const group of comparison < COMPARISONS - 1 ? together : apart) await assertSameAsFromScratch(fleet, group)
        assertNoHiddenEndpoints(fleet, changes)
      }
    } catch (error) {
      assert.fail(`${errorMessageOf(error)}\nafter these changes:\n${changes.log.join('\n')}`)
    }
  })
}
