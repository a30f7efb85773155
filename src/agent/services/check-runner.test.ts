/**
 * Tests health check scheduling and status thresholds, with a manual clock and real targets.
 */
import assert from 'node:assert/strict'
import net, { type AddressInfo } from 'node:net'
import { type TestContext, test } from 'node:test'
import { type Logger, LogSink, ManualClock, seededRandom, silentLogger } from '#base'
import { type CheckKind, MAX_TIMER_DELAY_MS, type ProbeResult } from '#checks'
import { AgentCheckType } from '#codec'
import { eventually } from '../../../test/support/eventually.ts'
import { CheckRunner, MAX_CONCURRENT_PROBES } from './check-runner.ts'
import type { CheckSpec } from './definitions.ts'

const MS = 1e6
const spec = (id: string, kind: CheckKind, type: Partial<AgentCheckType>): CheckSpec => ({
  id,
  kind,
  serviceId: '',
  type: AgentCheckType.of(type),
})

function runner(context: TestContext, log: Logger = silentLogger) {
  const clock = new ManualClock()
  const results: (ProbeResult & { id: string })[] = []
  const onResult = (id: string, result: ProbeResult) => void results.push({ id, ...result })
  const checks = new CheckRunner({ clock, random: seededRandom(1), log, env: {}, onResult })
  context.after(() => checks.stopAll())
  return { clock, checks, results }
}

const turn = () => new Promise((resolve) => setImmediate(resolve))

/** Opens a TCP port that the test can close and reopen. */
async function door(context: TestContext) {
  let server = net.createServer((socket) => socket.destroy())
  const open = (port: number) => new Promise<void>((resolve) => server.listen(port, '127.0.0.1', resolve))
  await open(0)
  const { port } = server.address() as AddressInfo
  const close = () => new Promise<void>((resolve) => void server.close(() => resolve()))
  context.after(close)
  return {
    TCP: `127.0.0.1:${port}`,
    close,
    reopen: () => {
      server = net.createServer((socket) => socket.destroy())
      return open(port)
    },
  }
}

test('a TTL check expires after its TTL, and touch() restarts the full TTL', (context) => {
  const { clock, checks, results } = runner(context)
  checks.start(spec('a', 'ttl', { TTL: 1_000 * MS }))
  clock.advance(900)
  checks.touch('a')
  clock.advance(999)
  assert.deepEqual(results, [])
  clock.advance(1)
  assert.deepEqual(results, [{ id: 'a', status: 'critical', output: 'TTL expired' }])
  clock.advance(10_000)
  assert.equal(results.length, 1)
  checks.touch('a', 50_000)
  clock.advance(1_000)
  assert.equal(results.length, 2, 'a restart never extends a check beyond its TTL')
})

test('a TTL beyond the maximum timer delay expires on time', (context) => {
  const { clock, checks, results } = runner(context)
  const ttlMs = MAX_TIMER_DELAY_MS * 2 + 5
  checks.start(spec('a', 'ttl', { TTL: ttlMs * MS }))
  clock.advance(ttlMs - 1)
  assert.deepEqual(results, [])
  clock.advance(1)
  assert.equal(results.length, 1)
})

test('probes start promptly, then run at their interval, which is at least one second', async (context) => {
  const { TCP } = await door(context)
  const { clock, checks, results } = runner(context)
  checks.start(spec('a', 'tcp', { TCP, Interval: 1 }))
  clock.advance(100)
  await eventually('the first result is there', () => results.length === 1)
  clock.advance(999)
  await turn()
  assert.equal(checks.probes, 0)
  clock.advance(1)
  await eventually('the second result is there', () => results.length === 2)
  checks.stop('a')
  clock.advance(10_000)
  assert.equal(checks.probes, 0)
})

test('until its first success a check is probed faster than its interval, and those probes count as one failure', async (context) => {
  const target = await door(context)
  await target.close()
  const { clock, checks, results } = runner(context)
  const type = { TCP: target.TCP, Interval: 60_000 * MS, FailuresBeforeWarning: 1, FailuresBeforeCritical: 2 }
  checks.start(spec('a', 'tcp', type))
  const second = async () => {
    clock.advance(1_000)
    await eventually('no probe is under way', () => checks.probes === 0)
    await turn()
    return results.map(({ status }) => status)
  }
  for (let i = 0; i < 4; i++) assert.deepEqual(await second(), ['warning'])
  await target.reopen()
  await second()
  assert.deepEqual(await second(), ['warning', 'passing'])
})

