/**
 * TLS sessions between real Envoys resume with several instances. A resumed session outlasts no deny, eviction, removed
 * root or expired certificate, at a pod with a fixed identity. The test of that holds the keys of the CAs.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import { type AddressInfo, connect as connectTcp } from 'node:net'
import { test } from 'node:test'
import { connect, createServer as createTlsServer } from 'node:tls'
import { createCertificateAuthority, FederationMember, MeshIssuer, type PemCertAndKey, signerFromPem } from '#codec'
import { findFreePorts } from '#local'
import { serviceSpiffeId } from '#mesh'
import { type Envoy, OLD_ENVOY, startEnvoy } from '../support/envoy.ts'
import { identityOf } from '../support/envoy-service.ts'
import { eventually } from '../support/eventually.ts'
import { TestBed } from '../support/federation.ts'
import { echoApplication, HeldConnection, worksOnce } from '../support/held-connection.ts'
import { intermediateOf, leafOf, type TestIssuer } from '../support/mesh-issuers.ts'
import { testServers } from '../support/servers.ts'

const LOOPBACK = '127.0.0.1'
const CLUSTER_ID = '11111111-2222-3333-4444-555555555555'
const TRUST_DOMAIN = `${CLUSTER_ID}.consul`
/** The pod has one service for each protocol, with the protocol's name. */
const PROTOCOLS = ['tcp', 'http'] as const

function newRoot() {
  const { certPem, keyPem } = createCertificateAuthority({ days: 3_650, clusterId: CLUSTER_ID })
  return { certPem, keyPem, signer: signerFromPem(certPem, keyPem, 'root'), chain: '' }
}

const leaf = (issuer: TestIssuer, service: string, datacenter = 'dc1', validity = {}) =>
  leafOf(issuer, [serviceSpiffeId(TRUST_DOMAIN, datacenter, service)], [], validity)

function dial(port: number, protocol: string, { certPem: cert, keyPem: key }: PemCertAndKey, session?: Buffer) {
  const servername = `${protocol}.default.dc1.internal.${TRUST_DOMAIN}`
  return connect({ host: LOOPBACK, port, servername, cert, key, session, rejectUnauthorized: false })
}

async function call(port: number, protocol: string, caller: PemCertAndKey, session?: Buffer) {
  const socket = dial(port, protocol, caller, session)
  const seen: { ticket?: Buffer; isResumed?: boolean } = {}
  socket.on('session', (ticket) => (seen.ticket = ticket))
  socket.on('secureConnect', () => (seen.isResumed = socket.isSessionReused()))
  const works = await worksOnce(new HeldConnection(socket, protocol))
  return { ...seen, works }
}

/** Proves that a caller can resume its sessions, and that it cannot once `revoke` has stopped its new ones. */
async function assertEnds(port: number, caller: PemCertAndKey, revoke?: () => Promise<unknown>): Promise<void> {
  const tickets = new Map<string, Buffer | undefined>()
  await eventually('the caller resumes its sessions', async () => {
    for (const protocol of PROTOCOLS) {
      const first = await call(port, protocol, caller)
      const { works, isResumed, ticket } = await call(port, protocol, caller, first.ticket)
      assert.ok(works && isResumed && ticket, protocol)
      tickets.set(protocol, ticket)
    }
  })
  await revoke?.()
  for (const protocol of PROTOCOLS) {
    await eventually('a new session fails', async () => !(await call(port, protocol, caller)).works)
    assert.equal((await call(port, protocol, caller, tickets.get(protocol))).works, false, protocol)
  }
}

