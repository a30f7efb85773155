/**
 * Tests what a reconciler reports while it fails, and when it recovers.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { errorMessageOf, ManualClock, SECOND_MS, seededRandom, silentLogger } from '#base'
import { eventually } from '../../../test/support/eventually.ts'
import { KubeServer } from '../../../test/support/kube-api.ts'
import { Informer } from '../api/informer.ts'
import { KubeApi } from '../api/kube-api.ts'
import { PODS } from '../api/resources.ts'
import { Latch } from './latch.ts'
import { RECONCILE_WATCHDOG_TIMEOUT_MS, Reconciler } from './reconciler.ts'
import { MESSAGE_DEDUP_WINDOW_MS } from './repeat-filter.ts'

test('alternating errors with changing durations are each reported once, and repeated only after minutes', async () => {
  const clock = new ManualClock()
  const ending = new AbortController()
  const told: string[] = []
  let runs = 0
  let isBroken = true
  const duty = new Reconciler(
    {
      name: 'a duty',
      everyMs: SECOND_MS,
      run: async () => {
        runs++
        if (isBroken) throw new Error(runs % 2 === 0 ? `silent for ${runs}.5 s` : 'refused')
      },
      onProblem: (problem) => void told.push(problem === undefined ? 'right' : errorMessageOf(problem).slice(0, 6)),
    },
    { clock, random: seededRandom(1), log: silentLogger, signal: ending.signal },
  )
  /** Waits for `more` further runs. */
  const run = (more: number, stepMs: number) => {
    const wanted = runs + more
    return eventually('the reconciler has run', () => {
      clock.advance(stepMs)
      assert.ok(runs >= wanted)
    })
  }
  await run(30, SECOND_MS)
  assert.deepEqual([...told].sort(), ['refuse', 'silent'])
  await run(4, MESSAGE_DEDUP_WINDOW_MS)
  assert.ok(told.length >= 4, 'a persistent error is reported again')
  isBroken = false
  await run(3, SECOND_MS)
  assert.equal(told.filter((text) => text === 'right').length, 1)
  assert.equal(told.at(-1), 'right')
  ending.abort()
  clock.advance(SECOND_MS)
  await duty.done
})

test('a run that hangs is stuck, one that waits for the API or a precondition is not, and all stop with the term', async (context) => {
  const kube = await KubeServer.start(context)
  const clock = new ManualClock()
  const term = new AbortController()
  const { signal } = term
  const api = new KubeApi(kube.optionsOf('controller')).until(signal)
  const dependencies = { api, clock, random: seededRandom(1), log: silentLogger, signal }
  kube.silentFor.add('controller')
  const cache = () => new Informer({ resource: PODS, onChange: () => {} }, dependencies)
  const [pods, closed, opened] = [cache(), new Latch(signal), new Latch(signal)]
  const request = api.get(PODS, 'web', 'default')
  const runs: Readonly<Record<string, () => Promise<unknown>>> = {
    request: () => api.get(PODS, 'web', 'default'),
    cache: () => pods.ready,
    latch: () => closed.promise,
    hang: () => opened.promise.then(() => new Promise(() => {})),
  }
  let started = 0
  const all = Object.entries(runs).map(([name, wait]) => {
    const run = async () => {
      started++
      await wait()
    }
    return new Reconciler({ name, everyMs: SECOND_MS, run }, dependencies)
  })
  opened.resolve()
  await eventually('all have started', () => {
    clock.advance(SECOND_MS)
    return started === all.length
  })
  const stuck = () => all.filter(({ isStuck }) => isStuck).map(({ name }) => name)
  assert.deepEqual(stuck(), [])
  clock.advance(2 * RECONCILE_WATCHDOG_TIMEOUT_MS)
  assert.deepEqual(stuck(), ['hang'])

  term.abort(new Error('the Lease is lost'))
  await assert.rejects(request, /cancelled/)
  await Promise.all(all.map(({ done }) => done))
  assert.deepEqual(stuck(), [])
  for (const late of [() => cache().ready, () => new Latch(signal).promise, () => api.remove(PODS, 'web', 'default')]) {
    await assert.rejects(late, /the Lease is lost/)
  }
})
