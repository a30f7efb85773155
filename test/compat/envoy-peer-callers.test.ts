/**
 * Calls from cluster peers through a real mesh gateway to a real shared sidecar. The test seeds the peerings, and holds
 * the keys of the peers' CAs. The default policy is allow, where a gap does the most harm.
 */
import assert from 'node:assert/strict'
import { generateKeyPairSync, randomUUID, sign } from 'node:crypto'
import { once } from 'node:events'
import { request } from 'node:https'
import type { AddressInfo } from 'node:net'
import { type Duplex, Readable } from 'node:stream'
import { text } from 'node:stream/consumers'
import { test } from 'node:test'
import { type ConnectionOptions, connect } from 'node:tls'
import { createCertificateAuthority, NamespacePolicy, Peering, type PemCertAndKey, signerFromPem } from '#codec'
import { findFreePorts } from '#local'
import { exportedServiceSni, POD_NAMESPACE_META_KEY, serviceSpiffeId } from '#mesh'
import { runCommand } from '../../src/cli/testing/run-command.ts'
import { startEnvoy } from '../support/envoy.ts'
import { eventually } from '../support/eventually.ts'
import { TestBed } from '../support/federation.ts'
import { HeldConnection, worksOnce } from '../support/held-connection.ts'
import { assertEchoes, hasEnded, STREAM_APPLICATIONS, startStream } from '../support/held-stream.ts'
import { intermediateOf, leafOf } from '../support/mesh-issuers.ts'
import { testServers } from '../support/servers.ts'

const LOOPBACK = '127.0.0.1'
/** The sidecar has one service for each protocol, with the protocol's name. */
const PROTOCOLS = ['tcp', 'http'] as const
type Protocol = (typeof PROTOCOLS)[number]

function newMesh(name: string, clusterId: string = randomUUID()) {
  const { certPem, keyPem } = createCertificateAuthority({ days: 3_650, clusterId })
  const issuer = { signer: signerFromPem(certPem, keyPem, 'root'), chain: '' }
  const domain = `${clusterId}.consul`
  const id = (service: string) => serviceSpiffeId(domain, 'dc1', service)
  const peering = Peering.of({ ID: randomUUID(), Name: name, PeerTrustDomain: domain, PeerCAPems: [certPem] })
  return {
    name,
    clusterId,
    certPem,
    keyPem,
    issuer,
    domain,
    id,
    peering,
    leaf: (of: string) => leafOf(issuer, [id(of)]),
  }
}
type Mesh = ReturnType<typeof newMesh>

