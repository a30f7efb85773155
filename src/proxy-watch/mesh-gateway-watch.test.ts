/**
 * Tests the proxy config of a mesh gateway, before and after the gateway is registered.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { AccessLogs, CheckServiceNode, FederationState, Node, NodeService, ServiceResolver } from '#codec'
import { decodeEntryValue, type MeshGatewayProxyConfig, normalizeAndHashEntry } from '#mesh'
import { StoredRoots } from '#state'
import { type Datacenter, federation } from '../endpoints/testing/datacenters-fixture.ts'
import { check, NODE, proxyWatcherFor, registerSidecar, watchOptions } from './testing/watcher-fixture.ts'

const GATEWAY = NodeService.of({ Kind: 'mesh-gateway', ID: 'gw-1', Service: 'mesh-gateway', Port: 443 })

/** Stores a federation state with two gateways, only one of which carries server traffic (WAN federation). */
async function knowsGateways({ state }: Datacenter, datacenter: string): Promise<void> {
  const gateway = (Address: string, Meta = {}) =>
    CheckServiceNode.of({ Node: Node.of({ Address }), Service: NodeService.of({ ...GATEWAY, Meta }) })
  const MeshGateways = [gateway('198.51.100.1'), gateway('198.51.100.2', { 'consul-wan-federation': '1' })]
  await state.write((tx) => tx.putFederationState(FederationState.of({ Datacenter: datacenter, MeshGateways })))
}

