/**
 * Traffic queries across datacenters: merging, filters, permissions, coverage, and datacenters that fail or lie.
 */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { setImmediate as turn } from 'node:timers/promises'
import { ManualClock, Metrics } from '#base'
import {
  ACLPolicy,
  ACLToken,
  ConnectProxyConfig,
  DatacenterTrafficResult,
  EgressCall,
  encode,
  FederationState,
  Node,
  NodeService,
  ServerTrafficResult,
  TrafficEdgeCounters,
  TrafficQueryRequest,
  TrafficSample,
  TrafficSubqueryRequest,
  type TrafficSummary,
} from '#codec'
import { proxyInstanceKey, TrafficStore } from '#traffic'
import { defineCallOperation } from '../operation.ts'
import type { DatacenterServer, ServerCluster } from '../operation-dependencies.ts'
import { type FederationOptions, federation } from '../testing/fixture.ts'
import { DATACENTER_QUERY_TIMEOUT_MS } from './gather.ts'
import { TrafficQueryState } from './query-state.ts'
import { queryDatacenterTraffic, series, summary } from './traffic.ts'

const TOKEN = 'aaaaaaaa-0000-4000-8000-00000000000a'
const ACLS = { acl: { enabled: true, defaultPolicy: 'deny' } } as const
const READS_ALL = 'service_prefix "" { policy = "read" }'

/**
 * Creates datacenters, each with a traffic store except for `off`. The datacenter `consul` is reported as running
 * Consul.
 */
async function world(context: TestContext, names: readonly string[], options: FederationOptions = {}) {
  const clock = new ManualClock()
  const stores = new Map<string, TrafficStore>()
  const ports = (datacenter: string) => {
    if (datacenter !== 'off') stores.set(datacenter, new TrafficStore({ datacenter, wallMs: () => clock.wallMs() }))
    const runsConsul = (name: string) => name === 'consul'
    return {
      traffic: stores.get(datacenter),
      trafficQueries: new TrafficQueryState({ clock, metrics: new Metrics(), runsConsul }),
      ...options.ports?.(datacenter),
    }
  }
  const all = await federation(names, { ...options, clock, ports })
  context.after(() => all.close())
  const request = (query: Partial<TrafficQueryRequest>) => TrafficQueryRequest.of({ WindowMs: 10_000, ...query })
  return {
    all,
    stores,
    clock,
    report(datacenter: string, service: string, samples: readonly Partial<TrafficSample>[], id = service) {
      const complete = samples.map((each) => TrafficSample.of(each))
      stores.get(datacenter)?.report({ service, proxy: proxyInstanceKey('n1', id) }, complete)
    },
    summary: (query: Partial<TrafficQueryRequest> = {}, at = 'dc1') =>
      all.of(at).endpoints.call(summary, request(query)),
    series: (query: Partial<TrafficQueryRequest>) => all.of('dc1').endpoints.call(series, request(query)),
    grant: (datacenter: string, Rules: string, Local = false) =>
      all.of(datacenter).state.write((tx) => {
        tx.putAclPolicy(ACLPolicy.of({ ID: TOKEN, Name: 'p', Rules }))
        tx.putAclToken(ACLToken.of({ AccessorID: TOKEN, SecretID: TOKEN, Local, Policies: [{ ID: TOKEN, Name: 'p' }] }))
      }),
  }
}

type World = Awaited<ReturnType<typeof world>>

/** In dc1, shop_web and hr_portal call shop_api of dc2, which denies hr_portal, and calls db. */
function reportShop({ report, clock }: World): void {
  const api = { Peer: 'shop_api', PeerDatacenter: 'dc2' }
  report('dc1', 'shop_web', [{ ...api, Requests: 100, Errors: 10, Latency: [{ Ms: 20, Count: 100 }] }])
  report('dc1', 'hr_portal', [{ ...api, Requests: 20 }])
  report('dc2', 'shop_api', [
    { Peer: 'hr_portal', PeerDatacenter: 'dc1', IsInbound: true, Denied: 20, Requests: 20 },
    { Peer: 'db', OpenConnections: 3 },
  ])
  clock.advance(1_000)
}

