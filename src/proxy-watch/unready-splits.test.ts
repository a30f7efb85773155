/**
 * Tests that the weights in a proxy config follow the readiness of splits, as far as the proxy's token can see it.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '#base'
import { ACLPolicy, ACLToken } from '#codec'
import { decodeEntryValue, normalizeAndHashEntry, routeRequest } from '#mesh'
import { StoredRoots } from '#state'
import { federation } from '../endpoints/testing/datacenters-fixture.ts'
import { check, proxyWatcherFor, registerSidecar, watchOptions } from './testing/watcher-fixture.ts'

const READER = 'aaaaaaaa-0000-4000-8000-00000000000a'
const PARTIAL = 'bbbbbbbb-0000-4000-8000-00000000000b'
const READS =
  'service "web" { policy = "write" } service_prefix "" { policy = "read" } node_prefix "" { policy = "read" }'
const RULES = { [READER]: READS, [PARTIAL]: `${READS} service "canary" { policy = "deny" }` }
const ENTRIES = [
  { Kind: 'proxy-defaults', Name: 'global', Config: { protocol: 'http' } },
  { Kind: 'service-splitter', Name: 'api', Splits: [{ Weight: 50 }, { Weight: 50, Service: 'canary' }] },
]

test('a split that is missing or unready gets no request, but one that the token cannot read keeps its share', async (context) => {
  const datacenters = await federation(['dc1'], { acl: { enabled: true, defaultPolicy: 'deny' } })
  const dc1 = datacenters.of('dc1')
  const { proxies } = proxyWatcherFor(dc1)
  context.after(() => {
    proxies.close()
    return datacenters.close()
  })
  await dc1.state.write((tx) => {
    tx.putCaRoots(StoredRoots.of({ ClusterID: 'one' }))
    for (const entry of ENTRIES) tx.putConfigEntry(normalizeAndHashEntry(decodeEntryValue(entry)))
    for (const [ID, Rules] of Object.entries(RULES)) {
      tx.putAclPolicy(ACLPolicy.of({ ID, Name: ID, Rules }))
      tx.putAclToken(ACLToken.of({ AccessorID: ID, SecretID: ID, Policies: [{ ID, Name: ID }] }))
    }
  })
  await registerSidecar(dc1, 'web', { upstreams: ['api'] })
  await registerSidecar(dc1, 'api')
  const called = async (token: string) => {
    const { proxyConfig } = await proxies.get({ id: 'web-sidecar-proxy' }, watchOptions(token))
    assert.ok(proxyConfig.Kind === 'connect-proxy')
    const upstream = proxyConfig.Upstreams[0]!
    assert.equal(upstream.Splits.length, 2, 'the weights in a listener stay')
    const [request, random] = [{ method: 'GET', target: '/', headers: new Map() }, seededRandom(1)]
    const clusters = Array.from({ length: 40 }, () => routeRequest(upstream, request, random).cluster.split('.')[0])
    return [...new Set(clusters)].sort()
  }
  assert.deepEqual(await called(READER), ['api'])
  await registerSidecar(dc1, 'canary')
  assert.deepEqual(await called(READER), ['api', 'canary'])
  await check(dc1, 'canary', 'critical')
  assert.deepEqual(await called(READER), ['api'])
  assert.deepEqual(await called(PARTIAL), ['api', 'canary'])
})
