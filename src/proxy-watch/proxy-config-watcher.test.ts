/**
 * Tests ACL checks on proxy configs, which contain private keys. Access is checked against the registration that the
 * config was built from.
 */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { ManualClock } from '#base'
import { ACLPolicy, ACLToken, DiscoveryChainRequest, Node } from '#codec'
import { discoveryChain } from '#endpoints'
import { decodeEntryValue } from '#mesh'
import { StoredRoots } from '#state'
import { eventually } from '../../test/support/eventually.ts'
import { type Datacenter, federation } from '../endpoints/testing/datacenters-fixture.ts'
import { KEY, NODE, proxyWatcherFor, registerSidecar, watchOptions } from './testing/watcher-fixture.ts'

const PROXY = 'payroll-sidecar-proxy'
const PROXY_NAME = { id: PROXY }
const EVIL = 'eeeeeeee-0000-4000-8000-00000000000e'
const OWNER = 'aaaaaaaa-0000-4000-8000-00000000000a'
const GATEWAY = 'bbbbbbbb-0000-4000-8000-00000000000b'
const RULES = {
  [EVIL]:
    'service_prefix "" { policy = "read" } node_prefix "" { policy = "read" } service "evil" { policy = "write" }',
  [OWNER]: 'service "payroll" { policy = "write" }',
  [GATEWAY]:
    'service_prefix "mesh-" { policy = "read" } service_prefix "payroll" { policy = "read" } node_prefix "" { policy = "read" }',
}

async function guarded(context: TestContext) {
  const datacenters = await federation(['dc1'], { acl: { enabled: true, defaultPolicy: 'deny' } })
  const datacenter = datacenters.of('dc1')
  await datacenter.state.write((tx) => {
    for (const [ID, Rules] of Object.entries(RULES)) {
      tx.putAclPolicy(ACLPolicy.of({ ID, Name: ID, Rules }))
      tx.putAclToken(ACLToken.of({ AccessorID: ID, SecretID: ID, Policies: [{ ID, Name: ID }] }))
    }
  })
  await registerSidecar(datacenter, 'payroll')
  const proxyConfigs = proxyWatcherFor(datacenter)
  context.after(() => {
    proxyConfigs.proxies.close()
    return datacenters.close()
  })
  return { ...datacenter, ...proxyConfigs }
}

/** Changes the destination service of payroll's proxy. */
const standsFor = (datacenter: Datacenter, service: string) =>
  datacenter.state.write((tx) => {
    const proxy = tx.services.get(NODE, PROXY)!
    tx.putService(NODE, { ...proxy, Proxy: { ...proxy.Proxy, DestinationServiceName: service } })
  })

const DENIED = { code: 'PERMISSION_DENIED', message: /'service:write' on "payroll"/ }

test("reading a proxy config requires service:write on the proxy's destination service", async (context) => {
  const { proxies } = await guarded(context)
  for (const token of ['', EVIL]) await assert.rejects(proxies.get(PROXY_NAME, watchOptions(token)), DENIED)
  const unknown = 'ffffffff-0000-4000-8000-00000000000f'
  await assert.rejects(proxies.get(PROXY_NAME, watchOptions(unknown)), { code: 'ACL_NOT_FOUND' })
  await assert.rejects(proxies.get({ id: 'unknown' }, watchOptions(OWNER)), { code: 'UNKNOWN_PROXY' })
  await assert.rejects(proxies.get({ id: PROXY, node: 'other' }, watchOptions(OWNER)), { code: 'UNKNOWN_PROXY' })
  const { json, proxyConfig } = await proxies.get(PROXY_NAME, watchOptions(OWNER))
  assert.match(JSON.stringify(json), new RegExp(KEY))
  assert.equal(proxyConfig.Service, 'payroll')
})

test('a proxy on any catalog node has a config, but presence is tracked only for the local node', async (context) => {
  const datacenter = await guarded(context)
  await datacenter.state.write((tx) => {
    tx.putNode(Node.of({ Node: 'pod-1', Address: '10.0.0.2' }))
    tx.putService('pod-1', tx.services.get(NODE, PROXY)!)
  })
  const { proxyConfig } = await datacenter.proxies.get({ id: PROXY, node: 'pod-1' }, watchOptions(OWNER))
  assert.ok(proxyConfig.Kind === 'connect-proxy' && proxyConfig.Node === 'pod-1')
  assert.deepEqual(datacenter.presence, [])
})

