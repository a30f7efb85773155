/**
 * The failure log bounds its lines and its memory, and counts everything that it suppresses.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LogSink, ManualClock } from '#base'
import { FAILURE_LOG_LIMITS, FailureLog } from './failure-log.ts'

function recording() {
  const lines: string[] = []
  const clock = new ManualClock()
  const log = new FailureLog(new LogSink({ level: 'info', write: (line) => lines.push(line) }).logger('a'), clock)
  const fail = (source: string, caller: string, subject: string) =>
    log.write({ source, caller, subject, level: 'transient', message: 'failed', fields: () => ({}) })
  return { lines, clock, fail }
}

test('a source cannot use up the lines of others, however it varies its requests', async () => {
  const { lines, clock, fail } = recording()
  const { sources, callersPerSource, linesPerCaller } = FAILURE_LOG_LIMITS
  for (let n = 0; n < 10_000; n++) fail('noisy', `${n % 100}`, `${n}`)
  assert.equal(lines.length, callersPerSource * linesPerCaller)
  assert.ok(fail('quiet', '', 'a'))
  for (let n = 0; n < 1_000; n++) fail(`${n}`, '', 'a')
  const written = lines.splice(0).length
  assert.equal(written, callersPerSource * linesPerCaller + sources)
  await clock.advance(10_000)
  const suppressed = lines.reduce((sum, line) => sum + Number(/suppressed=(\d+)/.exec(line)?.[1]), 0)
  assert.equal(written + suppressed, 11_001)
})

test('a transient failure is a warning only while it recurs', async () => {
  const { lines, clock, fail } = recording()
  for (const pauseMs of [10_000, 10_000, 10_000, 60_000, 0]) {
    fail('a', '', 'a')
    await clock.advance(pauseMs)
  }
  assert.deepEqual(lines.join().match(/INFO|WARN/g), ['INFO', 'INFO', 'INFO', 'WARN', 'INFO'])
})

test('a short burst of failures is no warning, even if it spans two intervals', async () => {
  const { lines, clock, fail } = recording()
  fail('other', '', 'a')
  await clock.advance(9_900)
  fail('a', '', 'a')
  await clock.advance(200)
  fail('a', '', 'a')
  assert.deepEqual(lines.join().match(/INFO|WARN/g), ['INFO', 'INFO', 'INFO'])
})