test('a mesh gateway config has servers, services, their subsets, and the gateways of other datacenters', async (context) => {
  const datacenters = await federation(['dc1', 'dc2'])
  const dc1 = datacenters.of('dc1')
  const { proxies } = proxyWatcherFor(dc1)
  context.after(() => {
    proxies.close()
    return datacenters.close()
  })
  const gateway = async (name: Parameters<typeof proxies.get>[0], hash = '') => {
    const answer = await proxies.get(name, watchOptions('', hash))
    assert.ok(answer.proxyConfig.Kind === 'mesh-gateway')
    const told: MeshGatewayProxyConfig = answer.proxyConfig
    return { hash: answer.hash, told }
  }
  const services = ({ Services }: MeshGatewayProxyConfig) =>
    Services.map(({ SNI, Endpoints }) => `${SNI} ${Endpoints.map(({ Port, Healthy }) => `${Port} ${Healthy}`)}`)

  await registerSidecar(dc1, 'web', { port: 1, meta: { version: '1' } })
  await knowsGateways(dc1, 'dc1')
  await knowsGateways(dc1, 'dc2')
  await dc1.state.write((tx) => {
    tx.putService(NODE, NodeService.of({ ID: 'consul', Service: 'consul', Port: 8300 }))
    tx.putService(NODE, GATEWAY)
    const Subsets = {
      v1: { Filter: 'Service.Meta.version == 1', OnlyPassing: false },
      v2: { Filter: 'Service.Meta.version == 2', OnlyPassing: false },
    }
    tx.putConfigEntry(ServiceResolver.of({ Name: 'web', Subsets }))
  })
  const unregistered = { meshGateway: 'mesh-gateway' }
  // Servers must reach each other before the CA is initialized.
  const first = await gateway(unregistered)
  const endpoint = (Address: string) => ({ Address, Port: 443, Healthy: true, Weight: 1 })
  assert.deepEqual(first.told, {
    ...{ Kind: 'mesh-gateway', ProxyID: '', Service: 'mesh-gateway', Datacenter: 'dc1', Domain: 'consul' },
    ...{ TrustDomain: '', Address: '', Port: 0, Binds: [], ExposesServers: false, ConnectTimeoutMs: 0, Config: {} },
    AccessLogs: AccessLogs.of(),
    RoutesInstances: false,
    Services: [],
    Servers: [{ Node: NODE, Address: '10.0.0.1', Port: 8300 }],
    RevokedDatacenters: [],
    OtherDatacenters: [
      {
        Name: 'dc2',
        Gateways: [endpoint('198.51.100.1'), endpoint('198.51.100.2')],
        ServerGateways: [endpoint('198.51.100.2')],
      },
    ],
  })
  const roots = StoredRoots.of({ ClusterID: 'one' })
  const [second] = await Promise.all([gateway(unregistered, first.hash), dc1.state.write((tx) => tx.putCaRoots(roots))])
  const sni = 'web.default.dc1.internal.one.consul'
  assert.deepEqual(services(second.told), [`${sni} 1 true`, `v1.${sni} 1 true`, `v2.${sni} `])
  const [third] = await Promise.all([gateway(unregistered, second.hash), check(dc1, 'web', 'critical')])
  assert.deepEqual(services(third.told), [`${sni} 1 false`, `v1.${sni} 1 false`, `v2.${sni} `])

  const [fourth] = await Promise.all([gateway(unregistered, third.hash), registerSidecar(dc1, 'api', { port: 2 })])
  const [fifth] = await Promise.all([gateway(unregistered, fourth.hash), check(dc1, 'web', 'passing')])
  const [api, ofApi] = [fourth, fifth].map(({ told }) => told.Services.find(({ SNI }) => SNI.startsWith('api')))
  assert.ok(api && api === ofApi, 'a change to one service does not rebuild the others')

  const Connect = { Native: true, SidecarService: null, PeerMeta: null }
  const native = NodeService.of({ ID: 'web-native', Service: 'web', Port: 3, Meta: { version: '2' }, Connect })
  const plain = NodeService.of({ ID: 'web-plain', Service: 'web', Port: 4, Meta: { version: '2' } })
  const register = dc1.state.write((tx) => [tx.putService(NODE, plain), tx.putService(NODE, native)])
  const [sixth] = await Promise.all([gateway(unregistered, fifth.hash), register])
  const ofWeb = services(sixth.told).filter((text) => text.includes('web'))
  assert.deepEqual(ofWeb, [`${sni} 1 true,3 true`, `v1.${sni} 1 true`, `v2.${sni} 3 true`], 'connect-native instances')

  const terminating = dc1.state.write((tx) => {
    const entry = { Kind: 'terminating-gateway', Name: 'exit', Services: [{ Name: 'mail' }] }
    tx.putConfigEntry(normalizeAndHashEntry(decodeEntryValue(entry)))
    tx.putService(NODE, NodeService.of({ Kind: 'terminating-gateway', ID: 'exit-1', Service: 'exit', Port: 5 }))
  })
  const [seventh] = await Promise.all([gateway(unregistered, sixth.hash), terminating])
  const ofMail = services(seventh.told).filter((text) => text.includes('mail'))
  assert.deepEqual(ofMail, ['mail.default.dc1.internal.one.consul 5 true'], 'services behind a terminating gateway')

  const registered = await gateway({ id: 'gw-1' })
  const Binds = [{ Name: 'default', Address: '0.0.0.0', Port: 443 }]
  assert.deepEqual(registered.told, { ...seventh.told, ProxyID: 'gw-1', Port: 443, Binds })
})

test('a change of one service keeps the targets of the others', async (context) => {
  const datacenters = await federation(['dc1'])
  const dc1 = datacenters.of('dc1')
  const { proxies } = proxyWatcherFor(dc1)
  context.after(() => {
    proxies.close()
    return datacenters.close()
  })
  let hash = ''
  async function next() {
    const result = await proxies.get({ meshGateway: 'mesh-gateway' }, watchOptions('', hash))
    assert.ok(result.proxyConfig.Kind === 'mesh-gateway')
    hash = result.hash
    return result.proxyConfig.Services
  }
  await dc1.state.write((tx) => tx.putCaRoots(StoredRoots.of({ ClusterID: 'one' })))
  await registerSidecar(dc1, 'web')
  const [web] = await next()
  await registerSidecar(dc1, 'api')
  assert.equal((await next())[1], web)
  await check(dc1, 'api', 'critical')
  const [api, same] = await next()
  assert.deepEqual([api?.Endpoints[0]?.Healthy, same === web], [false, true])
  await dc1.state.write((tx) => tx.deleteService(NODE, 'api-sidecar-proxy'))
  assert.deepEqual(await next(), [web])
})
