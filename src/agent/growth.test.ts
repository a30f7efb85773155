/**
 * The cost of a registration, an ACL object or a configuration file grows in proportion to each of its lists, maps, texts and
 * nesting levels, whether it is accepted or rejected. `HANSE_SEED` selects a sample of them, and the long form a larger one.
 */
import assert from 'node:assert/strict'
import { env } from 'node:process'
import { test } from 'node:test'
import { seededRandom, shuffled } from '#base'
import { rounds } from '../../test/support/long.ts'
import { type Dimension, derive, dimensionsOf, type Grow, USUAL } from '../codec/testing/growth-fixture.ts'
import { type MeasuredSubject, openAclObjects, openFiles, openRegistrations } from './testing/write-cost-fixture.ts'

const seed = Number(env['HANSE_SEED'] ?? 1)
/** For ten times the input. Names get longer and lists are sorted, so a linear cost has a little more than 10. */
const MAX_FACTOR = 20
/** Below this many bytes or scanned items, caches decide a cost. */
const NOISE = 2_000
/** The dimensions that are in every run. */
const ALWAYS =
  /^(Proxy\.Upstreams|Ports|ServiceIdentities|Config\.ClaimMappings|key_prefix|services|Service\.Proxy\.Config\{\}<depth>)$/

/** Prefers accepted inputs. A rejection must be cheap too, so any input will do otherwise. */
async function growerOf(subject: MeasuredSubject, ...dimensions: Dimension[]): Promise<Grow> {
  const accepted = await derive({ ...subject, seed }, ...dimensions)
  const derived =
    'grow' in accepted ? accepted : await derive({ ...subject, seed, problemOf: () => undefined }, ...dimensions)
  assert.ok('grow' in derived, dimensions[0]?.path)
  return derived.grow
}

/** Returns the cost that grows most from ten to a hundred times a usual size. */
async function worstGrowth(subject: MeasuredSubject, dimension: Dimension) {
  const grow = await growerOf(subject, dimension)
  const sizes = dimension.type === 'depth' ? [9, 90] : [10, 100].map((times) => times * USUAL[dimension.type])
  const { cost: small } = await subject.costOf(grow(sizes[0]!))
  const { cost: large } = await subject.costOf(grow(sizes[1]!))
  const factors = Object.entries(large).map(([name, cost]) => ({
    name,
    factor: cost / Math.max(NOISE, small[name] ?? 0),
  }))
  return factors.reduce((worst, next) => (next.factor > worst.factor ? next : worst))
}

for (const [what, open] of Object.entries({
  registrations: openRegistrations,
  'ACL objects': openAclObjects,
  files: openFiles,
})) {
  test(`the cost of ${what} grows in proportion to each dimension, and what is accepted can be read`, async (t) => {
    await using world = await open()
    const all = Object.entries(world.subjects).flatMap(([name, subject]) =>
      dimensionsOf(subject).map((dimension) => ({ name: `${name} ${dimension.path}`, subject, dimension })),
    )
    const sample = shuffled(all, seededRandom(seed)).slice(0, rounds(8, 200))
    const results: { factor: number; text: string }[] = []
    for (const { name, subject, dimension } of new Set([
      ...all.filter(({ dimension }) => ALWAYS.test(dimension.path)),
      ...sample,
    ])) {
      const worst = await worstGrowth(subject, dimension).catch((error) => ({ name: String(error), factor: Infinity }))
      results.push({ factor: worst.factor, text: `${name}: ${worst.name} × ${worst.factor.toFixed(1)}` })
    }
    results.sort((one, other) => other.factor - one.factor)
    t.diagnostic(`worst of ${results.length} among ${all.length} dimensions: ${results[0]?.text}`)
    assert.deepEqual(
      results.flatMap(({ factor, text }) => (factor > MAX_FACTOR ? text : [])),
      [],
      `HANSE_SEED=${seed}`,
    )
  })
}

test('a limit ends each product in a registration, and an agent accepts only what the catalog stores', async () => {
  await using world = await openRegistrations()
  const subject = world.subjects['agent']!
  const dimensions = dimensionsOf(subject)
  const cases: [Record<string, number>, RegExp][] = [
    [{ 'Proxy.AccessLogs.TextFormat': 20_000 }, /TextFormat must be 16384 characters or fewer/],
    [{ 'Proxy.Upstreams': 1_100, 'Proxy.AccessLogs.JSONFormat': 16_000 }, /at most 16 MiB, counted for each upstream/],
    [{ 'Proxy.Expose.Paths': 1_500, 'Proxy.EnvoyExtensions': 250 }, /at most 16 MiB/],
    [{ 'Proxy.EnvoyExtensions': 257 }, /at most 256 extensions/],
    [{ 'Proxy.Config.envoy_gateway_bind_addresses': 129 }, /at most 128 addresses/],
    [{ TaggedAddresses: 129 }, /at most 128 addresses/],
    [{ 'Proxy.Config{}<depth>': 40 }, /nested 43 levels deep; the limit is 32/],
    [{ Checks: 99, 'Tags[]': 11_000 }, /more than 960 KiB/],
    [{ 'Check.Notes': 1_000_000 }, /more than 960 KiB/],
  ]
  for (const [sizes, reason] of cases) {
    const grow = await growerOf(
      subject,
      ...Object.keys(sizes).map((path) => dimensions.find((each) => each.path === path)!),
    )
    assert.match((await subject.problemOf(grow(...Object.values(sizes)))) ?? 'accepted', reason)
  }
})
