/**
 * Prepared queries over three datacenters: ACLs, results and failover.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { after, before, test } from 'node:test'
import { globalManagementPolicy } from '#acl'
import { systemClock, systemRandom } from '#base'
import {
  ACLPolicy,
  ACLToken,
  DCSpecificRequest,
  decode,
  HealthCheck,
  Node,
  NodeService,
  PreparedQuery,
  PreparedQueryExecuteRequest,
  PreparedQueryExecuteResponse,
  PreparedQueryRequest,
  PreparedQuerySpecificRequest,
  QueryFailoverOptions,
  QueryFailoverTarget,
  QuerySource,
  QueryTemplateOptions,
  ServiceQuery,
  Session,
} from '#codec'
import { seedAcls } from '../acl/bootstrap.ts'
import { preparedQuery } from '../index.ts'
import { type Federation, federation } from '../testing/fixture.ts'

const MANAGEMENT = 'aaaaaaaa-0000-4000-8000-00000000000a'
const WEB_QUERIES = 'bbbbbbbb-0000-4000-8000-00000000000b'
const READS_WEB = 'cccccccc-0000-4000-8000-00000000000c'
const LOCAL = 'dddddddd-0000-4000-8000-00000000000d'
const SESSIONS = 'eeeeeeee-0000-4000-8000-00000000000e'

let all: Federation

before(async () => {
  all = await federation(['dc1', 'dc2', 'dc3'], { acl: { enabled: true, defaultPolicy: 'deny' } })
  const policies = {
    [WEB_QUERIES]: 'query_prefix "web" { policy = "write" }',
    [READS_WEB]: 'service "web" { policy = "read" } node_prefix "" { policy = "read" }',
    [LOCAL]: 'service_prefix "" { policy = "read" } node_prefix "" { policy = "read" }',
    [SESSIONS]: 'session "n1" { policy = "write" }',
  }
  for (const name of ['dc1', 'dc2', 'dc3']) {
    const { state } = all.of(name)
    await seedAcls(state, { clock: systemClock, random: systemRandom }, { primary: true, initialManagement: '' })
    await state.write((tx) => {
      const management = [{ ID: globalManagementPolicy.ID, Name: '' }]
      tx.putAclToken(ACLToken.of({ AccessorID: MANAGEMENT, SecretID: MANAGEMENT, Policies: management }))
      for (const [id, Rules] of Object.entries(policies)) {
        tx.putAclPolicy(ACLPolicy.of({ ID: id, Name: id, Rules }))
        const Local = id === LOCAL
        if (Local && name !== 'dc1') continue
        tx.putAclToken(ACLToken.of({ AccessorID: id, SecretID: id, Policies: [{ ID: id, Name: '' }], Local }))
      }
    })
  }
  await instance('dc1', 'n1', { ID: 'web1', Tags: ['Blue'], Meta: { v: '1' } }, 'passing')
  await instance('dc1', 'n2', { ID: 'web2', Tags: ['green'] }, 'warning')
  await instance('dc1', 'n3', { ID: 'web3', Tags: ['blue', 'old'] }, 'critical')
  await instance('dc2', 'n4', { ID: 'api4', Service: 'api' }, 'critical')
  await instance('dc3', 'n5', { ID: 'api5', Service: 'api' }, 'passing')
})

after(() => all.close())

async function instance(dc: string, node: string, service: Partial<NodeService>, Status: string): Promise<void> {
  await all.of(dc).state.write((tx) => {
    tx.putNode(Node.of({ Node: node, Address: `10.0.0.${node.slice(1)}`, Meta: { rack: node } }))
    tx.putService(node, NodeService.of({ Service: 'web', ...service }))
    tx.putCheck(HealthCheck.of({ Node: node, CheckID: `c-${node}`, ServiceID: service.ID ?? '', Status }))
  })
}

type Written = Partial<Omit<PreparedQuery, 'Service'>> & { readonly Service?: Partial<ServiceQuery> }

function apply(Op: string, { Service, ...query }: Written, Token = MANAGEMENT): Promise<string> {
  const Query = PreparedQuery.of({ ...query, Service: ServiceQuery.of({ Service: 'web', ...Service }) })
  return all.of('dc1').endpoints.call(preparedQuery.apply, PreparedQueryRequest.of({ Op, Query, Token }))
}

function execute(QueryIDOrName: string, more: Partial<PreparedQueryExecuteRequest> = {}) {
  const args = PreparedQueryExecuteRequest.of({ QueryIDOrName, Token: MANAGEMENT, ...more })
  return all.of('dc1').endpoints.call(preparedQuery.execute, args)
}

const idsOf = ({ Nodes }: Awaited<ReturnType<typeof execute>>) => (Nodes ?? []).map(({ Service }) => Service?.ID).sort()

const DENIED = /Permission denied/

test('writing a query requires permission on its name, and on its previous name', async () => {
  await assert.rejects(apply('create', { Name: 'other' }, WEB_QUERIES), DENIED)
  await assert.rejects(apply('create', { Name: 'web-a' }, ''), DENIED)
  const ID = await apply('create', { Name: 'web-a' }, WEB_QUERIES)
  const other = await apply('create', { Name: 'other' })
  await assert.rejects(apply('update', { ID: other, Name: 'web-b' }, WEB_QUERIES), DENIED)
  await assert.rejects(apply('delete', { ID: other }, WEB_QUERIES), DENIED)
  await assert.rejects(
    apply('create', { Template: QueryTemplateOptions.of({ Type: 'name_prefix_match' }) }, ''),
    DENIED,
  )
  assert.equal(await apply('update', { ID, Name: 'web-c' }, WEB_QUERIES), ID)
  assert.equal(await apply('delete', { ID }, WEB_QUERIES), ID)
  await assert.rejects(apply('delete', { ID }), /Cannot modify non-existent prepared query/)
  await apply('delete', { ID: other })
})

test('an unnamed query is created with session:write, updated by its ID alone, and deleted with its session', async () => {
  const { state } = all.of('dc1')
  const ID = '11111111-2222-4333-8444-555555555555'
  await assert.rejects(apply('create', {}), /Must be bound to a session/)
  await assert.rejects(apply('create', { Session: ID }), /invalid session/)
  await state.write((tx) => tx.putSession(Session.of({ ID, Node: 'n1', Behavior: 'release' })))
  await assert.rejects(apply('create', { Session: ID }, ''), DENIED)
  const query = await apply('create', { Session: ID }, SESSIONS)
  await apply('update', { ID: query, Session: ID, Service: { Service: 'web', OnlyPassing: true } }, '')
  assert.deepEqual(idsOf(await execute(query)), ['web1'])
  await state.write((tx) => tx.invalidateSession(ID))
  await assert.rejects(execute(query), { code: 'QUERY_NOT_FOUND', status: 404, message: 'Query not found' })
})

test("lists are filtered by the token, and a query's token is redacted without acl:write", async () => {
  const { endpoints } = all.of('dc1')
  const [web, other] = [
    await apply('create', { Name: 'web-t', Token: READS_WEB }),
    await apply('create', { Name: 'o' }),
  ]
  const list = async (Token: string) => {
    const { Queries } = await endpoints.call(preparedQuery.list, DCSpecificRequest.of({ Token }))
    return (Queries ?? []).map((query) => [query.Name, query.Token])
  }
  assert.deepEqual((await list(MANAGEMENT)).sort(), [
    ['o', ''],
    ['web-t', READS_WEB],
  ])
  assert.deepEqual(await list(WEB_QUERIES), [['web-t', '<hidden>']])
  assert.deepEqual(await list(''), [])
  const get = (QueryID: string, Token: string) =>
    endpoints.call(preparedQuery.get, PreparedQuerySpecificRequest.of({ QueryID, Token }))
  assert.equal((await get(web, WEB_QUERIES)).Queries?.[0]?.Token, '<hidden>')
  await assert.rejects(get(other, WEB_QUERIES), DENIED)
  const explain = (Token: string) =>
    endpoints.call(preparedQuery.explain, PreparedQueryExecuteRequest.of({ QueryIDOrName: 'web-t', Token }))
  assert.equal((await explain(WEB_QUERIES)).Query.Token, '<hidden>')
  await assert.rejects(explain(READS_WEB), DENIED)
  await assert.rejects(apply('update', { ID: web, Name: 'web-t', Token: '<hidden>' }), /Bad Token '<hidden>'/)

  // A query executes with its stored token if it has one, otherwise with the client's token.
  assert.deepEqual(idsOf(await execute('web-t', { Token: '' })), ['web1', 'web2'])
  assert.deepEqual(idsOf(await execute('o', { Token: '' })), [])
  assert.deepEqual(idsOf(await execute('o', { Token: READS_WEB })), ['web1', 'web2'])
  for (const ID of [web, other]) await apply('delete', { ID })
})

test('execute() applies the criteria of the query: health, tags, metadata, limit and distance', async () => {
  const cases: [service: Partial<ServiceQuery>, expected: string[]][] = [
    [{}, ['web1', 'web2']],
    [{ OnlyPassing: true }, ['web1']],
    [{ IgnoreCheckIDs: ['c-n3'] }, ['web1', 'web2', 'web3']],
    [{ Tags: ['BLUE'] }, ['web1']],
    [{ Tags: ['!blue'] }, ['web2']],
    [{ NodeMeta: { rack: 'n2' } }, ['web2']],
    [{ ServiceMeta: { v: '1' } }, ['web1']],
    [{ Connect: true }, []],
  ]
  const ID = await apply('create', { Name: 'web-q' })
  for (const [Service, expected] of cases) {
    await apply('update', { ID, Name: 'web-q', Service, DNS: { TTL: '7s' } })
    const reply = await execute('WEB-Q')
    assert.deepEqual(idsOf(reply), expected, JSON.stringify(Service))
    assert.deepEqual([reply.Service, reply.Datacenter, reply.DNS.TTL, reply.Failovers], ['web', 'dc1', '7s', 0])
  }
  await apply('update', { ID, Name: 'web-q', Service: { Near: '_ip' } })
  const coordinate = (node: string, x: number) => ({
    Node: node,
    Segment: '',
    Partition: '',
    Coord: { Vec: [x, 0, 0, 0, 0, 0, 0, 0], Error: 1, Adjustment: 0, Height: 0.001 },
  })
  await all.of('dc1').state.write((tx) => {
    for (const [node, x] of [
      ['n1', 0],
      ['n2', 1],
    ] as const)
      tx.putCoordinate(coordinate(node, x))
  })
  for (const [ip, nearest] of [
    ['10.0.0.1', 'web1'],
    ['10.0.0.2', 'web2'],
  ] as const) {
    for (let round = 0; round < 5; round++) {
      const { Nodes } = await execute('web-q', { Limit: 1, Source: QuerySource.of({ Ip: ip }) })
      assert.deepEqual([Nodes?.length, Nodes?.[0]?.Service?.ID], [1, nearest])
    }
  }
  await apply('delete', { ID })
})

test('execute() fails over to other datacenters in order, once each, and skips unreachable datacenters', async () => {
  const { sent } = all.of('dc1')
  const run = async (failover: Partial<QueryFailoverOptions>, Token = MANAGEMENT) => {
    const Failover = QueryFailoverOptions.of(failover)
    const ID = await apply('create', { Name: 'api', Service: { Service: 'api', Failover } })
    sent.length = 0
    const reply = await execute('api', { Token })
    await apply('delete', { ID })
    return [reply.Datacenter, reply.Failovers, idsOf(reply).join(), sent.map(({ datacenter }) => datacenter).join()]
  }
  assert.deepEqual(await run({}), ['dc1', 0, '', ''])
  assert.deepEqual(await run({ Datacenters: ['dc1', 'dc2', 'DC3', 'dc2'] }), ['dc3', 2, 'api5', 'dc2,dc3'])
  assert.deepEqual(await run({ Datacenters: ['nowhere', 'dc2'] }), ['dc2', 1, '', 'dc2'])
  assert.deepEqual(await run({ NearestN: 1, Datacenters: ['dc2', 'dc3'] }), ['dc3', 2, 'api5', 'dc2,dc3'])
  const Targets = [QueryFailoverTarget.of({ Datacenter: 'dc3' })]
  assert.deepEqual(await run({ Targets }), ['dc3', 1, 'api5', 'dc3'])
  all.silent.add('dc2')
  assert.deepEqual(await run({ Datacenters: ['dc2', 'dc3'] }), ['dc3', 2, 'api5', 'dc2,dc3'])
  assert.deepEqual(await run({ Datacenters: ['dc2'] }), ['dc1', 1, '', 'dc2'])
  all.silent.clear()
  // A local token sees nothing in other datacenters, and is never sent there.
  assert.deepEqual(await run({ Datacenters: ['dc3'] }, LOCAL), ['dc3', 1, '', 'dc3'])
  assert.ok(!sent.some(({ body }) => body.includes(LOCAL)))
})

test('a recorded failover query from a Consul datacenter finds the local instances', async (context) => {
  const vectors = JSON.parse(
    readFileSync(new URL('../../../test/vectors/rpc-cross-dc-2.json', import.meta.url), 'utf8'),
  )
  const method = 'PreparedQuery.ExecuteRemote'
  const recorded = vectors.captured.find((call: { method: string }) => call.method === method)
  const open = await federation(['dc1', 'dc2'])
  context.after(() => open.close())
  const { state, endpoints } = open.of('dc2')
  const ask = async () => {
    const reply = await endpoints.handle(method, Buffer.from(recorded.request_body_hex, 'hex'), { remote: 'dc1' })
    return decode(PreparedQueryExecuteResponse, reply)
  }
  const { Service, DNS, Datacenter } = recorded.response
  const nothing = await ask()
  assert.deepEqual([nothing.Service, nothing.DNS, nothing.Datacenter, nothing.Nodes], [Service, DNS, Datacenter, []])
  await state.write((tx) => {
    tx.putNode(Node.of({ Node: 'n1', Address: '10.0.0.1' }))
    for (const tag of ['primary', 'replica']) {
      tx.putService('n1', NodeService.of({ ID: `redis-${tag}`, Service: 'redis', Port: 6379, Tags: [tag] }))
    }
  })
  assert.deepEqual(idsOf(await ask()), ['redis-primary'])
})

test('a template matches names by the longest prefix, and a query with the exact name takes precedence', async () => {
  const Template = QueryTemplateOptions.of({ Type: 'name_prefix_match' })
  const ids = [
    await apply('create', { Template, Service: { Service: '\x24{name.full}' } }),
    await apply('create', { Name: 'geo-', Template, Service: { Service: '\x24{name.suffix}', OnlyPassing: true } }),
    await apply('create', { Name: 'geo-web-old', Service: { Service: 'web', IgnoreCheckIDs: ['c-n3'] } }),
  ]
  assert.deepEqual(idsOf(await execute('web')), ['web1', 'web2'])
  assert.deepEqual(idsOf(await execute('geo-web')), ['web1'])
  assert.deepEqual(idsOf(await execute('geo-web-old')), ['web1', 'web2', 'web3'])
  await assert.rejects(execute(ids[0] ?? ''), /by its ID/)
  for (const ID of ids) await apply('delete', { ID })
  await assert.rejects(execute('web'), { code: 'QUERY_NOT_FOUND' })
})

test('apply() rejects queries that could not be executed', async () => {
  const id = '11111111-2222-4333-8444-555555555555'
  const cases: [query: Written, message: RegExp][] = [
    [{ Service: { Service: '' } }, /Must provide a Service name/],
    [{ Name: id }, /looks like the ID/],
    [{ Name: 'x'.repeat(254) }, /more than 253 characters/],
    [{ DNS: { TTL: 'soon' } }, /Bad DNS TTL 'soon'/],
    [{ DNS: { TTL: '-5s' } }, /must be >=0/],
    [{ Service: { SamenessGroup: 'g' } }, /Sameness groups/],
    [{ Service: { Namespace: 'team' } }, /Enterprise/],
    [{ Service: { Failover: QueryFailoverOptions.of({ NearestN: -1 }) } }, /NearestN/],
    [{ Service: { Tags: ['x'.repeat(70_000)] } }, /more than 65536 bytes/],
    [{ ID: id }, /ID must be empty/],
  ]
  for (const [query, message] of cases) await assert.rejects(apply('create', { Name: 'bad', ...query }), message)
  await assert.rejects(apply('upsert', { Name: 'bad' }), /Invalid prepared query operation "upsert"/)
})
