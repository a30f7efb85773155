/**
 * ACL checks for catalog registration: Catalog.Register and transactions enforce the same rules, and a denied request
 * changes nothing.
 */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { errorMessageOf } from '#base'
import {
  ACLPolicy,
  ACLToken,
  ConnectProxyConfig,
  DeregisterRequest,
  HealthCheck,
  Node,
  NodeService,
  RegisterRequest,
  TxnCheckOp,
  TxnNodeOp,
  TxnOp,
  TxnRequest,
  TxnServiceOp,
} from '#codec'
import { apply } from '../kv/txn.ts'
import { type Federation, federation } from '../testing/fixture.ts'
import { deregister, register } from './catalog-write.ts'

const EVIL = 'eeeeeeee-0000-4000-8000-00000000000e'
const GATEWAY = 'aaaaaaaa-0000-4000-8000-00000000000a'
const MESH = 'bbbbbbbb-0000-4000-8000-00000000000b'
const ALL_BUT = 'cccccccc-0000-4000-8000-00000000000c'
const SERVER_ID = '11111111-0000-4000-8000-000000000001'

const READS = 'service_prefix "" { policy = "read" } node_prefix "" { policy = "read" }'
const RULES = {
  [EVIL]: `${READS} service "evil" { policy = "write" } node "evil" { policy = "write" }`,
  // The policy that Consul's charts and our guide give to mesh gateways.
  [GATEWAY]: `${READS} agent_prefix "" { policy = "read" } service "mesh-gateway" { policy = "write" }`,
  [MESH]: `${READS} mesh = "write" service "edge" { policy = "write" }`,
  [ALL_BUT]: `service_prefix "" { policy = "write" } service "payroll" { policy = "deny" }
    node_prefix "" { policy = "write" } node "s1" { policy = "deny" }`,
}

let all: Federation

before(async () => {
  all = await federation(['dc1'], { acl: { enabled: true, defaultPolicy: 'deny' } })
  await all.of('dc1').state.write((tx) => {
    for (const [ID, Rules] of Object.entries(RULES)) {
      tx.putAclPolicy(ACLPolicy.of({ ID, Name: ID, Rules }))
      tx.putAclToken(ACLToken.of({ AccessorID: ID, SecretID: ID, Policies: [{ ID, Name: ID }] }))
    }
    tx.putNode(Node.of({ Node: 's1', ID: SERVER_ID, Address: '10.0.0.1' }))
    tx.putCheck(HealthCheck.of({ Node: 's1', CheckID: 'serfHealth', Status: 'critical' }))
    tx.putService('s1', NodeService.of({ ID: 'payroll-1', Service: 'payroll', Port: 80 }))
    tx.putCheck(HealthCheck.of({ Node: 's1', CheckID: 'c1', ServiceID: 'payroll-1', Status: 'passing' }))
    tx.putNode(Node.of({ Node: 'evil', Address: '10.0.0.66' }))
    tx.putService('evil', NodeService.of({ ID: 'evil-1', Service: 'evil' }))
  })
})
after(() => all.close())

const proxyOf = (DestinationServiceName: string) => ConnectProxyConfig.of({ DestinationServiceName })
const service = (given: Partial<NodeService>) => NodeService.of({ ID: 'new', Service: 'evil', ...given })
const check = (given: Partial<HealthCheck>) => HealthCheck.of({ CheckID: 'new', Status: 'passing', ...given })

/** Registers on the server's node without updating the node. */
const onServer = (given: Partial<RegisterRequest>) => RegisterRequest.of({ Node: 's1', SkipNodeUpdate: true, ...given })
const onEvil = (given: Partial<RegisterRequest>) => RegisterRequest.of({ Node: 'evil', SkipNodeUpdate: true, ...given })

type Case = readonly [what: string, token: string, request: RegisterRequest, permission: string]

