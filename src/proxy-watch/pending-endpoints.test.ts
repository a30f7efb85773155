/**
 * Tests that endpoints in an unreachable datacenter are pending, as opposed to empty.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Upstream } from '#codec'
import { StoredRoots } from '#state'
import { federation } from '../endpoints/testing/datacenters-fixture.ts'
import { NODE, proxyWatcherFor, registerSidecar, watchOptions } from './testing/watcher-fixture.ts'

const WEB = 'web-sidecar-proxy'

test('targets and queries of an unreachable datacenter are pending; those without instances are not', async (context) => {
  const datacenters = await federation(['dc1'])
  const dc1 = datacenters.of('dc1')
  const { proxies } = proxyWatcherFor(dc1)
  context.after(() => {
    proxies.close()
    return datacenters.close()
  })
  await dc1.state.write((tx) => tx.putCaRoots(StoredRoots.of({ ClusterID: 'one' })))
  await registerSidecar(dc1, 'web')
  await dc1.state.write((tx) => {
    const proxy = tx.services.get(NODE, WEB)!
    const Upstreams = ['service', 'prepared_query']
      .flatMap((DestinationType) => ['dc1', 'dc2'].map((Datacenter) => ({ DestinationType, Datacenter })))
      .map((each, index) => Upstream.of({ ...each, DestinationName: 'api', LocalBindPort: 9_000 + index }))
    tx.putService(NODE, { ...proxy, Proxy: { ...proxy.Proxy, Upstreams } })
  })
  const { proxyConfig } = await proxies.get({ id: WEB }, watchOptions())
  assert.ok(proxyConfig.Kind === 'connect-proxy')
  const targets = proxyConfig.Clusters.flatMap(({ Targets }) => Targets)
  assert.deepEqual(targets.map(({ Datacenter, Pending }) => `${Datacenter} ${Pending}`).sort(), [
    'dc1 false',
    'dc1 false',
    'dc2 true',
    'dc2 true',
  ])
  for (const { Pending, SpiffeIDs } of targets)
    if (Pending) assert.equal(SpiffeIDs.length, 1, 'an empty list would accept any identity')
})