const edgesOf = ({ Edges }: TrafficSummary) =>
  (Edges ?? []).map(
    (edge) =>
      `${edge.Source}@${edge.SourceDatacenter} ${edge.Destination}@${edge.DestinationDatacenter} ${edge.Figures.Requests}/${edge.Figures.Denied}`,
  )
const statusesOf = ({ Datacenters }: TrafficSummary) =>
  Object.fromEntries((Datacenters ?? []).map(({ Datacenter, Status }) => [Datacenter, Status]))

const [PORTAL, DB, WEB] = [
  'hr_portal@dc1 shop_api@dc2 20/20',
  'shop_api@dc2 db@dc2 0/0',
  'shop_web@dc1 shop_api@dc2 100/0',
]

test('both datacenters give the same figures, and count a denied request once', async (context) => {
  const mesh = await world(context, ['dc1', 'dc2'])
  reportShop(mesh)
  const [one, other] = [await mesh.summary(), await mesh.summary({}, 'dc2')]
  assert.deepEqual(edgesOf(one), [PORTAL, DB, WEB])
  assert.deepEqual({ ...one, Datacenters: [] }, { ...other, Datacenters: [] })
  assert.deepEqual(
    other.Datacenters?.map((each) => [each.Status, each.IsLocal, each.DefaultIntentionPolicy]),
    [
      ['ok', false, 'allow'],
      ['ok', true, 'allow'],
    ],
  )
  const [db, api] = one.Services ?? []
  assert.equal(db?.Figures.OpenConnections, 3)
  assert.deepEqual([api?.Service, api?.Figures.RequestsPerSecond, api?.Figures.SuccessRate], ['shop_api', 24, 0.75])
  assert.ok(Math.abs((api?.Figures.P50Ms ?? 0) - 20) < 1)
})

test('a filter selects the edges of which one end matches it entirely', async (context) => {
  const mesh = await world(context, ['dc1', 'dc2'])
  reportShop(mesh)
  const hr = await mesh.summary({ Namespace: 'HR' })
  assert.deepEqual([edgesOf(hr), hr.Services], [[PORTAL], []])
  assert.deepEqual(edgesOf(await mesh.summary({ Namespace: 'default' })), [DB])
  assert.deepEqual(edgesOf(await mesh.summary({ InDatacenter: 'dc1' })), [PORTAL, WEB])
  assert.deepEqual(edgesOf(await mesh.summary({ Service: 'shop_api', InDatacenter: 'dc1' })), [])
  const grouped = await mesh.summary({ IsGroupedByDatacenter: true })
  assert.deepEqual([edgesOf(grouped), grouped.Services], [['@dc1 @dc2 120/20', '@dc2 @dc2 0/0'], []])
})

test('egress comes from all datacenters, for the callers that the token may read', async (context) => {
  const mesh = await world(context, ['dc1', 'dc2'], ACLS)
  for (const [datacenter, { egress }] of mesh.stores) {
    await mesh.grant(datacenter, 'service_prefix "shop_" { policy = "read" }')
    for (const Service of ['shop_web', 'hr_portal'])
      egress.report(EgressCall.of({ Service, Address: '192.0.2.1', Port: 443 }))
    egress.reportDropped(datacenter === 'dc1' ? 'hr_portal' : 'shop_web')
  }
  const { Egress, Datacenters } = await mesh.summary({ Token: TOKEN })
  assert.deepEqual(
    Egress?.map(({ Service, Datacenter }) => `${Service}@${Datacenter}`),
    ['shop_web@dc1', 'shop_web@dc2'],
  )
  assert.deepEqual(
    Datacenters?.map(({ IsEgressTruncated }) => IsEgressTruncated),
    [false, true],
  )
  assert.equal((await mesh.summary({ Token: TOKEN, Namespace: 'hr' })).Egress, null)
  const ofEarlierRelease = TrafficSubqueryRequest.of({ Token: TOKEN, BoundsMs: [0, mesh.clock.wallMs() + 1] })
  assert.ok(!(await mesh.all.of('dc1').endpoints.call(queryDatacenterTraffic, ofEarlierRelease)).Egress?.length)
})

