/**
 * Which access log entries count as denials, and for whom. test/compat/envoy-denials.test.ts checks that real Envoys
 * write such entries.
 */

import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { BinaryWriter, WireType } from '@bufbuild/protobuf/wire'
import { ManualClock, Metrics } from '#base'
import {
  ConnectProxyConfig,
  KubernetesService,
  NamespacePolicy,
  Node,
  NodeService,
  Peering,
  ServiceDefaults,
  ServiceIntentions,
  ServiceVirtualIp,
  SourceIntention,
  type TrafficSample,
} from '#codec'
import { POD_NAMESPACE_META_KEY } from '#mesh'
import { StoredRoots } from '#state'
import { TrafficStore } from '#traffic'
import { federation } from '../../endpoints/testing/datacenters-fixture.ts'
import { PASSTHROUGH_CLUSTER } from '../resources/values.ts'
import { DenialCollector, MAX_DENIAL_LOG_BYTES_PER_SECOND } from './denial-collector.ts'
import { deniedCallFromLogEntry } from './inbound-denials.ts'
import { decodeAccessLogEntries, EGRESS_TAG, MAX_LOG_ENTRIES_PER_MESSAGE, PEER_CALL_TAG } from './log-entries.ts'
import { MAX_CALLERS_PER_PEER } from './peer-callers.ts'

const field = (number: number, ...parts: readonly (string | Uint8Array)[]) =>
  new BinaryWriter()
    .tag(number, WireType.LengthDelimited)
    .bytes(Buffer.concat(parts.map((part) => Buffer.from(part))))
    .finish()

const idOf = (service: string, datacenter = 'dc1', domain = 'mesh.consul') =>
  `spiffe://${domain}/ns/default/dc/${datacenter}/svc/${service}`
const tls = (own: string, peer: string, issuer = '') =>
  field(4, field(4, field(1, field(1, idOf(own)))), field(5, field(1, field(1, peer)), field(3, issuer)))
const request = (own: string, peer: string, details = 'rbac_access_denied_matched_policy[none]', issuer = '') =>
  field(1, field(1, tls(own, peer, issuer)), field(4, field(6, details)))
const handshake = (peer: string, reason = '') =>
  field(1, field(1, tls('api', peer), field(28, `TLS_error:CERTIFICATE_VERIFY_FAILED:${reason}`)))
const dialed = (address: string) => field(1, field(1, field(3, field(1, field(2, address)))))
const http = (...entries: readonly Uint8Array[]) => field(2, ...entries)
const tcp = (...entries: readonly Uint8Array[]) => field(3, ...entries)

/** A default-deny datacenter in which `friend` may call `api`, and `api` may call `open`. */
async function setUp(context: TestContext) {
  const all = await federation(['dc1'])
  context.after(() => all.close())
  const { state, endpoints } = all.of('dc1')
  const allowing = (Name: string, source: string) =>
    ServiceIntentions.of({
      ...{ Kind: 'service-intentions', Name },
      Sources: [SourceIntention.of({ Name: source, Action: 'allow' })],
    })
  await state.write((tx) => {
    tx.putNode(Node.of({ Node: 'n1', Address: '10.0.0.1' }))
    tx.putCaRoots(StoredRoots.of({ ClusterID: 'mesh' }))
    tx.putConfigEntry(allowing('api', 'friend'))
    tx.putConfigEntry(allowing('open', 'api'))
  })
  const [clock, metrics] = [new ManualClock(), new Metrics()]
  let lines: string[] = []
  const reportDenials = (service: string, samples: readonly TrafficSample[]) => {
    for (const { IsInbound, Peer, PeerDatacenter, Denied, Requests } of samples) {
      lines.push(`${service} ${IsInbound ? '←' : '→'} ${Peer}@${PeerDatacenter}: ${Denied} of ${Requests}`)
    }
  }
  const { egress } = new TrafficStore({ datacenter: 'dc1', wallMs: () => 1 })
  const collector = new DenialCollector({ state, clock, metrics, sink: { reportDenials, egress }, defaultAllow: false })
  const rights = await endpoints.permissionsOf('')
  const collect = (message: Uint8Array, DestinationServiceName = 'api') => {
    const pod = { Address: '10.1.0.1', Meta: { [POD_NAMESPACE_META_KEY]: 'shop' } }
    const service = NodeService.of({
      Kind: 'connect-proxy',
      ...pod,
      Proxy: ConnectProxyConfig.of({ DestinationServiceName }),
    })
    lines = []
    collector.collect(message, { node: 'n1', service, rights, token: '' })
    return lines
  }
  return { state, clock, metrics, collect, egress }
}

