/**
 * What HTTP, DNS and prepared queries show of a peer's exports, and where a datacenter's own exports are stored.
 */
import assert from 'node:assert/strict'
import { createRequire } from 'node:module'
import { type TestContext, test } from 'node:test'
import { Metrics, seededRandom, silentLogger, systemClock, systemRandom } from '#base'
import {
  ACLPolicy,
  ACLToken,
  CheckServiceNode,
  ExportedServices,
  HealthCheck,
  ImportedService,
  Node,
  NodeService,
  Peering,
  ServiceVirtualIp,
} from '#codec'
import { seedAcls, servicesExportedTo } from '#endpoints'
import { assignVirtualIps } from '../endpoints/testing/datacenters-fixture.ts'
import { DnsResponder } from './dns/responder.ts'
import { DEFAULT_DNS_SETTINGS } from './dns/settings.ts'
import { clientAgentOf, MemoryTransport } from './testing/client-agent-fixture.ts'
import { httpRequest, serveApi, twoDatacenters } from './testing/fixture.ts'

const oracle: {
  encode(packet: object): Buffer
  decode(message: Buffer): { rcode: string; answers: { data: string | { port: number; target: string } }[] }
} = createRequire(import.meta.url)('dns-packet')

const RULES = {
  all: 'mesh = "read" service_prefix "" { policy = "read" } node_prefix "" { policy = "read" } query_prefix "" { policy = "write" }',
  sidecar: 'service "web" { policy = "write" }',
  namesake: 'service "api" { policy = "read" } node_prefix "" { policy = "read" }',
}
const tokenOf = (name: keyof typeof RULES) => `aaaaaaaa-0000-4000-8000-00000000000${Object.keys(RULES).indexOf(name)}`

function imported(Name: string, Status = 'passing', Address = '10.1.0.6', nodeName = 'far'): ImportedService {
  const node = Node.of({ Node: nodeName, Address: '10.1.0.5', PeerName: 'east' })
  const instance = (service: Partial<NodeService>) =>
    CheckServiceNode.of({
      Node: node,
      Service: NodeService.of({ ID: service.Service, PeerName: 'east', ...service }),
      Checks: [HealthCheck.of({ Node: 'far', CheckID: `${service.Service}:overall-check`, Status })],
    })
  return ImportedService.of({
    PeeringID: 'p1',
    Name,
    SNI: `${Name}.default.default.west.external.td.consul`,
    Instances: [instance({ Service: Name, Tags: ['blue'], Address, Port: 8001 })],
    Gateways: [instance({ Kind: 'connect-proxy', Service: `${Name}-sidecar-proxy`, Port: 8443 })],
  })
}

