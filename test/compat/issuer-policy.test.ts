/**
 * The issuer policy in every data plane: the newest and the oldest Envoy, as sidecars and gateways, and the built-in
 * sidecar. The test writes the trust record itself, and holds the keys of all issuers. The default policy is allow,
 * where a gap does the most harm, and the mesh root is an intermediate of a company's root.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer as createHttpServer } from 'node:http'
import { type AddressInfo, connect as connectTcp, type Server } from 'node:net'
import { type TestContext, test } from 'node:test'
import { connect, createServer as createTlsServer, type TLSSocket } from 'node:tls'
import { privateKeyToPem } from '#ca'
import {
  createCertificateAuthority,
  encodeMeshSubject,
  FederationMember,
  MeshIssuer,
  type PemCertAndKey,
  signerFromPem,
} from '#codec'
import { findFreePorts } from '#local'
import { serviceSpiffeId } from '#mesh'
import { ENVOY, type Envoy, OLD_ENVOY, startEnvoy } from '../support/envoy.ts'
import { eventually } from '../support/eventually.ts'
import { TestBed } from '../support/federation.ts'
import { echoApplication, greetAndEcho, HeldConnection, worksOnce } from '../support/held-connection.ts'
import { intermediateOf, leafOf, type TestIssuer } from '../support/mesh-issuers.ts'
import { HANSE } from '../support/programs.ts'
import { testServers } from '../support/servers.ts'

const LOOPBACK = '127.0.0.1'
const CLUSTER_ID = '11111111-2222-3333-4444-555555555555'
const TRUST_DOMAIN = `${CLUSTER_ID}.consul`
const LONG_NAME = `dc-${'x'.repeat(58)}`

const company = createCertificateAuthority({ days: 3_650, clusterId: CLUSTER_ID })
const companyRoot = { signer: signerFromPem(company.certPem, company.keyPem, 'company'), chain: '' }
const root = { ...intermediateOf(companyRoot, 'mesh', TRUST_DOMAIN, {}), chain: '' }

interface NamedIssuer extends TestIssuer {
  readonly record: MeshIssuer
}

function issuer(Datacenter: string, name: string): NamedIssuer {
  const made = intermediateOf(root, name, TRUST_DOMAIN)
  return { ...made, record: MeshIssuer.of({ Datacenter, Subject: `CN=${name}`, CertPEM: made.signer.certPem }) }
}

const [dc1, dc2, dc3] = [issuer('dc1', 'dc1.1'), issuer('dc2', 'dc2.1'), issuer('dc3', 'dc3.1')]
const id = (datacenter: string, service = 'web') => serviceSpiffeId(TRUST_DOMAIN, datacenter, service)
const honest = (of: NamedIssuer) => leafOf(of, [id(of.record.Datacenter)])
/** Signs as `of`, but spells the issuer's name differently. */
const respelled = (of: TestIssuer, name: string) => ({
  ...of,
  signer: { ...of.signer, subject: encodeMeshSubject(name) },
})

/** What dc3 can sign in order to pass for a service of dc2. */
const FORGERIES: Readonly<Record<string, PemCertAndKey>> = {
  'a false datacenter': leafOf(dc3, [id('dc2')]),
  'a false datacenter in upper case': leafOf(dc3, [id('DC2')]),
  'a percent-encoded datacenter': leafOf(dc3, [id('dc2').replace('dc2', '%64c2')]),
  'a second URI': leafOf(dc3, [id('dc3'), id('dc2')]),
  'a first URI': leafOf(dc3, [id('dc2'), id('dc3')]),
  'a SPIFFE ID as a DNS name': leafOf(dc3, [id('dc3')], [id('dc2')]),
  "a further CA with the name of dc2's issuer": leafOf(intermediateOf(dc3, 'dc2.1', TRUST_DOMAIN), [id('dc2')]),
  'a self-issued CA': leafOf(intermediateOf(dc3, 'dc3.1', TRUST_DOMAIN), [id('dc2')]),
  'another spelling of the issuer': leafOf(respelled(dc3, ' DC3.1 '), [id('dc2')]),
}