const renamed = (name: string, key: string) => {
  const proxy = { ...proxyOf(name), Config: { [key]: ['payroll'] } }
  return onEvil({ Service: service({ ID: key, Service: name, Kind: 'connect-proxy', Proxy: proxy }) })
}

const REFUSED: readonly Case[] = [
  ['a sidecar with earlier identities', EVIL, renamed('evil', 'earlier_identities'), "'mesh:write'"],
  ['a sidecar with earlier destinations', EVIL, renamed('evil', 'earlier_destinations'), "'mesh:write'"],
  ["another's service", EVIL, onServer({ Service: service({ Service: 'payroll' }) }), `'service:write' on "payroll"`],
  ['the ID of another service', EVIL, onServer({ Service: service({ ID: 'payroll-1' }) }), `on "payroll"`],
  [
    'a sidecar for another service',
    EVIL,
    onEvil({ Service: service({ Kind: 'connect-proxy', Proxy: proxyOf('payroll') }) }),
    `'service:write' on "payroll"`,
  ],
  ['a mesh gateway', EVIL, onEvil({ Service: service({ Kind: 'mesh-gateway' }) }), "'mesh:write'"],
  ["the ID of another service's check", EVIL, onServer({ Check: check({ CheckID: 'c1' }) }), `on "payroll"`],
  [
    "another service's check claimed as its own",
    EVIL,
    onServer({ Service: service({}), Check: check({ CheckID: 'c1', ServiceID: 'new' }) }),
    `'service:write' on "payroll"`,
  ],
  [
    "a server's serfHealth check claimed as a service check",
    EVIL,
    onServer({ Service: service({}), Checks: [check({ CheckID: 'serfHealth', ServiceID: 'new' })] }),
    `'node:write' on "s1"`,
  ],
  ['a check of a server', EVIL, onServer({ Check: check({}) }), `'node:write' on "s1"`],
  [
    'a node with the ID of a server',
    EVIL,
    RegisterRequest.of({ Node: 'evil', Address: '10.0.0.66', ID: SERVER_ID }),
    `'node:write' on "s1"`,
  ],
  ['a new address for a server', EVIL, RegisterRequest.of({ Node: 's1', Address: '10.0.0.66' }), `on "s1"`],
  [
    'a denied service in different letter case',
    ALL_BUT,
    onEvil({ Service: service({ Service: 'PAYROLL' }) }),
    `'service:write' on "PAYROLL"`,
  ],
  [
    'a denied node in different letter case',
    ALL_BUT,
    RegisterRequest.of({ Node: 'S1', Address: '10.0.0.1' }),
    `on "S1"`,
  ],
  [
    'a mesh gateway named after a workload',
    GATEWAY,
    onEvil({ Service: service({ Kind: 'mesh-gateway' }) }),
    `on "evil"`,
  ],
]

const ALLOWED: readonly Case[] = [
  ['a sidecar with earlier destinations', MESH, renamed('edge', 'earlier_destinations'), ''],
  ['a service on any node', EVIL, onServer({ Service: service({}), Check: check({ ServiceID: 'new' }) }), ''],
  ['its own sidecar', EVIL, onEvil({ Service: service({ Kind: 'connect-proxy', Proxy: proxyOf('evil') }) }), ''],
  ['its own node', EVIL, RegisterRequest.of({ Node: 'evil', Address: '10.0.0.67' }), ''],
  ['the serfHealth check of its own node', EVIL, onEvil({ Check: check({ CheckID: 'serfHealth' }) }), ''],
  [
    'a mesh gateway',
    GATEWAY,
    onEvil({ Service: service({ ID: 'gw', Kind: 'mesh-gateway', Service: 'mesh-gateway' }) }),
    '',
  ],
  [
    'a mesh gateway with a custom name',
    MESH,
    onEvil({ Service: service({ ID: 'edge', Kind: 'mesh-gateway', Service: 'edge' }) }),
    '',
  ],
]