test('a series has every step, and its totals count open connections once', async (context) => {
  const mesh = await world(context, ['dc1', 'dc2'])
  reportShop(mesh)
  mesh.clock.advance(4_000)
  reportShop(mesh)
  const { Inbound, Outbound, InboundTotal, OutboundTotal } = await mesh.series({
    Service: 'shop_api',
    WindowMs: 15_000,
  })
  assert.deepEqual(
    Inbound?.map(({ Figures }) => Figures.RequestsPerSecond),
    [0, 24, 24],
  )
  assert.deepEqual(
    Outbound?.map(({ Figures }) => Figures.OpenConnections),
    [0, 3, 3],
  )
  assert.deepEqual([InboundTotal.RequestsPerSecond, InboundTotal.Denied, OutboundTotal.OpenConnections], [24, 40, 3])
})

test('a rate omits the time before the datacenters that saw the calls began to collect', async (context) => {
  const restarted = responding(async () => {
    const ends = { Source: 'job', SourceDatacenter: 'dc2', DestinationDatacenter: 'dc1', Requests: 100 }
    const Tallies = ['api', 'vault'].map((Destination) => TrafficEdgeCounters.of({ ...ends, Destination }))
    return DatacenterTrafficResult.of({ Status: 'ok', FirstSinceMs: mesh.clock.wallMs() - 9_000, Tallies })
  })
  const mesh: World = await world(context, ['dc1', 'dc2'], restarted)
  mesh.clock.advance(120_000)
  mesh.report('dc1', 'web', [{ Peer: 'db', Requests: 120 }])
  mesh.report('dc1', 'vault', [{ Peer: 'job', PeerDatacenter: 'dc2', IsInbound: true, Denied: 600, Requests: 600 }])
  mesh.clock.advance(1_000)
  const { Edges } = await mesh.summary({ WindowMs: 60_000 })
  assert.deepEqual(
    Edges?.map(({ Destination, Figures }) => [Destination, Figures.DurationMs, Figures.RequestsPerSecond]),
    [
      ['api', 10_000, 10],
      ['vault', 60_000, 10],
      ['db', 60_000, 2],
    ],
  )
})

test('a steady load has its rate in a window that is no multiple of the report interval', async (context) => {
  const mesh = await world(context, ['dc1'])
  for (let second = 0; second < 20; second++) {
    if (second % 5 === 0) mesh.report('dc1', 'web', [{ Peer: 'db', Requests: 50 }])
    mesh.clock.advance(1_000)
    const { Edges } = await mesh.summary({ WindowMs: 7_000 })
    if (second >= 10) assert.equal(Edges?.[0]?.Figures.RequestsPerSecond, 10)
  }
})

test('a period ends when asked, and never reaches back beyond the last hour', async (context) => {
  const mesh = await world(context, ['dc1', 'dc2'])
  const EndMs = mesh.clock.wallMs()
  reportShop(mesh)
  assert.deepEqual(edgesOf(await mesh.summary({ EndMs })), [])
  mesh.clock.advance(30 * 60_000)
  const half = await mesh.summary({ EndMs: EndMs + 5 * 60_000, WindowMs: 60 * 60_000 })
  assert.deepEqual(edgesOf(half), [PORTAL, DB, WEB])
  assert.ok(half.EndMs - half.StartMs < 40 * 60_000)
  await assert.rejects(mesh.summary({ EndMs: EndMs - 60 * 60_000 }), /retain only one hour of traffic data/)
})

