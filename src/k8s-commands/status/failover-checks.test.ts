/**
 * Tests what `hanse k8s check` and a trace say about failovers and missing backends, with real servers in two datacenters.
 */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { ManualClock } from '#base'
import { CALL_DIAGNOSIS_RESOURCE, clientError, HttpClient } from '#client'
import { CheckServiceNode, HealthCheck, ImportedService, Peering, PeeringStream } from '#codec'
import { health } from '#endpoints'
import { checkFailovers, TroubleshootClient } from '#troubleshoot'
import { eventually } from '../../../test/support/eventually.ts'
import { type TestServer, testServers } from '../../../test/support/servers.ts'
import { FakeCluster, httpError } from '../testing/fake-cluster.ts'
import { checkClusterStatus } from './cluster-status.ts'
import { checkFailoverTargets } from './failover-checks.ts'

const TOKEN = '6f1c2f0e-8a54-4f4b-9d55-0c1d2e3f4a5b'
const ACL = { enabled: true, default_policy: 'deny', enable_token_replication: true }
const SHARED = { primary_datacenter: 'dc1', bootstrap_expect: 1 }

function operatorOf(context: TestContext, server: TestServer) {
  const put = (path: string, body: object) => server.client.expect('PUT', `/v1/${path}`, { body, token: TOKEN })
  const clientWith = (token: string) => {
    const client = new HttpClient({ address: server.agent.ports.http[0] ?? '', token })
    context.after(() => client.close())
    return client
  }
  const client = clientWith(TOKEN)
  const findings = async (reader = client) =>
    (await checkFailoverTargets(reader))
      .map(({ level, what, text }) => `${level} ${what}: ${text}`)
      // No proxy runs here.
      .filter((line) => !line.includes('reports no traffic'))
      .join('\n')
  return {
    ...{ put, client, clientWith, findings },
    finds: (expected: RegExp, reader = client) =>
      eventually(`the check finds ${expected}`, async () => assert.match(await findings(reader), expected)),
    register: (Name: string, Status = 'passing', Meta = {}) => {
      const sidecar = { Checks: [{ TTL: '1h', Status }], Proxy: { Mode: 'transparent' } }
      return put('agent/service/register', { Name, Port: 80, Meta, Connect: { SidecarService: sidecar } })
    },
    failover: (Name: string, policy: object) =>
      put('config', { Kind: 'service-resolver', Name, Failover: { '*': policy } }),
    allow: (Name: string, ...Sources: object[]) => put('config', { Kind: 'service-intentions', Name, Sources }),
    call: (source: string, Peer: string, PeerDatacenter: string) =>
      put(`internal/proxy-traffic/${source}-sidecar-proxy`, { Samples: [{ Peer, PeerDatacenter, Requests: 5 }] }),
  }
}

async function startPrimary(context: TestContext) {
  const acl = { ...ACL, tokens: { initial_management: TOKEN, agent: TOKEN } }
  const server = await (await testServers(context, { ...SHARED, acl })).start('p1')
  const dc1 = operatorOf(context, server)
  await eventually('the token works', () => dc1.register('web'))
  await dc1.register('api')
  await dc1.allow('api', { Name: 'web', Action: 'allow' })
  await dc1.call('web', 'api', 'dc1')
  return { server, dc1 }
}

/** Lets the time pass while a query for instances gets no response. @returns what the report says about that */
async function checkWithHangingQueries(context: TestContext, { agent }: TestServer) {
  const clock = new ManualClock()
  const unused = () => Promise.reject(clientError('API_TIMEOUT', { method: 'GET', url: '/', timeoutMs: 0 }))
  const sources = { proxies: unused, federationStatus: unused }
  const client = await TroubleshootClient.for(agent.core.endpoints, { token: TOKEN }, sources)
  const read = client.read.bind(client)
  const hanging: typeof read = (operation, args, pick) => {
    if (operation.name !== health.serviceNodes.name) return read(operation, args, pick)
    setImmediate(() => clock.advance(40_000))
    return new Promise(() => {})
  }
  context.mock.method(client, 'read', hanging)
  return (await checkFailovers(client, 'dc1', clock)).Unchecked.filter((text) => text.includes('took'))
}

