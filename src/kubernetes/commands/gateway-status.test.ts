/**
 * What config entries mean for the gateways that the chart runs.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { checkGatewayEntry } from './gateway-status.ts'

test('checkGatewayEntry() names the listeners of an ingress gateway that its Service does not lead to', () => {
  const gateway = { kind: 'ingress-gateway', name: 'edge', ports: [8080, 8443] }
  const said = (...ports: readonly number[]) =>
    checkGatewayEntry(gateway, { Listeners: ports.map((Port) => ({ Port })), Services: [] }).map(({ level, text }) => [
      level,
      text,
    ])
  assert.deepEqual(said(8080), [['ok', 'takes calls at 8080']])
  assert.deepEqual(said(8080, 9090), [
    ['problem', 'nobody reaches its listener at port 9090: its Service has 8080, 8443'],
  ])
})