test('a token sees no name that it may not read, even by filtering or where it has more rights', async (context) => {
  const mesh = await world(context, ['dc1', 'dc2'], ACLS)
  await mesh.grant('dc1', 'service "shop_api" { policy = "read" }')
  await mesh.grant('dc2', READS_ALL)
  reportShop(mesh)
  assert.deepEqual(edgesOf(await mesh.summary({ Token: TOKEN })), ['@dc1 shop_api@dc2 120/20'])
  assert.deepEqual(edgesOf(await mesh.summary({ Token: TOKEN, Namespace: 'hr' })), [])
  await assert.rejects(mesh.summary({ Token: TOKEN, Service: 'hr_portal' }), /Permission denied/)
  assert.deepEqual(edgesOf(await mesh.summary()), [], 'the anonymous token does not get the shared result')
  assert.doesNotMatch(JSON.stringify(await mesh.summary({ Token: TOKEN }, 'dc2')), /shop_web/, 'dc1 hides it')

  await mesh.grant('dc1', '')
  assert.deepEqual(edgesOf(await mesh.summary({ Token: TOKEN })), [], 'a shared result does not outlive a permission')
})

test('a datacenter is marked if either it or the asked one hides services from the token', async (context) => {
  const mesh = await world(context, ['dc1', 'dc2'], ACLS)
  await mesh.grant('dc1', READS_ALL)
  await mesh.grant('dc2', `${READS_ALL} service "db" { policy = "deny" }`)
  const filtered = async (at: string) =>
    (await mesh.summary({ Token: TOKEN }, at)).Datacenters?.map(({ IsFiltered }) => IsFiltered)
  assert.deepEqual(await filtered('dc1'), [false, true])
  assert.deepEqual(await filtered('dc2'), [true, true])
})

test('a local token stays in its datacenter, and the others are marked', async (context) => {
  const mesh = await world(context, ['dc1', 'dc2'], ACLS)
  await mesh.grant('dc1', READS_ALL, true)
  reportShop(mesh)
  const seen = await mesh.summary({ Token: TOKEN })
  assert.deepEqual(statusesOf(seen), { dc1: 'ok', dc2: 'forbidden' })
  assert.deepEqual(edgesOf(seen), ['hr_portal@dc1 shop_api@dc2 20/0', WEB])
  assert.equal(statusesOf(await mesh.summary({ Token: TOKEN, Service: 'shop_api' })).dc2, 'forbidden')
  assert.ok(mesh.all.of('dc1').sent.every(({ body }) => !body.includes(TOKEN)))
})

test('a service is silent until each of its registered proxies reports', async (context) => {
  const mesh = await world(context, ['dc1'], ACLS)
  await mesh.grant('dc1', `${READS_ALL} service "secret" { policy = "deny" }`)
  await mesh.all.of('dc1').state.write((tx) => {
    tx.putNode(Node.of({ Node: 'N1', Address: '10.0.0.1' }))
    for (const ID of ['web-1', 'web-2', 'secret-1']) {
      const sidecar = ConnectProxyConfig.of({ DestinationServiceName: ID.slice(0, -2) })
      tx.putService('N1', NodeService.of({ Kind: 'connect-proxy', ID, Service: 'sidecar', Proxy: sidecar }))
    }
    for (const Kind of ['ingress-gateway', 'mesh-gateway']) {
      tx.putService('N1', NodeService.of({ Kind, ID: Kind, Service: Kind }))
    }
  })
  const coverage = async () => {
    mesh.clock.advance(1_000)
    const [own] = (await mesh.summary({ Token: TOKEN })).Datacenters ?? []
    return [own?.Proxies, own?.SilentServices]
  }
  for (const id of ['web-1', 'web-deregistered']) mesh.report('dc1', 'web', [], id)
  assert.deepEqual(await coverage(), [1, ['ingress-gateway', 'web']])
  mesh.report('dc1', 'web', [], 'web-2')
  mesh.report('dc1', 'ingress-gateway', [])
  assert.deepEqual(await coverage(), [3, []])
  mesh.clock.advance(20_000)
  assert.deepEqual(await coverage(), [0, ['ingress-gateway', 'web']])
})