test('in one datacenter, each fault of a standby is reported, and none fails the trace', async (context) => {
  const { server, dc1 } = await startPrimary(context)
  const trace = async () => {
    const { Hops } = await dc1.client.get(CALL_DIAGNOSIS_RESOURCE, { query: { source: 'web', destination: 'api' } })
    return Hops.map(({ Name, State, Text }) => `${State} ${Name}: ${Text}`).join('\n')
  }
  assert.equal(await dc1.findings(), '')

  await dc1.failover('api', { Datacenters: ['dc1', 'dc2'] })
  await dc1.finds(/^warning failover of api to dc2: the datacenter dc2 is unknown .*, but dc1 is not in a federation/)
  assert.match(await trace(), /^warning \w+: calls cannot fail over to api in dc2: the datacenter dc2 is unknown/m)
  assert.doesNotMatch(await trace(), /^(broken|unknown) .*dc2/m)

  await dc1.failover('api', { Service: 'spare' })
  await dc1.finds(/^problem failover of api to spare in dc1: spare is not registered in dc1$/)
  await dc1.register('spare', 'critical')
  await dc1.finds(/^problem .*: the only instance of spare in dc1 is not healthy/)
  await dc1.put('agent/check/pass/service:spare-sidecar-proxy', {})
  await dc1.finds(/^problem .*: spare in dc1 would deny web$/)
  assert.match(await trace(), /^warning intention: calls cannot fail over to spare in dc1: no intention allows web/m)
  await dc1.allow('spare', { Name: 'web', Action: 'allow' })
  await dc1.finds(/^ok failover: 1 of 1 targets would take the calls of the last hour$/)
  await eventually('the silent proxies are named', async () => {
    const silent = (await checkFailoverTargets(dc1.client)).at(-1)
    assert.match(silent?.text ?? '', /^not checked: callers with an instance that reports no traffic: api, spare/)
  })
  assert.deepEqual(await checkWithHangingQueries(context, server), ['1 failover: the check took over 40 s'])

  await dc1.failover('api', { Targets: [{ Service: 'sprae' }, { Service: 'spare' }] })
  await dc1.finds(/^ok .*1 of 2.*\nwarning .*sprae is not registered in dc1, but the calls would go to spare in dc1$/)

  await dc1.put('config', { Kind: 'proxy-defaults', Name: 'global', Config: { protocol: 'http' } })
  await dc1.failover('api', { Service: 'spare' })
  const byPath = { Name: 'web', Permissions: [{ Action: 'allow', HTTP: { PathPrefix: '/public' } }] }
  await dc1.allow('spare', byPath)
  await dc1.finds(/^warning .*not checked: spare in dc1 may have other L7 or JWT rules for web$/)
  await dc1.failover('api', { Targets: [{ Service: 'sprae' }, { Service: 'spare' }] })
  await dc1.finds(/sprae is not registered in dc1, but the calls may go to spare in dc1$/m)
  await dc1.failover('api', { Service: 'spare' })
  await dc1.allow('api', byPath)
  await dc1.finds(/^ok [^\n]*$/)

  const Subsets = { v1: { Filter: 'Service.Meta.version == 1' }, v2: { Filter: 'Service.Meta.version == 2' } }
  await dc1.put('config', { Kind: 'service-resolver', Name: 'api', Subsets, Failover: { v1: { ServiceSubset: 'v2' } } })
  await dc1.put('config', { Kind: 'service-resolver', Name: 'old', Redirect: { Service: 'api', ServiceSubset: 'v1' } })
  await dc1.finds(/^problem failover of api \(v1\) to api \(v2\) in dc1: no instance of api in dc1 matches subset "v2"/)
  await dc1.client.expect('DELETE', '/v1/config/service-resolver/old')

  await dc1.failover('api', { Targets: [{ Peer: 'east' }] })
  await dc1.finds(/^problem failover of api to api in peer "east": dc1 has no peering "east"$/)
  const { state } = server.agent.core
  await state.write((tx) => {
    tx.putPeering(Peering.of({ ID: 'p', Name: 'east', PeerTrustDomain: 'east.consul' }))
    tx.putPeeringStream(PeeringStream.of({ PeeringID: 'p', IsOpen: true, LastReceive: new Date().toISOString() }))
  })
  await dc1.finds(/^problem .*: peer "east" does not export api$/)
  const healthy = [CheckServiceNode.of({ Checks: [HealthCheck.of({ Status: 'passing' })] })]
  await state.write((tx) =>
    tx.putImportedService(ImportedService.of({ PeeringID: 'p', Name: 'api', Instances: healthy, Gateways: healthy })),
  )
  await dc1.finds(/^warning .*: not checked: the intentions of peer "east" cannot be seen from here$/)

  await dc1.finds(/^warning failover: not checked: the config entries that the token may not read/, dc1.clientWith(''))
})

