/**
 * A client agent exports its metrics under the names that Consul uses with the same telemetry settings.
 */
import assert from 'node:assert/strict'
import { hostname } from 'node:os'
import { type TestContext, test } from 'node:test'
import { ServerProcess } from './server-process.ts'

async function scrape(t: TestContext, telemetry: object) {
  const agent = await ServerProcess.start({
    server: false,
    ports: { http: 0, dns: 0, serf_lan: 0 },
    telemetry: { prometheus_retention_time: '1m', metrics_prefix: 'foo', ...telemetry },
  })
  t.after(() => agent.stop())
  const read = async (query: string) => (await agent.ask('GET', `/v1/agent/metrics${query}`)).text
  return { json: await read(''), prometheus: await read('?format=prometheus') }
}

test("a metric has Consul's name, and a gauge also its name without the host", async (t) => {
  const { json, prometheus } = await scrape(t, {})
  for (const name of [`foo.${hostname()}.runtime.sys_bytes`, 'foo.runtime.sys_bytes', 'foo.serf.queue.Event'])
    assert.ok(json.includes(`"${name}"`), name)
  for (const series of [
    /^foo_\w+_memberlist_health_score 0$/m,
    /^foo_serf_queue_Event\{quantile="0.5"\} 0$/m,
    /^process_open_fds \d+$/m,
  ])
    assert.match(prometheus, series)
})

test('the prefix replaces the original, and the longest filter decides', async (t) => {
  const prefix_filter = ['-foo.runtime', '+foo.runtime.alloc', '+foo.version', '+foo.serf', '-foo.serf']
  const { json } = await scrape(t, { prefix_filter, filter_default: false, disable_hostname: true })
  assert.deepEqual(json.match(/(?<="Name": ?")[^"]+/g), ['foo.runtime.alloc_bytes', 'foo.version'])
})
