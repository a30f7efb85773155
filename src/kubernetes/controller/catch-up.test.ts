/**
 * Tests the barrier over informers and tasks, with an API server whose watches stall or fail.
 */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { type Clock, ManualClock, silentLogger, sleep, systemClock, systemRandom } from '#base'
import { eventually } from '../../../test/support/eventually.ts'
import { KubeServer } from '../../../test/support/kube-api.ts'
import { Informer } from '../api/informer.ts'
import { KubeApi } from '../api/kube-api.ts'
import { NODES } from '../api/resources.ts'
import { WatchSet } from '../api/watch-set.ts'
import { CatchUp } from './catch-up.ts'
import { Reconciler } from './reconciler.ts'

const PATH = '/api/v1/nodes'
const SPEED = 20
const clock: Clock = Object.create(systemClock, {
  after: { value: (ms: number, run: () => void) => systemClock.after(ms / SPEED, run) },
  nowMs: { value: () => systemClock.nowMs() * SPEED },
})

/** Publishes the nodes' labels through a chain of two slow tasks. */
async function start(t: TestContext) {
  const kube = await KubeServer.start(t)
  const put = (name: string, v: string) => {
    const metadata = { name, labels: { v } }
    kube.put(`${PATH}/${name}`, { metadata })
  }
  put('a', 'first')
  put('b', 'second')
  const [api, watches] = [new KubeApi(kube.optionsOf('controller')), new WatchSet()]
  const dependencies = { api, watches, clock, random: systemRandom, log: silentLogger, signal: t.signal }
  const seen = { planned: '', published: '', failure: '' }
  const task = (name: string, read: () => string, write: (value: string) => void) => {
    const run = async () => {
      const value = read()
      await sleep(clock, 200, t.signal)
      write(value)
    }
    return new Reconciler({ name, everyMs: 1e9, run }, dependencies)
  }
  const nodes = new Informer({ resource: NODES, onChange: (): void => plan.trigger() }, dependencies)
  const labels = () => nodes.all.map(({ metadata }) => metadata.labels?.['v']).join()
  const plan = task('the plan', labels, (value) => {
    seen.planned = value
    publish.trigger()
  })
  const store = (value: string) => {
    if (seen.failure) throw new Error(seen.failure)
    seen.published = value
  }
  const publish = task('the records', () => seen.planned, store)
  const publishers = [publish, plan].map((each) => ({ task: each, isReportedOnObject: () => false }))
  const catchUp = () => new CatchUp(publishers, dependencies)
  await catchUp().done
  await eventually('it watches', () => kube.requests.some((each) => each.includes('watch=1')))
  return { kube, put, seen, watches, catchUp }
}

test('the barrier covers a deletion, an edit and an addition that a stalled watch has missed', async (t) => {
  const { kube, put, seen, catchUp } = await start(t)
  for (const [change, expected] of [
    [() => kube.delete(`${PATH}/a`), 'second'],
    [() => put('b', 'edited'), 'edited'],
    [() => put('c', 'new'), 'edited,new'],
    [() => {}, 'edited,new'],
  ] as const) {
    kube.stallWatches()
    change()
    kube.put('/api/v1/pods/other', { metadata: { name: 'other' } })
    await catchUp().done
    assert.equal(seen.published, expected)
  }
})

test('the barrier retries a task that backs off after a rejection', async (t) => {
  const clock = new ManualClock()
  const api = new KubeApi((await KubeServer.start(t)).optionsOf('controller'))
  const dependencies = { api, clock, random: systemRandom, log: silentLogger, signal: t.signal }
  let [runs, rejectedRuns] = [0, Number.POSITIVE_INFINITY]
  const run = async () => assert.ok(++runs > rejectedRuns)
  const task = new Reconciler({ name: 'the records', everyMs: 1e9, run, isRejection: () => true }, dependencies)
  const advanceUntil = (stepMs: number, check: () => boolean) =>
    eventually(
      'the task has run',
      () => {
        if (!check()) clock.advance(stepMs)
        return check()
      },
      { pollMs: 1 },
    )
  await advanceUntil(1_000, () => runs >= 10)
  for (const isReported of [true, false]) {
    const [startedMs, before] = [clock.nowMs(), runs]
    let isDone = false
    if (!isReported) rejectedRuns = runs + 2
    void new CatchUp([{ task, isReportedOnObject: () => isReported }], dependencies).done.then(() => (isDone = true))
    await advanceUntil(100, () => isDone)
    assert.equal(runs - before, isReported ? 1 : 3)
    assert.ok(clock.nowMs() - startedMs < 10_000)
  }
})

test('the barrier names a failing watch or task, and passes once they recover', async (t) => {
  const { kube, put, seen, watches, catchUp } = await start(t)
  kube.setUnserved([PATH])
  await eventually('the failure is reported', () => watches.failures[0]?.Kind === 'Node')
  const barrier = catchUp()
  await eventually('it names the watch', () => assert.match(barrier.obstacle, /^fails in watching Node/))
  seen.failure = 'no leader'
  put('a', 'edited')
  kube.setUnserved([])
  await eventually('it names the task', () => assert.match(barrier.obstacle, /the records: no leader/))
  seen.failure = ''
  await barrier.done
  assert.deepEqual([seen.published, watches.failures], ['edited,second', []])
})

test('the barrier ends although changes never do', async (t) => {
  const { put, seen, catchUp } = await start(t)
  const churn = setInterval(() => put('b', 'churn'), 2)
  t.after(() => clearInterval(churn))
  put('a', 'edited')
  await catchUp().done
  assert.match(seen.published, /^edited/)
})