test('a resumed session has no more access than a new one', async (t) => {
  const bed = new TestBed()
  t.after(() => bed.stop())
  const [http = 0, server = 0, serf_lan = 0, serf_wan = 0, grpc = 0, Port = 0] = await findFreePorts(6)
  const ports = { http, server, serf_lan, serf_wan, grpc, dns: -1, grpc_tls: -1 }
  const root = newRoot()
  const ca_config = { cluster_id: CLUSTER_ID, private_key: root.keyPem, root_cert: root.certPem }
  const servers = await testServers(t, { bootstrap_expect: 1, ports, connect: { enabled: true, ca_config } })
  const { agent, client } = await servers.start('server')
  const { state } = agent.core
  const put = (path: string, body: object) => client.expect('PUT', `/v1/${path}`, { body })
  let callerHeader = ''
  const web = createServer(({ headers }, response) => {
    callerHeader = String(headers['x-forwarded-client-cert'])
    response.end()
  })
  for (const [Name, application] of Object.entries({ tcp: echoApplication(), http: web })) {
    await once(application.listen(0, LOOPBACK).unref(), 'listening')
    t.after(() => application.close())
    await put('config', { Kind: 'service-defaults', Name, Protocol: Name })
    const identity = Name === 'tcp' && { fixed_identity: true, additional_proxy_ids: ['http-proxy'] }
    const LocalServicePort = (application.address() as AddressInfo).port
    const proxy = { DestinationServiceName: Name, LocalServicePort, Config: { shared_intentions: true, ...identity } }
    await put('agent/service/register', {
      Kind: 'connect-proxy',
      Name: `${Name}-proxy`,
      Address: LOOPBACK,
      Port,
      Proxy: proxy,
    })
  }
  await startEnvoy(bed.programs, {
    folder: bed.root,
    datacenter: { name: 'dc1', ports, client },
    id: 'tcp-proxy',
  })

  await t.test('after a deny', async () => {
    const Sources = [{ Name: 'job', Action: 'deny' }]
    await assertEnds(Port, leaf(root, 'job'), () => put('config', { Kind: 'service-intentions', Name: '*', Sources }))
    assert.match(callerHeader, /^By=[^;]+;Hash=\w+;Subject="";URI=spiffe:[^;]+\/svc\/job$/)
  })

  await t.test('after its certificate has expired', () =>
    assertEnds(Port, leaf(root, 'web', 'dc1', { notAfterMs: Date.now() + 4_000 })),
  )

  await t.test('after its root was removed', async () => {
    const [other, before] = [newRoot(), state.read((tx) => tx.caRoots()).value!]
    // The CA would prune a second row at once, because no rotation has scheduled its removal.
    const Roots = before.Roots!.map((each) => ({ ...each, RootCert: each.RootCert + other.certPem }))
    await state.write((tx) => tx.putCaRoots({ ...before, Roots }))
    await assertEnds(Port, leaf(other, 'web'), () => state.write((tx) => tx.putCaRoots(before)))
  })

  await t.test('after its datacenter was evicted', async () => {
    const issuers = {
      dc1: intermediateOf(root, 'dc1.1', TRUST_DOMAIN),
      dc2: intermediateOf(root, 'dc2.1', TRUST_DOMAIN),
    }
    const setTrust = (evicted: string) => {
      const Members = Object.entries(issuers).map(([Datacenter, { signer }]) =>
        FederationMember.of({
          Datacenter,
          Status: Datacenter === evicted ? 'evicted' : 'active',
          Issuers: [MeshIssuer.of({ Datacenter, Subject: `CN=${Datacenter}.1`, CertPEM: signer.certPem })],
        }),
      )
      return state.write((tx) =>
        tx.updateFederationTrust((trust) => ({ ...trust, IssuerBinding: 'enforced', Members })),
      )
    }
    const forged = leaf(issuers.dc2, 'web', 'dc1')
    const unchecked = new HeldConnection(dial(Port, 'http', forged), 'http')
    assert.ok(await unchecked.works())
    await assertEnds(Port, forged, () => setTrust(''))
    await eventually('the connection from before the issuer checks ends', async () => !(await unchecked.works()))
    const resumed = await call(Port, 'http', forged, (await call(Port, 'http', forged)).ticket)
    assert.deepEqual([resumed.isResumed, resumed.works], [true, false], 'a resumed session keeps its issuer')
    await assertEnds(Port, leaf(issuers.dc2, 'web', 'dc2'), () => setTrust('dc2'))
  })
})

async function sumOf({ admin }: Envoy, filter: string): Promise<number> {
  const { body } = await admin.expect('GET', '/stats', { query: { filter } })
  return [...String(body).matchAll(/: (\d+)$/gm)].reduce((sum, [, value]) => sum + Number(value), 0)
}

