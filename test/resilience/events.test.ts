/**
 * Tests that a pod in the mesh is never worse off than the same pod outside it, with one test for each event.
 * `scripts/resilience.mjs` provides the clusters and the options.
 */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { seededRandom, shuffled } from '#base'
import { Clusters } from '../kube/clusters.ts'
import { EVENTS, SECRET_EVENTS, SHORT_EVENTS } from './events.ts'
import { Experiment } from './experiment.ts'
import { Federation } from './federation.ts'
import { options } from './options.ts'
import { type Outcome, tableOf } from './outcome.ts'

/** Longer than the waits of an event, so that two events never overlap. */
const LIMIT = { timeout: 1_800_000 }

const available = options.secret ? { ...EVENTS, ...SECRET_EVENTS } : EVENTS
const all = Object.keys(available)
const usual = options.secret
  ? Object.keys(SECRET_EVENTS)
  : shuffled(options.short ? SHORT_EVENTS : all, seededRandom(options.seed))
const names = options.events.length > 0 ? options.events : usual
const events = names.map((name) => ({
  name,
  event: available[name] ?? assert.fail(`unknown event "${name}": the events are ${all.join(', ')}`),
}))

const outcomes = new Map<string, Outcome>()
let clusters: Clusters | undefined
let experiment: Experiment

before(async () => {
  clusters = new Clusters({ isReused: options.reuse })
  const federation = new Federation(clusters)
  if (!options.reuse) federation.install()
  await federation.deploy()
  experiment = await Experiment.start(federation)
}, LIMIT)

after(async () => {
  process.stdout.write(`\n${tableOf(all.flatMap((name) => outcomes.get(name) ?? []))}\n\n`)
  clusters?.end()
  await experiment?.stop()
})

for (const { name, event } of events) {
  test(`${name}: ${event.title}`, LIMIT, async (t) => {
    // With its own generator, an event makes the same choices when it runs alone.
    const outcome = await experiment.run(event, seededRandom(options.seed + all.indexOf(name)))
    outcomes.set(name, outcome)
    const { problems, timeline } = outcome
    if (problems.length > 0 || event.isOutage) for (const line of [...timeline, ...problems]) t.diagnostic(line)
    if (problems.length > 0) throw new Error(problems.join('\n'))
  })
}
