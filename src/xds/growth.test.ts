/**
 * What config entries cost as they grow, for inputs that are derived from their schemas. HANSE_SEED selects the samples.
 */
import assert from 'node:assert/strict'
import { env } from 'node:process'
import { test } from 'node:test'
import { seededRandom, shuffled } from '#base'
import { rounds } from '../../test/support/long.ts'
import { type Dimension, derive, dimensionsOf, type Grow, limitOf, pairsOf } from '../codec/testing/growth-fixture.ts'
import { COMBINED_SUBJECTS, type EntrySubject, EntryWorld, SINGLE_SUBJECTS } from './testing/entry-cost-fixture.ts'

const SEED = Number(env['HANSE_SEED'] ?? 1)
const MAX_BODY_BYTES = 2 * 1024 * 1024
/** The most that an accepted input may cost, in bytes of one output or in scanned items. */
const MAX_COST = 64 * 1024 * 1024
/** Just under one byte or one scanned item for each pair of items. */
const MIN_SQUARE = 0.9

/** The dimensions for which every input is rejected, each with the reason. */
const WITHOUT_INPUT: readonly (readonly [RegExp, RegExp])[] = [
  [/^sameness-group\.|\.SamenessGroup$|\.Failover\{\}\.Policy\./, /enterprise/i],
  [/\.SDS\./, /cannot be applied/],
  [/\.UpstreamConfig\.Defaults\.(Name|Peer)$/, /must be empty/],
  [/\.EnvoyExtensions\[\]\.Arguments(\{|$)/, /unknown argument/],
]

interface Case {
  readonly subject: EntrySubject
  readonly dimensions: readonly Dimension[]
}

const isContainer = ({ type }: Dimension) => type === 'list' || type === 'map'
const isNested = ([outer, inner]: readonly Dimension[]) => inner?.path.startsWith(outer?.path ?? '') === true
const kindOf = ({ path }: Dimension) => path.split('.')[0]
const nameOf = ({ dimensions }: Case) => dimensions.map(({ path }) => path).join(' × ')
const sample = (cases: readonly Case[], count: number) => shuffled(cases, seededRandom(SEED)).slice(0, count)

function casesOf(subjects: readonly EntrySubject[], select: (all: Dimension[]) => Dimension[][]): Case[] {
  return subjects.flatMap((subject) => select(dimensionsOf(subject)).map((dimensions) => ({ subject, dimensions })))
}
const singles = casesOf(SINGLE_SUBJECTS, (all) => all.map((dimension) => [dimension]))
const pairs = [
  ...casesOf(SINGLE_SUBJECTS, pairsOf),
  ...casesOf(COMBINED_SUBJECTS, (all) => pairsOf(all).filter(([one, other]) => kindOf(one) !== kindOf(other))),
]
const textsBesideLists = casesOf([...SINGLE_SUBJECTS, ...COMBINED_SUBJECTS], (all) =>
  all.filter(isContainer).flatMap((list) => all.filter(({ type }) => type === 'text').map((text) => [list, text])),
)

/** The products that each of the limits ends. They are in every run. */
const KNOWN_PRODUCTS = [
  'service-splitter.Splits × service-router.Routes',
  'service-resolver.Failover{}.Targets × service-splitter.Splits',
  'service-router.Routes × ingress-gateway.Listeners',
  'http-route.Rules[].Matches × http-route.Rules[].Services',
  'http-route.Rules × http-route.Hostnames',
  'api-gateway.Listeners × http-route.Rules',
]

/** Checks the cases, and fails with all findings. A pair without a valid input has fields that exclude each other. */
async function check(
  cases: readonly Case[],
  findProblem: (world: EntryWorld, grow: Grow, sizes: number[], each: Case) => Promise<string | undefined>,
): Promise<void> {
  const findings: string[] = []
  for (const [subject, own] of Map.groupBy(cases, (each) => each.subject)) {
    await using world = await EntryWorld.open(subject)
    for (const each of own) {
      const derived = await derive({ ...subject, seed: SEED, problemOf: world.problemOf }, ...each.dimensions)
      const name = nameOf(each)
      let problem: string | undefined
      if ('grow' in derived) problem = await findProblem(world, derived.grow, derived.sizes, each).catch(String)
      else if (each.dimensions.length === 1 || KNOWN_PRODUCTS.includes(name)) {
        const isExpected = WITHOUT_INPUT.some(([path, reason]) => path.test(name) && reason.test(derived.problem))
        problem = isExpected ? undefined : `needs an example in entry-examples-fixture.ts: ${derived.problem}`
      }
      if (problem !== undefined) findings.push(`${name}: ${problem.slice(0, 300)}`)
    }
  }
  assert.deepEqual(findings, [], `HANSE_SEED=${SEED}\n${findings.join('\n')}`)
}

/** Finite differences between a usual size and ten times that. They give the factor of n² or of n × m, whatever the linear terms. */
const SQUARE_TERMS = [
  { sizes: [2], factor: 1 / 162 },
  { sizes: [11], factor: -2 / 162 },
  { sizes: [20], factor: 1 / 162 },
]
const PRODUCT_TERMS = [
  { sizes: [2, 2], factor: 1 / 324 },
  { sizes: [2, 20], factor: -1 / 324 },
  { sizes: [20, 2], factor: -1 / 324 },
  { sizes: [20, 20], factor: 1 / 324 },
]

/** Finds a cost that grows faster than the input, and that no limit ends below `MAX_COST`. */
async function findUnlimitedGrowth(world: EntryWorld, grow: Grow, _: number[], { dimensions }: Case) {
  const scaled = (...sizes: number[]) =>
    grow(...dimensions.map(({ type }, at) => (type === 'text' || type === 'key' ? 10 : 1) * (sizes[at] ?? 0)))
  // A field with a limit of its own below these sizes cannot multiply.
  if ((await world.problemOf(scaled(20, 20))) !== undefined) return undefined
  await world.warmUp(scaled(2, 2))
  const steepest = async (scale: number) => {
    const sums = new Map<string, number>()
    for (const { sizes, factor } of dimensions.length === 1 ? SQUARE_TERMS : PRODUCT_TERMS) {
      for (const [name, cost] of Object.entries(await world.costOf(scaled(...sizes.map((size) => size * scale)))))
        sums.set(name, (sums.get(name) ?? 0) + (factor * cost) / scale ** 2)
    }
    return [...sums].reduce((most, each) => (each[1] > most[1] ? each : most))
  }
  const [name, square] = await steepest(1)
  if (square < MIN_SQUARE) return undefined
  const size = Math.ceil(Math.sqrt(MAX_COST / square))
  const [more, fewer] = [size * 4, Math.ceil(size / 4)]
  for (const sizes of dimensions.length === 1
    ? [[size]]
    : [
        [size, size],
        [more, fewer],
        [fewer, more],
      ]) {
    if ((await world.problemOf(scaled(...sizes))) !== undefined) continue
    // Sorting, and longer numbers in names, look like a square only at small sizes.
    if ((await steepest(5))[1] < Math.max(MIN_SQUARE, square / 2)) return undefined
    return `${name} grows by ${square.toFixed(1)} times the product, and sizes of ${sizes.join(' and ')} are accepted`
  }
  return undefined
}

test('a valid config entry can be derived for each list, map, text and nesting level of each schema', () =>
  check(singles, async () => undefined))

test('the cost of a config entry grows in proportion to each of its dimensions, or a limit ends it', () =>
  check(
    [
      ...sample(
        singles.filter(({ dimensions }) => dimensions.every(isContainer)),
        rounds(6, Infinity),
      ),
      ...sample(
        singles.filter(({ dimensions }) => !dimensions.every(isContainer)),
        rounds(3, 40),
      ),
    ],
    findUnlimitedGrowth,
  ))

test('a limit ends each product of two dimensions of config entries', () => {
  const known = pairs.filter((each) => KNOWN_PRODUCTS.includes(nameOf(each)))
  assert.deepEqual(known.map(nameOf).sort(), KNOWN_PRODUCTS.toSorted())
  const besideEachOther = (cases: readonly Case[]) => cases.filter(({ dimensions }) => !isNested(dimensions))
  return check(
    [
      ...known,
      ...sample(besideEachOther(pairs), rounds(3, 100)),
      ...sample(besideEachOther(textsBesideLists), rounds(2, 40)),
    ],
    findUnlimitedGrowth,
  )
})

test('each dimension of a config entry has a limit, at which every reader can decode the entry', () => {
  const nested = pairs.filter(({ dimensions }) => isNested(dimensions))
  const depths = singles.filter(({ dimensions }) => dimensions[0]?.type === 'depth')
  return check(
    [...depths, ...sample(singles, rounds(2, 30)), ...sample(nested, rounds(1, 8))],
    async (world, grow, [accepted = 1], { subject, dimensions }) => {
      // The size of a pair is its product, so that no step of the search goes far beyond the limit.
      const both = (size: number) => grow(...dimensions.map(() => Math.round(size ** (1 / dimensions.length))))
      const { size, problem } = await limitOf(
        { ...subject, problemOf: world.problemOf },
        both,
        accepted ** dimensions.length,
        MAX_BODY_BYTES,
      )
      if (problem === undefined) return `a size of ${size} is accepted`
      assert.equal(await world.problemOf(both(size)), undefined)
      world.read()
      return undefined
    },
  )
})
