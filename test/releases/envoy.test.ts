/**
 * Real Envoy sidecars and gateways keep serving while their server is upgraded, and then receive xDS updates from the new release.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer, request } from 'node:http'
import type { AddressInfo } from 'node:net'
import { text } from 'node:stream/consumers'
import { after, test } from 'node:test'
import { findFreePorts } from '#local'
import { type Envoy, startEnvoy } from '../support/envoy.ts'
import { eventually } from '../support/eventually.ts'
import { TestBed } from '../support/federation.ts'
import { NO_DEFAULTS } from '../support/server-defaults.ts'
import { luaExtension, POD_NODE, registerInPod, registerPod } from './mesh-data.ts'
import { RELEASES, releasedProgram, supportsEnvoy } from './released.ts'

const LOOPBACK = '127.0.0.1'
const HOST = 'shop.example.com'

const bed = new TestBed({ defaults: NO_DEFAULTS })
after(() => bed.stop())

/** Sends one request on a new connection. @returns the status, the header that the Lua extension adds, and the body */
async function get(port: number): Promise<string> {
  const sent = request({ host: LOOPBACK, port, headers: { host: HOST }, agent: false }).end()
  const [response] = await once(sent, 'response')
  return `${response.statusCode} ${response.headers['x-lua'] ?? '-'} ${await text(response)}`
}

/** Sums the Envoy statistics whose names match `filter`. */
async function statOf({ admin }: Envoy, filter: string): Promise<number> {
  const { body } = await admin.expect('GET', '/stats', { query: { filter } })
  return [...body.toString().matchAll(/: (\d+)$/gm)].reduce((sum, [, value]) => sum + Number(value), 0)
}

for (const release of RELEASES.filter(supportsEnvoy)) {
  test(`Envoy sidecars and gateways keep working while their server is upgraded from ${release}`, async (context) => {
    const application = createServer((_, response) => response.end('hello')).listen(0, LOOPBACK)
    context.after(async () => {
      application.close()
      await bed.programs.stop()
    })
    await once(application, 'listening')
    const { port } = application.address() as AddressInfo
    const [http = 0, dns = 0, server = 0, serf_lan = 0, serf_wan = 0, grpc = 0, ...free] = await findFreePorts(15)
    const [toShop = 0, toMail = 0, ingress = 0, edge = 0] = free.splice(0, 4)
    const options = { name: 'dc1', label: release, ports: { http, dns, server, serf_lan, serf_wan, grpc } }
    let datacenter = await bed.make({ ...options, serverProgram: releasedProgram(release) })
    const earlier = datacenter.startServer()
    await datacenter.ready()

    const write = (body: object) => datacenter.client.expect('PUT', '/v1/config', { body })
    const extend = (value: string) =>
      write({ Kind: 'service-defaults', Name: 'shop', Protocol: 'http', EnvoyExtensions: [luaExtension(value)] })
    await extend('before')
    await write({ Kind: 'service-defaults', Name: 'mail', Protocol: 'http' })
    await write({ Kind: 'terminating-gateway', Name: 'egress', Services: [{ Name: 'mail' }] })
    const Listeners = [{ Port: ingress, Protocol: 'http', Services: [{ Name: 'shop', Hosts: [HOST] }] }]
    await write({ Kind: 'ingress-gateway', Name: 'ingress', Listeners })
    await write({ Kind: 'api-gateway', Name: 'edge', Listeners: [{ Name: 'http', Port: edge, Protocol: 'http' }] })
    const Parents = [{ Kind: 'api-gateway', Name: 'edge' }]
    await write({ Kind: 'http-route', Name: 'to-shop', Parents, Rules: [{ Services: [{ Name: 'shop' }] }] })
    const external = { Node: 'external', Address: LOOPBACK, Service: { Service: 'mail', Port: port } }
    await datacenter.client.expect('PUT', '/v1/catalog/register', { body: external })

    const Upstreams = [
      { DestinationName: 'shop', LocalBindPort: toShop },
      { DestinationName: 'mail', LocalBindPort: toMail },
    ]
    const ids: string[] = []
    for (const pod of [{ service: 'shop' }, { service: 'cart', proxy: { Upstreams } }]) {
      ids.push(await registerPod(datacenter.client, { ...pod, address: LOOPBACK, port, sidecarPort: free.pop() ?? 0 }))
    }
    const gateways = { egress: 'terminating-gateway', ingress: 'ingress-gateway', edge: 'api-gateway' }
    for (const [ID, Kind] of Object.entries(gateways)) {
      await registerInPod(datacenter.client, ID, { Kind, ID, Service: ID, Address: LOOPBACK, Port: free.pop() })
      ids.push(ID)
    }
    const envoys: Envoy[] = []
    for (const id of ids)
      envoys.push(await startEnvoy(bed.programs, { folder: bed.root, datacenter, id, node: POD_NODE }))

    const assertTraffic = async (header: string) => {
      const [shop, mail] = [`200 ${header} hello`, '200 - hello']
      assert.deepEqual(await Promise.all([toShop, ingress, edge, toMail].map(get)), [shop, shop, shop, mail])
    }
    await eventually('all routes work with the earlier release', () => assertTraffic('before'))

    await earlier.stop()
    await assertTraffic('before')
    datacenter = await bed.make(options)
    datacenter.startServer()
    await datacenter.ready()
    await assertTraffic('before')

    await extend('after')
    await eventually('the sidecar runs the updated extension', () => assertTraffic('after'), { timeoutMs: 60_000 })
    for (const [index, envoy] of envoys.entries()) {
      const isConnected = async () => assert.equal(await statOf(envoy, '^control_plane.connected_state$'), 1)
      await eventually(`${ids[index]} has reconnected`, isConnected, { timeoutMs: 60_000 })
    }
    await write({ Kind: 'service-intentions', Name: 'mail', Sources: [{ Name: 'cart', Action: 'deny' }] })
    await eventually('the terminating gateway enforces a new intention', async () =>
      assert.match(await get(toMail), /^403 /),
    )
    for (const [index, envoy] of envoys.entries()) {
      assert.equal(await statOf(envoy, 'update_rejected$'), 0, `${ids[index]} sent a NACK`)
    }
    assert.equal(await get(ingress), '200 after hello')
    assert.equal(await get(edge), '200 after hello')
  })
}
