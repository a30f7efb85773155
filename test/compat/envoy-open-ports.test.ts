/**
 * Ports that a real Envoy exposes without mTLS: health checks of a TLS-only application, and the application's metrics
 * merged with Envoy's.
 */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync, statSync } from 'node:fs'
import { createServer, type Server } from 'node:http'
import { createServer as createHttpsServer } from 'node:https'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { promisify } from 'node:util'
import { systemClock, systemRandom } from '#base'
import { createCertificateAuthority } from '#codec'
import { findFreePorts } from '#local'
import { OLDEST_STARTED_ENVOY } from '../support/envoy.ts'
import { eventually } from '../support/eventually.ts'
import { TestBed } from '../support/federation.ts'
import { HANSE } from '../support/programs.ts'

const LOOPBACK = '127.0.0.1'
const bed = new TestBed()
const servers: Server[] = []
let exposed = 0
let shown = 0
let ready = 0
const folder = mkdtempSync(join(tmpdir(), 'envoy-admin-'))
const adminSocket = join(folder, 'admin.sock')

async function listening(server: Server): Promise<number> {
  servers.push(server)
  server.listen(0, LOOPBACK)
  await once(server, 'listening')
  return (server.address() as AddressInfo).port
}

async function ask(port: number, path: string): Promise<string> {
  const answer = await fetch(`http://${LOOPBACK}:${port}${path}`, { headers: { connection: 'close' } })
  return `${answer.status} ${await answer.text()}`
}

before(async () => {
  const [http = 0, dns = 0, server = 0, serf_lan = 0, serf_wan = 0, grpc = 0, ...more] = await findFreePorts(10)
  const [inbound = 0] = more
  ready = more[1] ?? 0
  exposed = more[2] ?? 0
  shown = more[3] ?? 0
  const datacenter = await bed.make({ name: 'dc1', ports: { http, dns, server, serf_lan, serf_wan, grpc } })
  datacenter.startServer()
  await datacenter.ready()
  const authority = createCertificateAuthority(
    { days: 1, domain: 'example' },
    { clock: systemClock, random: systemRandom },
  )
  const Port = await listening(
    createHttpsServer({ cert: authority.certPem, key: authority.keyPem }, (asked, answer) => answer.end(asked.url)),
  )
  const metrics = await listening(
    createServer(({ url }, answer) => answer.writeHead(url === '/prom?all=1' ? 200 : 404).end('requests_total 7\n')),
  )
  const proxy = {
    Config: { envoy_prometheus_bind_addr: `${LOOPBACK}:${shown}` },
    Expose: { Paths: [{ Path: '/live', ListenerPort: exposed, LocalPathPort: Port, Protocol: 'https' }] },
  }
  const body = { Name: 'api', Address: LOOPBACK, Port, Connect: { SidecarService: { Port: inbound, Proxy: proxy } } }
  await datacenter.client.expect('PUT', '/v1/agent/service/register', { body })
  const words = ['connect', 'envoy', '-sidecar-for', 'api', '-envoy-binary', OLDEST_STARTED_ENVOY]
  const at = ['-http-addr', `${LOOPBACK}:${http}`, '-admin-bind', `unix://${adminSocket}`]
  const probed = ['-envoy-ready-bind-address', LOOPBACK, '-envoy-ready-bind-port', String(ready)]
  const url = `http://${LOOPBACK}:${metrics}/prom?all=1`
  const shows = ['-prometheus-scrape-path', '/all', '-prometheus-service-metrics-url', url]
  const log = ['--', '--concurrency', '1', '--log-level', 'warning']
  const envoy = bed.programs.start('Envoy', [HANSE, ...words, ...at, ...probed, ...shows, ...log])
  await eventually('Envoy serves its metrics', async () => {
    assert.ok(envoy.running, envoy.output)
    assert.match(await ask(shown, '/all'), /^200 /)
  })
})

after(async () => {
  for (const server of servers) server.close()
  await bed.stop()
  rmSync(folder, { recursive: true })
})

test('an exposed path of a TLS-only application is served over plain HTTP', async () => {
  await eventually('the path responds', async () => assert.equal(await ask(exposed, '/live'), '200 /live'))
  assert.match(await ask(exposed, '/admin'), /^404/)
})

test("the application's metrics are merged with Envoy's, which are still served when the application is down", async () => {
  const both = await ask(shown, '/all?name=x')
  assert.match(both, /^envoy_server_uptime\{/m)
  assert.match(both, /^requests_total 7$/m)
  assert.match(await ask(shown, '/stats'), /^404/)
  servers[1]?.close()
  servers[1]?.closeAllConnections()
  const own = await ask(shown, '/all')
  assert.match(own, /^envoy_server_uptime\{/m)
  assert.match(own, /^# the application answers 503 to the question for its metrics$/m)
})

test("an admin interface on a Unix socket is accessible only to Envoy's user, and serves the probe and the troubleshoot commands", async () => {
  assert.equal(statSync(adminSocket).mode & 0o777, 0o600)
  await eventually('Envoy is ready', async () => assert.equal(await ask(ready, '/ready'), '200 LIVE\n'))
  assert.match(await ask(ready, '/config_dump'), /^404/)
  const { stdout } = await promisify(execFile)(HANSE, [
    'troubleshoot',
    'upstreams',
    `-envoy-admin-endpoint=unix://${adminSocket}`,
  ])
  assert.match(stdout, /Upstreams/)
})