test("a proxy reports only its own service's RBAC denials, of callers in the mesh", async (context) => {
  const { collect } = await setUp(context)
  const denied = request('API', idOf('web', 'dc2'))
  assert.deepEqual(collect(http(denied, denied)), ['api ← web@dc2: 2 of 2'])
  const ignored = [
    request('other', idOf('web')),
    request('api', idOf('web', 'dc1', 'foreign.consul')),
    request('api', 'spiffe://mesh.consul/agent/client/dc/dc1/id/n1'),
    request('api', idOf('web'), 'via_upstream'),
  ]
  assert.deepEqual(collect(http(...ignored)), [])
})

test('a failed handshake counts only if the name in the certificate was the cause', async (context) => {
  const { collect } = await setUp(context)
  assert.deepEqual(collect(tcp(handshake(idOf('web')))), ['api ← web@dc1: 1 of 0'])
  assert.deepEqual(collect(tcp(handshake(idOf('friend')))), [])
  assert.deepEqual(collect(tcp(handshake(idOf('web'), 'X509_verify_cert: certificate has expired'))), [])
  // The sidecar of a headless Service also applies the intentions of the pod's other services.
  assert.deepEqual(collect(tcp(handshake(idOf('friend'), 'SAN matcher'))), ['api ← friend@dc1: 1 of 0'])
})

test('a caller that the issuer policy rejects was not denied by an intention', () => {
  const Issuers = ['dc2', 'dc3', 'dc4'].map((name) => ({ Datacenter: name, Subject: `CN=${name}.2`, CertPEM: '' }))
  const issuers = { Enforced: true, Issuers, RevokedSubjects: ['CN=dc2.0'], RevokedDatacenters: ['dc4'] }
  const facts = { trustDomain: 'mesh.consul', issuers, ownService: String, allowsConnection: () => false }
  const counts = (datacenter: string, issuer: string) =>
    decodeAccessLogEntries(http(request('api', idOf('web', datacenter), undefined, issuer))).some((entry) =>
      deniedCallFromLogEntry(entry, facts),
    )
  assert.deepEqual(
    [counts('dc2', 'CN=dc2.1'), counts('dc2', 'CN=dc3.2'), counts('dc2', 'CN=dc2.0'), counts('dc4', 'CN=dc4.2')],
    [true, false, false, false],
  )
})

test("a transparent proxy's connection counts if intentions deny the service at its address", async (context) => {
  const { state, collect } = await setUp(context)
  const call = (address: string) => collect(tcp(dialed(address))).join()
  assert.equal(call('240.0.0.1'), '')
  await state.write((tx) => {
    const names = ['db', 'db?port=admin?dc=dc2', 'db?dc=clusterset.local', 'open', 'lax']
    for (const [index, Service] of names.entries()) {
      tx.putVirtualAddress(ServiceVirtualIp.of({ Service, Address: `240.0.0.${index + 1}` }))
    }
    for (const [index, Service] of ['db', 'lax', 'outside'].entries()) {
      const ClusterIPs = [`10.96.0.${index + 1}`, `fd00:0::${index + 1}`]
      tx.putKubernetesService(KubernetesService.of({ ID: Service, Service, ClusterIPs }))
    }
    tx.putConfigEntry(ServiceDefaults.of({ Kind: 'service-defaults', Name: 'lax', MutualTLSMode: 'permissive' }))
  })
  for (const address of ['240.0.0.1', '240.0.0.3', '10.96.0.1', 'fd00::1']) {
    assert.equal(call(address), 'api → db@dc1: 1 of 0', address)
  }
  assert.equal(call('240.0.0.2'), 'api → db@dc2: 1 of 0')
  for (const address of ['240.0.0.5', '10.96.0.2']) assert.equal(call(address), 'api → lax@dc1: 1 of 0')
  for (const address of ['240.0.0.4', '10.96.0.3', '192.0.2.1', '']) assert.equal(call(address), '')
})