test('a missing backend is named, and is a problem only if calls fail', async (context) => {
  const { dc1 } = await startPrimary(context)
  const split = (Name: string, ...Splits: object[]) => dc1.put('config', { Kind: 'service-splitter', Name, Splits })
  const route = (Name: string, Destination: object) =>
    dc1.put('config', {
      Kind: 'service-router',
      Name,
      Routes: [{ Match: { HTTP: { PathPrefix: '/b' } }, Destination }],
    })
  await dc1.put('config', { Kind: 'proxy-defaults', Name: 'global', Config: { protocol: 'http' } })

  await split('elsewhere', { Weight: 70 }, { Weight: 30, Service: 'elsewhere-canary' })
  await split('api', { Weight: 100 }, { Weight: 0, Service: 'canary' })
  await route('web', { NumRetries: 2 })
  assert.equal(await dc1.findings(), '')

  await split('api', { Weight: 70 }, { Weight: 30, Service: 'canary' })
  const missing = 'to canary in dc1: canary is not registered in dc1'
  assert.equal(await dc1.findings(), `warning split of api ${missing}, but its share goes to api in dc1`)
  await split('api', { Weight: 0 }, { Weight: 100, Service: 'canary' })
  await dc1.finds(new RegExp(`^problem route of api ${missing}$`))
  await dc1.client.expect('DELETE', '/v1/config/service-splitter/api')
  await route('api', { Service: 'canary' })
  const unmatched = 'but only the requests that match this route fail'
  assert.equal(await dc1.findings(), `warning route of api ${missing}, ${unmatched}`)
  await dc1.call('web', 'canary', 'dc1')
  await dc1.finds(new RegExp(`^problem route of api ${missing}$`))
  await dc1.failover('canary', { Service: 'api' })
  assert.doesNotMatch(await dc1.findings(), /route of/)
  await dc1.client.expect('DELETE', '/v1/config/service-resolver/canary')
  await dc1.register('canary')
  assert.equal(await dc1.findings(), '')

  const Subsets = { v2: { Filter: 'Service.Meta.version == 2' } }
  await dc1.put('config', { Kind: 'service-resolver', Name: 'web', Subsets, DefaultSubset: 'v2' })
  await dc1.finds(
    /^warning route of web to web \(v2\) in dc1: no instance .* "v2" .*, but no call from dc1 was observed/,
  )
  await dc1.client.expect('DELETE', '/v1/config/service-resolver/web')

  await dc1.put('config', { Kind: 'service-resolver', Name: 'api', Subsets })
  await route('api', { ServiceSubset: 'v2' })
  await dc1.finds(new RegExp(`^warning route of api to api \\(v2\\) in dc1: .*, ${unmatched}$`))
  await split('api', { Weight: 100, ServiceSubset: 'v2' })
  await dc1.finds(/^problem route of api to api \(v2\) in dc1: no instance .* "v2"/m)
  await dc1.put('agent/service/deregister/api', {})
  await dc1.finds(/^(warning .*: api is not registered in dc1, but api may be scaled to zero\n?)+$/)
})

