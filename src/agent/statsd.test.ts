/**
 * Tests the metrics that statsd and DogStatsD servers receive.
 */
import assert from 'node:assert/strict'
import { createSocket } from 'node:dgram'
import { type TestContext, test } from 'node:test'
import { ManualClock, Metrics, silentLogger } from '#base'
import { STATSD_FLUSH_INTERVAL_MS, type StatsdOptions, StatsdSender } from './statsd.ts'

/** Starts a statsd server and a sender. `interval()` returns the lines received in one flush interval. */
async function sending(t: TestContext, options: Omit<StatsdOptions, 'server'>) {
  const server = createSocket('udp4')
  await new Promise<void>((resolve) => server.bind(0, '127.0.0.1', resolve))
  const [clock, metrics] = [new ManualClock(), new Metrics()]
  const target = { host: '127.0.0.1', port: server.address().port }
  const sender = new StatsdSender({ server: target, ...options }, { clock, metrics, log: silentLogger })
  sender.start()
  t.after(() => {
    sender.stop()
    server.close()
  })
  let seen: Buffer[] = []
  server.on('message', (datagram) => seen.push(datagram))
  const interval = async (): Promise<string[]> => {
    seen = []
    // A sentinel: this metric is sent last, so its arrival means that all others have arrived.
    metrics.sample('end', 0)
    clock.advance(STATSD_FLUSH_INTERVAL_MS)
    while (!seen.at(-1)?.toString().includes('end:0|ms')) await new Promise((resolve) => setTimeout(resolve, 5))
    assert.ok(seen.every(({ length }) => length <= 1400))
    const lines = seen.flatMap((datagram) => datagram.toString().split('\n'))
    return lines.filter((line) => !line.startsWith('end:'))
  }
  return { metrics, interval }
}

test('statsd receives gauges, counter deltas and every timing, with labels in the names', async (t) => {
  const { metrics, interval } = await sending(t, { hostname: 'host-1' })
  metrics.gauge('consul.state.nodes', 3, { datacenter: 'dc1' })
  metrics.gauge('hanse.lag', -1)
  metrics.count('consul.raft.apply', 2)
  metrics.sample('consul.api.http', 1.5, { method: 'GET', path: 'v1_kv_' })
  assert.deepEqual(await interval(), [
    'consul.host-1.state.nodes.dc1:3|g',
    'consul.raft.apply:2|c',
    'consul.api.http.GET.v1_kv_:1.5|ms',
  ])
  metrics.count('consul.raft.apply', 5)
  assert.deepEqual(await interval(), ['consul.host-1.state.nodes.dc1:3|g', 'consul.raft.apply:5|c'])
})

test('DogStatsD receives labels as tags, along with the configured tags', async (t) => {
  const { metrics, interval } = await sending(t, { tags: ['env:prod'], hostname: 'host-1' })
  metrics.gauge('consul.state.nodes', 3, { datacenter: 'dc1' })
  metrics.count('consul.joins', 1, { who: 'a|b,c #d' })
  assert.deepEqual(await interval(), [
    'consul.state.nodes:3|g|#datacenter:dc1,env:prod',
    'consul.joins:1|c|#who:a_b_c__d,env:prod',
  ])
})

test('a large number of timings is sampled, and sent with its sample rate', async (t) => {
  const { metrics, interval } = await sending(t, {})
  for (let round = 0; round < 1280; round++) metrics.sample('consul.kvs.apply', 2)
  const lines = await interval()
  assert.equal(lines.length, 128)
  assert.equal(lines[0], 'consul.kvs.apply:2|ms|@0.100000')
})

test('the prefix renames a metric, and a filter blocks it', async (t) => {
  const { metrics, interval } = await sending(t, { hostname: 'h' })
  metrics.naming = { prefix: 'foo', hostname: '', filters: ['-foo.c'], allowsByDefault: true }
  metrics.gauge('consul.a', 1)
  metrics.count('consul.b', 2)
  metrics.sample('consul.c', 3)
  assert.deepEqual(await interval(), ['foo.h.a:1|g', 'foo.b:2|c'])
})
