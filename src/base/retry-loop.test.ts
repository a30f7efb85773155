/**
 * Tests when a retry loop runs its attempts, and what it reports about failures.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as settle } from 'node:timers/promises'
import { ManualClock, sleep } from './clock.ts'
import { Metrics } from './metrics.ts'
import { seededRandom } from './random.ts'
import { FAILURE_WARNING_DELAY_MS, MAX_UNPAUSED_ATTEMPTS, type RetryFailure, RetryLoop } from './retry-loop.ts'

const POLICY = { name: 'test', minMs: 100, maxMs: 400, debounceMs: 10 }
const fail = () => Promise.reject(new Error('down'))

async function start(attempt: (run: number, clock: ManualClock) => Promise<number | 'done'>) {
  const [clock, metrics, stop] = [new ManualClock(), new Metrics(), new AbortController()]
  const loop = new RetryLoop(POLICY, { clock, metrics, random: { ...seededRandom(1), float: () => 0 } })
  const startsMs: number[] = []
  const failures: RetryFailure[] = []
  const done = loop.run(
    stop.signal,
    () => attempt(startsMs.push(clock.nowMs()), clock),
    (failure) => failures.push(failure),
  )
  const advance = async (...stepsMs: number[]) => {
    for (const ms of stepsMs) {
      clock.advance(ms)
      await settle()
    }
  }
  await settle()
  return { clock, loop, metrics, stop, startsMs, failures, done, advance }
}

test('the delay grows up to its limit, a success resets it, and each failure is counted', async () => {
  const { advance, failures, metrics, startsMs } = await start(async (run) => (run === 5 ? 200 : fail()))
  await advance(...Array<number>(14).fill(100))
  assert.deepEqual(startsMs, [0, 100, 300, 700, 1_100, 1_300, 1_400])
  assert.equal(failures.map(({ count }) => count).join(), '1,2,3,4,1,2')
  assert.ok(failures.every(({ count, isRepeated }) => isRepeated === count > 1))
  assert.equal(metrics.counters.get('hanse.retry.failures;loop=test')?.sum, 6)
})

test('the delay also grows after a slow failure, such as a timeout of an overloaded peer', async () => {
  const { advance, failures } = await start((run, clock) => (run === 2 ? sleep(clock, 400).then(fail) : fail()))
  await advance(100, 400)
  assert.partialDeepStrictEqual(failures[1], { count: 2, delayMs: 200 })
})

test('a persistent failure asks for one warning, and for another only after a success', async () => {
  const { clock, loop, failures } = await start(fail)
  const after = async (ms: number) => {
    clock.advance(ms)
    loop.wake()
    await settle()
    return failures.at(-1)?.level
  }
  const delayMs = FAILURE_WARNING_DELAY_MS
  assert.deepEqual(
    [failures[0]?.level, await after(delayMs - 1), await after(1), await after(delayMs)],
    ['debug', 'debug', 'warn', 'debug'],
  )
  assert.equal(loop.reset(), true)
  assert.deepEqual([await after(delayMs), await after(delayMs)], ['debug', 'warn'])
})

test('triggers during an attempt cause one more attempt, after the debounce', async () => {
  const { loop, advance, startsMs } = await start((_, clock) => sleep(clock, 50).then(() => 60_000))
  loop.trigger()
  loop.trigger()
  await advance(50, 10, 50, 1_000)
  assert.deepEqual(startsMs, [0, 60])
})

test('attempts that never block cannot spin', async () => {
  const { advance, startsMs } = await start(async (run) => (run > 10 * MAX_UNPAUSED_ATTEMPTS ? 'done' : 0))
  await advance(POLICY.minMs - 1, 1)
  assert.equal(startsMs.length, 2 * MAX_UNPAUSED_ATTEMPTS)
})

test('an abort stops the loop without a timer, and a handler can give up', async () => {
  const { loop, stop, done, startsMs } = await start(fail)
  stop.abort(new Error('stopping'))
  await done
  assert.equal(startsMs.length, 1)
  await assert.rejects(loop.untilSuccess(stop.signal, fail), /stopping/)
  await assert.rejects(
    loop.run(new AbortController().signal, fail, () => assert.fail('fatal')),
    /fatal/,
  )
})
