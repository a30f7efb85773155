/** Tests a federation of three clusters, in which the two secondaries also reach each other. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Clusters } from './clusters.ts'
import { federated, installFederation } from './installation.ts'

test('two secondaries read each other and the primary', async (t) => {
  const clusters = new Clusters()
  t.after(() => clusters.end())
  const [, dc2, dc3] = await installFederation(clusters, t, ['dc1', 'dc2', 'dc3'])
  assert.ok(dc2 && dc3)
  await federated(clusters, [dc2, dc3], t, 'both in the federation')
  const members = /dc1 .*\n.* dc2 .*\n.* dc3 /
  await clusters.until('each sees all', dc3.consul('members -wan'), (text) => members.test(text))
})