interface Inbound {
  readonly name: string
  readonly port: number
  readonly protocol: 'http' | 'tcp'
  readonly servername?: string
  /** Whether the listener sees the issuer. Envoy 1.36 does not at L4. */
  readonly seesIssuer: boolean
}

function dial({ port, protocol, servername = '' }: Inbound, { certPem, keyPem }: PemCertAndKey, session?: Buffer) {
  const options = { host: LOOPBACK, port, servername, cert: certPem, key: keyPem, rejectUnauthorized: false, session }
  return new HeldConnection(connect(options), protocol)
}

async function listening(t: TestContext, server: Server): Promise<number> {
  await once(server.listen(0, LOOPBACK).unref(), 'listening')
  t.after(() => server.close())
  return (server.address() as AddressInfo).port
}

/** Starts one datacenter with every kind of proxy. Each sidecar has the upstream `db`, for which the test answers. */
async function startMesh(t: TestContext) {
  const bed = new TestBed()
  t.after(() => bed.stop())
  const [http = 0, rpc = 0, serf_lan = 0, serf_wan = 0, grpc = 0, ...free] = await findFreePorts(21)
  const ca_config = {
    cluster_id: CLUSTER_ID,
    private_key: privateKeyToPem(root.signer.key),
    root_cert: root.signer.certPem,
  }
  const ports = { http, server: rpc, serf_lan, serf_wan, grpc, dns: -1, grpc_tls: -1 }
  const servers = await testServers(t, { bootstrap_expect: 1, ports, connect: { enabled: true, ca_config } })
  const { agent, client } = await servers.start('server')
  const report = () => agent.core.federation.trust.ownReport().Proxies
  assert.ok(report().Complete, 'a server without registered proxies waits for none')
  const put = (path: string, body: object) => client.expect('PUT', `/v1/${path}`, { body })
  const register = (service: object) => put('agent/service/register', { Address: LOOPBACK, ...service })
  const web = createHttpServer({ keepAliveTimeout: 0 }, (_, response) => response.end())
  const applications = { http: await listening(t, web), tcp: await listening(t, echoApplication()) }
  const db = createTlsServer(greetAndEcho)
  const external = (Service: object) => put('catalog/register', { Node: 'outside', Address: LOOPBACK, Service })
  const forDb = { DestinationServiceName: 'db' }
  await external({ Kind: 'connect-proxy', Service: 'db-proxy', Port: await listening(t, db), Proxy: forDb })
  for (const Name of ['api', 'wiki']) await put('config', { Kind: 'service-defaults', Name, Protocol: 'http' })
  const linked = { wiki: 'http', store: 'tcp', vault: 'tcp' } as const
  await put('config', {
    Kind: 'terminating-gateway',
    Name: 'exit',
    Services: Object.keys(linked).map((Name) => ({ Name })),
  })
  for (const [Service, protocol] of Object.entries(linked)) await external({ Service, Port: applications[protocol] })
  const Sources = [
    { Name: 'web', Datacenter: 'dc2', Action: 'allow' },
    { Name: '*', Action: 'deny' },
  ]
  await put('config', { Kind: 'service-intentions', Name: 'vault', Sources })

  const inbound: Inbound[] = []
  /** The listeners of the TCP service that admits only `web` of dc2. */
  const vaults: Inbound[] = []
  const upstreams: { readonly name: string; readonly port: number }[] = []
  const starting: Promise<Envoy>[] = []
  const run = (id: string, binary: string) =>
    starting.push(
      startEnvoy(bed.programs, { folder: bed.root, datacenter: { name: 'dc1', ports, client }, id, binary }),
    )
  const sidecars = [
    ['envoy', 'tcp', ENVOY],
    ['old-envoy', 'http', OLD_ENVOY],
    ['built-in-tcp', 'tcp', undefined],
    ['built-in-http', 'http', undefined],
  ] as const
  for (const [name, protocol, binary] of sidecars) {
    const [port = 0, LocalBindPort = 0] = free.splice(0, 2)
    const SidecarService = { Port: port, Proxy: { Upstreams: [{ DestinationName: 'db', LocalBindPort }] } }
    const Name = protocol === 'http' ? 'api' : 'cache'
    await register({ ID: name, Name, Port: applications[protocol], Connect: { SidecarService } })
    inbound.push({ name, port, protocol, seesIssuer: true })
    upstreams.push({ name, port: LocalBindPort })
    if (binary) run(`${name}-sidecar-proxy`, binary)
    else
      bed.programs.start(name, [HANSE, 'connect', 'proxy', '-sidecar-for', name, '-http-addr', `${LOOPBACK}:${http}`])
  }
  for (const [ID, binary] of Object.entries({ exit: ENVOY, 'old-exit': OLD_ENVOY })) {
    const port = free.shift() ?? 0
    await register({ Kind: 'terminating-gateway', ID, Name: 'exit', Port: port })
    for (const [service, protocol] of Object.entries(linked)) {
      const servername = `${service}.default.dc1.internal.${TRUST_DOMAIN}`
      const seesIssuer = protocol === 'http' || ID === 'exit'
      ;(service === 'vault' ? vaults : inbound).push({
        name: `${service} at ${ID}`,
        port,
        protocol,
        servername,
        seesIssuer,
      })
    }
    run(ID, binary)
  }

  // A pod's sidecar: transparent, and shared by three services.
  const [pod = 0, OutboundListenerPort = 0, ingress = 0, front = 0, ...ready] = free
  const shared = { jobs: 'tcp', api: 'http', vault: 'tcp' } as const
  for (const [service, protocol] of Object.entries(shared)) {
    const Config = { additional_proxy_ids: ['pod-api', 'pod-vault'], fixed_identity: true }
    const own = service === 'jobs' && { Config, Mode: 'transparent', TransparentProxy: { OutboundListenerPort } }
    // The services of one port would share their intentions.
    const LocalServicePort = service === 'vault' ? await listening(t, echoApplication()) : applications[protocol]
    const proxy = { DestinationServiceName: service, LocalServicePort, ...own }
    await register({ Kind: 'connect-proxy', Name: `pod-${service}`, Port: pod, Proxy: proxy })
    const servername = `${service}.default.dc1.internal.${TRUST_DOMAIN}`
    const listeners = service === 'vault' ? vaults : inbound
    listeners.push({ name: `${service} at pod`, port: pod, protocol, servername, seesIssuer: true })
  }
  // Without a redirect, the original destination of a connection is the listener's own address.
  await eventually('db has the loopback address as a virtual IP', async () => {
    const { body } = await put('internal/service-virtual-ip', { Service: 'db', ManualVIPs: [LOOPBACK] })
    assert.match(String(body), /"Found": ?true/)
  })
  run('pod-jobs', ENVOY)
  upstreams.push({ name: 'pod', port: OutboundListenerPort })

  const Services = [{ Name: 'db' }]
  const gateways = [
    { Kind: 'ingress-gateway', Name: 'ingress', Listeners: [{ Port: ingress, Protocol: 'tcp', Services }] },
    { Kind: 'api-gateway', Name: 'front', Listeners: [{ Name: 'db', Port: front, Protocol: 'tcp' }] },
  ]
  for (const entry of gateways) await put('config', entry)
  await put('config', { Kind: 'tcp-route', Name: 'db', Parents: [{ Kind: 'api-gateway', Name: 'front' }], Services })
  for (const { Kind, Name } of gateways) await register({ Kind, Name, Port: ready.shift() })
  run('ingress', OLD_ENVOY)
  run('front', ENVOY)
  upstreams.push({ name: 'ingress', port: ingress }, { name: 'front', port: front })
  const envoys = await Promise.all(starting)

  /** Writes the trust record, and waits until the server reports that all proxies have applied it. */
  async function setTrust(IssuerBinding: string, active: readonly NamedIssuer[], evicted: readonly NamedIssuer[] = []) {
    const members = (Status: string, issuers: readonly NamedIssuer[]) =>
      [...Map.groupBy(issuers, ({ record }) => record.Datacenter)].map(([Datacenter, own]) =>
        FederationMember.of({ Datacenter, Status, Issuers: own.map(({ record }) => record) }),
      )
    const Members = [...members('active', active), ...members('evicted', evicted)]
    await agent.core.state.write((tx) => tx.updateFederationTrust((trust) => ({ ...trust, IssuerBinding, Members })))
    await eventually('all proxies have applied the policy', async () => {
      const { Complete, Lagging, TrustedIssuers } = report()
      assert.deepEqual([Complete, Lagging, TrustedIssuers?.length], [true, [], active.length])
    })
  }
  return { inbound, vaults, upstreams, envoys, db, report, setTrust }
}

