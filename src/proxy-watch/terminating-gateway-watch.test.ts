/**
 * Tests which private keys terminating, ingress and API gateways receive, and which instances they call.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ACLPolicy, ACLToken, Node, NodeService } from '#codec'
import { decodeEntryValue, normalizeAndHashEntry, SYNC_META_KEYS } from '#mesh'
import { StoredRoots } from '#state'
import { federation } from '../endpoints/testing/datacenters-fixture.ts'
import { NODE, proxyWatcherFor, watchOptions } from './testing/watcher-fixture.ts'

const TOKEN = 'dddddddd-0000-4000-8000-00000000000d'
const write = (...names: readonly string[]) => names.map((name) => `service "${name}" { policy = "write" }`).join('\n')

test('a gateway gets its own key and the keys of services that its token can write; other services are reported', async (context) => {
  const datacenters = await federation(['dc1'], { acl: { enabled: true, defaultPolicy: 'deny' } })
  const dc1 = datacenters.of('dc1')
  const { proxies, followed } = proxyWatcherFor(dc1)
  context.after(() => {
    proxies.close()
    return datacenters.close()
  })
  const may = (Rules: string) =>
    dc1.state.write((tx) => {
      tx.putAclPolicy(ACLPolicy.of({ ID: TOKEN, Name: 'gateway', Rules }))
      tx.putAclToken(ACLToken.of({ AccessorID: TOKEN, SecretID: TOKEN, Policies: [{ ID: TOKEN, Name: '' }] }))
    })
  await dc1.state.write((tx) => {
    tx.putCaRoots(StoredRoots.of({ ClusterID: 'one' }))
    tx.putNode(Node.of({ Node: NODE, Address: '10.0.0.1' }))
    for (const Kind of ['terminating-gateway', 'ingress-gateway', 'api-gateway']) {
      tx.putService(NODE, NodeService.of({ Kind, ID: Kind, Service: Kind, Port: 443 }))
    }
    const Services = [{ Name: 'db' }, { Name: 'web' }]
    tx.putConfigEntry(
      normalizeAndHashEntry(decodeEntryValue({ Kind: 'terminating-gateway', Name: 'terminating-gateway', Services })),
    )
  })
  const told = async () => {
    const { proxyConfig } = await proxies.get({ id: 'terminating-gateway' }, watchOptions(TOKEN))
    assert.ok(proxyConfig.Kind === 'terminating-gateway')
    return [proxyConfig.Services.map(({ Name }) => Name), proxyConfig.Unsupported]
  }

  await may(write('db', 'web'))
  for (const id of ['terminating-gateway', 'ingress-gateway', 'api-gateway']) {
    await assert.rejects(proxies.get({ id }, watchOptions(TOKEN)), { code: 'PERMISSION_DENIED' }, id)
  }
  assert.deepEqual([...followed], [])

  await may(write('terminating-gateway', 'db'))
  assert.deepEqual(await told(), [['db'], [`service "web": the gateway's token lacks service:write on it`]])
  assert.deepEqual([...followed], ['db'])
  await may(write('terminating-gateway', 'db', 'web'))
  assert.deepEqual(await told(), [['db', 'web'], []])
})

test('a terminating gateway does not call the synced instances that are outside the mesh', async (context) => {
  const datacenters = await federation(['dc1'])
  const dc1 = datacenters.of('dc1')
  const { proxies } = proxyWatcherFor(dc1)
  context.after(() => {
    proxies.close()
    return datacenters.close()
  })
  await dc1.state.write((tx) => {
    tx.putCaRoots(StoredRoots.of({ ClusterID: 'one' }))
    tx.putNode(Node.of({ Node: NODE, Address: '10.0.0.1' }))
    const Kind = 'terminating-gateway'
    tx.putService(NODE, NodeService.of({ Kind, ID: 'egress', Service: 'egress', Port: 443 }))
    tx.putService(NODE, NodeService.of({ ID: 'machine', Service: 'db', Address: '10.9.0.1', Port: 1 }))
    const Meta = { [SYNC_META_KEYS.outsideMesh]: 'true' }
    tx.putService(NODE, NodeService.of({ ID: 'synced', Service: 'db', Address: '10.9.0.2', Port: 1, Meta }))
    tx.putConfigEntry(normalizeAndHashEntry(decodeEntryValue({ Kind, Name: 'egress', Services: [{ Name: 'db' }] })))
  })
  const { proxyConfig } = await proxies.get({ id: 'egress' }, watchOptions(''))
  assert.deepEqual(new Set(JSON.stringify(proxyConfig).match(/10\.9\.0\.\d/g)), new Set(['10.9.0.1']))
})

test('a gateway closes what a required extension that it does not apply would guard', async (context) => {
  const datacenters = await federation(['dc1'])
  const dc1 = datacenters.of('dc1')
  const { proxies } = proxyWatcherFor(dc1)
  context.after(() => {
    proxies.close()
    return datacenters.close()
  })
  const put = (entry: object) =>
    dc1.state.write((tx) => tx.putConfigEntry(normalizeAndHashEntry(decodeEntryValue({ ...entry }))))
  const Arguments = { Config: { GrpcService: { Target: { URI: '127.0.0.1:1' } } } }
  const guard = (Name: string) =>
    put({ Kind: 'service-defaults', Name, EnvoyExtensions: [{ Name: 'builtin/ext-authz', Arguments }] })
  await dc1.state.write((tx) => {
    tx.putCaRoots(StoredRoots.of({ ClusterID: 'one' }))
    tx.putNode(Node.of({ Node: NODE, Address: '10.0.0.1' }))
    for (const Kind of ['terminating-gateway', 'ingress-gateway', 'api-gateway'])
      tx.putService(NODE, NodeService.of({ Kind, ID: Kind, Service: Kind, Port: 443 }))
  })
  const Services = [{ Name: 'db' }, { Name: 'web' }]
  await put({ Kind: 'service-intentions', Name: '*', Sources: [{ Name: '*', Action: 'allow' }] })
  await put({ Kind: 'terminating-gateway', Name: 'terminating-gateway', Services })
  await put({ Kind: 'ingress-gateway', Name: 'ingress-gateway', Listeners: [{ Port: 80, Services: [{ Name: 'db' }] }] })
  await put({ Kind: 'api-gateway', Name: 'api-gateway', Listeners: [{ Name: 'a', Port: 80, Protocol: 'http' }] })
  const served = async (id: string) => {
    const { proxyConfig: config } = await proxies.get({ id }, watchOptions(''))
    assert.ok('Unsupported' in config && config.Kind !== 'connect-proxy')
    const open =
      config.Kind === 'terminating-gateway'
        ? config.Services.filter(({ Rules, DefaultAllow }) => DefaultAllow || Rules.length > 0)
        : config.Listeners
    return [open.length, config.Unsupported.filter((each) => each.includes('required extension')).length]
  }
  assert.deepEqual(await served('terminating-gateway'), [2, 0])
  await guard('db')
  for (const id of ['terminating-gateway', 'ingress-gateway', 'api-gateway']) {
    const ofLinked = id === 'terminating-gateway' ? 1 : 0
    assert.deepEqual(await served(id), [1, ofLinked], id)
    await guard(id)
    assert.deepEqual(await served(id), [0, ofLinked + 1], id)
  }
})
