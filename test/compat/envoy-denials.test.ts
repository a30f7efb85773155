/**
 * Real Envoys report the calls that intentions deny: as sidecars, as terminating gateways and as transparent proxies.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer, request } from 'node:http'
import { connect, createServer as createTcpServer } from 'node:net'
import { after, before, describe, test } from 'node:test'
import { connect as connectTls } from 'node:tls'
import { ACLToken, IndexedCARoots, TrafficSummary } from '#codec'
import { findFreePorts } from '#local'
import type { Datacenter } from '../support/datacenter.ts'
import { ENVOY, OLD_ENVOY, startEnvoy } from '../support/envoy.ts'
import { identityOf } from '../support/envoy-service.ts'
import { eventually } from '../support/eventually.ts'
import { TestBed } from '../support/federation.ts'
import { application, closeApplications, LOOPBACK, newPod, POD_NODE, responder } from '../support/shared-sidecar.ts'

const MANAGEMENT = '11111111-2222-4333-8444-555555555555'
const bed = new TestBed()
let datacenter: Datacenter
const ports = { http: 0, tcp: 0 }

const put = (path: string, body: object) => datacenter.client.expect('PUT', path, { body })
const write = (Kind: string, Name: string, body: object) => put('/v1/config', { Kind, Name, ...body })

before(async () => {
  const [http = 0, dns = 0, server = 0, serf_lan = 0, serf_wan = 0, grpc = 0] = await findFreePorts(6)
  const tokens = { initial_management: MANAGEMENT, agent: MANAGEMENT }
  datacenter = await bed.make({
    ...{ name: 'dc1', token: MANAGEMENT, ports: { http, dns, server, serf_lan, serf_wan, grpc } },
    settings: { acl: { enabled: true, default_policy: 'deny', tokens } },
  })
  datacenter.startServer()
  await datacenter.ready()
  ports.http = await application(
    createServer(({ url }, response) => response.writeHead(url === '/own-403' ? 403 : 200).end('hello')),
  )
  ports.tcp = await application(createTcpServer((socket) => socket.write('hello')))
})

after(async () => {
  closeApplications()
  await bed.stop()
})

async function tokenFor(...services: readonly string[]): Promise<string> {
  const { body } = await put('/v1/acl/token', { ServiceIdentities: services.map((ServiceName) => ({ ServiceName })) })
  return ACLToken.of(JSON.parse(String(body))).SecretID
}

/** Waits until these are the only edges with denials, or with requests, that end at the services. */
const hasDenials = (services: readonly string[], expected: readonly string[]) =>
  eventually(`the denials at ${services} are reported`, async () => {
    const { Edges } = await datacenter.client.get({ path: '/v1/internal/traffic?window=5m', kind: TrafficSummary })
    const found = (Edges ?? [])
      .filter(({ Destination }) => services.includes(Destination))
      .map(({ Source, Destination, Figures }) => `${Source} → ${Destination}: ${Figures.Denied} of ${Figures.Requests}`)
    assert.deepEqual(found.sort(), [...expected].sort())
  })