test('datacenters that cannot answer are marked, and the rest is shown', async (context) => {
  const mesh = await world(context, ['dc1', 'dc2', 'consul', 'off'])
  const dc1 = mesh.all.of('dc1')
  await dc1.state.write((tx) => tx.putFederationState(FederationState.of({ Datacenter: 'unseen' })))
  mesh.all.silent.add('dc2')
  reportShop(mesh)
  const seen = await mesh.summary()
  const expected = { consul: 'unsupported', dc1: 'ok', dc2: 'unreachable', off: 'disabled', unseen: 'unreachable' }
  assert.deepEqual(statusesOf(seen), expected)
  assert.ok(edgesOf(seen).includes(WEB))
  assert.ok(dc1.sent.every(({ datacenter }) => datacenter !== 'consul'))
  assert.ok(edgesOf(await mesh.summary({}, 'off')).includes(WEB), 'a server that does not collect still asks')

  mesh.all.failing.set(queryDatacenterTraffic.name, `rpc: can't find method ${queryDatacenterTraffic.name}`)
  mesh.clock.advance(1_000)
  assert.equal(statusesOf(await mesh.summary()).off, 'unsupported')
})

/** Makes the other datacenters respond with `run`. */
const responding = (run: () => Promise<DatacenterTrafficResult>): FederationOptions => ({
  operations: [defineCallOperation({ ...queryDatacenterTraffic, run })],
})

test('a slow datacenter is cancelled before its call times out, and identical queries share the wait', async (context) => {
  const never = responding(() => new Promise(() => {}))
  const mesh = await world(context, ['dc1', 'dc2'], never)
  const queries = [mesh.summary(), mesh.summary()]
  await turn()
  mesh.clock.advance(DATACENTER_QUERY_TIMEOUT_MS)
  for (const seen of await Promise.all(queries)) {
    assert.deepEqual(statusesOf(seen), { dc1: 'ok', dc2: 'unreachable' })
    assert.equal(seen.Datacenters?.[1]?.Detail, 'no response within 3.5s')
  }
  assert.deepEqual(
    mesh.all.of('dc1').sent.map(({ signal, timeoutMs }) => [signal?.aborted, timeoutMs > DATACENTER_QUERY_TIMEOUT_MS]),
    [[true, true]],
  )
})

test('a datacenter may speak only for its own services, within limits', async (context) => {
  const tally = (SourceDatacenter: string, DestinationDatacenter: string, more: Partial<TrafficEdgeCounters> = {}) =>
    TrafficEdgeCounters.of({
      Source: 'a',
      SourceDatacenter,
      Destination: 'b',
      DestinationDatacenter,
      Requests: 5,
      ...more,
    })
  let Tallies = [
    tally('dc2', 'dc1', { DeniedAtCallee: 9 }),
    tally('dc1', 'dc2', { DeniedAtCallee: 2 }),
    tally('dc1', 'dc1'),
    tally('dc1', 'dc1', { Source: '' }),
    tally('dc2', 'dc2', { Step: 1 }),
    tally('dc2', 'dc2', { Source: '\u001b[2J' }),
  ]
  const lies = { Status: 'fine', Detail: `\u001b${'x'.repeat(9_000)}`, SilentServices: ['\u001b', 'a'] }
  const lying = responding(async () => DatacenterTrafficResult.of({ ...lies, Tallies }))
  const mesh = await world(context, ['dc1', 'dc2'], lying)
  const seen = await mesh.summary()
  assert.deepEqual(edgesOf(seen), ['a@dc1 b@dc2 0/2', 'a@dc2 b@dc1 5/0'])
  const { Status, Detail = '', SilentServices } = seen.Datacenters?.[1] ?? {}
  assert.deepEqual([Status, SilentServices], ['partial', ['a']])
  assert.match(Detail, /^\\u001bx{499}$/)

  Tallies = Array.from({ length: 50_000 }, () => tally('dc2', 'dc2'))
  mesh.clock.advance(1_000)
  assert.deepEqual(edgesOf(await mesh.summary()), ['a@dc2 b@dc2 250000/0'], 'a response at the limit is accepted')
  Tallies.push(tally('dc2', 'dc2'))
  mesh.clock.advance(1_000)
  const flooded = await mesh.summary()
  assert.deepEqual([statusesOf(flooded).dc2, flooded.Edges], ['unreachable', []])
})

