/**
 * Tests which connections are closed when a sidecar's protocol changes, and where requests go meanwhile.
 */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LOCAL_APP_CLUSTER } from '../resources/inbound/local-cluster.ts'
import { sidecarFromJson } from '../testing/sidecar-fixture.ts'
import { servicesChangedToL7, withRetainedL4Clusters } from './protocol-change.ts'

const sidecar = (Protocol: string, ...ports: readonly string[]) => {
  const Ports = ports.map((Name, index) => ({ Name, Port: 9_000 + index }))
  const Public = { Protocol, Ports, LocalApp: { Port: 8_080 }, DefaultAllow: true, Rules: [] }
  return sidecarFromJson({ Service: 'shop', Public })
}

test('connections are closed when a service changes to HTTP, but not when it loses a named port', () => {
  assert.deepEqual(
    [...servicesChangedToL7(sidecar('tcp', 'admin'), sidecar('http', 'admin'))],
    [[LOCAL_APP_CLUSTER, 'shop']],
  )
  assert.deepEqual([...servicesChangedToL7(sidecar('tcp', 'admin'), sidecar('tcp'))], [])
  assert.deepEqual([...servicesChangedToL7(sidecar('http', 'admin', 'db'), sidecar('http', 'db'))], [])
})

test("the interim cluster for requests does not collide with a named port's cluster", () => {
  const clusters = [{ name: LOCAL_APP_CLUSTER }, { name: `${LOCAL_APP_CLUSTER}_next` }]
  const resources = { secrets: [], clusters, endpoints: [], listeners: [], routes: [] }
  const earlier = { services: new Set(['shop']), clusters: [{ name: LOCAL_APP_CLUSTER }], endpoints: [] }
  const names = withRetainedL4Clusters(sidecar('http', 'next'), resources, earlier).clusters.map(({ name }) => name)
  assert.equal(new Set(names).size, 3)
})