test('sessions resume with several instances', async (t) => {
  const bed = new TestBed()
  t.after(() => bed.stop())
  const [http = 0, server = 0, serf_lan = 0, serf_wan = 0, grpc = 0, ...free] = await findFreePorts(16)
  const [plain = 0, subset = 0, query = 0, other = 0, ingressPort = 0] = free.splice(0, 5)
  const datacenter = await bed.make({ name: 'dc1', ports: { http, dns: -1, server, serf_lan, serf_wan, grpc } })
  datacenter.startServer()
  await datacenter.ready()
  const put = (path: string, body: object) => datacenter.client.expect('PUT', `/v1/${path}`, { body })
  const register = (body: object) => put('agent/service/register', { Address: LOOPBACK, ...body })
  const extraStats = ['cluster.*.ssl.session_reused']
  const start = (id: string, more = {}) =>
    startEnvoy(bed.programs, { folder: bed.root, datacenter, id, extraStats, ...more })
  const works = (port: number) => worksOnce(new HeldConnection(connectTcp(port, LOOPBACK), 'tcp'))
  const application = echoApplication()
  await once(application.listen(0, LOOPBACK).unref(), 'listening')
  t.after(() => application.close())
  const { port: Port } = application.address() as AddressInfo
  const addSidecar = (service: string, ID: string, more: object = {}, port = free.pop()) => {
    const proxy = { DestinationServiceName: service, LocalServicePort: Port, ...more }
    return register({ Kind: 'connect-proxy', ID, Name: `${service}-proxy`, Port: port, Proxy: proxy })
  }
  await put('config', { Kind: 'service-intentions', Name: '*', Sources: [{ Name: '*', Action: 'allow' }] })
  await put('config', { Kind: 'service-resolver', Name: 'db', Subsets: { all: { Filter: 'Service.Port != 1' } } })
  await put('config', { Kind: 'service-resolver', Name: 'subset', Redirect: { Service: 'db', ServiceSubset: 'all' } })
  await datacenter.client.expect('POST', '/v1/query', { body: { Name: 'any-db', Service: { Service: 'db' } } })
  const Listeners = [{ Port: ingressPort, Services: [{ Name: 'db' }] }]
  await put('config', { Kind: 'ingress-gateway', Name: 'ingress', Listeners })
  await register({ Kind: 'ingress-gateway', Name: 'ingress' })
  // A pod's listener closes a connection whose SNI it does not know.
  await addSidecar('db', 'pod', { Config: { additional_proxy_ids: [] } })
  for (const id of ['machine', 'taken-over']) await addSidecar('db', id)
  const Upstreams = [
    { DestinationName: 'db', LocalBindPort: plain },
    { DestinationName: 'subset', LocalBindPort: subset },
    { DestinationName: 'any-db', DestinationType: 'prepared_query', LocalBindPort: query },
    { DestinationName: 'other', LocalBindPort: other },
  ]
  await addSidecar('web', 'web', { Upstreams })
  const [web, ingress] = await Promise.all([
    start('web'),
    start('ingress'),
    start('pod'),
    start('machine'),
    start('taken-over', { binary: OLD_ENVOY, startedByConsul: true }),
  ])

  async function assertResumes(caller: Envoy, port: number): Promise<void> {
    const counters = () =>
      Promise.all(['handshake', 'session_reused'].map((name) => sumOf(caller, `^cluster.*ssl.${name}$`)))
    const bursts = async (count: number) => {
      for (let burst = 0; burst < count; burst++)
        assert.ok((await Promise.all(Array.from({ length: 4 }, () => works(port)))).every(Boolean))
    }
    await eventually('calls succeed', () => bursts(4))
    const [handshakesBefore = 0, resumedBefore = 0] = await counters()
    await bursts(10)
    const [handshakes = 0, resumed = 0] = await counters()
    assert.equal(handshakes - handshakesBefore, 40)
    assert.ok(resumed - resumedBefore >= 38, `${resumed - resumedBefore} of 40 sessions resumed`)
  }

  await t.test('of a service', () => assertResumes(web, plain))
  await t.test('of a subset', () => assertResumes(web, subset))
  await t.test('of a prepared query', () => assertResumes(web, query))
  await t.test('from an ingress gateway', () => assertResumes(ingress, ingressPort))

  await t.test('and a further instance replaces no cluster', async () => {
    const replaced = () => sumOf(ingress, 'cluster_modified')
    const before = await replaced()
    await addSidecar('db', 'further')
    const further = await start('further')
    await eventually(
      'the instance gets calls',
      async () => (await works(ingressPort)) && (await sumOf(further, 'ssl.handshake')) > 0,
    )
    await assertResumes(ingress, ingressPort)
    assert.equal(await replaced(), before)
  })

  await t.test("but only a sidecar gets its instance's SNI, also if another program takes its address", async () => {
    let sni = ''
    const program = createTlsServer(await identityOf(datacenter, 'other'), (socket) => {
      sni = String(socket.servername)
      socket.on('error', () => undefined).pipe(socket)
    })
    await once(program.listen(0, LOOPBACK).unref(), 'listening')
    t.after(() => program.close())
    const { port } = program.address() as AddressInfo
    const gets = (pattern: RegExp) =>
      eventually(`the SNI is ${pattern}`, async () => (await works(other)) && pattern.test(sni))
    await put('config', { Kind: 'terminating-gateway', Name: 'exit', Services: [{ Name: 'other' }] })
    for (const successor of [
      { Name: 'other', Connect: { Native: true } },
      { Name: 'exit', Kind: 'terminating-gateway' },
    ]) {
      await addSidecar('other', 'other', {}, port)
      await gets(/^i--[0-9a-f]{12}\.other\.default\./)
      await register({ ID: 'other', Port: port, ...successor })
      await gets(/^other\.default\./)
    }
  })
})