/** Converts a registration to the equivalent transaction operations. */
function asTransaction({ Node: name, ID, Address, SkipNodeUpdate, Service, Check, Checks }: RegisterRequest): TxnOp[] {
  const node = TxnNodeOp.of({ Verb: 'set', Node: Node.of({ Node: name, ID, Address }) })
  const checks = [...(Checks ?? []), ...(Check === null ? [] : [Check])]
  return [
    ...(SkipNodeUpdate ? [] : [TxnOp.of({ Node: node })]),
    ...(Service === null ? [] : [TxnOp.of({ Service: TxnServiceOp.of({ Verb: 'set', Node: name, Service }) })]),
    ...checks.map((each) => TxnOp.of({ Check: TxnCheckOp.of({ Verb: 'set', Check: { ...each, Node: name } }) })),
  ]
}

/** Returns the error message, or an empty string on success. */
async function byRegister(request: RegisterRequest, Token: string): Promise<string> {
  return all
    .of('dc1')
    .endpoints.call(register, { ...request, Token })
    .then(() => '', errorMessageOf)
}

async function byTransaction(request: RegisterRequest, Token: string): Promise<string> {
  const args = TxnRequest.of({ Ops: asTransaction(request), Token })
  const { Errors } = await all.of('dc1').endpoints.call(apply, args)
  return (Errors ?? []).map(({ What }) => What).join(', ')
}

const WAYS = { 'Catalog.Register': byRegister, 'Txn.Apply': byTransaction }

for (const [way, send] of Object.entries(WAYS)) {
  for (const [what, token, request, permission] of REFUSED) {
    test(`${way} denies ${what} without the permission`, async () => {
      const { state } = all.of('dc1')
      const before = state.index
      const said = await send(request, token)
      assert.match(said, /^Permission denied/)
      assert.ok(said.includes(permission), said)
      assert.equal(state.index, before)
    })
  }
  for (const [what, token, request] of ALLOWED) {
    test(`${way} accepts ${what} with the permission`, async () => assert.equal(await send(request, token), ''))
  }
}

test("Catalog.Deregister removes the token's own services from a node, and nothing else", async () => {
  const { endpoints, state } = all.of('dc1')
  await state.write((tx) => tx.putService('s1', service({ ID: 'mine' })))
  const before = state.index
  for (const gone of [
    {},
    { ServiceID: 'payroll-1' },
    { CheckID: 'c1' },
    { CheckID: 'serfHealth' },
    { ServiceID: '?' },
  ]) {
    const request = DeregisterRequest.of({ Node: 's1', Token: EVIL, ...gone })
    await assert.rejects(endpoints.call(deregister, request), { code: 'PERMISSION_DENIED' })
  }
  for (const Verb of ['delete', 'delete-cas']) {
    // Owning a service on the node does not permit deleting the node, which would also delete all other services.
    const gone = TxnOp.of({ Node: TxnNodeOp.of({ Verb, Node: Node.of({ Node: 's1' }) }) })
    const { Errors } = await endpoints.call(apply, TxnRequest.of({ Ops: [gone], Token: EVIL }))
    assert.match(Errors?.[0]?.What ?? '', /'node:write' on "s1"/)
  }
  assert.equal(state.index, before)
  await endpoints.call(deregister, DeregisterRequest.of({ Node: 's1', ServiceID: 'mine', Token: EVIL }))
  assert.equal(state.read((tx) => tx.services.get('s1', 'mine')).value, undefined)
})

test('Catalog.Deregister with node:write removes a node with all its services', async () => {
  const { endpoints, state } = all.of('dc1')
  await state.write((tx) => tx.putService('evil', service({ ID: 'payroll-3', Service: 'payroll' })))
  const services = () => state.read((tx) => tx.services.ofNode('evil').length).value
  assert.ok(services() > 0)
  await endpoints.call(deregister, DeregisterRequest.of({ Node: 'evil', Token: EVIL }))
  assert.equal(services(), 0)
})
