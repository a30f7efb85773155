/**
 * `hanse connect envoy` with a real Envoy, started as a user would: a call passes through two sidecars, and intentions
 * are enforced.
 */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { createServer, type Server } from 'node:http'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { ACLToken } from '#codec'
import { findFreePorts } from '#local'
import type { Datacenter } from '../support/datacenter.ts'
import { ENVOY, OLDEST_STARTED_ENVOY } from '../support/envoy.ts'
import { eventually } from '../support/eventually.ts'
import { TestBed } from '../support/federation.ts'
import { HANSE, type Program } from '../support/programs.ts'

const TOKEN = '4f1c5a0e-0000-4000-8000-5ec2e75ec2e7'
const STARTED = { timeoutMs: 90_000 }
const bed = new TestBed()
let datacenter: Datacenter
let application: Server
let administration: Server
let at: Readonly<
  Record<'web' | 'api' | 'upstream' | 'named' | 'webAdmin' | 'apiAdmin' | 'gateway' | 'gatewayAdmin', number>
>

/** The arguments that a user would pass, plus this machine's paths and ports. */
const words = (admin: number, ...more: readonly string[]) => [
  ...['connect', 'envoy', '-envoy-binary', ENVOY, '-admin-bind', `127.0.0.1:${admin}`, ...more],
  ...['-http-addr', `127.0.0.1:${datacenter.ports.http}`, '--', '--concurrency', '1', '--log-level', 'warning'],
]
const start = (name: string, admin: number, ...more: readonly string[]): Program =>
  bed.programs.start(name, [HANSE, ...words(admin, ...more)], { env: { CONSUL_HTTP_TOKEN: TOKEN } })

const call = (port = at.upstream) => fetch(`http://127.0.0.1:${port}/`, { headers: { connection: 'close' } })

/** Puts a new token for a service into its file, with the byte order mark and line end that some editors write. */
async function writeToken(ServiceName: string) {
  const body = { ServiceIdentities: [{ ServiceName }] }
  const token = await datacenter.client.send('PUT', { path: '/v1/acl/token', kind: ACLToken }, { body })
  const file = join(bed.root, `${ServiceName}.token`)
  writeFileSync(`${file}.new`, `\ufeff${token.SecretID}\r\n`)
  renameSync(`${file}.new`, file)
  return { ...token, file }
}

async function assertHidden(admin: number, secrets: readonly string[]): Promise<void> {
  for (const path of ['config_dump?include_eds', 'config_dump?resource=static_secrets', 'server_info', 'clusters']) {
    const text = await (await fetch(`http://127.0.0.1:${admin}/${path}`)).text()
    assert.match(text, /local_agent|hanse_/, path)
    for (const secret of secrets) assert.ok(!text.includes(secret), path)
  }
}

/** Starts an application with a fixed response. */
async function serve(text: string): Promise<{ server: Server; port: number }> {
  const server = createServer((_, response) => response.end(text)).listen(0, '127.0.0.1')
  await once(server, 'listening')
  const address = server.address()
  return { server, port: typeof address === 'object' ? (address?.port ?? 0) : 0 }
}

before(async () => {
  const [http = 0, dns = 0, server = 0, serf_lan = 0, serf_wan = 0, grpc = 0, ...more] = await findFreePorts(14)
  const [named = 0, web = 0, api = 0, upstream = 0, webAdmin = 0, apiAdmin = 0, gateway = 0, gatewayAdmin = 0] = more
  at = { named, web, api, upstream, webAdmin, apiAdmin, gateway, gatewayAdmin }
  const acl = { enabled: true, default_policy: 'deny', tokens: { initial_management: TOKEN, agent: TOKEN } }
  const settings = { acl, default_intention_policy: 'allow' }
  datacenter = await bed.make({
    name: 'dc1',
    ports: { http, dns, server, serf_lan, serf_wan, grpc },
    token: TOKEN,
    settings,
  })
  datacenter.startServer()
  await datacenter.ready()
  const [usual, admin] = [await serve('from api'), await serve('from the administration of api')]
  application = usual.server
  administration = admin.server
  const Ports = [
    { Name: 'http', Port: usual.port },
    { Name: 'admin', Port: admin.port },
  ]
  const sidecar = (Port: number, Upstreams: readonly object[] = []) => ({
    SidecarService: { Port, Proxy: { Upstreams } },
  })
  const toApi = { DestinationName: 'api', LocalBindPort: upstream }
  const toAdmin = { DestinationName: 'api', DestinationPort: 'admin', LocalBindPort: named }
  for (const body of [
    { Name: 'api', Ports, Connect: sidecar(at.api) },
    { Name: 'web', Port: 1, Connect: sidecar(at.web, [toApi, toAdmin]) },
  ]) {
    await datacenter.client.expect('PUT', '/v1/agent/service/register', { body })
  }
})
after(async () => {
  application.close()
  administration.close()
  await bed.stop()
})

