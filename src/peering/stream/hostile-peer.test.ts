/**
 * Tests each limit and check against a peer that breaks it, and the decoders against mutated recordings.
 */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { ManualClock, seededRandom } from '#base'
import {
  codecError,
  configEntryFromJson,
  createCertificate,
  createCertificateAuthority,
  encodePeerStreamMessage,
  MAX_PEER_MESSAGE_BYTES,
  PEER_RESOURCE_TYPE,
  PeerInstance,
  Peering,
  PeerServerAddresses,
  PeerService,
  PeerServiceList,
  PeerStreamMessage,
  PeerTrustBundle,
} from '#codec'
import { readPeerExports } from '#endpoints'
import { PEERING_HEARTBEAT_MS } from '#mesh'
import { encodeInstances } from './exported-resources.ts'
import { ImportQueue } from './import-queue.ts'
import { parsePart } from './imported-resources.ts'
import { PEER_LIMITS, WorkBudget } from './limits.ts'
import { isAllowedPeerHost } from './peer-addresses.ts'
import { StreamProtocol } from './protocol.ts'
import { CLUSTER_IDS, instancesIn, openSide, recorded, valuesOf } from './testing/stream-fixture.ts'

const DOMAIN = `${CLUSTER_IDS.acceptor}.consul`
const SITE = { peer: 'shop', allowsLoopback: false }
const ca = createCertificateAuthority()
const bundle = (TrustDomain: string, RootPEMs = [ca.certPem]) => PeerTrustBundle.encode({ TrustDomain, RootPEMs })
const firstOf = (id: string) => instancesIn(valuesOf(recorded('acceptor'), id)[0])[0]!
const [real, gateway] = [firstOf('api'), firstOf('api-sidecar-proxy')]
const resource = (...instances: PeerInstance[]) => PeerService.encode({ Instances: instances.map(PeerInstance.encode) })
const changed = (base: PeerInstance, fields: Partial<PeerInstance['Service']>) => ({
  ...base,
  Service: { ...base.Service, ...fields },
})
const announcing = (meta: object) =>
  resource(changed(gateway, { Connect: { PeerMeta: { ...gateway.Service.Connect!.PeerMeta!, ...meta } } }))

async function openDialer(t: TestContext, address?: string) {
  const side = await openSide(t, 'dialer', address)
  const stream = side.connect()
  await stream.list(['api'])
  const lastError = () => side.until((tx) => tx.peerings.streamOf('id')?.LastError)
  return { ...side, ...stream, lastError, peering: () => side.read((tx) => tx.peerings.get('shop')) }
}

