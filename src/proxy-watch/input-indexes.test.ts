/**
 * Tests that the indexes of a proxy's inputs follow the changes that concern it, whenever the watch began.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LocalEntry } from '#codec'
import { decodeEntryValue } from '#mesh'
import { assignVirtualIps, federation } from '../endpoints/testing/datacenters-fixture.ts'
import { check, NODE, proxyWatcherFor, registerSidecar } from './testing/watcher-fixture.ts'

const allow = (Name: string, source: string) =>
  decodeEntryValue({ Kind: 'service-intentions', Name, Sources: [{ Name: source, Action: 'allow' }] })

test("a change raises the indexes of the proxies that it concerns, and no other's", async (context) => {
  const datacenters = await federation(['dc1'])
  context.after(() => datacenters.close())
  const dc1 = datacenters.of('dc1')
  const { state } = dc1
  const services = ['api', 'web', 'job']
  for (const service of services) await registerSidecar(dc1, service, { upstreams: service === 'job' ? ['web'] : [] })
  await assignVirtualIps(state)
  const watchAll = () => {
    const { proxies } = proxyWatcherFor(dc1)
    context.after(() => proxies.close())
    return Promise.all(services.map((service) => proxies.watchWaiting({ id: `${service}-sidecar-proxy` }, '')))
  }
  const running = await watchAll()
  const notified = new Set<string>()
  for (const [at, service] of services.entries()) running[at]?.onChange(() => notified.add(service))
  const readAll = () => running.map((watch) => [watch?.intentions.value, watch?.inbound.value, watch?.upstreams.value])
  const assertRaises = async (change: Promise<unknown>, expected: string) => {
    readAll()
    notified.clear()
    await change
    for (const service of expected.match(/\w+/g) ?? []) assert.ok(notified.has(service), `${service} is notified`)
    for (const watches of [running, await watchAll()]) {
      const raised = (['intentions', 'inbound', 'upstreams'] as const).map((input) =>
        services.filter((_, at) => watches[at]?.[input].value === state.index),
      )
      assert.equal(raised.join(' | '), expected)
    }
  }
  const write = (work: Parameters<typeof state.write>[0], expected: string) => assertRaises(state.write(work), expected)
  await assertRaises(check(dc1, 'web', 'critical'), ' |  | job')
  await write((tx) => tx.putConfigEntry(allow('api', 'web')), 'api | api | ')
  // Only a transparent proxy has the services that it may call as upstreams.
  await state.write((tx) =>
    tx.putConfigEntry(decodeEntryValue({ Kind: 'proxy-defaults', Name: 'global', Mode: 'transparent' })),
  )
  await assertRaises(check(dc1, 'api', 'critical'), ' |  | web')
  await write((tx) => tx.deleteConfigEntry('service-intentions', 'api'), ' | api | ')
  await write((tx) => tx.putLocalEntry(LocalEntry.of({ Entry: allow('job', 'api') })), 'job | job | api')
  await write((tx) => tx.putConfigEntry(allow('*', 'other')), 'api,web,job | api,web,job | api')
})

test('a waiting proxy with an earlier config trusts no known root, and its stream takes over that record', async (context) => {
  const datacenters = await federation(['dc1'])
  context.after(() => datacenters.close())
  await registerSidecar(datacenters.of('dc1'), 'web')
  const { proxies } = proxyWatcherFor(datacenters.of('dc1'))
  context.after(() => proxies.close())
  const roots = () => proxies.trust.proxies(false).map(({ trust }) => trust.roots)
  const id = 'web-sidecar-proxy'
  await proxies.watchWaiting({ id }, '')
  assert.deepEqual([roots(), proxies.disconnections.list()], [[], []])
  const waiting = await proxies.watchWaiting({ id }, '', true)
  assert.deepEqual(roots(), [[]])
  const [disconnection] = proxies.disconnections.list()
  assert.equal(disconnection?.WasConfigured, true, 'it must not count as a proxy that has not started')
  waiting?.end()
  proxies.trust.open(id, NODE).resumed()
  assert.deepEqual(roots(), [[]])
})