test('checks that start together spread out over their interval', async (context) => {
  const { TCP } = await door(context)
  const { clock, checks, results } = runner(context)
  const all = 100
  for (let i = 0; i < all; i++) checks.start(spec(`c${i}`, 'tcp', { TCP, Interval: 10_000 * MS }))
  const run = async (ms: number) => {
    const before = results.length
    clock.advance(ms)
    await eventually('no probe is under way', () => checks.probes === 0)
    await turn()
    return results.length - before
  }
  assert.equal(await run(100), all)
  for (let second = 0; second < 12; second++) await run(1_000)
  const perSecond: number[] = []
  for (let second = 0; second < 10; second++) perSecond.push(await run(1_000))
  assert.equal(
    perSecond.reduce((sum, each) => sum + each, 0),
    all,
  )
  assert.ok(Math.max(...perSecond) < all / 3, perSecond.join())
})

test('the status changes after the configured number of consecutive results', async (context) => {
  const target = await door(context)
  const { clock, checks, results } = runner(context)
  const type = { TCP: target.TCP, Interval: 1_000 * MS }
  const limits = { SuccessBeforePassing: 2, FailuresBeforeWarning: 2, FailuresBeforeCritical: 3 }
  checks.start(spec('a', 'tcp', { ...type, ...limits }))
  const round = async () => {
    results.length = 0
    clock.advance(1_000)
    await eventually('no probe is under way', () => checks.probes === 0)
    await turn()
    return results[0]?.status
  }
  assert.deepEqual([await round(), await round(), await round()], [undefined, 'passing', 'passing'])
  await target.close()
  assert.deepEqual([await round(), await round(), await round()], [undefined, 'warning', 'critical'])
  await target.reopen()
  assert.deepEqual([await round(), await round()], [undefined, 'passing'])
})

test('concurrent probes are bounded; the rest wait for a slot, and removed checks never run', async (context) => {
  const { clock, checks, results } = runner(context)
  const more = 40
  for (let i = 0; i < MAX_CONCURRENT_PROBES + more; i++) {
    const type = { TCP: '127.0.0.1:1', Interval: 60_000 * MS }
    checks.start({ ...spec(`c${i}`, 'tcp', type), serviceId: `s${i}` })
  }
  clock.advance(100)
  assert.equal(checks.probes, MAX_CONCURRENT_PROBES)
  await eventually('all checks have run', () => results.length === MAX_CONCURRENT_PROBES + more)
  assert.equal(checks.probes, 0)
  results.length = 0
  clock.advance(60_000)
  checks.stopAll()
  await eventually('no probe is under way', () => checks.probes === 0)
  assert.deepEqual(results, [])
})

test("unresponsive targets do not delay another service's checks, and delayed checks are logged", async (context) => {
  const silent = net.createServer(() => {})
  await new Promise<void>((resolve) => silent.listen(0, '127.0.0.1', resolve))
  context.after(() => silent.close())
  const { port } = silent.address() as AddressInfo
  const lines: string[] = []
  const sink = new LogSink({ level: 'warn', write: (line) => lines.push(line) })
  const { clock, checks, results } = runner(context, sink.logger('checks'))
  const hanging = { HTTP: `http://127.0.0.1:${port}/`, Interval: 10_000 * MS, Timeout: 36_000_000 * MS }
  for (let i = 0; i < MAX_CONCURRENT_PROBES + 88; i++) {
    checks.start({ ...spec(`c${i}`, 'http', hanging), serviceId: `team-a-${i % 6}` })
  }
  clock.advance(100)
  assert.ok(checks.probes < MAX_CONCURRENT_PROBES)
  const { TCP } = await door(context)
  checks.start({ ...spec('shop', 'tcp', { TCP, Interval: 1_000 * MS }), serviceId: 'shop' })
  clock.advance(100)
  await eventually('the other service is probed', () => results.length === 1)
  assert.deepEqual([results[0]?.id, lines], ['shop', []])
  clock.advance(10_000)
  assert.match(lines.join('\n'), /^[^\n]*health check delayed[^\n]*service=team-a-\d[^\n]*$/)
})
