/**
 * Tests that a ClusterLoadAssignment assembled from cached fragments equals a fully encoded one.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '#base'
import type { ResolvedEndpoint } from '#mesh'
import { EnvoyMessageCodec } from '../messages.ts'
import { edsResourcesOf } from '../resources/outbound/discovery.ts'
import { LoadAssignmentEncoder } from './load-assignment.ts'

test('changing endpoints encode to the same bytes with and without the cache', async () => {
  const messages = await EnvoyMessageCodec.load()
  const writer = new LoadAssignmentEncoder(messages)
  const random = seededRandom(1)
  const endpoint = (): ResolvedEndpoint => ({
    Address: random.int(2) === 0 ? `10.0.0.${random.int(255)}` : `fd00::${random.int(9_999)}`,
    ...{ Port: 1 + random.int(65_535), Healthy: random.int(4) > 0, Weight: 1 + random.int(300) },
  })
  let endpoints: readonly ResolvedEndpoint[] = []
  for (let change = 0; change < 200; change++) {
    const removed = random.int(change % 20 === 19 ? 300 : 3)
    const added = Array.from({ length: random.int(change % 20 === 0 ? 500 : 3) }, endpoint)
    endpoints = endpoints.toSpliced(random.int(endpoints.length + 1), removed, ...added)
    const [assignment] = edsResourcesOf('api', endpoints)
    const uncached = structuredClone(assignment!)
    assert.deepEqual(
      Buffer.concat(writer.parts(assignment!)),
      Buffer.from(messages.bytes('envoy.config.endpoint.v3.ClusterLoadAssignment', uncached)),
    )
  }
})