test('every data plane enforces the issuer policy', async (t) => {
  const { inbound, vaults, upstreams, envoys, db, report, setTrust } = await startMesh(t)
  const held: HeldConnection[] = []
  t.after(() => {
    for (const { socket } of held) socket.destroy()
  })
  const expect = async (works: boolean, what: string, as: PemCertAndKey, listeners: readonly Inbound[] = inbound) => {
    for (const to of listeners) assert.equal(await worksOnce(dial(to, as)), works, `${what} at ${to.name}`)
  }
  const soon = (...args: Parameters<typeof expect>) => eventually(args[1], () => expect(...args))
  const hold = async (as: PemCertAndKey, listeners: readonly Inbound[]) => {
    const connections = listeners.map((to) => ({ to, connection: dial(to, as) }))
    held.push(...connections.map(({ connection }) => connection))
    const assertAll = async (works: boolean) => {
      for (const { to, connection } of connections) assert.equal(await connection.works(), works, to.name)
    }
    await assertAll(true)
    return assertAll
  }
  const callDb = (port: number) => new HeldConnection(connectTcp(port, LOOPBACK), 'tcp')
  const expectDb = async (works: boolean, what: string, { certPem: cert, keyPem: key }: PemCertAndKey) => {
    db.setSecureContext({ cert, key })
    for (const { name, port } of upstreams) {
      // An earlier failure may have ejected the only endpoint for a moment.
      if (works) await eventually(`${name} calls ${what}`, async () => assert.ok(await worksOnce(callDb(port))))
      else assert.equal(await worksOnce(callDb(port)), false, `${name} calls ${what}`)
    }
  }
  const seeing = inbound.filter(({ seesIssuer }) => seesIssuer)
  const forged = FORGERIES['a false datacenter']!

  await t.test('without a policy, any intermediate speaks for any datacenter', async () => {
    await soon(true, 'an honest caller', honest(dc2), [...inbound, ...vaults])
    await expect(true, 'a forgery', forged, [...inbound, ...vaults])
    await expectDb(true, "an upstream with dc3's certificate", leafOf(dc3, [id('dc1', 'db')]))
  })

  await t.test('enforcing the policy keeps open connections, and admits honest callers', async () => {
    const early = await hold(leafOf(root, [id('dc2')]), inbound)
    await setTrust('preparing', [dc1, dc2, dc3])
    await expect(true, "the root's leaf", leafOf(root, [id('dc1')]))
    await setTrust('enforced', [dc1, dc2, dc3])
    await soon(false, "the root's leaf", leafOf(root, [id('dc1')]))
    await early(true)
    for (const ca of [dc1, dc2, dc3]) await expect(true, ca.record.Subject, honest(ca))
    await expect(true, 'upper case and a DNS name', leafOf(dc2, [id('DC2')], ['web.example.com']), [
      ...inbound,
      ...vaults,
    ])
    assert.deepEqual([report().TrustedRoots?.length, report().Unenforcing], [1, []])
  })

  await t.test('a datacenter cannot speak for another', async () => {
    for (const [what, as] of Object.entries(FORGERIES)) {
      await expect(false, what, as, [...seeing, ...vaults])
      for (const to of vaults) assert.equal(await dial(to, as).isGreeted(), false, `${what} at ${to.name}`)
    }
    for (const to of vaults) {
      held.push(dial(to, honest(dc2)))
      assert.ok(await held.at(-1)?.isGreeted())
    }
  })

  await t.test('a proxy calls only an upstream that its own datacenter has signed', async () => {
    await expectDb(true, 'an honest upstream', leafOf(dc1, [id('dc1', 'db')]))
    await expectDb(false, "an upstream with dc3's certificate", leafOf(dc3, [id('dc1', 'db')]))
    await expectDb(false, 'a further CA', leafOf(intermediateOf(dc3, 'dc1.1', TRUST_DOMAIN), [id('dc1', 'db')]))
  })

  const [next, dc4, long] = [issuer('dc2', 'dc2.2'), issuer('dc4', 'dc4.1'), issuer(LONG_NAME, 'dc-xxx-1a2b3c.1')]
  const listenerUpdates = () =>
    Promise.all(
      envoys.map(async ({ admin }) => {
        const { configs } = (await admin.json('GET', '/config_dump?resource=dynamic_listeners')) as {
          configs: { name: string; active_state: { last_updated: string }; warming_state?: object }[]
        }
        // A new member gets its own lanes, which the internal listeners select.
        return configs
          .filter(({ name }) => !name.startsWith('lanes:'))
          .map(({ name, active_state, warming_state }) => [name, active_state.last_updated, warming_state])
      }),
    )

  await t.test(
    'replacing an issuer and adding a member changes only lane listeners, and ends earlier TLS sessions',
    async () => {
      const old = honest(dc2)
      const open = await hold(old, [...inbound, ...vaults])
      const sessions = held
        .slice(-inbound.length - vaults.length)
        .map(({ socket }) => (socket as TLSSocket).getSession())
      const before = await listenerUpdates()
      await expect(false, 'an issuer that is not recorded', honest(next))
      await setTrust('enforced', [dc1, dc2, next, dc3, dc4])
      for (const ca of [next, dc2, dc4]) await expect(true, ca.record.Subject, honest(ca))
      await setTrust('enforced', [dc1, next, dc3, dc4])
      await expect(false, 'a replaced issuer', old, [...inbound, ...vaults])
      for (const [index, to] of inbound.entries()) assert.equal(await worksOnce(dial(to, old, sessions[index])), false)
      await open(true)
      assert.deepEqual(await listenerUpdates(), before)
    },
  )

  await t.test('a datacenter whose name is shortened in its subject speaks only for itself', async () => {
    await setTrust('enforced', [dc1, next, dc3, long])
    await soon(true, 'a long name', honest(long))
    await expect(false, 'a forgery', leafOf(long, [id('dc2')]), seeing)
  })

  await t.test(
    "an eviction ends the datacenter's connections, and those of others only at a TCP service that admitted it",
    async () => {
      const thief = await hold(honest(dc3), inbound)
      const kept = inbound.filter(({ protocol, name }) => protocol === 'http' || name.startsWith('built-in'))
      const others = await hold(honest(next), [...kept, ...vaults])
      await setTrust('enforced', [dc1, next, long], [dc3])
      await eventually("dc3's connections end", () => thief(false), { timeoutMs: 5_000 })
      await others(true)
      await expect(false, 'an evicted caller', honest(dc3))
      for (const [what, as] of Object.entries(FORGERIES)) await expect(false, what, as)
    },
  )

  await t.test('a datacenter that joins again does not revive its revoked issuer', async () => {
    const again = issuer('dc3', 'dc3.2')
    await setTrust('enforced', [dc1, next, again], [dc3])
    await soon(true, 'the new issuer', honest(again))
    await expect(false, 'the revoked issuer', honest(dc3))
  })

  await t.test('a proxy calls no upstream in a datacenter without issuers, and still serves callers', async () => {
    await expectDb(true, 'an honest upstream', leafOf(dc1, [id('dc1', 'db')]))
    await setTrust('enforced', [next], [dc3])
    await eventually('the upstream is refused', () => expectDb(false, 'dc1', leafOf(dc1, [id('dc1', 'db')])))
    await soon(true, 'an honest caller', honest(next))
  })

  await t.test('revoked datacenters and issuers are rejected before the policy is enforced', async () => {
    await setTrust('preparing', [dc1, next], [dc3])
    await soon(true, "the root's leaf", leafOf(root, [id('dc2')]))
    await expect(false, 'a revoked datacenter', leafOf(root, [id('dc3')]))
    for (const what of ['a false datacenter', 'a self-issued CA', 'another spelling of the issuer']) {
      await expect(false, what, FORGERIES[what]!, seeing)
    }
  })

  for (const { program } of envoys) assert.doesNotMatch(program.output, /rejected/)
})