test('a trace says where the share of a leg goes, and which share a fault affects', async (context) => {
  const { dc1 } = await startPrimary(context)
  const trace = async () => {
    const { Hops } = await dc1.client.get(CALL_DIAGNOSIS_RESOURCE, { query: { source: 'web', destination: 'api' } })
    // No proxy runs here.
    const faults = Hops.filter(({ State, Name }) => /broken|warning/.test(State) && !/sidecar|traffic/.test(Name))
    return faults.map(({ State, Text }) => `${State}: ${Text}`).join('\n')
  }
  const split = (...Splits: object[]) => dc1.put('config', { Kind: 'service-splitter', Name: 'api', Splits })
  await dc1.put('config', { Kind: 'proxy-defaults', Name: 'global', Config: { protocol: 'http' } })

  await split({ Weight: 70 }, { Weight: 30, Service: 'canary' })
  const missing = 'canary is not registered in dc1'
  assert.equal(await trace(), `warning: the share of canary in dc1 goes to api in dc1, because ${missing}`)
  await split({ Weight: 0 }, { Weight: 100, Service: 'canary' })
  assert.equal(await trace(), `broken: ${missing}\nbroken: no intention allows web to call canary`)
  await dc1.register('canary')
  await split({ Weight: 50 }, { Weight: 30, Service: 'canary' }, { Weight: 20, Service: 'gone' })
  assert.match(
    await trace(),
    /^broken: for 37.5% of the calls, no intention allows web to call canary\nwarning: .*gone/,
  )

  const Subsets = { all: {}, strict: { OnlyPassing: true } }
  await dc1.put('config', { Kind: 'service-resolver', Name: 'api', Subsets })
  await split({ Weight: 50, ServiceSubset: 'all' }, { Weight: 50, ServiceSubset: 'strict' })
  await dc1.put('agent/check/warn/service:api-sidecar-proxy', {})
  await eventually('the subset is named', async () =>
    assert.match(
      await trace(),
      /^warning: .* goes to api \(all\) in dc1, because the only instance of api \(strict\) in dc1/,
    ),
  )
})

