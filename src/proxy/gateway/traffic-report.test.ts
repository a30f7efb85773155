/**
 * Tests a mesh gateway's traffic reports: content, interval, and backoff when they are denied.
 */
import assert from 'node:assert/strict'
import { EventEmitter, once } from 'node:events'
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { text } from 'node:stream/consumers'
import { test } from 'node:test'
import { LogSink, ManualClock } from '#base'
import { HttpClient } from '#client'
import { TrafficCounters } from './traffic-counters.ts'
import { reportTraffic } from './traffic-report.ts'

/** A clock that emits an event whenever a timer is set. */
class WatchedClock extends ManualClock {
  readonly events = new EventEmitter()

  override after(...timer: Parameters<ManualClock['after']>) {
    this.events.emit('wait')
    return super.after(...timer)
  }
}

test('totals are reported every few seconds; a gateway without permission logs once and backs off', async () => {
  const server = createServer()
  server.listen(0, '127.0.0.1')
  await once(server, 'listening')
  const client = new HttpClient({ address: `127.0.0.1:${(server.address() as AddressInfo).port}` })
  const clock = new WatchedClock()
  const lines: string[] = []
  const log = new LogSink({ level: 'info', write: (line) => lines.push(line) }).logger('gateway')
  const stop = new AbortController()
  /** Advances the clock and responds to the next report. */
  const next = async (status: number, afterMs: number): Promise<string> => {
    const asked = once(server, 'request')
    if (afterMs > 0) clock.advance(afterMs)
    const [request, response] = (await asked) as [IncomingMessage, ServerResponse]
    const body = await text(request)
    const waits = once(clock.events, 'wait')
    response.writeHead(status).end()
    await waits
    return `${request.method} ${request.url} ${body}`
  }
  try {
    const first = next(200, 0)
    const options = { service: 'mesh-gateway', lan: { host: '10.0.0.1', port: 8443 }, traffic: new TrafficCounters() }
    const running = reportTraffic(options, { client, clock, log, signal: stop.signal })
    const report =
      'PUT /v1/internal/gateway-traffic {"Service":"mesh-gateway","Address":"10.0.0.1:8443","Passed":{},"Limits":[]}'
    assert.equal(await first, report)
    assert.equal(await next(403, 5_000), report)
    assert.equal(await next(403, 300_000), report)
    stop.abort()
    await running
    assert.equal(lines.length, 1)
  } finally {
    client.close()
    server.close()
  }
})
