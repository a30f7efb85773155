/**
 * A thief has a copy of everything that dc3 ever held. Before dc3's eviction, it can act only as dc3. Afterwards it can
 * do nothing. Calls between dc1 and dc2 never fail.
 *
 * Every refusal has a control: the same attempt succeeds in dc3's own name, or succeeded before the eviction.
 */
import assert from 'node:assert/strict'
import { generateKeyPairSync, X509Certificate } from 'node:crypto'
import { connect as connectTcp } from 'node:net'
import { join } from 'node:path'
import { test } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import { connect } from 'node:tls'
import { privateKeyToPem } from '#ca'
import {
  ACLToken,
  ACLTokenBatchGetRequest,
  ACLTokenListRequest,
  ACLTokenSetRequest,
  CASignRequest,
  createCertificate,
  createCertificateRequest,
  createSigner,
  DCSpecificRequest,
  decode,
  FederationStateRequest,
  FederationStateResponse,
  IndexedCARoots,
  IndexedFederationStates,
  type PemCertAndKey,
  RenewServerCertRequest,
  type Struct,
  string,
  TrustRecordRequest,
} from '#codec'
import { serviceSni, serviceSpiffeId } from '#mesh'
import { GOSSIP_PACKET_ALPN } from '#net'
import type { Datacenter } from '../support/datacenter.ts'
import { identityOf } from '../support/envoy-service.ts'
import { eventually, seconds } from '../support/eventually.ts'
import { TestBed } from '../support/federation.ts'
import { HeldConnection, worksOnce } from '../support/held-connection.ts'
import { localManagementToken } from '../support/invited.ts'
import { intermediateOf, leafOf, type TestIssuer } from '../support/mesh-issuers.ts'
import {
  ASSERTION,
  callServer,
  dialServer,
  listenAsServer,
  possibleTokens,
  type RemoteServers,
  RPC_ALPN,
  steal,
} from './thief-loot.ts'
import { LOOPBACK, ROOT_TOKEN, startThiefWorld } from './thief-world.ts'

const EVICTION_MS = 5_000
const MANAGEMENT = [{ ID: '00000000-0000-0000-0000-000000000001', Name: 'global-management' }]
/** The services that admit `guest` of dc3, and the caller of another datacenter that each of them admits. */
const OPEN_TO_DC3 = [
  { service: 'api', datacenter: 'dc1', protocol: 'http', other: ['dc2', 'web'] },
  { service: 'queue', datacenter: 'dc1', protocol: 'tcp', other: ['dc2', 'web'] },
  { service: 'web', datacenter: 'dc2', protocol: 'http', other: ['dc1', 'api'] },
] as const
const DB = { service: 'db', datacenter: 'dc1', protocol: 'tcp', other: ['dc2', 'web'] } as const
type Service = (typeof OPEN_TO_DC3)[number] | typeof DB

const upstream = (port: number, protocol: string) => new HeldConnection(connectTcp(port, LOOPBACK), protocol)

/** Calls upstreams until stop() is called, each both on new connections and on one that stays open. */
function keepCalling(upstreams: Readonly<Record<string, readonly [port: number, protocol: string]>>) {
  const stopped = new AbortController()
  const result = { calls: 0, failures: [] as string[] }
  const loops = Object.entries(upstreams).map(async ([name, to]) => {
    const kept = upstream(...to)
    while (!stopped.signal.aborted) {
      const works = await Promise.all([kept.works(), worksOnce(upstream(...to))]).catch(() => [false])
      result.calls += works.length
      if (works.includes(false)) result.failures.push(`${name} at ${new Date().toISOString()}: ${works}`)
      await delay(50)
    }
    kept.socket.destroy()
  })
  return async () => {
    stopped.abort()
    await Promise.all(loops)
    return result
  }
}

