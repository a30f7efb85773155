/**
 * Tests that callers and remote gateways agree on a subset's SNI, whichever datacenter learns of a change first.
 */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { ManualClock } from '#base'
import { CheckServiceNode, FederationState, Node, NodeService } from '#codec'
import { decodeEntryValue, normalizeAndHashEntry } from '#mesh'
import { StoredRoots } from '#state'
import { eventually } from '../../test/support/eventually.ts'
import { federation } from '../endpoints/testing/datacenters-fixture.ts'
import { MAX_SUBSET_WAIT_MS, UNPUBLISHED_SUBSET_WAIT_MS } from './new-subsets.ts'
import { SUBSET_RETENTION_MS } from './retained-subsets.ts'
import { proxyWatcherFor, registerSidecar, watchOptions } from './testing/watcher-fixture.ts'

async function setUp(context: TestContext) {
  const datacenters = await federation(['dc1', 'dc2'])
  const dc1 = datacenters.of('dc1')
  const clock = new ManualClock()
  const { proxies } = proxyWatcherFor(dc1, clock)
  context.after(() => {
    proxies.close()
    return datacenters.close()
  })
  const write = (entry: object) =>
    dc1.state.write((tx) => tx.putConfigEntry(normalizeAndHashEntry(decodeEntryValue(entry))))
  await dc1.state.write((tx) => tx.putCaRoots(StoredRoots.of({ ClusterID: 'one' })))
  await write({ Kind: 'proxy-defaults', Name: 'global', MeshGateway: { Mode: 'remote' } })
  const useSubset = (name: string) =>
    write({
      Kind: 'service-resolver',
      Name: 'api',
      DefaultSubset: name,
      Subsets: { [name]: { Filter: `Service.Meta.version == ${name}` } },
    })
  return { dc1, clock, proxies, useSubset }
}

test('a caller uses a new subset when the destination publishes it, or after a limited wait', async (context) => {
  const { dc1, clock, proxies, useSubset } = await setUp(context)
  const MeshGateways = [
    CheckServiceNode.of({ Node: Node.of({ Address: '192.0.2.1' }), Service: NodeService.of({ Port: 443 }) }),
  ]
  const publish = (GatewayRoutes: FederationState['GatewayRoutes']) =>
    dc1.state.write((tx) =>
      tx.putFederationState(FederationState.of({ Datacenter: 'dc2', MeshGateways, GatewayRoutes })),
    )
  const usedAfter = async (ms: number) => {
    clock.advance(ms)
    const { proxyConfig } = await proxies.get({ id: 'web-sidecar-proxy' }, watchOptions())
    assert.ok(proxyConfig.Kind === 'connect-proxy')
    return proxyConfig.Clusters[0]?.Targets[0]?.SNI.split('.')[0]
  }
  await publish({ Subsets: [] })
  await registerSidecar(dc1, 'web', { upstreams: ['api.dc2'] })
  assert.equal(await usedAfter(0), 'api')
  await useSubset('v1')
  assert.equal(await usedAfter(0), 'api')
  await publish({ Subsets: ['v1.api'] })
  assert.equal(await usedAfter(0), 'v1')

  const around = async (ms: number) => [await usedAfter(0), await usedAfter(ms - 1), await usedAfter(1)]
  await useSubset('v2')
  assert.deepEqual(await around(MAX_SUBSET_WAIT_MS), ['v1', 'v1', 'v2'])
  await publish(null)
  await useSubset('v3')
  assert.deepEqual(await around(UNPUBLISHED_SUBSET_WAIT_MS), ['v2', 'v2', 'v3'])
})

test('a gateway keeps a removed subset for a while, with the instances that match its filter', async (context) => {
  const { dc1, clock, proxies, useSubset } = await setUp(context)
  const instancesOfV1 = async () => {
    const { proxyConfig } = await proxies.get({ meshGateway: 'mesh-gateway' }, watchOptions())
    assert.ok(proxyConfig.Kind === 'mesh-gateway')
    return proxyConfig.Services.find(({ SNI }) => SNI.startsWith('v1.'))?.Endpoints.length
  }
  await registerSidecar(dc1, 'api', { meta: { version: 'v1' } })
  await useSubset('v1')
  assert.equal(await instancesOfV1(), 1)
  await useSubset('v2')
  assert.equal(await instancesOfV1(), 1)
  await registerSidecar(dc1, 'api', { meta: { version: 'v2' } })
  await eventually('the instance leaves the subset', async () => (await instancesOfV1()) === 0)
  // The steps are short, because a server drops a config that nobody requests.
  for (let step = 0; step < 20; step++) {
    assert.equal(await instancesOfV1(), 0)
    clock.advance(SUBSET_RETENTION_MS / 20)
  }
  assert.equal(await instancesOfV1(), undefined)
})
