/**
 * ACL filtering runs before request filters: a filter by expression, metadata, tag or state reveals nothing about
 * hidden records and costs nothing for them.
 */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { globalManagementPolicy } from '#acl'
import { seededRandom, systemClock, systemRandom } from '#base'
import {
  ACLPolicy,
  ACLToken,
  ConnectProxyConfig,
  decode,
  encode,
  HealthCheck,
  KeyListRequest,
  Node,
  NodeService,
  NodeSpecificRequest,
  ServiceDefaults,
  ServiceSpecificRequest,
} from '#codec'
import { seedAcls } from './acl/bootstrap.ts'
import * as catalog from './catalog/catalog.ts'
import * as health from './catalog/health.ts'
import * as kvs from './kv/kvs.ts'
import { allRpcOperations } from './operations.ts'
import { type Federation, federation } from './testing/fixture.ts'

const MANAGEMENT = 'aaaaaaaa-0000-4000-8000-00000000000a'
const WITHOUT_POLICY = 'bbbbbbbb-0000-4000-8000-00000000000b'

let dc: Federation

before(async () => {
  dc = await federation(['dc1'], { acl: { enabled: true, defaultPolicy: 'deny' } })
  const { state } = dc.of('dc1')
  await seedAcls(state, { clock: systemClock, random: systemRandom }, { primary: true, initialManagement: '' })
  await state.write((tx) => {
    tx.putAclToken(
      ACLToken.of({
        AccessorID: MANAGEMENT,
        SecretID: MANAGEMENT,
        Policies: [{ ID: globalManagementPolicy.ID, Name: '' }],
      }),
    )
    tx.putAclToken(ACLToken.of({ AccessorID: WITHOUT_POLICY, SecretID: WITHOUT_POLICY }))
    tx.putNode(Node.of({ Node: 'vault', Address: '10.0.0.1', Meta: { password: 'hunter2' } }))
    const service = { ID: 'payroll', Service: 'payroll', Address: '10.0.0.9', Tags: ['blue'], Meta: { pin: '4711' } }
    tx.putService('vault', NodeService.of(service))
    const proxy = ConnectProxyConfig.of({ DestinationServiceName: 'payroll' })
    tx.putService('vault', NodeService.of({ ID: 'p', Service: 'p', Kind: 'connect-proxy', Proxy: proxy }))
    const check = { Node: 'vault', CheckID: 'c', ServiceID: 'payroll', ServiceName: 'payroll', Status: 'critical' }
    tx.putCheck(HealthCheck.of({ ...check, Output: 'pin 4711' }))
    tx.putConfigEntry({ ...ServiceDefaults.of({ Name: 'payroll' }), Kind: 'service-defaults' })
    tx.putKv({ ...emptyEntry, Key: 'payroll/pin' })
  })
})

const emptyEntry = { Value: null, Flags: 0, LockIndex: 0, Session: '', CreateIndex: 0, ModifyIndex: 0 }

after(() => dc.close())

type Wishes = Readonly<Record<string, unknown>>

/** Returns the reply as text, including its index. */
async function ask(name: string, wishes: Wishes, Token: string): Promise<string> {
  const operation = allRpcOperations.find((each) => each.name === name)
  assert.ok(operation !== undefined)
  const body = encode(operation.args, { ...Object(operation.args).of(), ...wishes, Token })
  const bytes = await dc.of('dc1').endpoints.handle(name, body, { remote: 'test' })
  return JSON.stringify(decode<unknown>(operation.reply, bytes))
}

