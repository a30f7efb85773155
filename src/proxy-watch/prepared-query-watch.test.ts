/**
 * Tests prepared query upstreams: the query results become the sidecar's endpoints and are refreshed.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ManualClock } from '#base'
import { HealthCheck, PreparedQuery, PreparedQueryRequest, Upstream } from '#codec'
import { preparedQuery } from '#endpoints'
import { POD_UID_META_KEY } from '#mesh'
import { StoredRoots } from '#state'
import { eventually } from '../../test/support/eventually.ts'
import { federation } from '../endpoints/testing/datacenters-fixture.ts'
import { check, NODE, proxyWatcherFor, registerSidecar, watchOptions } from './testing/watcher-fixture.ts'

const WEB = 'web-sidecar-proxy'

test('a sidecar routes to the local or remote results of a prepared query, and tracks changes', async (context) => {
  const datacenters = await federation(['dc1', 'dc2'])
  const [dc1, dc2] = [datacenters.of('dc1'), datacenters.of('dc2')]
  const clock = new ManualClock()
  const { proxies } = proxyWatcherFor(dc1, clock)
  context.after(() => {
    proxies.close()
    return datacenters.close()
  })
  const roots = StoredRoots.of({ ClusterID: 'one' })
  for (const { state } of [dc1, dc2]) await state.write((tx) => tx.putCaRoots(roots))
  await registerSidecar(dc1, 'api', { port: 1 })
  await registerSidecar(dc2, 'api', { port: 2 })
  await registerSidecar(dc1, 'web')
  await dc1.state.write((tx) => {
    const proxy = tx.services.get(NODE, WEB)!
    const Upstreams = ['near', 'unknown'].map((DestinationName, index) =>
      Upstream.of({ DestinationType: 'prepared_query', DestinationName, LocalBindPort: 9_000 + index }),
    )
    tx.putService(NODE, { ...proxy, Proxy: { ...proxy.Proxy, Upstreams } })
  })
  const Query = PreparedQuery.fromJson(
    { Name: 'near', Service: { Service: 'api', Failover: { Datacenters: ['dc2'] }, IgnoreCheckIDs: ['ignored'] } },
    '',
    { unknownKeys: 'refuse' },
  )
  await dc1.endpoints.call(preparedQuery.apply, PreparedQueryRequest.of({ Datacenter: 'dc1', Op: 'create', Query }))

  /** The healthy ports and expected SPIFFE IDs of both upstreams. */
  const found = async () => {
    const { proxyConfig } = await proxies.get({ id: WEB }, watchOptions())
    assert.ok(proxyConfig.Kind === 'connect-proxy')
    return proxyConfig.Clusters.map(({ Targets: [target] }) => [
      target?.Endpoints.filter(({ Healthy }) => Healthy).map(({ Port }) => Port),
      target?.SpiffeIDs,
    ])
  }
  const isFound = (port: number, datacenter: string) =>
    eventually(`${port} is found`, async () => {
      clock.advance(1_000)
      const identity = `spiffe://one.consul/ns/default/dc/${datacenter}/svc/api`
      assert.deepEqual(await found(), [
        [[port], [identity]],
        [[], []],
      ])
    })
  await isFound(1, 'dc1')
  await check(dc1, 'api', 'critical')
  await isFound(2, 'dc2')
  const ignored = { Node: NODE, CheckID: 'ignored', ServiceID: 'api-sidecar-proxy', Status: 'critical' }
  await dc1.state.write((tx) => tx.putCheck(HealthCheck.of(ignored)))
  await check(dc1, 'api', 'passing')
  await isFound(1, 'dc1')

  await dc1.state.write((tx) => {
    tx.putService(NODE, { ...tx.services.get(NODE, 'api-sidecar-proxy')!, Meta: { [POD_UID_META_KEY]: 'uid' } })
  })
  await eventually('the SNI selects the service on a pod', async () => {
    clock.advance(1_000)
    const { proxyConfig } = await proxies.get({ id: WEB }, watchOptions())
    assert.ok(proxyConfig.Kind === 'connect-proxy')
    assert.equal(proxyConfig.Clusters[0]?.Targets[0]?.SNI, 'api.default.dc1.internal.one.consul')
  })
})
