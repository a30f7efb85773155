/**
 * The certificates of real Envoy gateways: the host names in an ingress gateway's, and the expiry and renewal of those
 * that users supply. The files are replaced first, so that the other tests run while Envoy's next read is due.
 */
import assert from 'node:assert/strict'
import { X509Certificate } from 'node:crypto'
import { renameSync, rmSync, symlinkSync } from 'node:fs'
import { connect, type Socket } from 'node:net'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { createServer, type TLSSocket } from 'node:tls'
import { DAY_MS, systemClock } from '#base'
import { CONNECTED_PROXIES_RESOURCE } from '#client'
import { createCertificate, createCertificateAuthority, type PemCertAndKey } from '#codec'
import { ENVOY, OLD_ENVOY } from '../support/envoy.ts'
import { eventually } from '../support/eventually.ts'
import { assertEchoes, nextData, STREAM_APPLICATIONS } from '../support/held-stream.ts'
import { connectVerified, GatewayWorld, LOOPBACK } from './gateway-world.ts'

const world = new GatewayWorld()
const HOST = 'shop.example.test'
const GATEWAYS = { newest: ENVOY, oldest: OLD_ENVOY }
const WAYS = ['copied', 'linked', 'renamed', 'broken'] as const
const [first, renewed] = [world.issue(HOST, 10), world.issue(HOST, 20)]
const nextCa = createCertificateAuthority({ commonName: 'next', days: 500 })
const ports = new Map<string, number>()
const held: Socket[] = []
let database = 0

const endOf = ({ certPem }: PemCertAndKey) => new X509Certificate(certPem).validToDate.toISOString().replace('.000', '')
const pathOf = (name: string) => join(world.bed.root, name)
const writePair = (name: string, { certPem, keyPem }: PemCertAndKey) => ({
  Certificate: world.file(`${name}.crt`, certPem),
  PrivateKey: world.file(`${name}.key`, keyPem),
})

function link(target: string): void {
  for (const type of ['crt', 'key']) {
    rmSync(pathOf(`linked/tls.${type}`))
    symlinkSync(pathOf(`${target}.${type}`), pathOf(`linked/tls.${type}`))
  }
}

async function served(listener: string): Promise<string> {
  const socket = await connectVerified(ports.get(listener) ?? 0, HOST, { ca: world.ca.certPem })
  const end = endOf({ certPem: String(socket.getPeerX509Certificate()), keyPem: '' })
  socket.destroy()
  return end
}

/** Returns each certificate's expiry, or why it is unknown. */
async function reported(gateway: string) {
  const { Proxies } = await world.datacenter.client.get(CONNECTED_PROXIES_RESOURCE)
  const certificates = Proxies?.find(({ ID }) => ID === gateway)?.Certificates ?? []
  return Object.fromEntries(
    certificates.map(({ Name, NotAfter, Reason }) => [Name.split('/').at(-1), NotAfter || Reason]),
  )
}

async function startApiGateway(Name: string, binary: string): Promise<void> {
  const Listeners = WAYS.map((way) => {
    ports.set(`${Name} ${way}`, world.port())
    const TLS = { Certificates: [{ Kind: 'file-system-certificate', Name: way }] }
    return { Name: way, Port: ports.get(`${Name} ${way}`), Protocol: 'http', TLS }
  })
  const route = { Kind: 'http-route', Name, Parents: [{ Name }], Rules: [{ Services: [{ Name: 'shop_api' }] }] }
  await world.write({ Kind: 'api-gateway', Name, Listeners }, route)
  await world.gateway('api-gateway', Name, { binary, reports: 'often' })
}

/** The external server greets each client with the expiry of its certificate, and then echoes. */
const external = createServer({ requestCert: true }, (socket: TLSSocket) => {
  socket.write(endOf({ certPem: String(socket.getPeerX509Certificate()), keyPem: '' }))
  socket.on('error', () => undefined).pipe(socket)
})

function presentCertificateOf(ca: PemCertAndKey): void {
  const { certPem: cert, keyPem: key } = world.issue('db.test', 30, ca)
  external.setSecureContext({ cert, key, ca: world.ca.certPem })
}

async function callDatabase(expected: PemCertAndKey): Promise<Socket> {
  const socket = connect(database, LOOPBACK).on('error', () => undefined)
  const greeting = String(await nextData(socket))
  if (greeting !== endOf(expected)) socket.destroy()
  assert.equal(greeting, endOf(expected))
  return socket
}

