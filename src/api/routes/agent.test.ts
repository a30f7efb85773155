/**
 * Parts of /v1/agent that the recordings lack: log streaming, metrics formats and hash-based blocking queries.
 */
import assert from 'node:assert/strict'
import { get } from 'node:http'
import { after, before, test } from 'node:test'
import { LogSink, Metrics } from '#base'
import { NodeService } from '#codec'
import type { Watch } from '#state'
import { eventually } from '../../../test/support/eventually.ts'
import type { AgentBackend } from '../agent-backend.ts'
import type { HttpServer } from '../http/server.ts'
import { emptyAgent, httpRequest, serveApi, type TwoDatacenters, twoDatacenters } from '../testing/fixture.ts'

let federation: TwoDatacenters
const servers: HttpServer[] = []

before(async () => {
  federation = await twoDatacenters()
})

after(async () => {
  for (const server of servers) await server.close()
  await federation.close()
})

async function serve(agent: Partial<AgentBackend>): Promise<number> {
  const { server, port } = await serveApi(federation.dc1.endpoints, { agent: { ...emptyAgent(), ...agent } })
  servers.push(server)
  return port
}

test('monitor streams lines of the requested level until the client disconnects', async () => {
  const sink = new LogSink({ level: 'error', write: () => {} })
  let listeners = 0
  const left = Promise.withResolvers<void>()
  const port = await serve({
    monitor: (listener) => {
      listeners++
      const stop = sink.listen(listener)
      return () => {
        stop()
        listeners--
        left.resolve()
      }
    },
  })
  const text = await new Promise<string>((resolve, reject) => {
    const out = get({ host: '127.0.0.1', port, path: '/v1/agent/monitor?loglevel=warn', agent: false }, (response) => {
      const log = sink.logger('agent')
      log.debug('hidden')
      log.warn('shown', { a: 1 })
      response.once('data', (chunk: Buffer) => {
        resolve(chunk.toString())
        out.destroy()
      })
    })
    out.once('error', reject)
  })
  assert.match(text, /\[WARN\] {2}agent: shown: a=1\n$/)
  assert.doesNotMatch(text, /hidden/)
  await left.promise
  assert.equal(listeners, 0)
  assert.equal(
    (await httpRequest(port, 'GET', '/v1/agent/monitor?loglevel=zz')).body.toString(),
    'Unknown log level: zz',
  )
})

const PLAIN = 'text/plain; version=0.0.4; charset=utf-8'

test('metrics are shown as JSON and, where a retention time is set, as Prometheus text', async () => {
  const metrics = new Metrics()
  metrics.gauge('consul.members', 3, { pool: 'lan' })
  metrics.count('consul.joins', 2)
  metrics.sample('consul.rpc', 4)
  metrics.sample('consul.rpc', 6)
  const port = await serve({ metrics, prometheusRetentionMs: 1000 })
  const json = JSON.parse((await httpRequest(port, 'GET', '/v1/agent/metrics')).body.toString())
  assert.deepEqual(json.Gauges, [{ Name: 'consul.members', Value: 3, Labels: { pool: 'lan' } }])
  assert.equal(json.Counters[0].Sum, 2)
  assert.equal(json.Samples[0].Mean, 5)
  assert.ok(Math.abs(json.Samples[0].Stddev - Math.SQRT2) < 1e-9)
  const text = (await httpRequest(port, 'GET', '/v1/agent/metrics?format=prometheus')).body.toString()
  assert.match(text, /# TYPE consul_members gauge\nconsul_members\{pool="lan"\} 3\n/)
  assert.match(text, /consul_rpc_sum 10\nconsul_rpc_count 2\n/)
  // The Accept header of Prometheus. If it were ignored, a scrape config with only the path would get JSON.
  const Accept = 'application/openmetrics-text;version=1.0.0,text/plain;version=0.0.4;q=0.5,*/*;q=0.1'
  const scraped = await httpRequest(port, 'GET', '/v1/agent/metrics', { headers: { Accept } })
  assert.deepEqual(
    [scraped.headers['content-type'], scraped.body.toString().split('\n')[0]],
    [PLAIN, text.split('\n')[0]],
  )
  // The series that a dashboard plots for a plain `consul_rpc` query.
  assert.match(
    text,
    /consul_rpc\{quantile="0.5"\} 4\nconsul_rpc\{quantile="0.9"\} 6\nconsul_rpc\{quantile="0.99"\} 6\n/,
  )
})

test('agent/service/:id blocks until the content changes or the service is removed', async () => {
  let service: NodeService | undefined = NodeService.of({ ID: 'web', Service: 'web', Port: 1 })
  const callbacks = new Set<() => void>()
  let onEntry = () => {}
  const watch: Watch = {
    fired: false,
    onFire: (callback) => {
      onEntry = callback
      return () => {}
    },
  }
  const port = await serve({
    local: {
      ...emptyAgent().local,
      service: () => service,
      configured: () => service && { service, watch },
      onServiceChange: (callback) => {
        callbacks.add(callback)
        return () => callbacks.delete(callback)
      },
    },
  })
  const change = (next: NodeService | undefined) => {
    service = next
    for (const callback of [...callbacks]) callback()
  }
  const hashOf = async () => (await httpRequest(port, 'GET', '/v1/agent/service/web')).headers['x-consul-contenthash']
  const parked = async () => {
    await eventually('the query blocks', () => callbacks.size > 0)
  }
  const first = httpRequest(port, 'GET', `/v1/agent/service/web?hash=${await hashOf()}&wait=60s`)
  await parked()
  change(NodeService.of({ ID: 'web', Service: 'web', Port: 2 }))
  assert.equal(JSON.parse((await first).body.toString()).Port, 2)
  const entry = httpRequest(port, 'GET', `/v1/agent/service/web?hash=${await hashOf()}&wait=60s`)
  await parked()
  onEntry()
  service = NodeService.of({ ID: 'web', Service: 'web', Port: 3 })
  onEntry()
  assert.equal(JSON.parse((await entry).body.toString()).Port, 3, 'a config entry changed the service')
  const second = httpRequest(port, 'GET', `/v1/agent/service/web?hash=${await hashOf()}&wait=60s`)
  await parked()
  change(undefined)
  const { status, body } = await second
  assert.equal(status, 404)
  assert.equal(body.toString(), 'unknown service ID: web')
  assert.equal(callbacks.size, 0)
})
