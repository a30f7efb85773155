/**
 * Tests that the endpoints-only fast path produces the same resources as a full rebuild.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { NodeService } from '#codec'
import type { ProxyConfig } from '#mesh'
import { federation } from '../endpoints/testing/datacenters-fixture.ts'
import { check, NODE, proxyWatcherFor, registerSidecar, watchOptions } from '../proxy-watch/testing/watcher-fixture.ts'
import { tryEndpointsOnlyUpdate } from './endpoints-fast-path.ts'
import { EnvoyMessageCodec } from './messages.ts'
import { renderResources } from './pipeline.ts'

test('instance changes update only endpoints, unless an extension or a DNS cluster is involved', async (context) => {
  const datacenters = await federation(['dc1'])
  const datacenter = datacenters.of('dc1')
  const { proxies } = proxyWatcherFor(datacenter)
  context.after(() => {
    proxies.close()
    return datacenters.close()
  })
  await registerSidecar(datacenter, 'api', { port: 1 })
  await registerSidecar(datacenter, 'db', { port: 2 })
  await registerSidecar(datacenter, 'web', { upstreams: ['api', 'db'] })
  const messages = await EnvoyMessageCodec.load()
  const onProblem = () => assert.fail('unexpected problem')
  const whole = (proxyConfig: ProxyConfig) =>
    renderResources(proxyConfig, { envoy: { version: '1.40.0', tls: 'BoringSSL' }, messages, onProblem })
  const next = (hash = '') => proxies.get({ id: 'web-sidecar-proxy' }, watchOptions('', hash))

  const first = await next()
  const { endpoints, ...others } = whole(first.proxyConfig)
  const before = { proxyConfig: first.proxyConfig, endpoints }
  const [second] = await Promise.all([next(first.hash), check(datacenter, 'api', 'critical')])
  const now = tryEndpointsOnlyUpdate(second.proxyConfig, before)
  assert.notDeepEqual(now, endpoints)
  assert.deepEqual({ ...others, endpoints: now }, whole(second.proxyConfig))

  // An extension has modified the endpoints.
  const changed = { proxyConfig: first.proxyConfig, endpoints: endpoints.map((each) => ({ ...each })) }
  assert.equal(tryEndpointsOnlyUpdate(second.proxyConfig, changed), undefined)

  // A hostname requires a DNS cluster.
  const named = datacenter.state.write((tx) => {
    const api = tx.services.get(NODE, 'api-sidecar-proxy')!
    tx.putService(NODE, NodeService.of({ ...api, Address: 'api.example.com' }))
  })
  const [third] = await Promise.all([next(second.hash), named])
  const known = { proxyConfig: second.proxyConfig, endpoints: whole(second.proxyConfig).endpoints }
  assert.equal(tryEndpointsOnlyUpdate(third.proxyConfig, known), undefined)
})