before(async () => {
  const meshCa = createCertificateAuthority({
    ...{ commonName: 'mesh', days: 400, domain: 'consul', nameConstraint: true },
    additionalNameConstraints: ['example.test'],
  })
  const { Certificate: ca_cert_file, PrivateKey: ca_key_file } = writePair('mesh/ca', meshCa)
  await world.start({
    alt_domain: 'mesh.example.test',
    connect: { enabled: true, ca_cert_file, ca_key_file },
    telemetry: { prometheus_retention_time: '1h' },
  })
  await world.write({ Kind: 'service-defaults', Name: 'shop_api', Protocol: 'http' })
  for (const Name of WAYS)
    await world.write({ Kind: 'file-system-certificate', Name, ...writePair(`${Name}/tls`, first) })
  writePair('archive/1', first)
  link('archive/1')
  presentCertificateOf(world.ca)
  await world.external('db', await world.listen(external))
  const { Certificate: CertFile, PrivateKey: KeyFile } = writePair('exit/client', first)
  const db = { Name: 'db', SNI: 'db.test', CAFile: world.file('exit/ca.pem', world.ca.certPem), CertFile, KeyFile }
  await world.write({ Kind: 'terminating-gateway', Name: 'exit', Services: [db] })
  database = world.port()
  await Promise.all([
    ...Object.entries(GATEWAYS).map(([name, binary]) => startApiGateway(name, binary)),
    world.gateway('terminating-gateway', 'exit', { reports: 'often' }),
    world.sidecar('shop_api', await world.listen(STREAM_APPLICATIONS.http()), [
      { DestinationName: 'db', LocalBindPort: database },
    ]),
  ])
})

after(async () => {
  for (const socket of held) socket.destroy()
  await world.stop()
})

test('the status has the expiry of the files that Envoy has loaded', async () => {
  for (const gateway of Object.keys(GATEWAYS)) {
    await eventually(`${gateway} serves and reports its certificates`, async () => {
      for (const way of WAYS) assert.equal(await served(`${gateway} ${way}`), endOf(first))
      assert.deepEqual(await reported(gateway), Object.fromEntries(WAYS.map((way) => [way, endOf(first)])))
    })
    await eventually('a WebSocket opens', async () => {
      const socket = await connectVerified(ports.get(`${gateway} copied`) ?? 0, HOST, { ca: world.ca.certPem })
      socket.write(`GET / HTTP/1.1\r\nHost: ${HOST}\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n`)
      assert.match(String(await nextData(socket)), /^HTTP\/1.1 101/)
      held.push(socket)
    })
  }
  await eventually('the database is called', async () => held.push(await callDatabase(first)))
  await eventually('the terminating gateway reports its files', async () =>
    assert.deepEqual(await reported('exit'), { 'authority:db': endOf(world.ca), 'client:db': endOf(first) }),
  )

  for (const name of ['copied/tls', 'archive/2', 'renamed/next', 'exit/client']) writePair(name, renewed)
  link('archive/2')
  for (const type of ['key', 'crt']) renameSync(pathOf(`renamed/next.${type}`), pathOf(`renamed/tls.${type}`))
  writePair('broken/tls', { ...first, certPem: renewed.certPem })
  world.file('exit/ca.pem', nextCa.certPem)
  presentCertificateOf(nextCa)
})

test("an ingress gateway's certificate follows its hosts, within the CA's name constraints", async () => {
  const Port = world.port()
  const ca = (await world.meshRoots()).Roots?.[0]?.RootCert
  const setHosts = (...Hosts: readonly string[]) => {
    const Listeners = [{ Port, Protocol: 'http', Services: [{ Name: 'shop_api', Hosts }] }]
    return world.write({ Kind: 'ingress-gateway', Name: 'ingress', TLS: { Enabled: true }, Listeners })
  }
  const call = (host: string) =>
    eventually(`a client verifies ${host}, and its call works`, async () => {
      const socket = await connectVerified(Port, host, { ca })
      socket.write(`GET / HTTP/1.1\r\nHost: ${host}\r\nConnection: close\r\n\r\n`)
      const response = (await socket.toArray()).join('')
      assert.match(response, /^HTTP\/1.1 200.*svc\/ingress/s)
      assert.doesNotMatch(response, /DNS=/, 'the sidecar gets the certificate without host names')
    })
  await setHosts()
  await world.gateway('ingress-gateway', 'ingress')
  for (const domain of ['consul', 'mesh.example.test']) {
    for (const name of [
      'shop_api.ingress',
      'shop_api.ingress.dc1',
      'api.ingress.shop.ns',
      'api.ingress.shop.ns.dc1.dc',
    ])
      await call(`${name}.${domain}`)
  }
  await setHosts(`${HOST}:8443`, HOST, 'excluded.test', 'server.dc1.consul')
  await call(HOST)
  await world.datacenter.server?.says(/left 2 host names out/)
  await setHosts('*.new.example.test', 'excluded.test', 'server.dc1.consul')
  await call('a.new.example.test')
  for (const host of [HOST, 'excluded.test', 'server.dc1.consul'])
    await assert.rejects(connectVerified(Port, host, { ca }), { code: 'ERR_TLS_CERT_ALTNAME_INVALID' })
})

