/**
 * Tests which services a large mesh still lists for its proxies.
 */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ConnectProxyConfig, Node, NodeService } from '#codec'
import { decodeEntryValue, MIGRATION_ALIAS_DESCRIPTION, type ProxyConfig, podConfigOf } from '#mesh'
import { StoredRoots } from '#state'
import { eventually } from '../../test/support/eventually.ts'
import { federation } from '../endpoints/testing/datacenters-fixture.ts'
import { isCallerRegistered, namesakesOf } from './known-callers.ts'
import { NODE, proxyWatcherFor, watchOptions } from './testing/watcher-fixture.ts'

test('namesakes are listed only while their flat name is registered', () => {
  const qualified = ['staging_web', 'shop_web', 'shop_job']
  assert.deepEqual(namesakesOf(new Set([...qualified, 'web', 'job'])), ['shop_web', 'staging_web'])
  assert.deepEqual(namesakesOf(new Set(qualified)), [])
})

test('a further namesake rebuilds only the proxies that follow a name migration', async (context) => {
  const datacenters = await federation(['dc1'])
  const { state } = datacenters.of('dc1')
  const { proxies } = proxyWatcherFor(datacenters.of('dc1'))
  const streams = new AbortController()
  const followers: Promise<void>[] = []
  context.after(async () => {
    streams.abort()
    await Promise.all(followers)
    proxies.close()
    await datacenters.close()
  })
  const register = (...names: readonly string[]) =>
    state.write((tx) => {
      for (const ID of names) tx.putService('callers', sidecar(ID))
    })
  const sidecar = (ID: string, isMigrating = false, Port = 20_000) =>
    NodeService.of({
      Kind: 'connect-proxy',
      ID,
      Service: `${ID}-proxy`,
      Port,
      Proxy: ConnectProxyConfig.of({ DestinationServiceName: ID, Config: podConfigOf({ isMigrating }) }),
    })
  const Sources = [{ Name: 'web', Action: 'allow', Description: MIGRATION_ALIAS_DESCRIPTION }]
  await state.write((tx) => {
    tx.putCaRoots(StoredRoots.of({ ClusterID: 'c' }))
    for (const name of [NODE, 'callers']) tx.putNode(Node.of({ Node: name, Address: '10.0.0.1' }))
    for (const id of ['plain', 'pod', 'machine']) tx.putService(NODE, sidecar(id, id === 'pod'))
    tx.putConfigEntry(decodeEntryValue({ Kind: 'service-intentions', Name: 'machine', Sources }))
  })
  await register('web', 'a_web', 'b_web', 'd_job', ...Array.from({ length: 16 }, (_, at) => `c_job${at}`))
  const summaryOf = (config: ProxyConfig) =>
    config.Kind === 'connect-proxy' ? `${config.Services[0].Public.Port} ${config.KnownCallers?.[0]?.Namesakes}` : ''
  const follow = (id: string) => {
    const seen = new Set<string>()
    const client = { signal: streams.signal, token: '', isEnvoy: true, hasLanes: true }
    const read = async () => {
      for await (const { proxyConfig } of proxies.follow({ id }, client, () => 300_000))
        seen.add(summaryOf(proxyConfig))
    }
    followers.push(read())
    return seen
  }
  const [plain, pod, machine] = [follow('plain'), follow('pod'), follow('machine')]
  const receive = (summary: string, ...all: readonly Set<string>[]) =>
    eventually(`the proxies have ${summary}`, async () => all.every((seen) => seen.has(summary)))
  await receive('20000 a_web,b_web', plain, pod, machine)

  await register('c_web')
  await receive('20000 a_web,b_web,c_web', pod, machine)
  const reconnected = await proxies.get({ id: 'plain' }, { ...watchOptions(), hasLanes: true })
  assert.equal(summaryOf(reconnected.proxyConfig), '20000 a_web,b_web,c_web')

  // One migration starts, and the other ends. Both steps need the current namesakes.
  await state.write((tx) => {
    for (const id of ['plain', 'pod']) tx.putService(NODE, sidecar(id, id === 'plain', 20_001))
  })
  await receive('20001 a_web,b_web,c_web', plain, pod)
  assert.deepEqual([...plain], ['20000 a_web,b_web', '20001 a_web,b_web,c_web'])

  await register('d_web')
  await receive('20001 a_web,b_web,c_web,d_web', plain)
  await receive('20000 a_web,b_web,c_web,d_web', machine)
  assert.equal([...pod].at(-1), '20001 a_web,b_web,c_web')
})

test('the earlier identity of a running pod counts as registered', async (context) => {
  const datacenters = await federation(['dc1'])
  const { state } = datacenters.of('dc1')
  const { proxies } = proxyWatcherFor(datacenters.of('dc1'))
  context.after(() => {
    proxies.close()
    return datacenters.close()
  })
  const Config = podConfigOf({ earlierIdentities: ['shop_old'] })
  const proxy = ConnectProxyConfig.of({ DestinationServiceName: 'shop_new', Config })
  await state.write((tx) => {
    tx.putCaRoots(StoredRoots.of({ ClusterID: 'c' }))
    tx.putNode(Node.of({ Node: NODE, Address: '10.0.0.1' }))
    tx.putService(NODE, NodeService.of({ Kind: 'connect-proxy', ID: 'pod', Service: 'proxy', Port: 1, Proxy: proxy }))
  })
  const { proxyConfig } = await proxies.get({ id: 'pod' }, { ...watchOptions(), hasLanes: true })
  const known = (proxyConfig.Kind === 'connect-proxy' && proxyConfig.KnownCallers) || []
  assert.deepEqual(
    ['shop_new', 'shop_old', 'shop_gone'].map((source) => isCallerRegistered(known, 'dc1', source)),
    [true, true, false],
  )
})