test('a request of another datacenter is bounded', async (context) => {
  const mesh = await world(context, ['dc1', 'dc2'])
  reportShop(mesh)
  const { endpoints } = mesh.all.of('dc1')
  const ask = (BoundsMs: readonly number[]) => TrafficSubqueryRequest.of({ BoundsMs, MaxTallies: 1 })
  const caller = { remote: 'test', callerDatacenter: 'dc2', isServerOf: () => true }
  for (const bounds of [[], [1], [2, 1], Array.from({ length: 100 }, (_, at) => at)]) {
    const body = encode(TrafficSubqueryRequest, ask(bounds))
    await assert.rejects(endpoints.handle(queryDatacenterTraffic.name, body, caller), /ascending steps/)
  }
  const { Tallies, IsTruncated } = await endpoints.call(queryDatacenterTraffic, ask([0, mesh.clock.wallMs()]))
  assert.deepEqual([Tallies?.length, IsTruncated], [1, true])
})

test('a limit drops the same edges, whichever server of the datacenter is asked', async (context) => {
  const ends = { SourceDatacenter: 'dc1', Destination: 'db', DestinationDatacenter: 'dc1' }
  const known = ['s1', 's2'].map((name) => ({ name, status: 'alive' }) as DatacenterServer)
  for (const own of known) {
    // Each server has one edge, from a service with the server's name.
    const servers: Partial<ServerCluster> = {
      now: () => known,
      isOwn: (server) => server === own,
      call: async ({ name }) =>
        encode(
          ServerTrafficResult,
          ServerTrafficResult.of({ Tallies: [TrafficEdgeCounters.of({ ...ends, Source: name })] }),
        ),
    }
    const mesh = await world(context, ['dc1'], { ports: () => ({ servers: servers as ServerCluster }) })
    mesh.report('dc1', own.name, [{ Peer: 'db', Requests: 1 }])
    mesh.clock.advance(1_000)
    const request = TrafficSubqueryRequest.of({ BoundsMs: [0, mesh.clock.wallMs()], MaxTallies: 1 })
    const { Tallies, IsTruncated } = await mesh.all.of('dc1').endpoints.call(queryDatacenterTraffic, request)
    assert.deepEqual([Tallies?.map(({ Source }) => Source), IsTruncated], [['s1'], true])
  }
})

test('statuses are added up across datacenters', async (context) => {
  const mesh = await world(context, ['dc1', 'dc2'])
  const calls = (Code: number) => ({ Peer: 'api', PeerDatacenter: 'dc1', Requests: 2, Statuses: [{ Code, Count: 2 }] })
  mesh.report('dc1', 'web', [200, 200, 404, 999].map(calls))
  mesh.report('dc2', 'web', [200, 14].map(calls))
  mesh.clock.advance(1_000)
  assert.deepEqual((await mesh.summary()).Services?.[0]?.Figures.Statuses, { 200: 6, 404: 2, UNAVAILABLE: 2 })
})

test('pods are listed on request, if the token may read their service and their node', async (context) => {
  const mesh = await world(context, ['dc1', 'dc2'], ACLS)
  for (const datacenter of ['dc1', 'dc2']) {
    await mesh.grant(datacenter, 'service "api" { policy = "read" } node "n1" { policy = "read" }')
    for (const [service, Node] of [
      ['api', 'n1'],
      ['api', 'n2'],
      ['db', 'n1'],
    ] as const)
      mesh.stores
        .get(datacenter)
        ?.instances.report(service, { Node, Instance: 'p' }, [TrafficSample.of({ Requests: 3 })])
  }
  mesh.clock.advance(1_000)
  const { Instances, Datacenters } = await mesh.summary({ Token: TOKEN, WantsInstances: true })
  assert.deepEqual(
    Instances?.map(({ Figures, ...names }) => `${Object.values(names)} ${Figures.Requests}`),
    ['api,dc1,n1,p 3', 'api,dc2,n1,p 3'],
  )
  assert.ok(Datacenters?.every(({ LacksInstances }) => !LacksInstances))
  assert.deepEqual((await mesh.summary({ Token: TOKEN })).Instances, [])
})
