/**
 * Tests how long the cluster of a removed port is kept.
 */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type ProxyConfig, resolveEnvoyFeatures } from '#mesh'
import { EnvoyMessageCodec } from '../messages.ts'
import { renderResources } from '../pipeline.ts'
import { sidecarFromJson } from '../testing/sidecar-fixture.ts'
import { REMOVED_CLUSTER_GRACE_MS } from './retired-clusters.ts'
import { ConnectionRevoker } from './revocation.ts'

const context = {
  envoy: resolveEnvoyFeatures({ version: '', tls: '' }),
  messages: await EnvoyMessageCodec.load(),
  onProblem: () => assert.fail(),
}
const sidecar = (Service: string) => {
  const Public = { Shared: true, Protocol: 'http', LocalApp: { Address: '127.0.0.1', Port: 80 } }
  return sidecarFromJson({ Service, Public })
}

test('the cluster of a removed HTTP service is kept for a limited time', () => {
  const [blue, green] = [sidecar('blue'), sidecar('green')]
  const revocation = new ConnectionRevoker()
  const clusters = (previous?: ProxyConfig) =>
    renderResources(green, { ...context, stream: { revoker: revocation, previous } }).clusters.map(({ name }) => name)
  clusters(blue)
  assert.deepEqual(revocation.step(0, true), { changed: 'nothing', nextMs: REMOVED_CLUSTER_GRACE_MS })
  assert.deepEqual(clusters(), ['local_app_blue_80_http', 'local_app_green_80_http'])
  assert.deepEqual(revocation.step(REMOVED_CLUSTER_GRACE_MS, true), { changed: 'all', nextMs: undefined })
  assert.deepEqual(clusters(), ['local_app_green_80_http'])
})