async function start(context: TestContext, { hasAcls, viaAgent }: { hasAcls: boolean; viaAgent?: boolean }) {
  const all = await twoDatacenters(hasAcls ? { acl: { enabled: true, defaultPolicy: 'deny' } } : {})
  const { state, endpoints: server } = hasAcls ? all.dc1 : all.dc2
  const agent = viaAgent ? clientAgentOf(new MemoryTransport(server), { primaryDatacenter: 'dc1' }) : undefined
  agent?.serversChanged()
  context.after(() => agent?.close())
  const endpoints = agent ?? server
  const served = await serveApi(endpoints)
  context.after(() => served.close().then(all.close))
  if (hasAcls)
    await seedAcls(state, { clock: systemClock, random: systemRandom }, { primary: true, initialManagement: '' })
  await state.write((tx) => {
    for (const Name of ['all', 'sidecar', 'namesake'] as const) {
      const ID = tokenOf(Name)
      tx.putAclPolicy(ACLPolicy.of({ ID, Name, Rules: RULES[Name] }))
      tx.putAclToken(ACLToken.of({ AccessorID: ID, SecretID: ID, Policies: [{ ID, Name }] }))
    }
    tx.putNode(Node.of({ Node: 'near', Address: '10.0.0.1' }))
    for (const Service of ['api', 'shop_cart']) tx.putService('near', NodeService.of({ ID: Service, Service }))
    tx.putService('near', NodeService.of({ ID: 'gateway', Service: 'gateway', Kind: 'mesh-gateway' }))
    tx.putPeering(Peering.of({ ID: 'p1', Name: 'east' }))
    for (const name of ['api', 'shop_db']) tx.putImportedService(imported(name))
  })
  await assignVirtualIps(state)
  const call = async (method: string, path: string, body?: object, token = tokenOf('all')) => {
    const given = { headers: { 'X-Consul-Token': hasAcls ? token : '' }, body: body && JSON.stringify(body) }
    const reply = await httpRequest(served.port, method, `/v1/${path}`, given)
    return { ...reply, json: reply.status === 200 ? JSON.parse(reply.body.toString()) : reply.body.toString() }
  }
  const get = async (path: string, token?: string) => (await call('GET', path, undefined, token)).json
  const base = { clock: systemClock, random: seededRandom(5), log: silentLogger, metrics: new Metrics() }
  const responder = new DnsResponder({ ...base, endpoints, token: () => tokenOf('all') }, DEFAULT_DNS_SETTINGS)
  const dig = async (name: string, type = 'A') => {
    const question = oracle.encode({ id: 1, flags: 0x100, questions: [{ type, name: `${name}.consul` }] })
    const { rcode, answers } = oracle.decode((await responder.respond(question, 'udp')) ?? Buffer.alloc(0))
    return answers.map(({ data }) => (typeof data === 'string' ? data : `${data.port} ${data.target}`)).join() || rcode
  }
  return { all, state, call, get, dig }
}

test('only ?peer= shows imports, and it shows nothing else', async (context) => {
  const { get, call, state } = await start(context, { hasAcls: true })
  const paths = `health/service/api health/connect/api health/checks/api health/state/any health/node/far catalog/nodes
    catalog/service/api catalog/connect/api catalog/node/far catalog/node-services/far internal/ui/services
    internal/ui/nodes internal/ui/node/far`
  for (const path of paths.split(/\s+/)) {
    const shown = async (query: string, token?: string) => JSON.stringify(await get(path + query, token))
    assert.doesNotMatch(await shown(''), /far/, path)
    assert.match(await shown('?peer=east'), /far/, path)
    assert.doesNotMatch(await shown('?peer=east'), /near/, path)
    assert.doesNotMatch(await shown('?peer=none'), /far|near/, path)
    assert.match(await shown('?peer=east', tokenOf('sidecar')), /far/, path)
    assert.doesNotMatch(await shown('?peer=east', tokenOf('namesake')), /far/, path)
  }
  await state.write((tx) =>
    tx.putConfigEntry(
      ExportedServices.of({
        Name: 'default',
        Services: [{ Name: 'api', Namespace: '', Consumers: [{ Peer: 'east', Partition: '', SamenessGroup: '' }] }],
      }),
    ),
  )
  for (const path of ['exported-services', 'internal/ui/exported-services?peer=east']) {
    assert.equal((await get(path)).length, 1)
    assert.deepEqual(await get(path, tokenOf('namesake')), [], 'exports need mesh:read')
  }
  const tagged = await get('catalog/services?peer=east&filter=ServicePort==8001', tokenOf('sidecar'))
  assert.deepEqual(tagged, { api: ['blue'], shop_db: ['blue'] })
  assert.deepEqual(await get('health/service/api?peer=east&tag=green'), [])
  const [gateway] = await get('health/connect/api?peer=east')
  assert.deepEqual(gateway.Service.TaggedAddresses['consul-virtual'], { Address: '240.0.0.1', Port: 8443 })

  const passing = 'health/service/api?peer=east&passing'
  const waiting = get(`${passing}&index=${(await call('GET', passing)).headers['x-consul-index']}`)
  await state.write((tx) => tx.putImportedService(imported('api', 'critical')))
  assert.deepEqual(await waiting, [])
})