/** Pairs of queries: the first matches a hidden record, the second matches nothing. */
const PAIRS: readonly [name: string, hit: Wishes, miss: Wishes][] = [
  ['Catalog.ListNodes', { Filter: 'Meta.password matches "^h"' }, { Filter: 'Meta.password matches "^i"' }],
  ['Catalog.ListNodes', { NodeMetaFilters: { password: 'hunter2' } }, { NodeMetaFilters: { password: 'x' } }],
  ['Catalog.ListServices', { Filter: 'ServiceMeta.pin matches "^4"' }, { Filter: 'ServiceMeta.pin matches "^5"' }],
  ['Catalog.ListServices', { NodeMetaFilters: { password: 'hunter2' } }, { NodeMetaFilters: { password: 'x' } }],
  [
    'Catalog.ServiceNodes',
    ofPayroll({ Filter: 'ServiceMeta.pin == 4711' }),
    ofPayroll({ Filter: 'ServiceMeta.pin == 1' }),
  ],
  ['Catalog.ServiceNodes', ofPayroll({ ServiceAddress: '10.0.0.9' }), ofPayroll({ ServiceAddress: '10.0.0.8' })],
  ['Catalog.ServiceNodes', { ServiceName: 'payroll' }, { ServiceName: 'no-such-service' }],
  ['Catalog.ServiceNodes', { ServiceAddress: '10.0.0.9' }, { ServiceAddress: '10.0.0.8' }],
  ['Catalog.NodeServices', { Node: 'vault', Filter: 'Meta.pin == 4711' }, { Node: 'vault', Filter: 'Meta.pin == 1' }],
  ['Catalog.NodeServices', { Node: 'vault' }, { Node: 'no-such-node' }],
  [
    'Catalog.NodeServiceList',
    { Node: 'vault', Filter: 'Meta.pin == 4711' },
    { Node: 'vault', Filter: 'Meta.pin == 1' },
  ],
  [
    'Health.ServiceNodes',
    ofPayroll({ Filter: 'Service.Meta.pin == 4711' }),
    ofPayroll({ Filter: 'Service.Meta.pin == 1' }),
  ],
  [
    'Health.ServiceNodes',
    ofPayroll({ TagFilter: true, ServiceTags: ['blue'] }),
    ofPayroll({ TagFilter: true, ServiceTags: ['red'] }),
  ],
  ['Health.ServiceNodes', ofPayroll({ HealthFilterType: 0 }), ofPayroll({ HealthFilterType: 2 })],
  ['Health.ServiceNodes', { ServiceName: 'payroll' }, { ServiceName: 'no-such-service' }],
  ['Health.ServiceNodes', { ServiceName: 'payroll', Connect: true }, { ServiceName: 'no-such-service', Connect: true }],
  ['Health.ServiceChecks', ofPayroll({ Filter: 'Output contains 4711' }), ofPayroll({ Filter: 'Output contains 5' })],
  ['Health.ServiceChecks', { ServiceName: 'payroll' }, { ServiceName: 'no-such-service' }],
  [
    'Health.NodeChecks',
    { Node: 'vault', Filter: 'Output contains 4711' },
    { Node: 'vault', Filter: 'Output contains 5' },
  ],
  ['Health.NodeChecks', { Node: 'vault' }, { Node: 'no-such-node' }],
  ['Health.ChecksInState', { State: 'critical' }, { State: 'warning' }],
  [
    'Health.ChecksInState',
    { State: 'any', Filter: 'Output contains 4' },
    { State: 'any', Filter: 'Output contains 5' },
  ],
  ['Internal.ServiceDump', { Filter: 'Service.Meta.pin == 4711' }, { Filter: 'Service.Meta.pin == 1' }],
  ['Internal.NodeDump', { Filter: 'Meta.password == hunter2' }, { Filter: 'Meta.password == x' }],
  ['Internal.NodeInfo', { Node: 'vault' }, { Node: 'no-such-node' }],
  [
    'ConfigEntry.List',
    { Kind: 'service-defaults', Filter: 'Name == payroll' },
    { Kind: 'service-defaults', Filter: 'Name == x' },
  ],
  ['ConfigEntry.ListAll', { Filter: 'Name == payroll' }, { Filter: 'Name == x' }],
  ['KVS.List', { Key: 'payroll/p' }, { Key: 'payroll/q' }],
  ['KVS.ListKeys', { Prefix: 'payroll/p' }, { Prefix: 'payroll/q' }],
]