describe('Envoy reports denials', { concurrency: true }, () => {
  for (const [version, binary] of [
    ['new', ENVOY],
    ['old', OLD_ENVOY],
  ] as const) {
    const named = (...names: readonly string[]) => names.map((name) => `${version}-${name}`)
    const start = async (id: string, services: readonly string[], node?: string) => {
      const token = await tokenFor(...services)
      const options = { folder: bed.root, datacenter, id, token, binary, node, extraStats: ['*.logs_written'] }
      return { token, ...(await startEnvoy(bed.programs, { ...options, reports: 'often' })) }
    }

    test(`the ${version}est, as the sidecar of an HTTP and a TCP service`, async () => {
      const [api = '', db = '', open = ''] = named('api', 'db', 'open')
      const Permissions = [
        { Action: 'deny', HTTP: { PathPrefix: '/admin' } },
        { Action: 'allow', HTTP: { PathPrefix: '/' } },
      ]
      await write('service-defaults', api, { Protocol: 'http' })
      await write('service-intentions', api, { Sources: [{ Name: 'web', Permissions }] })
      await write('service-intentions', open, { Sources: [{ Name: 'web', Action: 'allow' }] })
      const pod = await newPod(datacenter, `pod-${version}`)
      await pod.register(
        { name: api, port: ports.http },
        { name: db, port: ports.tcp },
        // On api's port, the L7 intentions would deny this TCP service.
        { name: open, port: await responder('hello') },
      )
      const { admin, token, program } = await start(pod.id, [api, db, open], POD_NODE)
      await eventually('the sidecar serves', async () => assert.equal(await pod.get(open), '200 hello'))

      assert.deepEqual([await pod.get(api), await pod.get(api, '/own-403')], ['200 hello', '403 hello'])
      for (let count = 0; count < 3; count++) assert.match(await pod.get(api, '/admin'), /^403 RBAC/)
      for (let count = 0; count < 2; count++) assert.equal(await pod.get(db), 'closed')
      await hasDenials([api, db, open], [`web → ${api}: 3 of 3`, `web → ${db}: 2 of 0`])

      const stats = String((await admin.expect('GET', '/stats?filter=grpc_access_log.logs_written')).body)
      assert.match(stats, /: 3\n/, 'no allowed request is logged')
      const listeners = String((await admin.expect('GET', '/config_dump?resource=dynamic_listeners')).body)
      assert.ok(listeners.includes('hanse_denials') && !listeners.includes(token))
      assert.doesNotMatch(program.output, /deprecated|rejected|expression/i)
    })

    test(`the ${version}est, as a terminating gateway`, async () => {
      const [exit = '', legacy = ''] = named('exit', 'legacy')
      const [Port = 0] = await findFreePorts(1)
      const Service = { Service: legacy, Port: ports.http }
      await put('/v1/catalog/register', { Node: 'external', Address: LOOPBACK, Service })
      await write('service-defaults', legacy, { Protocol: 'http' })
      await write('terminating-gateway', exit, { Services: [{ Name: legacy }] })
      await put('/v1/agent/service/register', { Kind: 'terminating-gateway', Name: exit, Address: LOOPBACK, Port })
      await start(exit, [exit, legacy])
      const { TrustDomain } = await datacenter.client.get({ path: '/v1/connect/ca/roots', kind: IndexedCARoots })
      const servername = `${legacy}.default.dc1.internal.${TrustDomain}`
      const tls = { host: LOOPBACK, port: Port, servername, ...(await identityOf(datacenter, 'batch')) }
      await eventually('the gateway denies a request', async () => {
        const [response] = await once(request({ createConnection: () => connectTls(tls) }).end(), 'response')
        assert.equal(response.resume().statusCode, 403)
      })
      await hasDenials([legacy, exit], [`batch → ${legacy}: 1 of 1`])
    })

    test(`the ${version}est, as a transparent proxy`, async () => {
      const [client = ''] = named('client')
      const [Port = 0, OutboundListenerPort = 0] = await findFreePorts(2)
      const transparent = { Mode: 'transparent', TransparentProxy: { OutboundListenerPort } }
      const proxy = { DestinationServiceName: client, LocalServicePort: 1, ...transparent }
      await put('/v1/agent/service/register', { Kind: 'connect-proxy', Name: `${client}-proxy`, Port, Proxy: proxy })
      await write('service-defaults', 'vault', { Protocol: 'tcp' })
      // Without a redirect, the original destination of a connection is the listener's own address.
      await eventually('vault has the loopback address as a virtual IP', async () => {
        const { body } = await put('/v1/internal/service-virtual-ip', { Service: 'vault', ManualVIPs: [LOOPBACK] })
        assert.match(String(body), /"Found": ?true/)
      })
      const { admin } = await start(`${client}-proxy`, [client])
      // Envoy would otherwise pass the connection through to itself.
      await admin.expect('POST', '/runtime_modify?circuit_breakers.original-destination.default.max_connections=0')
      await eventually('the proxy closes a connection', () => once(connect(OutboundListenerPort, LOOPBACK), 'close'))
      await eventually('the denial is reported', async () => {
        const path = `/v1/internal/traffic?window=5m&service=${client}`
        const { Edges } = await datacenter.client.get({ path, kind: TrafficSummary })
        assert.deepEqual(
          Edges?.map(({ Destination, Figures }) => [Destination, Figures.Denied]),
          [['vault', 1]],
        )
      })
    })
  }
})