test('only authorized requests mark a sidecar as present or stopping', async (context) => {
  const { proxies, presence } = await guarded(context)
  await assert.rejects(proxies.get(PROXY_NAME, watchOptions(EVIL)), DENIED)
  await assert.rejects(proxies.markStopping({ id: PROXY }, EVIL), DENIED)
  assert.deepEqual(presence, [])
  await proxies.get(PROXY_NAME, watchOptions(OWNER))
  await proxies.markStopping({ id: PROXY }, OWNER)
  assert.deepEqual(presence, [`${PROXY} asks`, `${PROXY} stops`])
})

test("a blocking query is denied once the proxy's destination service changes", async (context) => {
  const datacenter = await guarded(context)
  await standsFor(datacenter, 'evil')
  const { hash } = await datacenter.proxies.get(PROXY_NAME, watchOptions(EVIL))
  const waiting = datacenter.proxies.get(PROXY_NAME, watchOptions(EVIL, hash))
  await Promise.all([assert.rejects(waiting, DENIED), standsFor(datacenter, 'payroll')])
})

test('a blocking query is denied once its token is deleted', async (context) => {
  const { proxies, state } = await guarded(context)
  const { hash } = await proxies.get(PROXY_NAME, watchOptions(OWNER))
  const waiting = proxies.get(PROXY_NAME, watchOptions(OWNER, hash))
  const deleted = state.write((tx) => tx.deleteAclToken(OWNER))
  await Promise.all([assert.rejects(waiting, { code: 'ACL_NOT_FOUND' }), deleted])
})

test('logins and logouts neither wake nor resolve another token', async (context) => {
  const { endpoints, state } = await guarded(context)
  const permissions = await endpoints.permissionsOf(OWNER)
  const onChange = context.mock.fn()
  context.after(endpoints.onPermissionsChange(OWNER, onChange))
  const ID = 'dddddddd-0000-4000-8000-00000000000d'
  await state.write((tx) => tx.putAclToken(ACLToken.of({ AccessorID: ID, SecretID: ID })))
  await state.write((tx) => tx.deleteAclToken(EVIL))
  assert.equal(await endpoints.permissionsOf(OWNER), permissions)
  assert.equal(onChange.mock.callCount(), 0)
})

test('a mesh gateway needs no write permission, and sees only the services that its token can read', async (context) => {
  const datacenter = await guarded(context)
  await datacenter.state.write((tx) => tx.putCaRoots(StoredRoots.of({ ClusterID: 'one' })))
  await registerSidecar(datacenter, 'secret')
  const name = { meshGateway: 'mesh-gateway' }
  await assert.rejects(datacenter.proxies.get(name, watchOptions(OWNER)), {
    message: /'service:read' on "mesh-gateway"/,
  })
  const { proxyConfig } = await datacenter.proxies.get(name, watchOptions(GATEWAY))
  assert.ok(proxyConfig.Kind === 'mesh-gateway')
  assert.deepEqual(
    proxyConfig.Services.map(({ SNI }) => SNI),
    ['payroll.default.dc1.internal.one.consul'],
  )
})

test("a sidecar's remote instances follow what its token may read there, although they have not changed", async (context) => {
  const clock = new ManualClock()
  const datacenters = await federation(['dc1', 'dc2'], { clock, acl: { enabled: true, defaultPolicy: 'deny' } })
  const [dc1, dc2] = [datacenters.of('dc1'), datacenters.of('dc2')]
  const { proxies } = proxyWatcherFor(dc1, clock)
  context.after(() => {
    proxies.close()
    return datacenters.close()
  })
  const grant = ({ state }: Datacenter, reads: boolean) =>
    state.write((tx) => {
      tx.putAclPolicy(ACLPolicy.of({ ID: OWNER, Name: 'owner', Rules: `${RULES[OWNER]} ${reads ? RULES[EVIL] : ''}` }))
      tx.putAclToken(ACLToken.of({ AccessorID: OWNER, SecretID: OWNER, Policies: [{ ID: OWNER, Name: '' }] }))
    })
  await Promise.all([grant(dc1, true), grant(dc2, false)])
  await registerSidecar(dc1, 'payroll', { upstreams: ['db.dc2'] })
  await registerSidecar(dc2, 'db')
  const countInstances = async () => {
    const { proxyConfig } = await proxies.get(PROXY_NAME, watchOptions(OWNER))
    assert.ok(proxyConfig.Kind === 'connect-proxy')
    return proxyConfig.Clusters.flatMap(({ Targets }) => Targets).flatMap(({ Endpoints }) => Endpoints).length
  }
  assert.equal(await countInstances(), 0)
  const startMs = clock.nowMs()
  for (const reads of [true, false]) {
    await grant(dc2, reads)
    await eventually('the config follows the permissions', async () => {
      clock.advance(500)
      assert.equal(await countInstances(), Number(reads))
    })
  }
  assert.ok(clock.nowMs() - startMs < 30_000, 'a slow replication must not cost a whole blocking query')
})

