/**
 * Real Envoy gateways pass the client's address through a sidecar to the application, and trust forwarding headers only
 * from the configured proxies. Clients connect from several loopback addresses. The ingress gateway is the oldest Envoy.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer, request } from 'node:http'
import { connect } from 'node:net'
import { json } from 'node:stream/consumers'
import { after, before, test } from 'node:test'
import { connect as connectTls } from 'node:tls'
import { createCertificate, createCertificateAuthority } from '#codec'
import { findFreePorts } from '#local'
import type { Datacenter } from '../support/datacenter.ts'
import { ENVOY, OLD_ENVOY, startEnvoy } from '../support/envoy.ts'
import { eventually } from '../support/eventually.ts'
import { TestBed } from '../support/federation.ts'

const [LOOPBACK, CLIENT, BALANCER] = ['127.0.0.1', '127.0.0.77', '127.0.1.5']
const bed = new TestBed()
const application = createServer(({ headers }, response) => response.end(JSON.stringify(headers)))
const ca = createCertificateAuthority({ commonName: 'ca', days: 1 })
const HOST = 'shop.test'
const certificate = createCertificate({ ca, commonName: HOST, dnsNames: [HOST], days: 1, serverAuth: true })
let datacenter: Datacenter
let ports: { ingress: number; api: number; kube: number }

type Headers = Readonly<Record<string, string>>
const put = (path: string, body: object) => datacenter.client.expect('PUT', `/v1/${path}`, { body })

async function configure(Meta: Headers): Promise<void> {
  const Services = [{ Name: 'web', Hosts: [HOST] }]
  const listener = (Port: number, more: object) => ({ Meta, Listeners: [{ Port, Protocol: 'http', ...more }] })
  await put('config', { Kind: 'ingress-gateway', Name: 'ingress', ...listener(ports.ingress, { Services }) })
  await put('config', { Kind: 'api-gateway', Name: 'api', ...listener(ports.api, { Name: 'http' }) })
  const Certificates = [{ Name: 'shop', Certificate: certificate.certPem, PrivateKey: certificate.keyPem }]
  const Listeners = [HOST, 'other.test'].map((Name) => ({
    Name,
    Hostname: Name,
    Port: ports.kube,
    Protocol: 'HTTPS',
    Certificates: ['shop'],
  }))
  await put('internal/gateway-api', {
    PutGateways: [{ Service: 'kube', Namespace: 'default', Name: 'kube', Listeners, Certificates, Meta }],
  })
}

/** Sends a request, and returns the forwarding headers that the application received. */
async function call(port: number, localAddress: string, headers: Headers, preamble = '') {
  const socket = connect({ host: LOOPBACK, port, localAddress })
  try {
    await once(socket, 'connect')
    await new Promise((resolve) => socket.write(preamble, resolve))
    const stream = port === ports.kube ? connectTls({ socket, servername: HOST, ca: ca.certPem }) : socket
    const sent = request({
      headers: { ...headers, host: HOST, 'x-request-id': 'mine' },
      createConnection: () => stream,
    })
    const [response] = await once(sent.end(), 'response')
    const seen = (await json(response)) as Headers
    assert.equal(seen['x-request-id'], 'mine')
    const isForwarding = (name: string) => /forwarded|real|envoy/.test(name) && !/client-cert|timeout/.test(name)
    return Object.fromEntries(Object.entries(seen).filter(([name]) => isForwarding(name)))
  } finally {
    socket.destroy()
  }
}

async function assertSeen(from: string, sent: Headers, expected: Headers, preamble = ''): Promise<void> {
  for (const [name, port] of Object.entries(ports)) {
    const all = { 'x-forwarded-proto': port === ports.kube ? 'https' : 'http', ...expected }
    await eventually(`headers through ${name}`, async () =>
      assert.deepEqual(await call(port, from, sent, preamble), all),
    )
  }
}

const FORWARDED = {
  'x-forwarded-for': '192.0.2.1,192.0.2.2,10.0.0.3',
  'x-forwarded-proto': 'https',
  'x-forwarded-host': 'public.test',
  'x-forwarded-port': '443',
  'x-real-ip': '192.0.2.2',
  forwarded: 'for=192.0.2.2',
}
const SENT = { ...FORWARDED, 'x-envoy-external-address': '192.0.2.9', 'x-envoy-original-path': '/other' }
const only = (address: string) => ({ 'x-forwarded-for': address, 'x-envoy-external-address': address })
const viaBalancer = (client: string) => ({
  ...FORWARDED,
  'x-forwarded-for': `${FORWARDED['x-forwarded-for']},${BALANCER}`,
  'x-envoy-external-address': client,
})