function ofPayroll(more: Wishes): Wishes {
  return { ServiceName: 'payroll', ...more }
}

for (const [name, hit, miss] of PAIRS) {
  test(`${name} gives a token without permissions the same response for ${JSON.stringify(hit)} and ${JSON.stringify(miss)}`, async () => {
    assert.equal(await ask(name, hit, WITHOUT_POLICY), await ask(name, miss, WITHOUT_POLICY))
    assert.notEqual(await ask(name, hit, MANAGEMENT), await ask(name, miss, MANAGEMENT))
  })
}

test('a filter costs nothing for records that the token may not see', async () => {
  const { state } = dc.of('dc1')
  const random = seededRandom(1)
  const output = () => Array.from({ length: 2000 }, () => 'ab'[random.int(2)]).join('')
  await state.write((tx) => {
    for (let n = 0; n < 300; n++)
      tx.putCheck(HealthCheck.of({ Node: 'vault', CheckID: `c${n}`, Status: 'passing', Output: output() }))
  })
  const dear = { State: 'any', Filter: 'Output matches "(a|b)*a(a|b){25}c"' }
  await ask('Health.ChecksInState', dear, WITHOUT_POLICY)
  await assert.rejects(ask('Health.ChecksInState', dear, MANAGEMENT), { code: 'FILTER_TOO_COSTLY' })
})

test('a readable name is served and watched in any letter case, and by its ID', async () => {
  const { state, endpoints } = dc.of('dc1')
  const [READER, POLICY] = ['cccccccc-0000-4000-8000-00000000000c', 'dddddddd-0000-4000-8000-00000000000d']
  const nodeId = 'eeeeeeee-0000-4000-8000-00000000000e'
  await state.write((tx) => {
    const Rules = 'node "Edge" { policy = "read" } service "Web" { policy = "read" } key "a/b" { policy = "read" }'
    tx.putAclPolicy(ACLPolicy.of({ ID: POLICY, Name: 'reader', Rules }))
    tx.putAclToken(ACLToken.of({ AccessorID: READER, SecretID: READER, Policies: [{ ID: POLICY, Name: '' }] }))
    tx.putNode(Node.of({ Node: 'Edge', ID: nodeId, Address: '10.0.0.2' }))
    tx.putService('Edge', NodeService.of({ ID: 'w', Service: 'Web' }))
  })
  for (const ServiceName of ['Web', 'web']) {
    const args = ServiceSpecificRequest.of({ ServiceName, Token: READER })
    const { Nodes, Index } = await endpoints.call(health.serviceNodes, args)
    assert.equal(Nodes?.length, 1)
    const next = endpoints.call(health.serviceNodes, { ...args, MinQueryIndex: Index })
    await state.write((tx) => tx.putService('Edge', NodeService.of({ ID: 'w', Service: 'Web', Port: Index })))
    assert.equal((await next).Nodes?.[0]?.Service?.Port, Index)
  }
  const byId = await endpoints.call(catalog.nodeServices, NodeSpecificRequest.of({ Node: nodeId, Token: READER }))
  assert.equal(byId.NodeServices?.Node?.Node, 'Edge')
  assert.equal(byId.ResultsFilteredByACLs, false)
  // One key under this prefix is readable, so any key change may affect the result.
  const keys = KeyListRequest.of({ Prefix: 'a/', Token: READER })
  const { Index } = await endpoints.call(kvs.listKeys, keys)
  const next = endpoints.call(kvs.listKeys, { ...keys, MinQueryIndex: Index })
  await state.write((tx) => tx.putKv({ ...emptyEntry, Key: 'a/b' }))
  assert.deepEqual((await next).Keys, ['a/b'])
})
