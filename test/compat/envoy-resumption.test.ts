/**
 * A resumed TLS session outlasts no deny, eviction, removed root or expired certificate, at the real Envoy of a pod with
 * a fixed identity. The test holds the keys of the CAs.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { test } from 'node:test'
import { connect } from 'node:tls'
import { createCertificateAuthority, FederationMember, MeshIssuer, type PemCertAndKey, signerFromPem } from '#codec'
import { findFreePorts } from '#local'
import { serviceSpiffeId } from '#mesh'
import { startEnvoy } from '../support/envoy.ts'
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
