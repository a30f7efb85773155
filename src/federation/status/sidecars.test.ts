/**
 * Tests that the federation status reports sidecars that stopped polling for their proxy config, on any node.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Metrics, silentLogger, systemClock } from '#base'
import { HealthCheck, Node, NodeService } from '#codec'
import { SIDECAR_RULES_CHECK_PREFIX } from '#mesh'
import { State } from '#state'
import { openMemoryStore } from '#store'
import { findStaleSidecarProblems } from './sidecars.ts'

test('findStaleSidecarProblems() lists sidecars in the warning state, omits stopping ones, and truncates long lists', async () => {
  const engine = await openMemoryStore()
  const state = await State.open({
    engine,
    clock: systemClock,
    log: silentLogger,
    metrics: new Metrics(),
    datacenter: 'dc1',
  })
  const put = (count: number, Status: string) =>
    state.write((tx) => {
      tx.putNode(Node.of({ Node: 'n1', Address: '10.0.0.1' }))
      for (let at = 0; at < count; at++) {
        const id = `${Status}-${at}`
        tx.putService('n1', NodeService.of({ ID: id, Service: id }))
        tx.putCheck(HealthCheck.of({ Node: 'n1', CheckID: SIDECAR_RULES_CHECK_PREFIX + id, Status, ServiceID: id }))
      }
    })
  await put(2, 'critical')
  assert.deepEqual(findStaleSidecarProblems(state), [])
  await put(1, 'warning')
  assert.match(findStaleSidecarProblems(state)[0]?.Message ?? '', /: "warning-0" on node "n1"$/)
  await put(8, 'warning')
  assert.match(findStaleSidecarProblems(state)[0]?.Message ?? '', /"warning-4" on node "n1" and 3 more$/)
  await state.close()
  await engine.close()
})
