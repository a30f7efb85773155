/**
 * Tests when a sidecar reports its traffic, also to a server that does not collect it.
 */
import assert from 'node:assert/strict'
import { EventEmitter, once } from 'node:events'
import { createServer } from 'node:http'
import { json } from 'node:stream/consumers'
import { test } from 'node:test'
import { LogSink, ManualClock } from '#base'
import { HttpClient } from '#client'
import { TRAFFIC_REPORT_INTERVAL_MS } from '#traffic'
import { LOOPBACK, listening, spiffe } from './testing/sidecar-fixture.ts'
import { TrafficMeter } from './traffic-meter.ts'
import { reportSidecarTraffic, TRAFFIC_REPORT_BACKOFF_MS } from './traffic-report.ts'

test('a sidecar reports each count once, backs off quietly if reports are unwanted, and reports when it stops', async (t) => {
  const timers = new EventEmitter()
  const clock = new (class extends ManualClock {
    override after(...timer: Parameters<ManualClock['after']>) {
      timers.emit('set', timer[0])
      return super.after(...timer)
    }
  })()
  const server = createServer()
  const client = new HttpClient({ address: `${LOOPBACK}:${await listening(server)}` })
  t.after(() => client.close())
  const lines: string[] = []
  const log = new LogSink({ level: 'info', write: (line) => lines.push(line) }).logger('proxy')
  const meter = new TrafficMeter(clock)
  const stop = new AbortController()
  /** Responds to the next report. @returns the peers in it */
  const respond = async (status: number, body = '') => {
    const [request, response] = await once(server, 'request')
    assert.equal(request.url, '/v1/internal/proxy-traffic/web-proxy')
    const { Samples } = (await json(request)) as { Samples: { Peer: string }[] }
    response.writeHead(status).end(body)
    return Samples.map(({ Peer }) => Peer)
  }
  const running = reportSidecarTraffic('web-proxy', meter, { client, clock, log, signal: stop.signal })
  for (const [status, body, peers, waitMs] of [
    [200, '', [], TRAFFIC_REPORT_INTERVAL_MS],
    [500, 'failed', ['after-200'], TRAFFIC_REPORT_INTERVAL_MS],
    [404, '404 page not found', ['after-500'], TRAFFIC_REPORT_BACKOFF_MS],
    [204, '', [], TRAFFIC_REPORT_BACKOFF_MS],
    [200, '', [], 0],
  ] as const) {
    assert.deepEqual(await respond(status, body), peers)
    assert.deepEqual(await once(timers, 'set'), [waitMs || TRAFFIC_REPORT_INTERVAL_MS])
    meter.connectFailed(spiffe(`after-${status}`))
    clock.advance(waitMs)
  }
  stop.abort()
  assert.deepEqual(await respond(200), ['after-200'])
  await running
  assert.deepEqual(lines, [])
})