test("a bundle needs CA certificates, and a trust domain that is the peer's alone", async (t) => {
  const { state, offer, peering } = await openDialer(t)
  await state.write((tx) => [
    tx.putPeering(Peering.of({ ID: 'other', Name: 'other', PeerTrustDomain: 'other.consul' })),
    tx.putTrustSecret('trust-domains', 'former.consul'),
  ])
  const leaf = createCertificate({ ca, commonName: 'leaf' }).certPem
  for (const [value, problem] of [
    [bundle(`${CLUSTER_IDS.dialer}.consul`), /own/],
    [bundle('former.consul'), /own/],
    [bundle('other.consul'), /another peer/],
    [bundle('OTHER.consul'), /invalid/],
    [bundle('x.other.consul'), /invalid/],
    [bundle(DOMAIN, []), /1 to 32/],
    [bundle(DOMAIN, Array(33).fill(ca.certPem)), /1 to 32/],
    [bundle(DOMAIN, ['text']), /trust bundle/],
    [bundle(DOMAIN, [leaf]), /not a CA/],
    [bundle(DOMAIN, [ca.certPem.padEnd(PEER_LIMITS.bundleBytes)]), /too large/],
  ] as const)
    assert.match(await offer('trustBundle', 'roots', value), problem)
  assert.equal(peering()?.PeerTrustDomain, '')
  assert.equal(await offer('trustBundle', 'roots', bundle(DOMAIN, [`${ca.certPem}trailing text`])), '')
  assert.match(await offer('trustBundle', 'roots', bundle('new.consul')), /is not the peer's/)
  assert.deepEqual([peering()?.PeerTrustDomain, peering()?.PeerCAPems], [DOMAIN, [ca.certPem]])
})

test('the certificates that follow a root in its text are not trusted', async (t) => {
  const { offer, peering } = await openDialer(t)
  const withParent = ca.certPem + createCertificateAuthority().certPem
  assert.equal(await offer('trustBundle', 'roots', bundle(DOMAIN, [withParent])), '')
  assert.deepEqual(peering()?.PeerCAPems, [ca.certPem])
})

test("a peer is no longer admitted once this datacenter has the peer's trust domain", async (t) => {
  const { state, offer, read } = await openDialer(t)
  await offer('trustBundle', 'roots', bundle(DOMAIN))
  const Services = [{ Name: 'web', Consumers: [{ Peer: 'shop' }] }]
  await state.write((tx) =>
    tx.putConfigEntry(configEntryFromJson('exported-services', { Name: 'default', Services }).entry),
  )
  assert.equal(read(readPeerExports).length, 1)
  await state.write((tx) => tx.putCaRoots({ ...tx.caRoots()!, ClusterID: CLUSTER_IDS.acceptor }))
  assert.deepEqual(read(readPeerExports), [])
})

test('rejected gateways replace the passing ones, and show in the status', async (t) => {
  const { offer, until, imported, lastError } = await openDialer(t)
  await offer('trustBundle', 'roots', bundle(DOMAIN))
  for (const [value, problem] of [
    [announcing({ SNI: [`api.default.dc2.internal.${CLUSTER_IDS.dialer}.consul`] }), /SNI/],
    [announcing({ SNI: ['api.default.default.front.external.other.consul'] }), /SNI/],
    [announcing({ SNI: [`db.default.default.front.external.${DOMAIN}`] }), /SNI/],
    [announcing({ SNI: [`api.*.default.front.external.${DOMAIN}`] }), /SNI/],
    [announcing({ SpiffeID: [`spiffe://${DOMAIN}.evil/ns/default/dc/dc1/svc/api`] }), /SPIFFE ID/],
    [announcing({ SpiffeID: null }), /no SPIFFE ID/],
    [announcing({ SpiffeID: Array(65).fill(`spiffe://${DOMAIN}/x`) }), /too many/],
    [announcing({ Protocol: 'udp' }), /protocol/],
    [Buffer.concat([resource(gateway), announcing({ Protocol: 'tcp' })]), /different identities/],
    [resource(changed(gateway, { Address: '127.0.0.1' })), /forbidden address/],
    [resource(changed(gateway, { Port: 70_000 })), /port/],
    [resource(changed(gateway, { Kind: 'mesh-gateway' })), /kind/],
    [resource(changed(gateway, { ID: 'a\nb' })), /invalid name/],
    [resource(changed(gateway, { Tags: Array(257).fill('') })), /too many tags/],
    [resource(changed(gateway, { Meta: { a: 'x'.repeat(PEER_LIMITS.instanceBytes) } })), /too large/],
    [PeerService.encode({ Instances: Array(PEER_LIMITS.instances + 1).fill(Buffer.alloc(0)) }), /more than/],
    [Buffer.from([0x0a, 0x7f]), /protobuf/],
  ] as const) {
    assert.equal(await offer('service', 'api-sidecar-proxy', resource(gateway)), '')
    await until((tx) => imported('api')(tx)?.Gateways?.length)
    assert.match(await offer('service', 'api-sidecar-proxy', value), problem)
    await until((tx) => !imported('api')(tx)?.Gateways?.length)
  }
  assert.match(await lastError(), /^Cannot import all of service "api": the SNI/)
})

test('gateways that arrive before the list and the roots wait for both, and are checked then', () => {
  for (const [domain, count] of [
    [DOMAIN, 1],
    ['other.consul', undefined],
  ] as const) {
    const queue = new ImportQueue(SITE, '', [])
    queue.putService('api-sidecar-proxy', resource(gateway))
    queue.putList(PeerServiceList.encode({ Names: [] }))
    queue.putList(PeerServiceList.encode({ Names: ['api'] }))
    assert.deepEqual(queue.takeBatch().changes, [])
    queue.pin(domain)
    assert.equal(queue.takeBatch().changes[0]?.fields?.Gateways?.length, count)
    assert.equal(queue.problem === undefined, count === 1)
  }
})

test('a peer cannot name a local or metadata address in any spelling', () => {
  const forbidden = `0.0.0.0 :: 169.254.169.254 ::ffff:169.254.169.254 fe80::1 fd00:ec2::254 100.100.100.200 240.0.0.1
    64:ff9b::a9fe:a9fe 2130706433 0x7f.1 127.1 a.localhost metadata.google.internal. /run/socket
    db.service.consul DB.virtual.Consul.`.split(/\s+/)
  for (const host of forbidden) assert.equal(isAllowedPeerHost(host, true), false, host)
  for (const host of ['127.0.0.2', '::1', '0::1', '::ffff:7f00:1', 'LocalHost'])
    assert.deepEqual([isAllowedPeerHost(host, false), isAllowedPeerHost(host, true)], [false, true], host)
  for (const host of ['10.0.0.1', '2001:db8::1', 'gateway.example.com']) assert.ok(isAllowedPeerHost(host, false), host)
})

test('loopback is imported only in a peering that is on loopback', async (t) => {
  const addresses = PeerServerAddresses.encode({ Addresses: ['127.0.0.1:1'] })
  const [remote, local] = [await openDialer(t), await openDialer(t, '127.0.0.1:8503')]
  assert.match(await remote.offer('serverAddresses', 'server-addrs', addresses), /forbidden/)
  const many = PeerServerAddresses.encode({ Addresses: Array(257).fill('10.0.0.1:1') })
  assert.match(await remote.offer('serverAddresses', 'server-addrs', many), /more than/)
  assert.deepEqual(remote.peering()?.PeerServerAddresses, ['10.1.0.5:8443'])
  assert.equal(await local.offer('serverAddresses', 'server-addrs', addresses), '')
  assert.equal(await local.offer('service', 'api', resource(changed(real, { Address: '127.0.0.1' }))), '')
})

test("virtual IPs, forbidden tagged addresses, Hanse's metadata and a foreign name are dropped", () => {
  const at = (Address: string) => ({ Address, Port: 1 })
  const TaggedAddresses = { 'consul-virtual': at('10.0.0.1'), wan: at('169.254.169.254'), lan: at('10.0.0.2') }
  const given = changed(real, { Service: 'db', TaggedAddresses, Meta: { 'hanse-tunnel': 'accept', v: '1' } })
  const kept = parsePart('Instances', 'api', resource(given), SITE).fields.Instances?.[0]?.Service
  assert.deepEqual([kept?.Service, kept?.TaggedAddresses, kept?.Meta], ['api', { lan: at('10.0.0.2') }, { v: '1' }])
})

test('a service that is too large for a record keeps its healthy instances first', async (t) => {
  const { offer, until, imported } = await openDialer(t)
  await offer('trustBundle', 'roots', bundle(DOMAIN))
  const critical = { ...real, Checks: [{ ...real.Checks![0]!, Status: 'unknown' }] }
  assert.match(await offer('service', 'api-sidecar-proxy', resource(...Array(500).fill(gateway))), /instances fit/)
  assert.match(await offer('service', 'api', resource(...Array(2000).fill(critical), real)), /of 2001 instances fit/)
  const statuses = (await until((tx) => imported('api')(tx)?.Instances)).map(({ Checks }) => Checks?.[0]?.Status)
  assert.deepEqual([statuses[0], statuses.at(-1)], ['critical', 'passing'])
  const { fields } = parsePart('Instances', 'api', encodeInstances([...Array(9000).fill(critical), real]), SITE)
  assert.equal(fields.Instances?.[0]?.Checks?.[0]?.Status, 'passing')
})

test('names, their number and the bytes of all services are limited', () => {
  const queue = new ImportQueue(SITE, DOMAIN, [])
  const names = Array.from({ length: PEER_LIMITS.services + 1 }, (_, at) => `s${at}`)
  for (const name of ['*', 'a/b', '', 'x'.repeat(161)])
    assert.match(queue.putService(name, resource()).problem ?? '', /invalid/)
  assert.match(queue.putList(PeerServiceList.encode({ Names: ['*'] })) ?? '', /invalid/)
  assert.match(queue.putList(PeerServiceList.encode({ Names: names })) ?? '', /more than/)
  assert.match(names.map((name) => queue.putService(name, resource()).problem).at(-1) ?? '', /more than/)
  const large = resource(...Array(11).fill(changed(real, { Meta: { a: 'x'.repeat(60_000) } })))
  assert.match(names.slice(0, 110).map((name) => queue.putService(name, large).problem)[109] ?? '', /exceed/)
  assert.ok(queue.totalBytes <= PEER_LIMITS.totalBytes)
})

test('a message that breaks the protocol ends the stream', async (t) => {
  const TypeURL = PEER_RESOURCE_TYPE.service
  const Resource = { Nonce: '1', TypeURL, ID: 'api', Any: { TypeURL, Value: null }, Operation: 1 }
  const heartbeat = encodePeerStreamMessage({ Heartbeat: {} })
  for (const [bytes, problem] of [
    [Buffer.alloc(MAX_PEER_MESSAGE_BYTES + 1), /too large/],
    [Buffer.from([0x1a, 0x7f]), /protobuf/],
    [Buffer.concat([heartbeat, heartbeat]), /several/],
    [encodePeerStreamMessage({ Request: Buffer.alloc(20_000) }), /too large/],
    [encodePeerStreamMessage({ Open: { PeerID: '', StreamSecret: '', Remote: { Datacenter: '' } } }), /twice/],
    [encodePeerStreamMessage({ Resource: { ...Resource, Nonce: 'x'.repeat(65) } }), /nonce/],
    [encodePeerStreamMessage({ Resource: { ...Resource, Operation: 2 } }), /unknown form/],
    [
      encodePeerStreamMessage({ Resource: { ...Resource, TypeURL: PEER_RESOURCE_TYPE.serverAddresses } }),
      /unrequested/,
    ],
  ] as const) {
    const side = await openSide(t, 'acceptor')
    const { incoming, done } = side.connect()
    incoming.write(bytes)
    await done
    assert.match(side.read((tx) => tx.peerings.streamOf('id'))?.LastError ?? '', problem)
  }
})

test('a peer that sends but does not read loses its stream', async (t) => {
  const protocol = new StreamProtocol('dialer', '', 0)
  const heartbeat = encodePeerStreamMessage({ Heartbeat: {} })
  for (let count = 0; count < PEER_LIMITS.unsentAnswers; count++)
    protocol.answer({ type: 'service', id: '', nonce: '1', value: heartbeat })
  assert.equal(protocol.receive(heartbeat, 0).kind, 'violation')
  const side = await openSide(t, 'acceptor')
  const stream = side.connect(() => new Promise(() => {}))
  for (const count of [1, 2, 3]) {
    stream.push('trustBundle', 'roots', bundle('peer.consul', Array(count).fill(ca.certPem)))
    await side.until((tx) => tx.peerings.get('front')?.PeerCAPems?.length === count)
    side.clock.advance(PEERING_HEARTBEAT_MS)
  }
  await stream.done
  assert.match(side.read((tx) => tx.peerings.streamOf('id'))?.LastError ?? '', /read nothing/)
})

test('a peer that exceeds its budget waits', async () => {
  const clock = new ManualClock()
  const [budget, { signal }] = [new WorkBudget(clock), new AbortController()]
  await budget.spend(PEER_LIMITS.burstBytes + PEER_LIMITS.bytesPerSecond, signal)
  const next = budget.spend(1, signal).then(() => 'done')
  clock.advance(999)
  assert.equal(await Promise.race([next, new Promise((resolve) => setImmediate(resolve, 'waits'))]), 'waits')
  clock.advance(1)
  assert.equal(await next, 'done')
})

test('a stream writes nothing into a later peering of the same name', async (t) => {
  const { state, push, done, read } = await openDialer(t)
  const replaced = state.write((tx) => tx.putPeering(Peering.of({ ID: 'later', Name: 'shop' })))
  push('service', 'api', resource(real))
  push('trustBundle', 'roots', bundle(DOMAIN))
  await Promise.all([replaced, done])
  assert.deepEqual(
    read((tx) => [tx.importedServices.stored(), tx.peerings.get('shop')?.PeerTrustDomain]),
    [[], ''],
  )
})

test('mutated messages fail only with decoding errors, and import no foreign name or forbidden address', () => {
  const random = seededRandom(1)
  const messages = recorded('acceptor').filter((bytes) =>
    PeerStreamMessage.decode(bytes).Resource?.ID.startsWith('api'),
  )
  let imports = 0
  for (let round = 0; round < 3000; round++) {
    const whole = Buffer.from(messages[random.int(messages.length)]!)
    for (let flips = 1 + random.int(3); flips > 0; flips--)
      whole[random.int(whole.length)] = random.int(128 << random.int(2))
    const bytes = random.int(10) === 0 ? whole.subarray(0, random.int(whole.length)) : whole
    const queue = new ImportQueue(SITE, DOMAIN, [])
    queue.putList(PeerServiceList.encode({ Names: ['api'] }))
    try {
      const event = new StreamProtocol('dialer', '', 0).receive(bytes, 0)
      if (event.kind === 'resource') queue.putService(event.resource.id, event.resource.value)
    } catch (error) {
      assert.ok(codecError.is(error), `round ${round}: ${error}`)
    }
    for (const { Service, Node } of queue.takeBatch().changes.flatMap(({ fields }) => {
      assert.ok(!fields?.SNI || fields.SNI.endsWith(`.external.${DOMAIN}`))
      assert.ok((fields?.SpiffeIDs ?? []).every((id) => id.startsWith(`spiffe://${DOMAIN}/`)))
      return fields?.Gateways ?? fields?.Instances ?? []
    })) {
      imports++
      assert.ok(isAllowedPeerHost(Service?.Address || Node!.Address, false))
    }
  }
  assert.ok(imports > 100)
})
