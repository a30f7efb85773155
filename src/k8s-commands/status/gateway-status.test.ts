/**
 * Tests checking config entries against the gateways that the chart runs.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { checkGatewayConfigEntry } from './gateway-status.ts'

test("checkGatewayConfigEntry() reports an ingress gateway's listeners that its Service does not expose", () => {
  const gateway = { kind: 'ingress-gateway', name: 'edge', ports: [8080, 8443] }
  const said = (...ports: readonly number[]) =>
    checkGatewayConfigEntry(gateway, { Listeners: ports.map((Port) => ({ Port })), Services: [] }).map(
      ({ level, text }) => [level, text],
    )
  assert.deepEqual(said(8080), [['ok', 'listening on 8080']])
  assert.deepEqual(said(8080, 9090), [
    ['problem', 'the listener on port 9090 is unreachable: the Service only exposes 8080, 8443'],
  ])
})
