/**
 * Checks the oracle and the generator of the sequences in the benchmark `failures`.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { judge, type ObservedCall, type Outage } from '../../bench/failures/oracle.ts'
import { sequenceOf } from '../../bench/failures/sequence.ts'

function outage(instance: string, effect: Outage['effect'], fromS: number, untilS: number): Outage {
  const [fromMs, untilMs] = [fromS * 1_000, untilS * 1_000]
  return { instance, effect, fromMs, appliedMs: fromMs, repairMs: untilMs, untilMs }
}

/** Judges a POST that has failed without arriving, unless `more` differs. The instances are `a` and `b`. */
function verdictOf(startS: number, endS: number, outages: readonly Outage[], more: Partial<ObservedCall> = {}) {
  const times = { startMs: startS * 1_000, endMs: endS * 1_000 }
  const starts = ['a', 'b'].map((instance) => outage(instance, 'unready', 0, 1))
  return judge({ ...times, error: '503', isSafe: false, version: 'http2', receivers: [], ...more }, [
    ...starts,
    ...outages,
  ])
}

test('judge() lets only a GET arrive twice, even if the call succeeds', () => {
  const twice = { receivers: ['a', 'b'], error: undefined }
  assert.equal(verdictOf(10, 11, [], twice), 'repeated')
  assert.equal(verdictOf(10, 11, [], { ...twice, isSafe: true }), 'ok')
})

test('judge() reports a call to an instance that has been unready for five seconds', () => {
  const unready = [outage('a', 'unready', 10, 30)]
  const at = (instance: string) => ({ receivers: [instance], error: undefined })
  assert.equal(verdictOf(15, 16, unready, at('a')), 'sent to an unready instance')
  assert.equal(verdictOf(14, 16, unready, at('a')), 'ok')
  assert.equal(verdictOf(29, 31, unready, at('a')), 'ok')
  assert.equal(verdictOf(15, 16, unready, at('b')), 'ok')
})

test('judge() excuses failures only until an instance has been back for five seconds', () => {
  const inTurn = [outage('a', 'shutdown', 10, 20), outage('b', 'shutdown', 22, 40)]
  assert.equal(verdictOf(15, 15, inTurn), 'failed')
  assert.equal(verdictOf(21, 23, inTurn), 'no instance')
  assert.equal(verdictOf(24, 24, inTurn), 'no instance')
  assert.equal(verdictOf(25, 25, inTurn), 'failed')
})

test('judge() excuses a call in flight only if its own instance may have lost it', () => {
  const during = (effect: Outage['effect']) => [outage('a', effect, 10, 20)]
  assert.equal(verdictOf(9, 11, during('crash')), 'in flight')
  assert.equal(verdictOf(9, 11, during('crash'), { receivers: ['a'] }), 'in flight')
  assert.equal(verdictOf(9, 11, during('crash'), { receivers: ['b'] }), 'failed')
  assert.equal(verdictOf(8, 9, during('crash')), 'failed')
  assert.equal(verdictOf(11, 12, during('crash')), 'failed')
  assert.equal(verdictOf(9, 11, during('shutdown'), { version: 'http1' }), 'in flight')
  assert.equal(verdictOf(9, 11, during('shutdown'), { version: 'http1', receivers: ['a'] }), 'failed')
  for (const effect of ['shutdown', 'pause', 'unready'] as const)
    assert.equal(verdictOf(9, 11, during(effect)), 'failed')
})

test('judge() excuses the calls that start before a silent instance is detected', () => {
  const silence = [outage('a', 'silence', 10, 60)]
  assert.equal(verdictOf(19, 30, silence), 'undetected silence')
  assert.equal(verdictOf(21, 30, silence), 'failed')
  assert.equal(verdictOf(21, 30, silence, { version: 'http1' }), 'undetected silence')
  assert.equal(verdictOf(19, 30, silence, { receivers: ['b'] }), 'failed')
  assert.equal(verdictOf(18, 19, [outage('a', 'silence', 10, 12)]), 'failed')
})

test('judge() counts an upload separately if a proxy would have had to retry more than its buffer', () => {
  const refusing = [outage('a', 'shutdown', 10, 20)]
  const large = { uploadBytes: 2_000_000 }
  assert.equal(verdictOf(15, 16, refusing, large), 'too large to retry')
  assert.equal(verdictOf(15, 16, refusing, { uploadBytes: 1_000_000 }), 'failed')
  assert.equal(verdictOf(15, 16, refusing, { ...large, receivers: ['b'] }), 'failed')
  assert.equal(verdictOf(21, 22, refusing, large), 'failed')
})

test('sequenceOf() replays a seed, and keeps one to four instances', () => {
  for (let seed = 1; seed <= 100; seed++) {
    const { steps, instances } = sequenceOf(seed, 240)
    const starts = (all: typeof steps) => all.map(({ atMs, action, instance }) => [atMs, action, instance])
    assert.deepEqual(starts(sequenceOf(seed, 60).steps), starts(steps.filter(({ atMs }) => atMs < 60_000)))
    let count = instances
    for (const { action } of steps) {
      count += Number(action === 'add') - Number(action === 'remove')
      assert.ok(count >= 1 && count <= 4, `seed ${seed} has ${count} instances`)
    }
  }
})
