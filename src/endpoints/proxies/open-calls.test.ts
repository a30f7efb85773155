/**
 * Tests what `-wait` reports about a block and pods that have several names, and about Destinations.
 */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { AcknowledgementsRequest, IntentionBlock, Node, NodeService } from '#codec'
import {
  DESTINATION_NAMESPACE_META_KEY,
  decodeEntryValue,
  normalizeAndHashEntry,
  POD_NAMESPACE_META_KEY,
  POD_UID_META_KEY,
} from '#mesh'
import { federation } from '../testing/datacenters-fixture.ts'
import { affectedBy } from './affected-proxies.ts'
import { findOpenCalls } from './open-calls.ts'

const sidecar = (pod: string, namespace: string, name: string, proxy: Partial<NodeService['Proxy']> = {}) =>
  NodeService.of({
    Kind: 'connect-proxy',
    ID: `${pod}-${name}-sidecar-proxy`,
    Service: `${name}-sidecar-proxy`,
    Port: 20000,
    Meta: { [POD_UID_META_KEY]: pod, [POD_NAMESPACE_META_KEY]: namespace },
    Proxy: { ...NodeService.of().Proxy, DestinationServiceName: name, ...proxy },
  })

/** Registers the sidecars, and returns a function that sets a block and lists what it leaves open. */
async function blocking(context: TestContext, ...sidecars: readonly NodeService[]) {
  const datacenters = await federation(['dc1'])
  context.after(() => datacenters.close())
  const { state } = datacenters.of('dc1')
  await state.write((tx) => {
    tx.putNode(Node.of({ Node: 'node', Address: '127.0.0.1' }))
    for (const each of sidecars) tx.putService('node', each)
  })
  return async (SourceName: string, Name = '*') => {
    await state.write((tx) => tx.putIntentionBlock(IntentionBlock.of({ SourceName, DestinationName: Name })))
    const args = AcknowledgementsRequest.of({ Name, IsBlock: true, Denied: [{ Name: SourceName, Datacenter: '' }] })
    return state.read((tx) => findOpenCalls(tx, args, true)).value.map(({ text }) => text)
  }
}

test('a block of a namespace or a qualified name does not cover the pods that still have a flat name', async (context) => {
  const block = await blocking(
    context,
    sidecar('old', 'shop', 'web'),
    sidecar('new', 'shop', 'shop_web'),
    sidecar('other', 'bank', 'api'),
  )
  const open = ['pods of "shop_web" call as "web", which is not blocked']
  assert.deepEqual(await block('shop_web'), open)
  assert.deepEqual(await block('shop_*'), open)
  assert.deepEqual(await block('web'), [])
  assert.deepEqual(await block('shop_*'), [])
})

test("a block of one destination reports the plaintext ports of its pods' other services", async (context) => {
  const block = await blocking(
    context,
    sidecar('api', 'default', 'api', { Mode: 'transparent' }),
    sidecar('api', 'default', 'admin', { MutualTLSMode: 'permissive' }),
    sidecar('db', 'default', 'db'),
  )
  assert.deepEqual(await block('job', 'api'), ['"api" accepts plaintext on its ports: it is in permissive mode'])
  assert.deepEqual(await block('job', 'db'), [])
})

test('permissive mode has no effect without transparent proxy', async (context) => {
  const block = await blocking(
    context,
    sidecar('api', 'default', 'api', { MutualTLSMode: 'permissive' }),
    sidecar('db', 'default', 'db', { MutualTLSMode: 'permissive', Mode: 'transparent' }),
  )
  assert.deepEqual(await block('job'), ['"db" accepts plaintext on its ports: it is in permissive mode'])
})

test("a deny for a Destination needs the caller's sidecar, and is not confirmed while a way around it remains", async (context) => {
  const datacenters = await federation(['dc1'])
  context.after(() => datacenters.close())
  const { state } = datacenters.of('dc1')
  const web = sidecar('web', 'shop', 'web', { Mode: 'transparent' })
  const sidecars = [web, sidecar('post', 'blog', 'post', { Mode: 'transparent' }), sidecar('job', 'shop', 'job')]
  await state.write((tx) => {
    tx.putNode(Node.of({ Node: 'node', Address: '127.0.0.1' }))
    for (const each of sidecars) tx.putService('node', each)
  })
  const store = (Kind: string, Name: string, fields: object) =>
    state.write((tx) => tx.putConfigEntry(normalizeAndHashEntry(decodeEntryValue({ Kind, Name, ...fields }))))
  const denyOf = (Name: string) =>
    AcknowledgementsRequest.of({ Kind: 'service-intentions', Name: 'pay', Denied: [{ Name, Datacenter: '' }] })
  const open = (source: string) =>
    state.read((tx) => findOpenCalls(tx, denyOf(source), false).map(({ text }) => text)).value.join()
  const awaited = (args: AcknowledgementsRequest) =>
    state.read((tx) => sidecars.filter((service) => affectedBy(tx, args)({ service, server: undefined }))).value

  const Destination = { Addresses: ['pay.test'], Port: 443 }
  await store('service-defaults', 'pay', { Destination, Meta: { [DESTINATION_NAMESPACE_META_KEY]: 'shop' } })
  assert.match(open('web'), /^"web" connects directly .*: no terminating gateway links/)
  await store('terminating-gateway', 'out', { Services: [{ Name: 'pay' }] })
  assert.match(open('web'), /^"web" connects directly .*: it has no intention/)
  await store('service-intentions', 'pay', { Sources: [{ Name: '*', Action: 'deny' }] })
  assert.equal(open('web'), '')
  assert.match(open('post'), /applies only in namespace "shop"/)
  assert.match(open('job'), /not in transparent proxy mode/)
  assert.deepEqual(awaited(denyOf('web')), [web])
  assert.deepEqual(awaited({ ...denyOf(''), Denied: null, Sources: ['*'] }), [web])
  assert.deepEqual(awaited(denyOf('post')), [])
  await store('service-defaults', 'copy', { Destination })
  await store('service-intentions', 'copy', { Sources: [{ Name: 'web', Action: 'allow' }] })
  assert.match(open('web'), /may call another Destination/)
})
