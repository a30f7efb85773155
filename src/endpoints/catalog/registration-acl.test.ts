/**
 * What a token may bring into the catalog: the same by Catalog.Register and by a transaction, and what is refused leaves
 * everything as it was.
 */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { messageOf } from '#base'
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
  // As Consul's charts and our guide give it to mesh gateways.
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

/** On the server's node, which stays as it is. */
const onServer = (given: Partial<RegisterRequest>) => RegisterRequest.of({ Node: 's1', SkipNodeUpdate: true, ...given })
const onEvil = (given: Partial<RegisterRequest>) => RegisterRequest.of({ Node: 'evil', SkipNodeUpdate: true, ...given })

type Case = readonly [what: string, token: string, request: RegisterRequest, permission: string]

const REFUSED: readonly Case[] = [
  ["another's service", EVIL, onServer({ Service: service({ Service: 'payroll' }) }), `'service:write' on "payroll"`],
  ["the ID of another's service", EVIL, onServer({ Service: service({ ID: 'payroll-1' }) }), `on "payroll"`],
  [
    "a sidecar of another's service",
    EVIL,
    onEvil({ Service: service({ Kind: 'connect-proxy', Proxy: proxyOf('payroll') }) }),
    `'service:write' on "payroll"`,
  ],
  ['a mesh gateway', EVIL, onEvil({ Service: service({ Kind: 'mesh-gateway' }) }), "'mesh:write'"],
  ["the ID of another service's check", EVIL, onServer({ Check: check({ CheckID: 'c1' }) }), `on "payroll"`],
  [
    "another service's check as one of its own",
    EVIL,
    onServer({ Service: service({}), Check: check({ CheckID: 'c1', ServiceID: 'new' }) }),
    `'service:write' on "payroll"`,
  ],
  [
    'whether a server is alive, as a check of its service',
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
  ['another address of a server', EVIL, RegisterRequest.of({ Node: 's1', Address: '10.0.0.66' }), `on "s1"`],
  [
    'a denied service in another spelling',
    ALL_BUT,
    onEvil({ Service: service({ Service: 'PAYROLL' }) }),
    `'service:write' on "PAYROLL"`,
  ],
  ['a denied node in another spelling', ALL_BUT, RegisterRequest.of({ Node: 'S1', Address: '10.0.0.1' }), `on "S1"`],
  ['a gateway for a workload', GATEWAY, onEvil({ Service: service({ Kind: 'mesh-gateway' }) }), `on "evil"`],
]

const ALLOWED: readonly Case[] = [
  ['a service on any node', EVIL, onServer({ Service: service({}), Check: check({ ServiceID: 'new' }) }), ''],
  ['its own sidecar', EVIL, onEvil({ Service: service({ Kind: 'connect-proxy', Proxy: proxyOf('evil') }) }), ''],
  ['its own node', EVIL, RegisterRequest.of({ Node: 'evil', Address: '10.0.0.67' }), ''],
  ['whether its own node is alive', EVIL, onEvil({ Check: check({ CheckID: 'serfHealth' }) }), ''],
  [
    'a mesh gateway',
    GATEWAY,
    onEvil({ Service: service({ ID: 'gw', Kind: 'mesh-gateway', Service: 'mesh-gateway' }) }),
    '',
  ],
  [
    'a mesh gateway of another name',
    MESH,
    onEvil({ Service: service({ ID: 'edge', Kind: 'mesh-gateway', Service: 'edge' }) }),
    '',
  ],
]

/** The same as operations of one transaction. */
function asTransaction({ Node: name, ID, Address, SkipNodeUpdate, Service, Check, Checks }: RegisterRequest): TxnOp[] {
  const node = TxnNodeOp.of({ Verb: 'set', Node: Node.of({ Node: name, ID, Address }) })
  const checks = [...(Checks ?? []), ...(Check === null ? [] : [Check])]
  return [
    ...(SkipNodeUpdate ? [] : [TxnOp.of({ Node: node })]),
    ...(Service === null ? [] : [TxnOp.of({ Service: TxnServiceOp.of({ Verb: 'set', Node: name, Service }) })]),
    ...checks.map((each) => TxnOp.of({ Check: TxnCheckOp.of({ Verb: 'set', Check: { ...each, Node: name } }) })),
  ]
}

/** What refuses it; empty where it is done. */
async function byRegister(request: RegisterRequest, Token: string): Promise<string> {
  return all
    .of('dc1')
    .endpoints.call(register, { ...request, Token })
    .then(() => '', messageOf)
}

async function byTransaction(request: RegisterRequest, Token: string): Promise<string> {
  const args = TxnRequest.of({ Ops: asTransaction(request), Token })
  const { Errors } = await all.of('dc1').endpoints.call(apply, args)
  return (Errors ?? []).map(({ What }) => What).join(', ')
}

const WAYS = { 'Catalog.Register': byRegister, 'Txn.Apply': byTransaction }

for (const [way, send] of Object.entries(WAYS)) {
  for (const [what, token, request, permission] of REFUSED) {
    test(`${way} refuses ${what} to who has no right to it`, async () => {
      const { state } = all.of('dc1')
      const before = state.index
      const said = await send(request, token)
      assert.match(said, /^Permission denied/)
      assert.ok(said.includes(permission), said)
      assert.equal(state.index, before)
    })
  }
  for (const [what, token, request] of ALLOWED) {
    test(`${way} takes ${what} from who may`, async () => assert.equal(await send(request, token), ''))
  }
}

test('Catalog.Deregister takes from a node what is one’s own, and nothing else', async () => {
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
    // A service of its own on the node gives no right to delete the node, which would take all others along.
    const gone = TxnOp.of({ Node: TxnNodeOp.of({ Verb, Node: Node.of({ Node: 's1' }) }) })
    const { Errors } = await endpoints.call(apply, TxnRequest.of({ Ops: [gone], Token: EVIL }))
    assert.match(Errors?.[0]?.What ?? '', /'node:write' on "s1"/)
  }
  assert.equal(state.index, before)
  await endpoints.call(deregister, DeregisterRequest.of({ Node: 's1', ServiceID: 'mine', Token: EVIL }))
  assert.equal(state.read((tx) => tx.services.get('s1', 'mine')).value, undefined)
})

test('Catalog.Deregister takes a node with all that runs on it from who may write the node', async () => {
  const { endpoints, state } = all.of('dc1')
  await state.write((tx) => tx.putService('evil', service({ ID: 'payroll-3', Service: 'payroll' })))
  const services = () => state.read((tx) => tx.services.ofNode('evil').length).value
  assert.ok(services() > 0)
  await endpoints.call(deregister, DeregisterRequest.of({ Node: 'evil', Token: EVIL }))
  assert.equal(services(), 0)
})