test('DNS answers the recorded names, and those with a namespace', async (context) => {
  const { dig, state } = await start(context, { hasAcls: true })
  for (const [name, answer] of Object.entries({
    'api.service': '10.0.0.1',
    'api.service.east.peer': '10.1.0.6',
    'blue.api.service.east.peer': '10.1.0.6',
    'green.api.service.east.peer': 'NXDOMAIN',
    'db.service.shop.ns.east.peer': '10.1.0.6',
    'far.node.east.peer': '10.1.0.5',
    'near.node.east.peer': 'NXDOMAIN',
    'api.service.east': 'NXDOMAIN',
    'api.connect.east.peer': 'NXDOMAIN',
    'api.virtual': 'NOERROR',
    'api.virtual.east': '240.0.0.1',
    'api.virtual.east.peer': '240.0.0.1',
    'db.virtual.shop.east': '240.0.0.2',
    'db.virtual.shop.ns.east.peer': '240.0.0.2',
  }))
    assert.equal(await dig(name), answer, name)
  assert.equal(await dig('api.service.east.peer', 'SRV'), '8001 0a010006.addr.consul')
  await state.write((tx) => tx.putImportedService(imported('six', 'passing', '2001:db8::6')))
  assert.equal(await dig('six.service.east.peer', 'AAAA'), '2001:db8::6')
  for (const [node, target] of Object.entries({
    far: 'far.node.east.peer',
    'a b': '0a010005.addr',
    [Array(8).fill('x'.repeat(60)).join('.')]: '0a010005.addr',
  })) {
    await state.write((tx) => tx.putImportedService(imported('odd', 'passing', '', node)))
    assert.equal(await dig('odd.service.east.peer', 'SRV'), `8001 ${target}.consul`)
  }

  await state.write((tx) => tx.putVirtualAddress(ServiceVirtualIp.of({ Service: 'east_api', Address: '240.0.0.9' })))
  assert.equal(await dig('api.virtual.east'), '240.0.0.9', 'a peer cannot take the name of a local service')
  await state.write((tx) => {
    tx.putPeering(Peering.of({ ID: 'p2', Name: 'ns' }))
    tx.putImportedService({ ...imported('shop_db'), PeeringID: 'p2' })
  })
  await assignVirtualIps(state)
  assert.match(await dig('db.virtual.shop.ns.ns.peer'), /^240/)
  assert.equal(await dig('db.virtual.shop.ns'), 'NOERROR', 'a label is not a peer')
})

test('a withdrawn import keeps its virtual IP for its return, until the peering ends', async (context) => {
  const { dig, state } = await start(context, { hasAcls: true })
  await state.write((tx) => tx.deleteImportedService('p1', 'api'))
  await assignVirtualIps(state)
  assert.equal(await dig('api.virtual.east.peer'), 'NOERROR')
  await state.write((tx) => tx.putImportedService(imported('api')))
  assert.equal(await dig('api.virtual.east.peer'), '240.0.0.1')
  await state.write((tx) => tx.deletePeering({ ID: 'p1', Name: 'east' }))
  await assignVirtualIps(state)
  assert.deepEqual(state.read((tx) => tx.virtualAddresses.all()).value, [])
})

test('a prepared query reads from a peer, or fails over to one', async (context) => {
  const { call, get, dig } = await start(context, { hasAcls: true })
  await call('POST', 'query', { Name: 'direct', Service: { Service: 'api', Peer: 'east' } })
  const Targets = [{ Peer: 'none' }, { Peer: 'east' }]
  await call('POST', 'query', { Name: 'db', Service: { Service: 'shop_db', Failover: { Targets } } })
  assert.equal(await dig('direct.query'), '10.1.0.6')
  const { PeerName, Failovers, Nodes } = await get('query/db/execute')
  assert.deepEqual([PeerName, Failovers, Nodes.length], ['east', 2, 1])
  assert.deepEqual((await get('query/direct/execute', tokenOf('namesake'))).Nodes, [])
})

