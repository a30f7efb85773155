/**
 * Tests gateway traffic reports: rates, restarts, expiry and unknown datacenters.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ManualClock, Metrics } from '#base'
import { GatewayTrafficRequest } from '#codec'
import {
  createGatewayTrafficOperation,
  GATEWAY_TRAFFIC_REPORT_TTL_MS,
  GatewayTrafficCollector,
} from './gateway-traffic.ts'

const clock = new ManualClock()
const metrics = new Metrics()
const traffic = new GatewayTrafficCollector({ clock, metrics, datacenters: () => ['dc2', 'constructor'] })

function report(Address: string, [Connections, BytesSent, BytesReceived]: readonly [number, number, number]): void {
  const dc2 = { Connections, BytesSent, BytesReceived }
  traffic.report(GatewayTrafficRequest.of({ Service: 'mesh-gateway', Address, Passed: { dc2, nobody: dc2 } }))
}

test('rates cover the time since the last report, sum all gateways, and ignore unknown datacenters', async () => {
  report('10.0.0.1:8443', [2, 1_000_000, 5_000_000])
  const Unknown = ['SentPerSecond', 'ReceivedPerSecond']
  const none = { Unknown, Connections: 0, SentPerSecond: 0, ReceivedPerSecond: 0 }
  assert.deepEqual(traffic.status, { dc2: { ...none, Connections: 2 }, constructor: none })
  await clock.advance(5_000)
  report('10.0.0.1:8443', [3, 1_010_000, 5_000_500])
  report('10.0.0.2:8443', [1, 70, 70])
  assert.deepEqual(traffic.status.dc2, { Connections: 4, SentPerSecond: 2_000, ReceivedPerSecond: 100, Unknown })
  assert.equal(metrics.counters.get('hanse.federation.bytes_sent;datacenter=dc2')?.sum, 10_000)

  // A restarted gateway counts from 0.
  await clock.advance(5_000)
  report('10.0.0.1:8443', [1, 5_000, 0])
  assert.equal(traffic.status.dc2?.SentPerSecond, 1_000)
  await clock.advance(GATEWAY_TRAFFIC_REPORT_TTL_MS - 1_000)
  assert.equal(traffic.status.dc2?.Connections, 1, "the other gateway's report has expired")
  await clock.advance(2_000)
  assert.deepEqual(traffic.status, {})
  traffic.measure()
  assert.equal(metrics.gauges.get('hanse.federation.connections;datacenter=dc2'), undefined)
})

test('the bytes of a delta report are all new', async () => {
  const Passed = { dc2: { Connections: 1, BytesSent: 5_000, BytesReceived: 500 } }
  const delta = GatewayTrafficRequest.of({ Service: 'mesh-gateway', Address: '10.0.0.3:8443', Passed, IsDelta: true })
  traffic.report(delta)
  await clock.advance(5_000)
  traffic.report(delta)
  assert.deepEqual(traffic.status.dc2, { Connections: 1, SentPerSecond: 1_000, ReceivedPerSecond: 100, Unknown: [] })
})

test("a tunnel agent's report leaves the figures of its Envoy alone", async () => {
  const received: GatewayTrafficRequest[] = []
  const { run } = createGatewayTrafficOperation(traffic, { report: (each) => received.push(each) })
  report('10.0.0.4:8443', [7, 0, 0])
  const before = traffic.status
  const request = GatewayTrafficRequest.of({
    Service: 'mesh-gateway',
    Address: '10.0.0.4:8443',
    Tunnels: { Peers: [], Error: '' },
  })
  await run({ ports: {} } as Parameters<typeof run>[0], request)
  assert.deepEqual([traffic.status, received], [before, [request]])
})