test('the config of a sidecar with a local token lists the remote upstreams that the token cannot read', async (context) => {
  const datacenters = await federation(['dc1', 'dc2'], { acl: { enabled: true, defaultPolicy: 'deny' } })
  const dc1 = datacenters.of('dc1')
  const { proxies } = proxyWatcherFor(dc1)
  context.after(() => {
    proxies.close()
    return datacenters.close()
  })
  const LOCAL = 'cccccccc-0000-4000-8000-00000000000c'
  await dc1.state.write((tx) => {
    tx.putAclPolicy(ACLPolicy.of({ ID: OWNER, Name: 'owner', Rules: RULES[OWNER] }))
    const Policies = [{ ID: OWNER, Name: '' }]
    tx.putAclToken(ACLToken.of({ AccessorID: LOCAL, SecretID: LOCAL, Policies, Local: true }))
    tx.putAclToken(ACLToken.of({ AccessorID: OWNER, SecretID: OWNER, Policies }))
  })
  await registerSidecar(dc1, 'payroll', { upstreams: ['db.dc2', 'api'] })
  const unsupported = async (token: string) => {
    const { proxyConfig } = await proxies.get(PROXY_NAME, watchOptions(token))
    return proxyConfig.Kind === 'connect-proxy' ? proxyConfig.Unsupported : undefined
  }
  assert.deepEqual(await unsupported(LOCAL), [
    'upstream "db" in "dc2" without a mesh gateway (set meshGateway.mode to "local" to use one): this token is local to "dc1": "dc2" does not know it and treats the request as anonymous',
  ])
  assert.deepEqual(await unsupported(OWNER), [])
})

test('an unset mesh gateway mode means local only in a federation through gateways, and only between datacenters', async (context) => {
  const open = async (federatesThroughGateways: boolean) => {
    const datacenters = await federation(['dc1', 'dc2'], { federatesThroughGateways })
    const dc1 = datacenters.of('dc1')
    const Failover = { '*': { Targets: [{ Datacenter: 'dc2' }, { Peer: 'east' }] } }
    await dc1.state.write((tx) =>
      tx.putConfigEntry(decodeEntryValue({ Kind: 'service-resolver', Name: 'api', Failover })),
    )
    await registerSidecar(dc1, 'payroll', { upstreams: ['db.dc2', 'api'] })
    context.after(() => datacenters.close())
    return async (Mode: string) => {
      await dc1.state.write((tx) =>
        tx.putConfigEntry(decodeEntryValue({ Kind: 'proxy-defaults', Name: 'global', MeshGateway: { Mode } })),
      )
      const { proxies } = proxyWatcherFor(dc1)
      const { proxyConfig } = await proxies.get(PROXY_NAME, watchOptions('')).finally(() => proxies.close())
      assert.ok(proxyConfig.Kind === 'connect-proxy')
      const targets = proxyConfig.Clusters.flatMap(({ Targets }) => Targets)
      const { Chain } = await dc1.endpoints.call(discoveryChain.get, DiscoveryChainRequest.of({ Name: 'api' }))
      return {
        names: targets.map(({ Name }) => Name),
        routes: targets.map(({ Datacenter, Gateway }) => `${Datacenter || 'peer'} ${Gateway}`).sort(),
        chain: Object.values(Chain?.Targets ?? {})
          .map((target) => `${target?.Datacenter || 'peer'} ${target?.MeshGateway.Mode || 'unset'}`)
          .sort(),
      }
    }
  }
  const routes = (mode: string) => ['dc1 none', `dc2 ${mode}`, `dc2 ${mode}`, 'peer remote']
  const throughGateways = await open(true)
  const unset = await throughGateways('')
  assert.deepEqual(unset.routes, routes('local'))
  assert.deepEqual(unset.chain, ['dc1 unset', 'dc2 local', 'peer unset'])
  assert.deepEqual(unset.names, (await throughGateways('local')).names)
  for (const mode of ['none', 'remote']) assert.deepEqual((await throughGateways(mode)).routes, routes(mode))

  const direct = await (await open(false))('')
  assert.deepEqual(direct.routes, routes('none'))
  assert.deepEqual(direct.chain, ['dc1 unset', 'dc2 unset', 'peer unset'])
})