test('egress is recorded in audit mode and when it is blocked, and is never a denial', async (context) => {
  const { state, collect, egress } = await setUp(context)
  const number = (id: number, value: number) => new BinaryWriter().tag(id, WireType.Varint).uint32(value).finish()
  const to = (address: string, port: number, ...more: readonly Uint8Array[]) =>
    field(1, field(1, field(3, field(1, field(2, address), number(3, port))), ...more))
  const tagged = (value: string) => field(22, field(1, EGRESS_TAG), field(2, value))
  const [audited, periodic, named] = [tagged('audit'), number(33, 2), (name: string) => field(4, field(3, name))]
  const setMode = (Egress: string) =>
    state.write((tx) => tx.putNamespacePolicy(NamespacePolicy.of({ Namespace: 'shop', Egress })))
  const recorded = (isBlocked: boolean) =>
    egress
      .read([0, 1], () => true)
      .records.filter(({ IsBlocked }) => IsBlocked === isBlocked)
      .map(
        (each) =>
          `${each.Namespace} ${each.Service} ${each.ServerName || each.Address}:${each.Port} ${each.Connections}`,
      )
      .sort()
  await state.write((tx) => {
    tx.putNamespacePolicy(NamespacePolicy.of({ Namespace: 'kube-system', NameServers: ['10.96.0.10'] }))
    tx.putVirtualAddress(ServiceVirtualIp.of({ Service: 'db', Address: '240.0.0.1' }))
    tx.putKubernetesService(KubernetesService.of({ ID: 'db', Service: 'db', ClusterIPs: ['10.96.0.1'] }))
  })
  collect(tcp(to('192.0.2.9', 80, audited), to('192.0.2.9', 80)))

  await setMode('audit')
  const denials = collect(
    tcp(
      ...['192.0.2.1', '192.0.2.2'].map((address) => to(address, 443, audited, named('API.example.com'))),
      ...[to('192.0.2.3', 443, audited, named('<b>')), to('192.0.2.3', 443, audited, periodic), to('192.0.2.4', 80)],
      ...['10.96.0.10', '10.1.0.1', '10.96.0.1', '240.0.0.1'].map((address) => to(address, 53, audited)),
    ),
  )
  assert.deepEqual([denials, recorded(true)], [[], []])
  assert.deepEqual(recorded(false), ['shop api 192.0.2.3:443 1', 'shop api api.example.com:443 2'])

  await setMode('enforce')
  const passed = to('192.0.2.4', 80, field(15, PASSTHROUGH_CLUSTER))
  const closed = [to('192.0.2.5', 443, named('evil.example.org')), to('10.96.0.1', 80), to('10.96.0.10', 53)]
  assert.deepEqual(collect(tcp(passed, ...closed)), ['api → db@dc1: 1 of 0'])
  collect(http(to('192.0.2.6', 80, tagged('blocked'))))
  assert.deepEqual(recorded(true), ['shop api 192.0.2.6:80 1', 'shop api evil.example.org:443 1'])
})

test('malformed and oversized messages are rejected', async (context) => {
  const { collect } = await setUp(context)
  assert.throws(() => collect(http(request('api', idOf('web'))).subarray(0, -1)), /premature EOF/)
  assert.throws(() => collect(Buffer.alloc(50_000, 0x0b)), /is a group/)
  assert.throws(() => collect(tcp(...Array(MAX_LOG_ENTRIES_PER_MESSAGE + 1).fill(field(1)))), /more than 1000 entries/)
})

test("a flood of denials is dropped, and does not displace another service's", async (context) => {
  const { clock, metrics, collect } = await setUp(context)
  const padding = field(9, Buffer.alloc(MAX_DENIAL_LOG_BYTES_PER_SECOND.perService))
  const flood = (service: string) => collect(Buffer.concat([http(request(service, idOf('web'))), padding]), service)
  assert.deepEqual([flood('api').length, flood('api').length], [1, 0])
  assert.equal(metrics.counters.get('hanse.traffic.denial_logs_dropped')?.sum, 1)
  for (const service of ['a', 'b', 'c', 'd']) flood(service)
  assert.equal(collect(http(request('quiet', idOf('web'))), 'quiet').length, 1)
  await clock.advance(1_000)
  assert.equal(flood('api').length, 1)
})

test("a peer's caller is named after the peer whose filter chain it reached, and never as a local service", async (context) => {
  const { state, collect } = await setUp(context)
  await state.write((tx) => tx.putPeering(Peering.of({ ID: 'p', Name: 'east', PeerTrustDomain: 'east.consul' })))
  const sni = 'api.default.default.east.external.mesh.consul'
  const onChain = (uri: string) =>
    field(4, field(3, sni), field(4, field(1, field(1, idOf('api')))), field(5, field(1, field(1, uri))))
  const call = (uri: string, details = 'rbac_access_denied', ...tag: Uint8Array[]) =>
    field(1, field(1, onChain(uri), ...tag), field(4, field(6, details)))
  const web = idOf('web', 'dc1', 'east.consul')
  assert.deepEqual(collect(http(call(web))), ['api ← web@peer:east: 1 of 1'])
  const tag = field(22, field(1, PEER_CALL_TAG))
  assert.deepEqual(collect(http(call(web, 'via_upstream', tag), call(web, 'rbac_access_denied', tag))), [
    'api ← web@peer:east: 0 of 1',
  ])
  const posing = field(1, field(1, onChain(idOf('web')), field(28, 'CERTIFICATE_VERIFY_FAILED: SAN matcher')))
  assert.deepEqual(collect(tcp(posing)), [])
  assert.deepEqual(collect(http(request('api', web), request('api', idOf('web', 'peer:east')))), [])

  const many = Array.from({ length: 200 }, (_, at) => call(idOf(`s${at}`, 'dc1', 'east.consul')))
  assert.equal(new Set(collect(http(...many))).size, MAX_CALLERS_PER_PEER)
})
