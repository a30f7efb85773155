/**
 * Config changes and a server restart close no open connection through real Envoys, and still take effect.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { connect as connectHttp2, createServer as createHttp2Server } from 'node:http2'
import { type AddressInfo, connect, createServer, type Server } from 'node:net'
import { join } from 'node:path'
import type { Duplex } from 'node:stream'
import { type TestContext, test } from 'node:test'
import { findFreePorts } from '#local'
import { PREVIOUS_RELEASE, releasedProgram } from '../releases/released.ts'
import { ENVOY, type Envoy, OLD_ENVOY, startEnvoy } from '../support/envoy.ts'
import { eventually } from '../support/eventually.ts'
import { TestBed } from '../support/federation.ts'
import { invite } from '../support/invited.ts'
import { longTest } from '../support/long.ts'

const LOOPBACK = '127.0.0.1'
/** The long form adds the first invitation, a server restart and the oldest Envoy. */
const IS_LONG = Boolean(process.env.HANSE_LONG)
const ignore = () => undefined
const read = async ({ admin }: Envoy, path: string) => (await admin.request('GET', path)).body.toString()

const echoServer = () => createServer((socket) => socket.on('error', ignore).pipe(socket))

async function listening(server: Server): Promise<number> {
  await once(server.listen(0, LOOPBACK).unref(), 'listening')
  return (server.address() as AddressInfo).port
}

async function echoes(stream: Duplex): Promise<void> {
  assert.ok(stream.writable, 'the connection is open')
  stream.write('ping')
  assert.equal(String(await once(stream, 'data', { signal: AbortSignal.timeout(5_000) })), 'ping')
}

/** Starts a mesh in which `web` calls the echo services `db` (TCP), `api` (HTTP/2) and `outside` (behind a gateway). */
async function startMesh(t: TestContext, binary: string) {
  const bed = new TestBed()
  t.after(() => bed.stop())
  const [http = 0, dns = 0, server = 0, serf_lan = 0, serf_wan = 0, grpc = 0, db = 0, api = 0, outside = 0, ...free] =
    await findFreePorts(13)
  const datacenter = await bed.make({ name: 'dc1', ports: { http, dns, server, serf_lan, serf_wan, grpc } })
  const program = datacenter.startServer()
  await datacenter.ready()
  const write = (body: object) => datacenter.client.expect('PUT', '/v1/config', { body })
  await write({ Kind: 'service-defaults', Name: 'api', Protocol: 'http2' })
  const flags = ['--drain-time-s', '1', '--file-flush-interval-msec', '50']
  const run = (id: string) => startEnvoy(bed.programs, { folder: bed.root, datacenter, id, binary, flags })
  const start = async (Name: string, application: Server, proxy: object = {}) => {
    const SidecarService = { Port: free.pop(), Proxy: proxy, Checks: [{ TTL: '1h', Status: 'passing' }] }
    const body = {
      Name,
      Address: LOOPBACK,
      Port: await listening(application),
      Connect: { SidecarService },
    }
    await datacenter.client.expect('PUT', '/v1/agent/service/register', { body })
    return run(`${Name}-sidecar-proxy`)
  }
  const startGateway = async () => {
    const Service = { Service: 'outside', Port: await listening(echoServer()) }
    await datacenter.client.expect('PUT', '/v1/catalog/register', {
      body: { Node: 'outside', Address: LOOPBACK, Service },
    })
    await write({ Kind: 'terminating-gateway', Name: 'egress', Services: [{ Name: 'outside' }] })
    const body = { Kind: 'terminating-gateway', Name: 'egress', Address: LOOPBACK, Port: free.pop() }
    await datacenter.client.expect('PUT', '/v1/agent/service/register', { body })
    return run('egress')
  }
  const Upstreams = Object.entries({ db, api, outside }).map(([DestinationName, LocalBindPort]) => ({
    DestinationName,
    LocalBindPort,
  }))
  const envoys = await Promise.all([
    start('db', echoServer()),
    start(
      'api',
      createHttp2Server((request, response) => request.on('error', ignore).pipe(response)),
    ),
    start('web', createServer(), { Upstreams }),
    startGateway(),
  ])
  const open = async (path = '/') => {
    const session = connectHttp2(`http://${LOOPBACK}:${api}`).on('error', ignore)
    const streams: Duplex[] = [
      connect(db, LOOPBACK),
      connect(outside, LOOPBACK),
      session.request({ ':method': 'POST', ':path': path }),
    ]
    for (const each of [session, ...streams]) t.after(() => void each.destroy())
    await Promise.all(streams.map((each) => echoes(each.on('error', ignore))))
    return streams
  }
  return { datacenter, program, envoys, write, open, log: join(bed.root, 'access.log') }
}

