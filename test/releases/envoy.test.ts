/**
 * Real Envoy sidecars and gateways keep serving through a rolling upgrade of their server, and then receive xDS updates from
 * the new release. Open connections survive the upgrade, and the new server can still close them.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer, request } from 'node:http'
import { type AddressInfo, connect } from 'node:net'
import type { Duplex } from 'node:stream'
import { text } from 'node:stream/consumers'
import { type TestContext, test } from 'node:test'
import type { HttpClient } from '#client'
import { findFreePorts } from '#local'
import type { Envoy } from '../support/envoy.ts'
import { eventually } from '../support/eventually.ts'
import { TestBed } from '../support/federation.ts'
import { assertEchoes, hasEnded, STREAM_APPLICATIONS, startStream } from '../support/held-stream.ts'
import { PREVIOUS_INSTALLATIONS } from './installations.ts'
import { luaExtension, registerInPod, registerPod } from './mesh-data.ts'
import { releasedProgram } from './released.ts'
import { startReleasedEnvoy } from './released-envoy.ts'

const LOOPBACK = '127.0.0.1'
const HOST = 'shop.example.com'

/** Sends one request on a new connection. @returns the status, the header that the Lua extension adds, and the body */
async function get(port: number): Promise<string> {
  const sent = request({ host: LOOPBACK, port, headers: { host: HOST }, agent: false }).end()
  const [response] = await once(sent, 'response')
  return `${response.statusCode} ${response.headers['x-lua'] ?? '-'} ${await text(response)}`
}

/** Sums the Envoy statistics whose names match `filter`. */
async function statOf({ admin }: Envoy, filter: string): Promise<number> {
  const { body } = await admin.expect('GET', '/stats', { query: { filter } })
  assert.notEqual(body.length, 0, `Envoy has no statistic ${filter}`)
  return [...body.toString().matchAll(/: (\d+)$/gm)].reduce((sum, [, value]) => sum + Number(value), 0)
}

/** Returns the distinct states in the lane records, which are the versions of clusters. */
async function laneStatesOf(envoys: readonly Envoy[]): Promise<string[]> {
  const query = { resource: 'dynamic_active_clusters', mask: 'version_info' }
  const dumps = await Promise.all(envoys.map(({ admin }) => admin.expect('GET', '/config_dump', { query })))
  return [...new Set(dumps.flatMap(({ body }) => String(body).match(/\b(?:open|draining|revoked)\b/g) ?? []))]
}

/** Registers a pod that echoes streams, with its protocol as its name. @returns its sidecar, and an upstream for it */
async function registerEcho(context: TestContext, client: HttpClient, protocol: 'tcp' | 'grpc') {
  const [port = 0, sidecarPort = 0, LocalBindPort = 0] = await findFreePorts(3)
  const application = STREAM_APPLICATIONS[protocol]().listen(port, LOOPBACK)
  context.after(() => application.close())
  await client.expect('PUT', '/v1/config', { body: { Kind: 'service-defaults', Name: protocol, Protocol: protocol } })
  const id = await registerPod(client, { service: protocol, address: LOOPBACK, port, sidecarPort })
  return { id, upstream: { DestinationName: protocol, LocalBindPort } }
}

/** Changes the filter chains of every Envoy in a way that retains the earlier ones. */
async function changeAccessLogs(client: HttpClient, envoys: readonly Envoy[], TextFormat: string): Promise<void> {
  const body = { Kind: 'proxy-defaults', Name: 'global', AccessLogs: { Enabled: true, TextFormat } }
  await client.expect('PUT', '/v1/config', { body })
  for (const envoy of envoys) {
    const { admin, program } = envoy
    const query = { resource: 'dynamic_listeners', mask: 'active_state' }
    const isActive = async () => (await admin.expect('GET', '/config_dump', { query })).body.includes(TextFormat)
    await eventually(`${program.name} has the new listeners`, isActive, { timeoutMs: 60_000 })
  }
}

async function assertNoneDrains(envoys: readonly Envoy[]): Promise<void> {
  for (const envoy of envoys)
    assert.equal(await statOf(envoy, 'total_(filter_chains|listeners)_draining$'), 0, `${envoy.program.name} drains`)
}