test('a standby in another datacenter must be known, reachable and ready, and allow the callers', async (context) => {
  const { server, dc1 } = await startPrimary(context)
  const settings = {
    ...{ ...SHARED, datacenter: 'dc2', retry_join_wan: [`127.0.0.1:${server.agent.core.gossip.wan?.port}`] },
    acl: { ...ACL, tokens: { agent: TOKEN, replication: TOKEN } },
  }
  const secondary = await (await testServers(context, settings)).start('s1')
  const dc2 = operatorOf(context, secondary)
  await eventually('the token works in dc2', () => dc2.register('web'))

  await dc1.failover('api', { Datacenters: ['dc1', 'dc-2'] })
  await dc1.finds(/^problem failover of api to dc-2: the datacenter dc-2 is unknown to the servers$/)
  await dc1.failover('api', { Datacenters: ['dc1', 'dc2'] })
  await dc1.finds(/^problem failover of api to dc2: dc1 has no mesh gateway$/)
  await dc1.put('config', { Kind: 'proxy-defaults', Name: 'global', MeshGateway: { Mode: 'none' } })
  await dc1.finds(/^problem failover of api to dc2: api is not registered in dc2$/)
  await dc2.register('api')
  await dc1.finds(/^warning .*: not checked: nothing probes the route to dc2 without mesh gateways$/)
  await dc2.put('local-config', { Kind: 'service-intentions', Name: 'api', Sources: [{ Name: 'web', Action: 'deny' }] })
  await dc1.finds(/^problem failover of api to dc2: api in dc2 would deny web$/)

  await dc1.put('acl/policy', {
    Name: 'all',
    Rules:
      'service_prefix "" { policy = "read" } agent_prefix "" { policy = "read" } node_prefix "" { policy = "read" }',
  })
  const SecretID = TOKEN.replace('6', '7')
  await dc1.put('acl/token', { SecretID, Local: true, Policies: [{ Name: 'all' }] })
  await dc1.finds(/^warning failover of api to dc2: not checked: [^\n]*$/, dc1.clientWith(SecretID))

  await dc1.put('agent/service/deregister/api', {})
  await dc2.finds(/^warning failover of api to dc1: .*not registered in dc1, but no call from dc2 was observed/)

  const addQuery = (body: object) => dc1.client.expect('POST', '/v1/query', { body })
  await addQuery({ Name: 'near', Service: { Service: 'web', Failover: { Datacenters: ['dc2', 'dc-2'] } } })
  await dc1.finds(/^warning failover of prepared query near to dc-2: .*unknown.*, but the calls would go to dc2$/m)
  const session = await dc1.put('session/create', { NodeChecks: [] })
  await addQuery({
    Session: JSON.parse(String(session.body)).ID,
    Service: { Service: 'web', Failover: { Datacenters: ['dc-3'] } },
  })
  await dc1.finds(/^problem failover of prepared query [0-9a-f]{8} to dc-3: /m)
  await addQuery({ Name: 'far', Service: { Service: 'db', Failover: { NearestN: 1 } } })
  await dc1.finds(/^problem failover of prepared query far to dc2: the query finds no healthy instance of db in dc2$/m)

  const defaults = (Mode: string) =>
    dc1.put('config', { Kind: 'proxy-defaults', Name: 'global', Config: { protocol: 'http' }, MeshGateway: { Mode } })
  await defaults('none')
  await Promise.all([dc1.register('shop'), dc1.register('canary'), dc2.register('shop')])
  const Splits = [{ Weight: 70 }, { Weight: 30, Service: 'canary' }]
  await dc1.put('config', { Kind: 'service-splitter', Name: 'shop', Splits })
  const lacking = 'split of shop to canary in dc2: canary is not registered in dc2'
  await dc2.finds(new RegExp(`^warning ${lacking}, but its share goes to shop in dc2$`, 'm'))
  await eventually('dc1 has all backends', async () => assert.doesNotMatch(await dc1.findings(), /split of shop/))
  await dc1.call('web', 'shop', 'dc1')
  await dc1.put('config', { Kind: 'service-resolver', Name: 'canary', Redirect: { Datacenter: 'dc2' } })
  await dc1.finds(new RegExp(`^warning ${lacking}, but its share goes to shop in dc1$`, 'm'))
  // No gateway of dc2 routes to instances, so the proxies of dc1 do not learn that the canary is missing.
  await defaults('local')
  await dc1.finds(new RegExp(`^problem ${lacking}$`, 'm'))
  const { Hops } = await dc1.client.get(CALL_DIAGNOSIS_RESOURCE, { query: { source: 'web', destination: 'shop' } })
  assert.doesNotMatch(Hops.map(({ Text }) => Text).join(), /the share of/)
  await defaults('none')

  const many = Array.from({ length: 100 }, (_, at) => `many${at}`)
  await Promise.all(many.map((name) => dc1.failover(name, { Datacenters: ['dc2'] })))
  assert.equal((await dc1.findings()).match(/^warning failover of many\d+ to dc2: .*not registered/gm)?.length, 100)

  await secondary.agent.shutdown()
  await dc1.finds(/^problem failover of api to dc2: (dc2 cannot be reached|the datacenter dc2 is unknown)/m)
})

test('only the check asks about failovers, and older servers leave them unchecked', async () => {
  const cluster = new FakeCluster()
  cluster.api = async ({ path }) => {
    if (path.endsWith('/failover')) throw httpError(404, 'Not Found')
    return path.includes('effective-config') ? [] : {}
  }
  const about = async (pods: boolean) =>
    (await checkClusterStatus(cluster, undefined, 0, { pods })).filter(({ what }) => what === 'failover')
  assert.deepEqual(await about(false), [])
  const text = 'not checked: the servers are older than this command'
  assert.deepEqual(await about(true), [{ level: 'warning', what: 'failover', text }])
})
