/**
 * Replicated config entries can make the discovery chain of an upstream invalid.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { decodeEntryValue, normalizeAndHashEntry } from '#mesh'
import { StoredRoots } from '#state'
import { federation } from '../endpoints/testing/datacenters-fixture.ts'
import { proxyWatcherFor, registerSidecar, watchOptions } from './testing/watcher-fixture.ts'

const WEB = 'web-sidecar-proxy'
const DENY = { Kind: 'service-intentions', Name: 'web', Sources: [{ Name: 'guest', Action: 'deny' }] }
const redirect = (Name: string, Service: string) => ({ Kind: 'service-resolver', Name, Redirect: { Service } })

test('an upstream whose chain becomes invalid keeps its last valid chain, and intention updates still arrive', async (context) => {
  const datacenters = await federation(['dc1'])
  const dc1 = datacenters.of('dc1')
  const { proxies } = proxyWatcherFor(dc1)
  context.after(() => {
    proxies.close()
    return datacenters.close()
  })
  await registerSidecar(dc1, 'web', { upstreams: ['api'] })
  await dc1.state.write((tx) => tx.putCaRoots(StoredRoots.of({ ClusterID: 'one' })))
  const told = async (...entries: readonly Record<string, unknown>[]) => {
    await dc1.state.write((tx) => {
      for (const entry of entries) tx.putConfigEntry(normalizeAndHashEntry(decodeEntryValue(entry)))
    })
    const { proxyConfig } = await proxies.get({ id: WEB }, watchOptions())
    assert.ok(proxyConfig.Kind === 'connect-proxy')
    return [
      proxyConfig.Clusters.map(({ Name }) => Name.split('.')[0]),
      proxyConfig.Services[0].Public.Rules.map(({ Action }) => Action),
    ]
  }
  assert.deepEqual(await told(redirect('api', 'next')), [['next'], []])
  assert.deepEqual(await told(redirect('next', 'api'), DENY), [['next'], ['deny']])
  assert.deepEqual(await told(redirect('next', 'last')), [['last'], ['deny']])
})

test('an upstream whose chain is invalid from the start has no endpoints, and intentions still arrive', async (context) => {
  const datacenters = await federation(['dc1'])
  const dc1 = datacenters.of('dc1')
  const { proxies } = proxyWatcherFor(dc1)
  context.after(() => {
    proxies.close()
    return datacenters.close()
  })
  await registerSidecar(dc1, 'web', { upstreams: ['api'] })
  for (const name of ['api', 'last']) await registerSidecar(dc1, name)
  await dc1.state.write((tx) => tx.putCaRoots(StoredRoots.of({ ClusterID: 'one' })))
  const told = async (...entries: readonly Record<string, unknown>[]) => {
    await dc1.state.write((tx) => {
      for (const entry of entries) tx.putConfigEntry(normalizeAndHashEntry(decodeEntryValue(entry)))
    })
    const { proxyConfig } = await proxies.get({ id: WEB }, watchOptions())
    assert.ok(proxyConfig.Kind === 'connect-proxy')
    const { Clusters, Services, Unsupported } = proxyConfig
    const clusters = Clusters.map(({ Name, Targets }) => `${Name.split('.')[0]} ${Targets[0]?.Endpoints.length}`)
    return [...clusters, ...Services[0].Public.Rules.map(({ Action }) => Action), ...Unsupported]
  }
  assert.deepEqual(await told(redirect('api', 'next'), redirect('next', 'api'), DENY), [
    'invalid~api 0',
    'deny',
    'upstream "api": its discovery chain is invalid',
  ])
  assert.deepEqual(await told(redirect('next', 'last')), ['last 1', 'deny'])
})
