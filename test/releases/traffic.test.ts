/**
 * Traffic collection in a federation that is half upgraded: the primary runs this release, and the secondary runs 1fa59881,
 * which collects nothing. Each has proxies of the other release.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { after, before, test } from 'node:test'
import { HttpClient, TRAFFIC_SUMMARY_RESOURCE } from '#client'
import { findFreePorts } from '#local'
import { type Datacenter, readEachOther } from '../support/datacenter.ts'
import { ENVOY, type Envoy } from '../support/envoy.ts'
import { eventually } from '../support/eventually.ts'
import { TestBed } from '../support/federation.ts'
import { HANSE, type Program } from '../support/programs.ts'
import { NO_DEFAULTS } from '../support/server-defaults.ts'
import { releasedProgram } from './released.ts'

const LOOPBACK = '127.0.0.1'
/** More than the 200 after which a server of 1fa59881 closes a connection that carried them all. */
const REFUSED_REPORTS = 250

const bed = new TestBed({ defaults: NO_DEFAULTS })
const application = createServer((_, response) => response.end('hello'))
let current: Datacenter
let earlier: Datacenter
const envoys = new Map<string, Envoy>()
let builtIn: Program
/** The local ports at which the services reach their upstreams. */
let upstreamPorts: readonly number[]

async function makeDatacenter(name: string, options: object): Promise<Datacenter> {
  const [http = 0, dns = 0, server = 0, serf_lan = 0, serf_wan = 0, grpc = 0] = await findFreePorts(6)
  return bed.make({ name, ports: { http, dns, server, serf_lan, serf_wan, grpc }, ...options })
}

/** Registers a service whose sidecar has one upstream. @returns the upstream's local port */
async function register({ client }: Datacenter, Name: string, DestinationName: string, Datacenter: string) {
  const [Port, LocalBindPort = 0] = await findFreePorts(2)
  const proxy = {
    Upstreams: [{ DestinationName, Datacenter, LocalBindPort }],
    MeshGateway: { Mode: 'local' },
    Config: { envoy_stats_flush_interval: Name === 'cron' ? '0.02s' : '0.5s' },
  }
  const { port } = application.address() as AddressInfo
  const body = { Name, Port: port, Address: LOOPBACK, Connect: { SidecarService: { Port, Proxy: proxy } } }
  await client.expect('PUT', '/v1/agent/service/register', { body })
  return LocalBindPort
}

/** Starts a sidecar with the `connect envoy` command of a release. */
async function connectEnvoy(hanse: string, { client, ports }: Datacenter, service: string): Promise<void> {
  const address = await bed.address()
  const program = bed.programs.start(
    `Envoy of ${service}`,
    [
      ...[hanse, 'connect', 'envoy', `-sidecar-for=${service}`, `-envoy-binary=${ENVOY}`, `-admin-bind=${address}`],
      ...[`-http-addr=${client.address}`, `-grpc-addr=${LOOPBACK}:${ports.grpc}`],
      ...['--', '--concurrency', '1', '--log-level', 'warning'],
    ],
    { env: { AWS_EC2_METADATA_DISABLED: 'true' } },
  )
  const admin = new HttpClient({ address })
  envoys.set(service, { program, admin })
  await eventually(`${program.name} is ready`, () =>
    admin.expect('GET', '/ready').catch(() => assert.fail(program.output)),
  )
}

const adminText = async (service: string, path: string, query = {}) =>
  String((await envoys.get(service)?.admin.expect('GET', path, { query }))?.body)

const hanse = (words: readonly string[], { client }: Datacenter) =>
  bed.programs.hanse([...words, `-http-addr=${client.address}`])

before(async () => {
  await once(application.listen(0, LOOPBACK), 'listening')
  const released = releasedProgram('1fa59881')
  const gateway = await bed.address()
  current = await makeDatacenter('dc1', {})
  earlier = await makeDatacenter('dc2', { primaryGateways: [gateway], serverProgram: released })
  current.startServer()
  current.startGateway(gateway)
  earlier.startServer()
  earlier.startGateway(await bed.address())
  await readEachOther([current, earlier])
  upstreamPorts = [
    await register(current, 'web', 'job', 'dc2'),
    await register(earlier, 'job', 'legacy', 'dc1'),
    await register(earlier, 'cron', 'web', 'dc1'),
    await register(current, 'legacy', 'cron', 'dc2'),
  ]
  builtIn = earlier.startSidecar('job')
  await Promise.all([
    connectEnvoy(HANSE, current, 'web'),
    connectEnvoy(released, current, 'legacy'),
    connectEnvoy(HANSE, earlier, 'cron'),
  ])
})

after(async () => {
  application.close().closeAllConnections()
  for (const { admin } of envoys.values()) admin.close()
  await bed.stop()
})

test('calls work in both directions, and a query marks the earlier datacenter and shows the rest', async () => {
  for (const port of upstreamPorts) {
    await eventually('the upstream responds', async () =>
      assert.equal(await (await fetch(`http://${LOOPBACK}:${port}/`)).text(), 'hello'),
    )
  }
  await eventually('the call from dc1 appears', async () => {
    const { Datacenters, Edges } = await current.client.get(TRAFFIC_SUMMARY_RESOURCE)
    assert.deepEqual(
      Datacenters?.map(({ Datacenter, Status, Detail, SilentServices }) => [
        Datacenter,
        Status,
        Detail,
        SilentServices,
      ]),
      [
        ['dc1', 'ok', '', ['legacy']],
        ['dc2', 'unsupported', 'it runs an earlier release of Hanse', []],
      ],
    )
    assert.deepEqual(
      Edges?.map((edge) => [edge.Source, edge.SourceDatacenter, edge.Destination, edge.DestinationDatacenter]),
      [['web', 'dc1', 'job', 'dc2']],
    )
  })
})

test('intention suggest warns about the earlier datacenter and the Envoy with an earlier bootstrap', async () => {
  const { code, output } = await hanse(['intention', 'suggest'], current)
  assert.match(output, /^WARNING: dc1: .*does not report its traffic: legacy$/m)
  assert.match(output, /^WARNING: dc2: unsupported \(it runs an earlier release/m)
  assert.equal(code, 2)
})

test('the CLI says that an earlier server does not collect traffic', async () => {
  const { code, output } = await hanse(['traffic'], earlier)
  assert.match(output, /does not collect traffic data, because it runs Consul or an earlier release of Hanse/)
  assert.equal(code, 1)
})

test('an Envoy with an earlier bootstrap gets no log of denials, which would drain its listeners', async () => {
  assert.match(await adminText('web', '/config_dump'), /hanse_denials/)
  assert.doesNotMatch(await adminText('legacy', '/config_dump'), /hanse_denials/)
})

test('refused reports do not interrupt xDS, and nobody warns about reports or queries', async () => {
  await eventually('the earlier server has refused many reports', async () => {
    const line = await adminText('cron', '/stats', { filter: '^cluster.local_agent.upstream_rq_total$' })
    assert.ok(Number(line.split(': ')[1]) > REFUSED_REPORTS, line)
  })
  assert.doesNotMatch(envoys.get('cron')?.program.output ?? '', /config stream .* closed|metrics/i)
  for (const program of [current.server, earlier.server, builtIn]) {
    assert.doesNotMatch(program?.output ?? '', /\[(?:WARN|ERROR)\].*(?:traffic|agent\.grpc|can't find)/i)
  }
})