test('a call goes through the Envoys of both services until an intention denies it', async () => {
  const web = start('web', at.webAdmin, '-sidecar-for', 'web')
  const api = start('api', at.apiAdmin, '-sidecar-for', 'api', '-envoy-binary', OLDEST_STARTED_ENVOY)
  await eventually(
    'web reaches api',
    async () => {
      assert.ok(web.running && api.running, web.output + api.output)
      assert.equal(await (await call()).text(), 'from api')
    },
    STARTED,
  )
  assert.equal(await (await call(at.named)).text(), 'from the administration of api')
  const seen = readFileSync(`/proc/${web.pid}/cmdline`, 'utf8')
  assert.ok(seen.startsWith(`${ENVOY}\0--config-path`), 'Envoy is the process that was started')
  assert.ok(!seen.includes(TOKEN))
  const deny = { Kind: 'service-intentions', Name: 'api', Sources: [{ Name: 'web', Action: 'deny' }] }
  await datacenter.client.expect('PUT', '/v1/config', { body: deny })
  await eventually('the call is refused', () => assert.rejects(call()), STARTED)
  await eventually('a call to a named port is refused too', () => assert.rejects(call(at.named)), STARTED)
  assert.deepEqual(await web.stop(), { code: 0, signal: null }, 'a signal reaches Envoy itself')
  assert.deepEqual(await api.stop(), { code: 0, signal: null })
})

test('a mesh gateway is registered and started by one command', async () => {
  const own = `127.0.0.1:${at.gateway}`
  const gateway = start('gateway', at.gatewayAdmin, '-gateway=mesh', '-register', '-expose-servers', '-address', own)
  await eventually(
    'the gateway passes its health check',
    async () => {
      assert.ok(gateway.running, gateway.output)
      const answer = await datacenter.client.json('GET', '/v1/health/service/mesh-gateway?passing')
      assert.ok(Array.isArray(answer) && answer.length === 1)
    },
    STARTED,
  )
  await assertHidden(at.gatewayAdmin, [TOKEN])
  await gateway.stop()
})

test('Envoy follows a replaced token file, keeps its first token without one, and shows neither', async () => {
  const intend = (Action: string) =>
    datacenter.client.expect('PUT', '/v1/config', {
      body: { Kind: 'service-intentions', Name: 'api', Sources: [{ Name: 'web', Action }] },
    })
  const [ofWeb, ofApi] = [await writeToken('web'), await writeToken('api')]
  const grpc = `-grpc-addr=127.0.0.1:${datacenter.ports.grpc}`
  const printed = await bed.programs.hanse(
    words(at.webAdmin, '-sidecar-for=web', `-token-file=${ofWeb.file}`, grpc, '-bootstrap'),
  )
  const config = join(bed.root, 'web.json')
  writeFileSync(config, printed.output)
  rmSync(ofWeb.file)
  const web = bed.programs.start('web', [ENVOY, '-c', config, '--concurrency', '1', '--disable-hot-restart'])
  const api = start(
    'api',
    at.apiAdmin,
    '-sidecar-for=api',
    `-token-file=${ofApi.file}`,
    grpc,
    '-envoy-binary',
    OLDEST_STARTED_ENVOY,
  )
  await intend('allow')
  await eventually('web reaches api', async () => assert.equal(await (await call()).text(), 'from api'), STARTED)

  const replacements = [await writeToken('web'), await writeToken('api')]
  for (const { AccessorID } of [ofWeb, ofApi]) await datacenter.client.expect('DELETE', `/v1/acl/token/${AccessorID}`)
  await intend('deny')
  await eventually('the call is refused', () => assert.rejects(call()), STARTED)
  const body = { Kind: 'service-resolver', Name: 'api', ConnectTimeout: '17s' }
  await datacenter.client.expect('PUT', '/v1/config', { body })
  await eventually('web has the change too', async () =>
    assert.match(await (await fetch(`http://127.0.0.1:${at.webAdmin}/config_dump`)).text(), /"connect_timeout": "17s"/),
  )
  const secrets = [ofWeb, ofApi, ...replacements].map(({ SecretID }) => SecretID)
  for (const admin of [at.webAdmin, at.apiAdmin]) await assertHidden(admin, secrets)
  for (const envoy of [web, api]) {
    assert.deepEqual(await envoy.stop(), { code: 0, signal: null })
    for (const secret of secrets) assert.ok(!envoy.output.includes(secret))
  }
})

test('graceful shutdown requests succeed, and the proxy keeps running', async () => {
  const bound = ['-envoy-ready-bind-address', '127.0.0.1', '-envoy-ready-bind-port', String(at.gateway)]
  const web = start('job', at.webAdmin, '-sidecar-for', 'web', ...bound, '-answer-lifecycle')
  const ask = async (path: string, method = 'GET') => {
    const { status } = await fetch(`http://127.0.0.1:${at.gateway}${path}`, { method })
    return status
  }
  await eventually('Envoy is ready', async () => assert.equal(await ask('/graceful_startup'), 200, web.output), STARTED)
  assert.equal(await ask('/graceful_shutdown', 'POST'), 200)
  assert.equal(await ask('/ready'), 200)
  assert.equal(await ask('/quitquitquit', 'POST'), 404)
  await web.stop()
})

test('with HANSE_STOP_WITH_STDIN, Envoy exits when its standard input closes', async () => {
  const env = { ...process.env, CONSUL_HTTP_TOKEN: TOKEN, HANSE_STOP_WITH_STDIN: '1' }
  const child = spawn(HANSE, words(at.webAdmin, '-sidecar-for', 'web'), { stdio: ['pipe', 'ignore', 'ignore'], env })
  const ready = () => fetch(`http://127.0.0.1:${at.webAdmin}/ready`)
  await eventually('Envoy responds', ready, STARTED)
  const ended = once(child, 'exit')
  child.stdin.end()
  assert.deepEqual(await ended, [0, null])
})