async function changesCloseNothing(t: TestContext, binary: string): Promise<void> {
  const { datacenter, program, envoys, write, open, log } = await startMesh(t, binary)
  const [db, api] = envoys
  const held: Duplex[] = []
  await eventually('the mesh carries calls', async () => void held.push(...(await open())))
  const applied = async (text: string, ...affected: Envoy[]) => {
    await eventually(`Envoy has ${text}`, async () => {
      for (const envoy of affected) assert.ok((await read(envoy, '/config_dump')).includes(text))
    })
    held.push(...(await open()))
  }
  const logs = (Path: string) =>
    write({
      Kind: 'proxy-defaults',
      Name: 'global',
      AccessLogs: { Enabled: true, Type: 'file', Path, TextFormat: '%REQ(:PATH)% %UPSTREAM_CLUSTER%' },
    })
  const logged = (line: RegExp) =>
    eventually(`the log has ${line}`, async () => {
      for (const stream of await open('/short')) stream.end()
      assert.match(readFileSync(log, 'utf8'), line)
    })

  await logs(`${log}/missing/file`)
  await eventually('Envoy rejects the log file', async () => {
    for (const envoy of envoys) assert.match(await read(envoy, '/stats'), /lds.update_rejected: [1-9]/)
  })
  await logs(log)
  await applied(`${log}"`, ...envoys)
  // The callee logs requests only after the caller's pooled connection has moved to the new filter chain.
  if (binary === ENVOY) await logged(/^\/short \S*local_app/m)
  await write({ Kind: 'service-resolver', Name: 'db', DefaultSubset: 'all', Subsets: { all: { OnlyPassing: true } } })
  await logged(/^- all\.db\./m)
  const [OutboundListenerPort, Port] = await findFreePorts(2)
  await write({ Kind: 'mesh', AllowEnablingPermissiveMutualTLS: true })
  await write({
    Kind: 'service-defaults',
    Name: 'db',
    MaxInboundConnections: 900,
    Mode: 'transparent',
    TransparentProxy: { OutboundListenerPort },
    MutualTLSMode: 'permissive',
  })
  await applied('permissive_public_listener', db)
  if (IS_LONG && binary === ENVOY) {
    const gateway = {
      Kind: 'mesh-gateway',
      Name: 'gateway',
      Address: LOOPBACK,
      Port,
      Meta: { 'consul-wan-federation': '1' },
    }
    await datacenter.client.expect('PUT', '/v1/agent/service/register', { body: gateway })
    await invite(datacenter, 'dc2')
    await applied('mesh_caller', db, api)
  }

  if (IS_LONG) {
    await program.stop()
    datacenter.startServer()
    await datacenter.ready()
  }
  // Later changes arrive while Envoy is still applying earlier ones.
  for (const TextFormat of ['a', 'b', 'c', 'd', 'final format']) {
    await write({ Kind: 'proxy-defaults', Name: 'global', AccessLogs: { Enabled: true, TextFormat } })
  }
  await applied('final format', ...envoys)
  await eventually('all drains have ended', async () => {
    for (const envoy of envoys)
      assert.doesNotMatch(await read(envoy, '/stats'), /^listener_manager.total_\w+_(?:draining|warming): [1-9]/m)
  })
  await Promise.all(held.map(echoes))
}

test('accepted and rejected config changes close no connection', (t) => changesCloseNothing(t, ENVOY))

longTest('the same holds for the oldest Envoy', (t) => changesCloseNothing(t, OLD_ENVOY))

longTest(
  'current Envoys follow a rollback of their server to the previous release, and its next upgrade',
  async (t) => {
    const { datacenter, envoys, write, open } = await startMesh(t, ENVOY)
    for (const [round, program] of [releasedProgram(PREVIOUS_RELEASE), undefined].entries()) {
      await eventually('the mesh carries calls', () => open())
      await datacenter.server?.stop()
      datacenter.startServer(program)
      await datacenter.ready()
      await write({
        Kind: 'proxy-defaults',
        Name: 'global',
        AccessLogs: { Enabled: true, TextFormat: `round ${round}` },
      })
      for (const envoy of envoys) {
        await eventually("Envoy has only this server's listeners", async () => {
          assert.ok((await read(envoy, '/config_dump')).includes(`round ${round}`))
          assert.doesNotMatch(await read(envoy, '/stats'), /^listener_manager.total_\w+_(?:draining|warming): [1-9]/m)
        })
        assert.deepEqual((await read(envoy, '/stats')).match(/.*update_rejected: [1-9]/g), null)
      }
      await open()
    }
  },
)