test('a thief with all that dc3 held acts only as dc3, and not at all after the eviction', async (t) => {
  const bed = new TestBed()
  t.after(() => bed.stop())
  const { dc1, dc2, dc3, ofDc3, gateways, shop, feed, ofApi, ofWeb } = await startThiefWorld(bed)
  const rootsOf = ({ client }: Datacenter) => client.get({ path: '/v1/connect/ca/roots', kind: IndexedCARoots })
  await eventually('the issuers are enforced', async () => {
    const { Protections } = (await dc1.client.json('GET', '/v1/federation/members')) as { Protections: unknown }
    for (const each of [dc1, dc2, dc3])
      assert.ok((await rootsOf(each)).IssuerPolicy?.Enforced, JSON.stringify(Protections))
  })
  const honest = {
    'api to web': [ofApi('web.dc2'), 'http'],
    'web to api': [ofWeb('api.dc1'), 'http'],
    'web to db': [ofWeb('db.dc1'), 'tcp'],
  } as const
  for (const [name, [port, protocol]] of Object.entries(honest))
    await eventually(name, () => worksOnce(upstream(port, protocol)))
  const stopCalling = keepCalling(honest)
  t.after(stopCalling)

  const { TrustDomain } = await rootsOf(dc1)
  const loot = await steal(dc3, join(bed.root, 'dc3'))
  const issuers: TestIssuer[] = [loot.issuer]
  let known = [loot.text, ofDc3.invitation].join('\n')
  const asServer = (pair: PemCertAndKey) => ({ ...pair, caPem: loot.serverCas })
  const serversOf = (datacenter: 'dc1' | 'dc2') => ({ datacenter, gatewayPort: gateways[datacenter] })
  const rpc = <A>(
    method: string,
    schema: Struct<A>,
    args: Partial<NoInfer<A>>,
    as = loot.server,
    at: RemoteServers = serversOf('dc1'),
  ) => callServer(at, asServer(as), method, [schema, { Token: loot.credential, ...args }])
  const id = (datacenter: string, service: string) => serviceSpiffeId(TrustDomain, datacenter, service)
  /** Connects to a service through the public address of its datacenter's mesh gateway. */
  const dial = ({ service, datacenter, protocol }: Service, { certPem: cert, keyPem: key }: PemCertAndKey) => {
    const servername = serviceSni(TrustDomain, { service, datacenter, subset: '' })
    const options = { host: LOOPBACK, port: gateways[datacenter], servername, cert, key, rejectUnauthorized: false }
    return new HeldConnection(connect(options), protocol)
  }
  const leafFrom = async (datacenter: Datacenter, service: string) => {
    const { cert: certPem, key } = await identityOf(datacenter, service)
    return { certPem, keyPem: key }
  }
  const forgeries = (uri: string) =>
    issuers.flatMap((issuer) => [
      leafOf(issuer, [uri]),
      leafOf(issuer, [id('dc3', 'guest'), uri]),
      leafOf(intermediateOf(issuer, 'dc2.1', TrustDomain), [uri]),
    ])
  const guest = leafOf(loot.issuer, [id('dc3', 'guest')])
  const status = async (datacenter: Datacenter, token: string, path: string) => {
    const client = datacenter.as(token)
    return (await client.request('GET', path).finally(() => client.close())).status
  }

  // The thief's attempts that succeed as long as dc3 is a member.
  const issuerKey = generateKeyPairSync('ec', { namedCurve: 'P-256' }).privateKey
  const CSR = createCertificateRequest({ key: issuerKey, authority: true, uris: [`spiffe://${TrustDomain}`] })
  const stateOf = async (TargetDatacenter: string) => {
    const reply = await dc1.client.json('GET', `/v1/internal/federation-state/${TargetDatacenter}`)
    return FederationStateResponse.fromJson(reply, '', { unknownKeys: 'skip' }).State
  }
  const { States } = decode(IndexedFederationStates, await rpc('FederationState.List', DCSpecificRequest, {}))
  const ownState = States?.find(({ Datacenter }) => Datacenter === 'dc3') ?? assert.fail('dc3 has no federation state')
  const asMember = {
    'RPC in dc1': () => rpc('Status.Leader', DCSpecificRequest, {}),
    'RPC in dc2': () => rpc('Status.Leader', DCSpecificRequest, {}, loot.server, serversOf('dc2')),
    record: () => rpc('Federation.TrustRecord', TrustRecordRequest, { Member: 'dc3' }),
    tokens: () => rpc('ACL.TokenList', ACLTokenListRequest, { IncludeGlobal: true }),
    state: () => rpc('FederationState.Apply', FederationStateRequest, { Op: 'upsert', State: ownState }),
    intermediate: () => rpc('ConnectCA.SignIntermediate', CASignRequest, { CSR }),
  }

  await t.test('the thief gets no intermediate and no leaf for another datacenter', async () => {
    const pem = decode(string, await asMember.intermediate())
    assert.match(new X509Certificate(pem).subject, /^CN=dc3\.\d+$/)
    const fresh = { signer: createSigner(pem, issuerKey, 'reply'), chain: pem }
    issuers.push(fresh)
    for (const to of OPEN_TO_DC3) {
      await eventually('the new issuer works', () => worksOnce(dial(to, leafOf(fresh, [id('dc3', 'guest')]))))
    }
    const leaf = createCertificateRequest({ key: issuerKey, uris: [id('dc1', 'api')] })
    await assert.rejects(rpc('ConnectCA.Sign', CASignRequest, { CSR: leaf }), /invitation|invited/i)
  })

  await t.test('the thief cannot call as a service of another datacenter', async () => {
    for (const to of [...OPEN_TO_DC3, DB]) {
      const [datacenter, service] = to.other
      assert.ok(await worksOnce(dial(to, await leafFrom({ dc1, dc2 }[datacenter], service))), to.service)
      for (const as of forgeries(id(datacenter, service)))
        assert.equal(await worksOnce(dial(to, as)), false, to.service)
    }
    for (const as of forgeries(id('dc2', 'web'))) assert.equal(await dial(DB, as).isGreeted(), false)
  })

  const serve = (server: typeof shop, { certPem: cert, keyPem: key }: PemCertAndKey) =>
    server.setSecureContext({ cert, key })
  const reach = (name: string, works: boolean) =>
    Promise.all(
      [ofApi(name), ofWeb(name)].map(async (port) => {
        if (works) await eventually(`${name} is reached`, () => worksOnce(upstream(port, 'tcp')))
        else assert.equal(await worksOnce(upstream(port, 'tcp')), false, name)
      }),
    )

  await t.test('the thief cannot answer for a service of another datacenter', async () => {
    serve(shop, await leafFrom(dc2, 'shop'))
    await reach('shop.dc2', true)
    for (const as of forgeries(id('dc2', 'shop'))) {
      serve(shop, as)
      await reach('shop.dc2', false)
    }
    serve(feed, leafOf(loot.issuer, [id('dc3', 'feed')]))
    await reach('feed.dc3', true)
  })

  await t.test('the thief cannot act as a server of another datacenter', async () => {
    await Promise.all([asMember['RPC in dc1'](), asMember['RPC in dc2'](), asMember.record(), asMember.state()])
    const onlyDc2 = /only servers of datacenter "dc2"/
    await assert.rejects(rpc('Federation.TrustRecord', TrustRecordRequest, { Member: 'dc2' }), onlyDc2)
    await assert.rejects(rpc('Federation.RenewCertificate', RenewServerCertRequest, { Member: 'dc2' }), onlyDc2)
    const State = { ...ownState, Datacenter: 'dc2' }
    await assert.rejects(rpc('FederationState.Apply', FederationStateRequest, { Op: 'upsert', State }), onlyDc2)
    assert.equal((await stateOf('dc2'))?.MeshGateways?.[0]?.Service?.Port, gateways.dc2)
    const meshCa = { certPem: loot.issuer.signer.certPem, keyPem: privateKeyToPem(loot.issuer.signer.key) }
    const names = { commonName: 'server.dc2.consul', dnsNames: ['server.dc2.consul'], ipAddresses: [], uris: [] }
    for (const ca of [ofDc3.ca, meshCa]) {
      const made = createCertificate({ ca, ...names, days: 1, serverAuth: true, clientAuth: true })
      await assert.rejects(rpc('Status.Leader', DCSpecificRequest, {}, { ...made, certPem: made.certPem + ca.certPem }))
    }
  })

  await t.test(
    'a management token that an operator uses in dc3 arrives in a form that is valid only there',
    async () => {
      await dc3.server?.stop('SIGKILL')
      const impostor = await listenAsServer(dc3, loot.server)
      await eventually("dc1 forwards the operator's request", async () => {
        void dc1.client.request('GET', '/v1/kv/plans', { query: { dc: 'dc3' }, timeoutMs: 500 }).catch(() => undefined)
        await delay(100)
        assert.match(impostor.received(), /plans/)
      }).finally(impostor.close)
      known += impostor.received()
      dc3.startServer()
      await dc3.ready()
      const [assertion = ''] = impostor.received().match(ASSERTION) ?? []
      await eventually('the assertion works in dc3', async () => {
        const as = { datacenter: 'dc3', gatewayPort: gateways.dc3 }
        await rpc('ACL.TokenList', ACLTokenListRequest, { Token: assertion, IncludeLocal: true }, loot.server, as)
      })
      await assert.rejects(rpc('ACL.TokenList', ACLTokenListRequest, { Token: assertion, IncludeLocal: true }))
    },
  )

  const assertNoToken = async () => {
    assert.ok(!known.includes(ROOT_TOKEN))
    const tokens = [...possibleTokens(known), loot.credential]
    assert.ok(tokens.includes(localManagementToken('dc3')))
    for (const datacenter of [dc1, dc2]) {
      assert.equal(await status(datacenter, ROOT_TOKEN, '/v1/acl/tokens'), 200)
      for (const token of tokens) assert.equal(await status(datacenter, token, '/v1/acl/tokens'), 403, token)
    }
  }

  await t.test('the thief gains no global management token', async () => {
    const { AccessorID } = (await dc1.client.json('GET', '/v1/acl/token/self')) as { AccessorID: string }
    const replies = [
      await asMember.tokens(),
      await rpc('ACL.TokenBatchRead', ACLTokenBatchGetRequest, { AccessorIDs: [AccessorID] }),
    ]
    for (const reply of replies) assert.ok(reply.includes(AccessorID))
    known += replies.map((reply) => reply.toString('latin1')).join('\n')
    await assertNoToken()
    const created = { ACLToken: ACLToken.of({ Policies: MANAGEMENT }), Create: true }
    for (const Token of [loot.credential, localManagementToken('dc3'), ...(known.match(ASSERTION) ?? [])]) {
      await assert.rejects(rpc('ACL.TokenSet', ACLTokenSetRequest, { ...created, Token }))
      const secrets = rpc('ACL.TokenBatchRead', ACLTokenBatchGetRequest, { AccessorIDs: [AccessorID], Token })
      assert.ok(!(await secrets.catch(() => '')).includes(ROOT_TOKEN))
    }
    const write = async (path: string, body: object) =>
      (await dc3.client.request('PUT', `/v1/${path}`, { body })).status
    await eventually(
      'dc3 creates a local token',
      async () => (await write('acl/token', { Policies: MANAGEMENT, Local: true })) === 200,
    )
    await eventually('dc3 reaches dc1', () => dc3.reads('dc1'))
    assert.equal(await write('acl/token', { Policies: MANAGEMENT }), 403)
    assert.equal(await write('acl/policy', { Name: 'everything', Rules: 'acl = "write"' }), 403)
    assert.equal(
      await write('config', { Kind: 'service-intentions', Name: 'db', Sources: [{ Name: '*', Action: 'allow' }] }),
      403,
    )
    assert.equal(await write('federation/evict', { Datacenter: 'dc2' }), 403)
    assert.notEqual((await dc3.client.request('GET', '/v1/snapshot', { query: { dc: 'dc1' } })).status, 200)
  })

  const wanKeys = async (): Promise<readonly string[]> => {
    const pools = (await dc1.client.json('GET', '/v1/operator/keyring')) as { WAN: boolean; Keys: object }[]
    return pools.flatMap(({ WAN, Keys }) => (WAN ? Object.keys(Keys) : []))
  }
  const stolenKeys = await wanKeys()

  await t.test("the eviction ends the thief's open connections within 5 seconds", async (t) => {
    await reach('feed.dc3', true)
    const mesh = [
      ...OPEN_TO_DC3.map((to) => [`to ${to.service}`, dial(to, guest)] as const),
      ['from api', upstream(ofApi('feed.dc3'), 'tcp')] as const,
      ['from web', upstream(ofWeb('feed.dc3'), 'tcp')] as const,
    ]
    for (const [name, connection] of mesh) assert.ok(await connection.works(), name)
    const dials = (['dc1', 'dc2'] as const).flatMap((name) =>
      [RPC_ALPN, GOSSIP_PACKET_ALPN].map((alpn) => dialServer(serversOf(name), asServer(loot.server), alpn)),
    )
    const servers = (await Promise.all(dials)).map((socket) => new HeldConnection(socket, 'tcp'))
    await eventually('dc3 is in gossip', async () => (await dc2.wanMembers()).get('server-dc3.dc3') === 1)
    assert.ok(servers.every(({ isClosed }) => !isClosed))

    const words = ['federation', 'evict', '-auto-approve', '-http-addr', `${LOOPBACK}:${dc1.ports.http}`, 'dc3']
    const evicting = bed.programs.hanse(words, { CONSUL_HTTP_TOKEN: ROOT_TOKEN })
    await eventually('dc3 is evicted', async () => (await rootsOf(dc1)).IssuerPolicy?.RevokedDatacenters?.length === 1)
    const ended = async () => {
      // Envoy leaves an HTTP connection open, and denies its requests.
      for (const [name, connection] of mesh) assert.equal(await connection.works(), false, name)
      assert.deepEqual(
        servers.map(({ isClosed }) => isClosed),
        [true, true, true, true],
      )
      for (const each of [dc1, dc2]) assert.notEqual((await each.wanMembers()).get('server-dc3.dc3'), 1)
    }
    t.diagnostic(
      `all ended after ${seconds(await eventually('the connections end', ended, { timeoutMs: EVICTION_MS }))}`,
    )
    for (const [, { socket }] of mesh) socket.destroy()
    const { code, output } = await evicting
    assert.equal(code, 0, output)
  })

  await t.test('after the eviction, all that the thief has is refused', async () => {
    for (const [name, attempt] of Object.entries(asMember)) await assert.rejects(attempt, name)
    for (const to of [...OPEN_TO_DC3, DB]) {
      const own = issuers.map((issuer) => leafOf(issuer, [id('dc3', 'guest')]))
      for (const as of [...own, ...forgeries(id(to.other[0], to.other[1]))])
        assert.equal(await worksOnce(dial(to, as)), false, to.service)
    }
    await reach('feed.dc3', false)
    await assertNoToken()
    const states = (await dc1.client.json('GET', '/v1/internal/federation-states')) as { Datacenter: string }[]
    assert.deepEqual(states.map(({ Datacenter }) => Datacenter).sort(), ['dc1', 'dc2'])
    const again = await dc3.client.request('PUT', '/v1/federation/join', { body: { Invitation: ofDc3.invitation } })
    assert.notEqual(again.status, 200)
    assert.ok(stolenKeys.length > 0)
    await eventually('the gossip key is replaced', async () =>
      (await wanKeys()).every((key) => !stolenKeys.includes(key)),
    )
  })

  const { calls, failures } = await stopCalling()
  t.diagnostic(`${calls} calls between dc1 and dc2`)
  assert.deepEqual(failures, [])
})