test('a peer calls only what is exported to it and allowed by its name', async (t) => {
  const bed = new TestBed()
  t.after(() => bed.stop())
  const [own, acme, beta] = [newMesh(''), newMesh('acme'), newMesh('beta')]
  const [http = 0, server = 0, serf_lan = 0, serf_wan = 0, grpc = 0, sidecar = 0, gateway = 0] = await findFreePorts(7)
  const ports = { http, server, serf_lan, serf_wan, grpc, dns: -1, grpc_tls: -1 }
  const ca_config = { cluster_id: own.clusterId, private_key: own.keyPem, root_cert: own.certPem }
  const servers = await testServers(t, { bootstrap_expect: 1, ports, connect: { enabled: true, ca_config } })
  const { agent, client } = await servers.start('server')
  const { state } = agent.core
  const put = (path: string, body: object) => client.expect('PUT', `/v1/${path}`, { body })
  async function hanse(line: string, entry = {}, status = 0): Promise<string> {
    const env = { CONSUL_HTTP_ADDR: `${LOOPBACK}:${http}` }
    const result = await runCommand(line.replace('-wait', '-wait -timeout 15s').split(' '), {
      env,
      stdin: Readable.from([JSON.stringify(entry)]),
    })
    assert.equal(result.status, status, result.both)
    return result.both
  }
  const exportTo = (peers: Readonly<Record<string, readonly Mesh[]>>) =>
    hanse('config write -wait -', {
      Kind: 'exported-services',
      Name: 'default',
      Services: Object.entries(peers).map(([Name, all]) => ({
        Name,
        Consumers: all.map(({ name }) => ({ Peer: name })),
      })),
    })

  for (const Name of PROTOCOLS) {
    const application = STREAM_APPLICATIONS[Name]()
    await once(application.listen(0, LOOPBACK).unref(), 'listening')
    t.after(() => application.close())
    const Port = (application.address() as AddressInfo).port
    await put('config', { Kind: 'service-defaults', Name, Protocol: Name })
    await put('agent/service/register', { Name, Address: LOOPBACK, Port })
  }
  const registerSidecar = (Name: Protocol, Config = {}) => {
    const LocalServicePort = state.read((tx) => tx.services.named(Name)).value[0]!.service.Port
    const proxy = { DestinationServiceName: Name, LocalServicePort, Config }
    const address = { Address: LOOPBACK, Port: sidecar }
    return put('agent/service/register', { Kind: 'connect-proxy', Name: `${Name}-proxy`, ...address, Proxy: proxy })
  }
  await registerSidecar('tcp', { additional_proxy_ids: ['http-proxy'] })
  await registerSidecar('http')
  const [alone = 0] = await findFreePorts(1)
  await put('config', { Kind: 'service-defaults', Name: 'alone', Protocol: 'http' })
  const { Port } = state.read((tx) => tx.services.named('http')).value[0]!.service
  await put('agent/service/register', {
    Name: 'alone',
    Address: LOOPBACK,
    Port,
    Connect: { SidecarService: { Port: alone, Meta: { [POD_NAMESPACE_META_KEY]: 'default' } } },
  })
  await put('agent/service/register', { Kind: 'mesh-gateway', Name: 'gateway', Address: LOOPBACK, Port: gateway })
  const datacenter = { name: 'dc1', ports, client }
  const envoys = await Promise.all(
    ['tcp-proxy', 'alone-sidecar-proxy', 'gateway'].map((id) =>
      startEnvoy(bed.programs, { folder: bed.root, datacenter, id }),
    ),
  )

  const sniOf = ({ name }: Mesh, service: string) =>
    name ? exportedServiceSni(own.domain, name, service) : `${service}.default.dc1.internal.${own.domain}`
  const via = (mesh: Mesh, service: string, { certPem, keyPem }: PemCertAndKey, port = gateway) => ({
    host: LOOPBACK,
    port,
    servername: sniOf(mesh, service),
    cert: certPem,
    key: keyPem,
    rejectUnauthorized: false,
  })
  const works = (protocol: Protocol, options: ConnectionOptions) =>
    worksOnce(new HeldConnection(connect(options), protocol))
  async function assertRefused(mesh: Mesh, caller: PemCertAndKey, port = gateway): Promise<void> {
    for (const each of PROTOCOLS) assert.equal(await works(each, via(mesh, each, caller, port)), false, each)
  }
  async function hold(mesh: Mesh, caller: string): Promise<Duplex[]> {
    const streams: Duplex[] = []
    for (const protocol of PROTOCOLS) {
      await eventually(`${caller} of "${mesh.name}" reaches ${protocol}`, async () => {
        const socket = connect(via(mesh, protocol, mesh.leaf(caller)))
        t.after(() => socket.destroy())
        await assertEchoes(await startStream(protocol, socket))
        streams.push(socket)
      })
    }
    return streams
  }
  const assertOpen = (...streams: Duplex[][]) => Promise.all(streams.flat().map(assertEchoes))
  const assertEnd = (streams: Duplex[]) => eventually('the streams end', () => streams.every(hasEnded))
  async function get(options: ConnectionOptions, path = '/', headers = {}) {
    const [response] = await once(request({ ...options, path, headers, agent: false }).end(), 'response')
    return { status: response.statusCode, body: await text(response) }
  }

  let local = await hold(own, 'web')
  await eventually('the other sidecar serves', () => works('http', via(own, 'alone', own.leaf('web'))))
  /** Envoy drains a filter chain that changes, which would close its connections only after ten minutes. */
  const publicChains = () =>
    Promise.all(
      envoys.slice(0, 2).map(async ({ admin }) => {
        const { configs } = JSON.parse(
          String((await admin.request('GET', '/config_dump?resource=dynamic_listeners')).body),
        )
        const { listener } = configs.find(({ name }: { name: string }) =>
          name.startsWith('public_listener'),
        ).active_state
        const { filter_chains, filter_chain_matcher: _, ...fields } = listener
        return [fields, ...filter_chains].map((each) => JSON.stringify(each))
      }),
    ).then((all) => all.flat())
  const unexported = await publicChains()
  const forged = leafOf(acme.issuer, [own.id('web')])
  await state.write((tx) => [acme, beta].map(({ peering }) => tx.putPeering(peering)))
  await exportTo({ '*': [acme] })

  await t.test('neither the default policy nor an intention without the peer admits it', async () => {
    await hanse('intention create -wait * *')
    await assertRefused(acme, acme.leaf('web'))
    assert.match(await hanse('intention check peer:acme/web tcp', {}, 1), /Denied/)
  })

  await t.test('audit mode admits our callers, and no peer', async () => {
    const statusOf = async (mesh: Mesh) => (await get(via(mesh, 'alone', mesh.leaf('stranger')))).status
    await assertOpen(local)
    await hanse('intention create -deny -replace * *')
    await eventually('the deny applies', async () => (await statusOf(own)) === 403)
    await state.write((tx) => tx.putNamespacePolicy(NamespacePolicy.of({ Namespace: 'default', Audit: true })))
    await eventually('audit mode applies', async () => (await statusOf(own)) === 200)
    assert.ok(!(await works('http', via(acme, 'alone', acme.leaf('stranger')))))
    await hanse('intention create -replace * *')
    await state.write((tx) => tx.deleteNamespacePolicy('default'))
    local = await hold(own, 'web')
  })

  for (const source of ['acme/web', 'acme/job', 'acme/shop/*', 'beta/*'])
    await hanse(`intention create peer:${source} *`)
  const [web, job, cart] = [await hold(acme, 'web'), await hold(acme, 'job'), await hold(acme, 'shop_cart')]

  await t.test('the commands spell a source with its peer', async () => {
    assert.match(await hanse('intention check peer:acme/shop/cart tcp'), /Allowed/)
    assert.match(await hanse('intention list'), /peer:acme\/shop_\* +allow/)
    assert.match(await hanse('intention get peer:acme/web *'), /Source: +peer:acme\/web/)
    assert.equal(await hanse('intention match -source peer:beta/web'), 'peer:beta/* => * (allow)\n')
  })

  await t.test('an intention without an export admits nothing', async () => {
    for (const port of [gateway, sidecar]) await assertRefused(beta, beta.leaf('web'), port)
  })

  await t.test("a namespace's export admits a peer, and ends like any other", async () => {
    await exportTo({ '*': [acme], 'default_*': [beta] })
    const streams = await hold(beta, 'web')
    await exportTo({ '*': [acme], 'shop_*': [beta] })
    await assertEnd(streams)
  })

  await exportTo({ '*': [acme], tcp: [beta], http: [beta] })
  const ofBeta = await hold(beta, 'web')

  await t.test('a peer cannot pose as our service or as another peer', async () => {
    const both = leafOf(acme.issuer, [own.id('web'), acme.id('web'), beta.id('web')])
    for (const chain of [own, acme, beta])
      for (const caller of [forged, leafOf(acme.issuer, [beta.id('web')]), both]) await assertRefused(chain, caller)
    for (const chain of [own, beta]) await assertRefused(chain, acme.leaf('web'))
    await assertRefused(acme, own.leaf('web'))
    await assertRefused(acme, leafOf(own.issuer, [acme.id('web')]))
    await assertRefused(own, leafOf(own.issuer, [acme.id('web')]))
    await assertRefused(acme, acme.leaf('other'))
  })

  await t.test('no other SNI leads a peer to an unexported service, even with a certificate from our CA', async () => {
    const internal = sniOf(own, 'alone')
    const prefixes = ['', 'v1.', 'http.port.', 'alone-0.pod.']
    const names = [internal, sniOf(beta, 'alone')].flatMap((name) => prefixes.map((prefix) => prefix + name))
    names.push(sniOf(acme, 'alone'), sniOf(beta, 'http'), 'local_agent', 'self_admin', 'server.dc1.consul', '')
    // Two meshes can have one company root.
    for (const caller of [beta.leaf('web'), leafOf(own.issuer, [beta.id('web')])])
      for (const servername of names)
        for (const port of servername === sniOf(beta, 'http') ? [alone] : [gateway, alone])
          assert.ok(!(await works('http', { ...via(beta, '', caller, port), servername })), `${servername} at ${port}`)
    assert.ok(await works('http', via(own, 'alone', own.leaf('web'))))
  })

  await t.test("the traffic shows a peer's calls under its name, and no forged ones", async () => {
    for (const each of PROTOCOLS) assert.ok(await works(each, via(acme, each, acme.leaf('shop_once'))))
    await eventually('the calls are shown', async () => {
      const edges = await hanse('traffic -edges')
      assert.match(edges, /shop\/once +peer:acme +http +dc1 +[\d.]+ +100%/)
      assert.match(edges, /shop\/once +peer:acme +tcp /)
      for (const each of PROTOCOLS) assert.match(edges, new RegExp(`other +peer:acme +${each} +dc1 .* 1 +0 +0 `))
      assert.doesNotMatch(edges, /\nweb +dc1 /)
    })
  })

  await t.test('a TLS session cannot be resumed on another chain', async () => {
    for (const protocol of PROTOCOLS) {
      const socket = connect(via(acme, protocol, acme.leaf('web')))
      const ticket = once(socket, 'session')
      assert.ok(await worksOnce(new HeldConnection(socket, protocol)))
      const [session] = await ticket
      for (const chain of [own, beta]) assert.ok(!(await works(protocol, { ...via(chain, protocol, forged), session })))
    }
  })

  await t.test("a peer's forwarding headers do not reach the application", async () => {
    const claims = { 'x-forwarded-for': '192.0.2.1', 'x-forwarded-client-cert': `URI=${own.id('admin')}` }
    const seen = JSON.parse((await get(via(acme, 'http', acme.leaf('web')), '/', claims)).body)
    assert.equal(seen['x-forwarded-for'], undefined)
    assert.match(seen['x-forwarded-client-cert'], new RegExp(`^By=[^;,]+;Hash=\\w+;URI=${acme.id('web')}$`))
  })

  await t.test('a redirect and a new root apply, and close nothing', async () => {
    await put('config', { Kind: 'service-resolver', Name: 'alias', Redirect: { Service: 'tcp' } })
    const before = await publicChains()
    const next = newMesh('acme', acme.clusterId)
    await state.write((tx) => tx.putPeering({ ...acme.peering, PeerCAPems: [acme.certPem, next.certPem] }))
    await eventually('the new root reaches the alias', () => works('tcp', via(acme, 'alias', next.leaf('web'))))
    assert.equal(await works('tcp', via(beta, 'alias', beta.leaf('web'))), false)
    await assertOpen(local, web, job, cart, ofBeta)
    assert.ok(await works('http', via(acme, 'alone', acme.leaf('web'))))
    const now = await publicChains()
    assert.deepEqual(
      [...unexported, ...before].filter((each) => !now.includes(each)),
      [],
    )
    assert.match(now.join(), /"max_connection_duration":"300s"/)
  })

  await t.test('a subordinate root admits its callers, and not those of its parent or sibling', async () => {
    const { issuer, certPem } = newMesh('acme', acme.clusterId)
    const company = { ...issuer, chain: certPem }
    const root = intermediateOf(company, 'mesh', acme.domain)
    const PeerCAPems = [acme.certPem, root.chain.replace(certPem, '')]
    await state.write((tx) => tx.putPeering({ ...acme.peering, PeerCAPems }))
    await eventually('the root applies', () => works('tcp', via(acme, 'tcp', leafOf(root, [acme.id('web')]))))
    for (const other of [company, intermediateOf(company, 'sibling', acme.domain)])
      await assertRefused(acme, leafOf(other, [acme.id('web')]))
  })

  await t.test("a deny and a block close only that caller's connections", async () => {
    await hanse('intention create -deny -replace -wait peer:acme/web *')
    await hanse('intention block -wait peer:acme/job')
    await assertRefused(acme, acme.leaf('job'))
    await assertEnd([...web, ...job])
    await assertOpen(local, cart, ofBeta)
    assert.match(await hanse('intention check peer:acme/job tcp', {}, 1), /Blocked: peer:acme\/job => \*/)
    for (const each of PROTOCOLS) assert.ok(await works(each, via(own, each, own.leaf('job'))))
  })

  await t.test('L7 permissions and rate limits apply, with separate buckets', async () => {
    const Permissions = [{ Action: 'allow', HTTP: { PathPrefix: '/open' } }]
    await hanse('config write -wait -', {
      Kind: 'service-intentions',
      Name: 'http',
      Sources: [{ Name: 'web', Peer: 'acme', Permissions }],
    })
    const RateLimits = {
      InstanceLevel: { Routes: [{ PathExact: '/open/few', RequestsPerSecond: 1, RequestsMaxBurst: 1 }] },
    }
    await hanse('config write -wait -', { Kind: 'service-defaults', Name: 'http', Protocol: 'http', RateLimits })
    const statusOf = async (mesh: Mesh, path: string) => (await get(via(mesh, 'http', mesh.leaf('web')), path)).status
    await eventually('the permission applies', async () => (await statusOf(acme, '/open')) === 200)
    assert.equal(await statusOf(acme, '/closed'), 403)
    await eventually('the limit applies', async () => (await statusOf(acme, '/open/few')) === 429)
    assert.equal(await statusOf(own, '/open/few'), 200)
  })

  await t.test('a JWT requirement applies', async () => {
    const { publicKey, privateKey } = generateKeyPairSync('rsa', { modulusLength: 2048 })
    const encoded = (value: object) => Buffer.from(JSON.stringify(value)).toString('base64url')
    const JWKS = Buffer.from(JSON.stringify({ keys: [publicKey.export({ format: 'jwk' })] })).toString('base64')
    await put('config', { Kind: 'jwt-provider', Name: 'idp', Issuer: 'idp', JSONWebKeySet: { Local: { JWKS } } })
    const entry = { JWT: { Providers: [{ Name: 'idp' }] }, Sources: [{ Name: 'web', Peer: 'acme', Action: 'allow' }] }
    await hanse('config write -wait -', { Kind: 'service-intentions', Name: 'alone', ...entry })
    const claims = `${encoded({ alg: 'RS256' })}.${encoded({ iss: 'idp' })}`
    const authorization = `Bearer ${claims}.${sign('sha256', Buffer.from(claims), privateKey).toString('base64url')}`
    const options = via(acme, 'alone', acme.leaf('web'))
    await eventually('a token admits', async () => (await get(options, '/', { authorization })).status === 200)
    assert.ok([401, 403].includes((await get(options)).status))
  })

  await t.test("ending an export or a peering closes only that peer's connections", async () => {
    await exportTo({ '*': [acme] })
    for (const port of [gateway, sidecar]) await assertRefused(beta, beta.leaf('web'), port)
    await assertEnd(ofBeta)
    await assertOpen(local, cart)
    await state.write((tx) => tx.putPeering({ ...acme.peering, IsTerminated: true }))
    await assertEnd(cart)
    await assertOpen(local)
  })

  await t.test('a new peering of the same name inherits no connection, and a block of * covers peers', async () => {
    await state.write((tx) => tx.putPeering(acme.peering))
    const before = await hold(acme, 'shop_cart')
    await state.write((tx) => tx.putPeering({ ...acme.peering, ID: randomUUID() }))
    await assertEnd(before)
    const after = await hold(acme, 'shop_cart')
    await hanse('intention block * tcp')
    await assertEnd(after)
    await hanse('intention unblock * tcp')
  })

  await t.test('deleting the export entry or the peering is confirmed, and closes connections', async () => {
    for (const command of [
      'config delete -wait -kind exported-services -name default',
      'peering delete -wait -name acme',
    ]) {
      await exportTo({ '*': [acme] })
      const streams = await hold(acme, 'shop_cart')
      assert.match(await hanse(command), /Acknowledged by .*3 proxies/)
      await assertRefused(acme, acme.leaf('shop_cart'), sidecar)
      await assertEnd(streams)
    }
  })
})
