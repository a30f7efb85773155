/**
 * Three clusters follow the model of the rule (model.ts) through random edits and faults. `HANSE_SEEDS="7 20-29"` selects
 * the seeds. A seed fixes the steps, but not which controller wins a race.
 */
import assert from 'node:assert/strict'
import { env } from 'node:process'
import { test } from 'node:test'
import { seededRandom } from '#base'
import { configEntryToJson, LocalEntry } from '#codec'
import { decodeEntryValue, type EntryLayers, normalizeEntry, resolveEntry } from '#mesh'
import { LONG, rounds } from '../support/long.ts'
import { API, callsTo, drawIntentions, type Entry, essentials, keyOf } from './entries.ts'
import { decision, patternsOf, rulesFor, verdictOf } from './model.ts'
import { playSteps } from './play.ts'
import { drawSteps } from './sequence.ts'

const SEEDS = (env['HANSE_SEEDS'] ?? (LONG ? '1-20' : '1')).split(' ').flatMap((range) => {
  const [first = 0, last = first] = range.split('-').map(Number)
  return Array.from({ length: last - first + 1 }, (_, at) => first + at)
})

for (const seed of SEEDS) {
  test(`three clusters follow the model through the steps of seed ${seed}`, async (context) => {
    const { failure, story, logFile } = await playSteps(drawSteps(seed), context)
    const replay = `replay: HANSE_SEEDS=${seed} npm test -- test/autonomy/model.test.ts`
    assert.ok(failure === undefined, [...story, failure, `log: ${logFile}`, replay].join('\n'))
  })
}

test('merged intentions follow the model, in more combinations than the clusters have time for', () => {
  const stored = (entry: Entry | undefined) => entry && normalizeEntry(decodeEntryValue(entry))
  for (let seed = 1; seed <= rounds(200, 20_000); seed++) {
    const random = seededRandom(seed)
    const draw = () => {
      const entries = patternsOf(API).flatMap((name) => (random.int(3) > 0 ? drawIntentions(random, name) : []))
      return new Map(entries.map((entry) => [keyOf(entry), entry]))
    }
    const cluster = { name: 'dc2', manifests: draw(), replicas: draw(), mayPublish: () => false }
    const records = (key: string) =>
      [stored(cluster.manifests.get(key)) ?? []].flat().map((Entry) => LocalEntry.of({ Entry }))
    const layers: EntryLayers = {
      replicas: { get: (kind, name) => stored(cluster.replicas.get(`${kind}/${name}`)) as never, all: () => [] },
      local: { get: (kind, name) => records(`${kind}/${name}`), ofKind: () => [] },
      mayPublish: cluster.mayPublish,
      podsOf: () => [],
    }
    const merged = patternsOf(API)
      .flatMap((name) => resolveEntry(layers, 'service-intentions', name) ?? [])
      .map(({ entry }): Entry => essentials(Object(configEntryToJson(entry))))
    for (const call of callsTo(API)) {
      const actual = verdictOf(rulesFor(merged, call)[0], call) ?? 'deny'
      if (['either', actual].includes(decision(cluster, call))) continue
      const inputs = {
        call,
        manifests: [...cluster.manifests.values()],
        replicas: [...cluster.replicas.values()],
        merged,
      }
      assert.fail(`seed ${seed} has the wrong decision "${actual}": ${JSON.stringify(inputs)}`)
    }
  }
})