for (const installation of PREVIOUS_INSTALLATIONS) {
  const { release, defaults, name } = installation
  test(`Envoy sidecars and gateways keep working while their server is upgraded from ${name}`, async (context) => {
    const bed = new TestBed({ defaults: installation.defaults })
    context.after(() => bed.stop())
    const application = createServer((_, response) => response.end('hello')).listen(0, LOOPBACK)
    context.after(() => application.close())
    await once(application, 'listening')
    const { port } = application.address() as AddressInfo
    const [http = 0, dns = 0, server = 0, serf_lan = 0, serf_wan = 0, grpc = 0, ...free] = await findFreePorts(15)
    const [toShop = 0, toMail = 0, ingress = 0, edge = 0] = free.splice(0, 4)
    const options = {
      name: 'dc1',
      ports: { http, dns, server, serf_lan, serf_wan, grpc },
    }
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

    const protocols = ['tcp', 'grpc'] as const
    const echoes = await Promise.all(protocols.map((each) => registerEcho(context, datacenter.client, each)))
    const Upstreams = [
      ...echoes.map(({ upstream }) => upstream),
      { DestinationName: 'shop', LocalBindPort: toShop },
      { DestinationName: 'mail', LocalBindPort: toMail },
    ]
    const ids = echoes.map(({ id }) => id)
    for (const pod of [{ service: 'shop' }, { service: 'cart', proxy: { Upstreams } }]) {
      ids.push(await registerPod(datacenter.client, { ...pod, address: LOOPBACK, port, sidecarPort: free.pop() ?? 0 }))
    }
    const gateways = { egress: 'terminating-gateway', ingress: 'ingress-gateway', edge: 'api-gateway' }
    for (const [ID, Kind] of Object.entries(gateways)) {
      await registerInPod(datacenter.client, ID, { Kind, ID, Service: ID, Address: LOOPBACK, Port: free.pop() })
      ids.push(ID)
    }
    const envoys = await Promise.all(ids.map((id) => startReleasedEnvoy(bed.programs, release, datacenter, id)))

    const assertTraffic = async (header: string) => {
      const [shop, mail] = [`200 ${header} hello`, '200 - hello']
      assert.deepEqual(await Promise.all([toShop, ingress, edge, toMail].map(get)), [shop, shop, shop, mail])
    }
    await eventually('all routes work with the earlier release', () => assertTraffic('before'))
    const held = new Map<string, Duplex>()
    for (const { DestinationName, LocalBindPort } of echoes.map(({ upstream }) => upstream)) {
      await eventually(`a ${DestinationName} stream opens`, async () => {
        const stream = await startStream(DestinationName, connect(LocalBindPort, LOOPBACK))
        await assertEchoes(stream)
        held.set(DestinationName, stream)
      })
    }
    // The held connections are then on retained chains, of which the next server knows only from Envoy's versions.
    await changeAccessLogs(datacenter.client, envoys, 'before-the-upgrade')
    await assertNoneDrains(envoys)

    await earlier.stop()
    await assertTraffic('before')
    datacenter = await bed.make(options)
    datacenter.startServer()
    await datacenter.ready()

    let isUpdated = false
    const update = changeAccessLogs(datacenter.client, envoys, 'after-the-upgrade').finally(() => {
      isUpdated = true
    })
    const calls = async () => {
      do await assertTraffic('before')
      while (!isUpdated)
    }
    await Promise.all([update, calls()])
    await assertTraffic('before')
    // Without a generation, the new behavior drains the listeners once. Their connections last for Envoy's drain time.
    if (defaults) await assertNoneDrains(envoys)
    // A revoked lane still echoes until its health check fails.
    assert.deepEqual(await laneStatesOf(envoys), ['open'])
    for (const [Name, stream] of held) {
      await assertEchoes(stream)
      await write({ Kind: 'service-intentions', Name, Sources: [{ Name: 'cart', Action: 'deny' }] })
      await eventually(`a new deny closes the ${Name} stream`, () => hasEnded(stream))
    }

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
