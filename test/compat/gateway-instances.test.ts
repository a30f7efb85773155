/**
 * Instance SNIs through real mesh gateways: Envoy, the oldest supported Envoy, and the built-in gateway.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:net'
import { after, test } from 'node:test'
import { connect } from 'node:tls'
import { CheckServiceNode, IndexedCARoots, list, map } from '#codec'
import { findFreePorts } from '#local'
import { INSTANCE_ROUTING_META, instanceKey, routesToInstances } from '#mesh'
import { OLD_ENVOY, startEnvoy } from '../support/envoy.ts'
import { eventually } from '../support/eventually.ts'
import { TestBed } from '../support/federation.ts'
import { HANSE } from '../support/programs.ts'

const Address = '127.0.0.1'
const bed = new TestBed()
after(() => bed.stop())

test('an instance SNI reaches its instance, or else a healthy instance of the same subset', async (context) => {
  const [http = 0, dns = 0, server = 0, serf_lan = 0, serf_wan = 0, grpc = 0, ...free] = await findFreePorts(15)
  const [envoy = 0, oldEnvoy = 0, builtIn = 0, ...instances] = free
  const datacenter = await bed.make({ name: 'dc1', ports: { http, dns, server, serf_lan, serf_wan, grpc } })
  datacenter.startServer()
  await datacenter.ready()
  const { client } = datacenter
  const put = (path: string, body: object) => client.expect('PUT', `/v1/${path}`, { body })
  const v1 = instances.slice(0, 2)
  const register = (Port: number, Status: string) =>
    put('catalog/register', {
      Node: `n${Port}`,
      Address,
      Check: { Name: 'ready', Status },
      Service: {
        Kind: 'connect-proxy',
        Service: 'api-proxy',
        Port,
        Meta: { version: v1.includes(Port) ? 'v1' : 'v2' },
        Proxy: { DestinationServiceName: 'Api', LocalServicePorts: [{ Name: 'admin', Port: 9 }] },
      },
    })
  const reached: number[] = []
  for (const port of instances) {
    const instance = createServer((socket) => {
      reached.push(port)
      socket.on('error', () => {}).once('data', () => socket.destroy())
    }).listen(port, Address)
    context.after(() => instance.close())
    await register(port, 'passing')
  }
  await put('config', {
    Kind: 'service-resolver',
    Name: 'Api',
    Subsets: { v1: { Filter: 'Service.Meta.version == v1' } },
  })
  const registerGateway = (ID: string, Port: number, Meta: object = INSTANCE_ROUTING_META) =>
    put('agent/service/register', { Kind: 'mesh-gateway', ID, Name: 'mesh-gateway', Address, Port, Meta })
  await Promise.all([registerGateway('new', envoy), registerGateway('old', oldEnvoy)])
  const flags = [`-http-addr=${Address}:${http}`, `-address=${Address}:${builtIn}`]
  bed.programs.start('gateway', [HANSE, 'connect', 'proxy', '-gateway=mesh', '-register', ...flags])
  const envoys = await Promise.all([
    startEnvoy(bed.programs, { folder: bed.root, datacenter, id: 'new', extraStats: ['*.membership_change'] }),
    startEnvoy(bed.programs, { folder: bed.root, datacenter, id: 'old', binary: OLD_ENVOY, startedByConsul: true }),
  ])
  const { TrustDomain } = await client.get({ path: '/v1/connect/ca/roots', kind: IndexedCARoots })
  const service = `api.default.dc1.internal.${TrustDomain}`
  const label = (Port: number) => `i--${instanceKey({ Address, Port })}`
  /** Returns the port of the instance that the gateway connects to, or 0. */
  const call = async (port: number, prefix: string) => {
    await once(connect({ host: Address, port, servername: `${prefix}${service}` }), 'error')
    return reached.pop() ?? 0
  }

  for (const gateway of [envoy, oldEnvoy, builtIn]) {
    await eventually('the gateway routes the service', async () => (await call(gateway, '')) !== 0)
    for (const port of [...instances, 1]) assert.ok(v1.includes(await call(gateway, `${label(port)}-v1.`)))
    assert.equal(await call(gateway, `${label(1)}-unknown.`), 0)
  }
  for (const gateway of [envoy, builtIn]) {
    for (const port of instances) {
      for (const prefix of ['', 'admin.port.']) assert.equal(await call(gateway, `${prefix}${label(port)}.`), port)
    }
  }
  const stats = await envoys[0].admin.expect('GET', '/stats', { query: { filter: 'upstream_cx_total' } })
  assert.match(String(stats.body), new RegExp(`cluster.${service}.upstream_cx_total: ${instances.length + 1}\n`))
  // Both clusters of a target would count their first endpoints here, if both had all statistics.
  const changes = await envoys[0].admin.expect('GET', '/stats', { query: { filter: 'membership_change' } })
  assert.match(String(changes.body), new RegExp(`cluster.${service}.membership_change: 1\n`))

  const [failing = 0, healthy] = v1
  await register(failing, 'critical')
  for (const gateway of [envoy, builtIn]) {
    await eventually('the gateway falls back', async () => (await call(gateway, `${label(failing)}-v1.`)) === healthy)
  }
  for (const { program } of envoys) assert.doesNotMatch(program.output, /deprecated|rejected/i)

  const published = { path: '/v1/internal/federation-states/mesh-gateways', kind: map(list(CheckServiceNode)) }
  const isAnnounced = async () => routesToInstances((await client.get(published))?.['dc1'] ?? [])
  await eventually('the datacenter announces instance routing', isAnnounced)
  await registerGateway('earlier-release', 1, {})
  await eventually('one gateway without support withdraws it', async () => !(await isAnnounced()))
})