before(async () => {
  const [http = 0, dns = 0, server = 0, serf_lan = 0, serf_wan = 0, grpc = 0, ...more] = await findFreePorts(11)
  const [ingress = 0, api = 0, kube = 0, Port, sidecar] = more
  ports = { ingress, api, kube }
  datacenter = await bed.make({ name: 'dc1', ports: { http, dns, server, serf_lan, serf_wan, grpc } })
  datacenter.startServer()
  await once(application.listen(Port, LOOPBACK), 'listening')
  await datacenter.ready()
  await put('config', { Kind: 'service-defaults', Name: 'web', Protocol: 'http' })
  await configure({})
  const Parents = ['api', 'kube'].map((Name) => ({ Kind: 'api-gateway', Name }))
  await put('config', { Kind: 'http-route', Name: 'all', Parents, Rules: [{ Services: [{ Name: 'web' }] }] })
  const start = async (id: string, Service: object, binary = ENVOY) => {
    await put('catalog/register', {
      Node: 'n',
      Address: LOOPBACK,
      Service: { Service: id, Address: LOOPBACK, Port: sidecar, ...Service },
    })
    await startEnvoy(bed.programs, { folder: bed.root, datacenter, id, node: 'n', binary })
  }
  await Promise.all([
    start('web-proxy', { Kind: 'connect-proxy', Proxy: { DestinationServiceName: 'web', LocalServicePort: Port } }),
    start('ingress', { Kind: 'ingress-gateway' }, OLD_ENVOY),
    start('api', { Kind: 'api-gateway' }),
    start('kube', { Kind: 'api-gateway' }),
  ])
})

after(async () => {
  application.close()
  await bed.stop()
})

test('by default, a gateway trusts no forwarding headers', async () => {
  await assertSeen(BALANCER, SENT, only(BALANCER))
})

test('without trusted proxies, the application sees only what the gateway saw', async () => {
  await configure({ 'hanse/trusted-proxies': 'none' })
  await assertSeen(CLIENT, { ...SENT, x_forwarded_for: '192.0.2.1' }, only(CLIENT))
})

test('a number of trusted proxies selects the client from the end of X-Forwarded-For', async () => {
  await configure({ 'hanse/trusted-proxies': '1' })
  await assertSeen(BALANCER, SENT, viaBalancer('10.0.0.3'))
})

test('only peers in the trusted CIDRs can set forwarding headers', async () => {
  await configure({ 'hanse/trusted-proxies': '127.0.1.9/24, 10.0.0.3, 2001:db8::/32' })
  await assertSeen(BALANCER, SENT, viaBalancer('192.0.2.2'))
  await assertSeen(BALANCER, {}, only(BALANCER))
  await assertSeen(CLIENT, SENT, only(CLIENT))
})

test('the PROXY protocol supplies the address, and can be required or optional', async () => {
  const header = 'PROXY TCP4 10.1.2.3 127.0.0.1 40000 443\r\n'
  await configure({ 'hanse/trusted-proxies': BALANCER, 'hanse/proxy-protocol': 'required' })
  await assertSeen(BALANCER, SENT, only('10.1.2.3'), header)
  await assert.rejects(call(ports.api, CLIENT, {}), { code: 'ECONNRESET' })
  await configure({ 'hanse/trusted-proxies': 'none', 'hanse/proxy-protocol': 'optional' })
  await assertSeen(CLIENT, {}, only(CLIENT))
  await assertSeen(BALANCER, {}, only('10.1.2.3'), header)
})

test('the server rejects an invalid setting, and lists the valid ones', async () => {
  for (const value of ['', '11', '-1', '10.0.0.0/33', '10.0.0.0/8,', 'fe80::1%eth0'])
    await assert.rejects(configure({ 'hanse/trusted-proxies': value }), /trusted-proxies.*comma-separated CIDRs/)
  await assert.rejects(configure({ 'hanse/proxy-protocol': 'true' }), /proxy-protocol.*"required"/)
})

test("a gateway that trusts all peers adds a missing address and leaves a load balancer's headers alone", async () => {
  await configure({ 'hanse/trusted-proxies': 'all' })
  await assertSeen(CLIENT, {}, { 'x-forwarded-for': CLIENT })
  await assertSeen(BALANCER, FORWARDED, FORWARDED)
})
