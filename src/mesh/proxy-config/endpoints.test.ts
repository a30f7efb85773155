/**
 * Tests when terminating pods receive calls, and the health of an address that instances share.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { CheckServiceNode, HealthCheck, Node, NodeService } from '#codec'
import { TERMINATING_CHECK_NOTES } from '../pod-termination.ts'
import { instancesToEndpoints, withTerminatingFallback } from './endpoints.ts'
import type { ResolvedEndpoint } from './types.ts'

test('a terminating pod serves only if neither its target nor a failover target has a healthy endpoint', () => {
  const failing = { Address: '10.0.0.1', Port: 1, Weight: 1, Healthy: false }
  const healthy = { ...failing, Healthy: true }
  const terminating = { ...failing, Terminating: true } as const
  const healthOf = (...targets: ResolvedEndpoint[][]) =>
    withTerminatingFallback(targets.map((Endpoints) => ({ Endpoints }))).flatMap(({ Endpoints }) =>
      Endpoints.map(({ Healthy }) => Healthy),
    )
  assert.deepEqual(healthOf([terminating, healthy]), [false, true])
  assert.deepEqual(healthOf([terminating], [healthy]), [false, true])
  assert.deepEqual(healthOf([terminating, failing], [failing]), [true, false, false])
})

test('instances that share an address are one endpoint, with the health of the healthiest in any order', () => {
  const gateway = (Address: string, Status: string, Notes = '') =>
    CheckServiceNode.of({
      Node: Node.of({ Node: 'node' }),
      Service: NodeService.of({ Address: '10.0.0.1', Port: 8443, TaggedAddresses: { wan: { Address, Port: 443 } } }),
      Checks: [HealthCheck.of({ Status, Notes })],
    })
  const ready = gateway('192.0.2.1', 'passing')
  const unready = gateway('192.0.2.1', 'critical')
  const terminating = gateway('192.0.2.1', 'critical', TERMINATING_CHECK_NOTES)
  const endpointsOf = (...gateways: CheckServiceNode[]) => instancesToEndpoints(gateways, 'wan', false)
  const healthy = { Address: '192.0.2.1', Port: 443, Weight: 1, Healthy: true }
  const failing = { ...healthy, Healthy: false }
  assert.deepEqual(endpointsOf(unready, terminating, ready), [healthy])
  assert.deepEqual(endpointsOf(ready, terminating, unready), [healthy])
  assert.deepEqual(endpointsOf(unready, terminating), [{ ...failing, Terminating: true }])
  assert.deepEqual(endpointsOf(unready, gateway('192.0.2.2', 'critical'), ready), [
    healthy,
    { ...failing, Address: '192.0.2.2' },
  ])
})