test('expired and expiring certificates are problems until they are replaced, and a file without reports is unknown', async () => {
  const issuedAgo = (days: number) => {
    const clock = Object.assign(Object.create(systemClock), { wallMs: () => Date.now() - days * DAY_MS })
    return createCertificate({ ca: world.ca, commonName: HOST, dnsNames: [HOST], days: 90 }, { clock })
  }
  const inline = (Name: string, { certPem, keyPem }: PemCertAndKey) =>
    world.write({ Kind: 'inline-certificate', Name, Certificate: certPem, PrivateKey: keyPem })
  await inline('past', issuedAgo(91))
  await inline('soon', issuedAgo(89))
  await world.write({ Kind: 'file-system-certificate', Name: 'file', ...writePair('other/tls', first) })
  const Certificates = [
    ...['past', 'soon'].map((Name) => ({ Kind: 'inline-certificate', Name })),
    { Kind: 'file-system-certificate', Name: 'file' },
  ]
  const Listeners = [{ Name: 'https', Port: world.port(), Protocol: 'http', TLS: { Certificates } }]
  await world.write({ Kind: 'api-gateway', Name: 'edge', Listeners })
  await world.gateway('api-gateway', 'edge', { startedByConsul: true })
  const { client, ports: own } = world.datacenter
  const problems = async () =>
    (await world.datacenter.problems()).flatMap(({ Code, Message }) => (Code === 'CERTIFICATE_ENDS' ? Message : []))
  await eventually('the status and the gauge name the certificates', async () => {
    assert.match(String(await problems()), /"edge\/inline-certificate\/past" expired .*\/soon" expires [^,]+$/)
    const { body } = await client.request('GET', '/v1/agent/metrics?format=prometheus')
    assert.match(String(body), /^hanse_certificate_expiry\{.*kind="gateway",name="edge\/inline-certificate\/past"\} -/m)
  })
  const { output } = await world.bed.programs.hanse(['connect', 'status', `-http-addr=${LOOPBACK}:${own.http}`])
  assert.match(output, /^edge .*inline-certificate\/past .*\(expired\)$/m)
  assert.match(output, /^edge .*file-system-certificate\/file +unknown: /m)
  for (const name of ['past', 'soon']) await inline(name, renewed)
  await eventually('the problem ends', async () => assert.deepEqual(await problems(), []))
})

test('Envoy loads replaced files without closing a connection, and keeps its certificate if they are unusable', async () => {
  for (const gateway of Object.keys(GATEWAYS)) {
    await eventually(`${gateway} serves and reports the new certificates`, async () => {
      const { broken, ...others } = await reported(gateway)
      assert.deepEqual(others, { copied: endOf(renewed), linked: endOf(renewed), renamed: endOf(renewed) })
      assert.match(broken ?? '', /^Envoy has rejected it/)
    })
    for (const way of WAYS) assert.equal(await served(`${gateway} ${way}`), endOf(way === 'broken' ? first : renewed))
  }
  await eventually('the terminating gateway uses and reports its new files', async () => {
    assert.deepEqual(await reported('exit'), { 'authority:db': endOf(nextCa), 'client:db': endOf(renewed) })
    held.push(await callDatabase(renewed))
  })
  for (const socket of held) await assertEchoes(socket)
  writePair('broken/tls', renewed)
  for (const gateway of Object.keys(GATEWAYS))
    await eventually('the repaired files are loaded', async () => (await reported(gateway)).broken === endOf(renewed))
})