test('a secondary stores its own exports, also while the primary is down', async (context) => {
  const { all, state, call, get } = await start(context, { hasAcls: false })
  const write = (Peer: string, ...services: object[]) => {
    const Services = services.map((each) => ({ ...each, Consumers: [{ Peer }] }))
    return call('PUT', 'config', { Kind: 'exported-services', Name: 'default', Services })
  }
  const exported = () => state.read((tx) => servicesExportedTo(tx, 'east')).value
  all.fail('dc1', 'unreachable')
  await write('east', { Name: '*' })
  assert.deepEqual(exported(), ['api', 'shop_cart'])
  await write('east', { Name: '*', Namespace: 'shop' }, { Name: 'consul' }, { Name: 'SHOP_CART' }, { Name: 'db' })
  assert.deepEqual(exported(), ['db', 'shop_cart'])
  assert.deepEqual((await get('exported-services'))[0], { Service: 'db', Consumers: { Peers: ['east'] } })
  assert.equal((await get('internal/ui/exported-services?peer=east'))[0].Datacenter, 'dc2')
  assert.deepEqual(all.dc1.state.read((tx) => tx.federationEntries.ofKind('exported-services')).value, [])
  assert.match(JSON.stringify((await write('*', { Name: 'db' })).headers), /has no effect/)
  assert.deepEqual(exported(), [])
  assert.match(
    JSON.stringify((await write('west', { Name: 'db' })).headers),
    /no peering named .*west.*-datacenter dc1/,
  )
  await call('DELETE', 'config/exported-services/default')
  assert.deepEqual(state.read((tx) => tx.federationEntries.ofKind('exported-services')).value, [])
})

test("a client agent keeps a peer's results apart from the local ones, and writes its datacenter's exports", async (context) => {
  const { get, dig, call, state } = await start(context, { hasAcls: false, viaAgent: true })
  for (const cached of ['', 'cached', 'cached']) {
    for (const [peer, nodes] of Object.entries({ '': ['near'], east: ['far'], none: [] })) {
      const found: CheckServiceNode[] = await get(`health/service/api?peer=${peer}&${cached}`)
      assert.deepEqual(
        found.map(({ Node }) => Node?.Node),
        nodes,
      )
    }
    const names = ['api.service', 'api.service.east.peer', 'api.virtual', 'api.virtual.east.peer']
    assert.deepEqual(await Promise.all(names.map((name) => dig(name))), [
      '10.0.0.1',
      '10.1.0.6',
      'NOERROR',
      '240.0.0.1',
    ])
  }
  const Services = [{ Name: 'api', Consumers: [{ Peer: 'east' }] }]
  await call('PUT', 'config', { Kind: 'exported-services', Name: 'default', Services })
  assert.deepEqual(state.read((tx) => servicesExportedTo(tx, 'east')).value, ['api'])
})

test("a write warns of routing that a peer's call cannot follow, in either order", async (context) => {
  const { all } = await start(context, { hasAcls: false })
  const served = await serveApi(all.dc1.endpoints)
  context.after(() => served.close())
  const warningsOf = async (entry: object) => {
    const { status, headers } = await httpRequest(served.port, 'PUT', '/v1/config', { body: JSON.stringify(entry) })
    assert.equal(status, 200)
    return String(headers['x-hanse-warnings'] ?? '')
  }
  const exports = {
    Kind: 'exported-services',
    Name: 'default',
    Services: [{ Name: '*', Consumers: [{ Peer: 'east' }] }],
  }
  const redirect = (Datacenter: string) => ({
    Kind: 'service-resolver',
    Name: 'db',
    Redirect: { Service: 'sql', Datacenter },
  })
  const router = { Kind: 'service-router', Name: 'api' }
  await warningsOf({ Kind: 'service-defaults', Name: 'api', Protocol: 'http' })
  assert.equal((await warningsOf(router)) + (await warningsOf(redirect('dc2'))), '')
  assert.match(await warningsOf(exports), /skip the routers and splitters of .*api.*Peers cannot call .*db/)
  assert.match(await warningsOf(router), /skip the routers/)
  assert.match(await warningsOf(redirect('dc2')), /Peers cannot call/)
  assert.equal(await warningsOf(redirect('dc1')), '')
})
