/**
 * Tests that a pod in the mesh is never worse off than the same pod outside it, with one test for each event.
 * `scripts/resilience.mjs` provides the clusters and the options.
 */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { seededRandom, shuffled } from '#base'
import { Clusters } from '../kube/clusters.ts'
import { removeShop } from './adoption/shop.ts'
import { ADOPTION_SETTINGS, adopt } from './adoption/story.ts'
import { EVENTS, outboundOnlyEvents, SECRET_EVENTS, SHORT_EVENTS, TUNNEL_EVENTS } from './events.ts'
import { Experiment } from './experiment.ts'
import { Federation } from './federation.ts'
import { options } from './options.ts'
import { type Outcome, tableOf } from './outcome.ts'
import { PREVIOUS_RELEASE_EVENTS } from './upgrade-events.ts'

/** Longer than the waits of an event, so that two events never overlap. */
const LIMIT = { timeout: 1_800_000 }

/** This event has its own application. It runs first, because two cores have no room for both workloads. */
const ADOPTION = 'adoption'

const ordered = options.secret ? SECRET_EVENTS : options.previousRelease ? PREVIOUS_RELEASE_EVENTS : undefined
const available = { ...EVENTS, ...ordered, ...(options.outboundOnly && TUNNEL_EVENTS) }
const all = [...Object.keys(available), ADOPTION]
const ofSize = options.short ? SHORT_EVENTS : all
const usual = ordered
  ? Object.keys(ordered)
  : shuffled(options.outboundOnly ? outboundOnlyEvents(options.short) : ofSize, seededRandom(options.seed))
const names = options.events.length > 0 ? options.events : usual
const hasAdoption = names.includes(ADOPTION)
const events = names
  .filter((name) => name !== ADOPTION)
  .map((name) => ({
    name,
    event: available[name] ?? assert.fail(`unknown event "${name}": the events are ${all.join(', ')}`),
  }))

const outcomes = new Map<string, Outcome>()
let clusters: Clusters | undefined
let federation: Federation
let started: Promise<Experiment> | undefined
let experiment: Experiment | undefined

before(() => {
  clusters = new Clusters({ isReused: options.reuse })
  federation = new Federation(clusters)
  if (!options.reuse) federation.install(hasAdoption ? ADOPTION_SETTINGS : [])
}, LIMIT)

after(async () => {
  if (outcomes.size > 0) process.stdout.write(`\n${tableOf(all.flatMap((name) => outcomes.get(name) ?? []))}\n\n`)
  clusters?.end()
  await experiment?.stop()
})

async function startExperiment(): Promise<Experiment> {
  if (hasAdoption || options.reuse) removeShop(federation)
  await federation.deploy()
  return Experiment.start(federation)
}

if (hasAdoption)
  test(`${ADOPTION}: A running application joins the mesh, and is released and moved`, LIMIT, () => adopt(federation))

for (const { name, event } of events) {
  test(`${name}: ${event.title}`, LIMIT, async (t) => {
    started ??= startExperiment()
    experiment = await started
    // With its own generator, an event makes the same choices when it runs alone.
    const outcome = await experiment.run(event, seededRandom(options.seed + all.indexOf(name)))
    outcomes.set(name, outcome)
    const { problems, timeline } = outcome
    if (problems.length > 0 || event.isOutage) for (const line of [...timeline, ...problems]) t.diagnostic(line)
    if (problems.length > 0) throw new Error(problems.join('\n'))
  })
}
