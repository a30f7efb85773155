/**
 * ACL enforcement of every operation with no token, an unknown token, an insufficient token and a valid token.
 */
import assert from 'node:assert/strict'
import { after, before, beforeEach, test } from 'node:test'
import { globalManagementPolicy } from '#acl'
import { systemClock, systemRandom } from '#base'
import {
  ACLPolicy,
  ACLToken,
  EventFireRequest,
  encode,
  encodeUserEvent,
  HealthCheck,
  Node,
  NodeService,
  Session,
  USER_EVENT_VERSION,
  UserEvent,
} from '#codec'
import { eventFire } from '../internal.ts'
import type { AnyOperation } from '../operation.ts'
import { allRpcOperations } from '../operations.ts'
import { type Federation, federation } from '../testing/fixture.ts'
import { seedAcls } from './bootstrap.ts'

const RIGHT = 'aaaaaaaa-0000-4000-8000-00000000000a'
const NARROW = 'bbbbbbbb-0000-4000-8000-00000000000b'
const WRONG = 'cccccccc-0000-4000-8000-00000000000c'
const NARROW_POLICY = 'dddddddd-0000-4000-8000-00000000000d'
/** Marker contained in all data that only the valid token may see. */
const SEEN = 'only-for-some'

/** Arguments that name existing objects, for operations that need them to reach the ACL check. */
const FIELDS = {
  Node: SEEN,
  Name: SEEN,
  ServiceName: SEEN,
  Key: SEEN,
  Prefix: SEEN,

  Address: '10.0.0.1',
  TokenID: RIGHT,
  TokenIDType: 'accessor',
  Operation: 'list',
  PolicyID: NARROW_POLICY,
  RoleID: NARROW_POLICY,
  BindingRuleID: NARROW_POLICY,
  SessionID: RIGHT,
}

let dc: Federation

before(async () => {
  dc = await federation(['dc1'], { acl: { enabled: true, defaultPolicy: 'deny' } })
  const { state } = dc.of('dc1')
  await seedAcls(state, { clock: systemClock, random: systemRandom }, { primary: true, initialManagement: '' })
  await state.write((tx) => {
    tx.putAclPolicy(ACLPolicy.of({ ID: NARROW_POLICY, Name: 'narrow', Rules: 'key "other" { policy = "write" }' }))
    for (const [secret, policy] of [
      [RIGHT, globalManagementPolicy.ID],
      [NARROW, NARROW_POLICY],
    ] as const) {
      tx.putAclToken(ACLToken.of({ AccessorID: secret, SecretID: secret, Policies: [{ ID: policy, Name: '' }] }))
    }
  })
})

after(() => dc.close())

/** Recreated for each test, since a call with the valid token may have deleted the data. */
beforeEach(async () => {
  await dc.of('dc1').state.write((tx) => {
    tx.putNode(Node.of({ Node: SEEN, Address: '10.0.0.2' }))
    tx.putService(SEEN, NodeService.of({ ID: SEEN, Service: SEEN }))
    tx.putCheck(HealthCheck.of({ Node: SEEN, CheckID: 'c', Status: 'passing' }))
    tx.putSession(Session.of({ ID: RIGHT, Node: SEEN }))
  })
})

function argumentsOf({ args }: AnyOperation, Token: string): Buffer {
  const fields = Object.keys('fields' in args ? Object(args.fields) : {})
  const known = Object.entries({ ...FIELDS, Token }).filter(([name]) => fields.includes(name))
  return encode(args, { ...Object(args).of(), ...Object.fromEntries(known) })
}

async function ask(operation: AnyOperation, token: string): Promise<string> {
  try {
    const context = { remote: 'test', isServerOf: () => true }
    const reply = await dc.of('dc1').endpoints.handle(operation.name, argumentsOf(operation, token), context)
    return `answered ${reply.toString('latin1')}`
  } catch (error) {
    return `refused ${String(error)}`
  }
}

const REFUSED = /^refused .*Permission denied/
const REFUSED_ERROR = { code: 'PERMISSION_REFUSED' }

test('every operation declares its ACL check, or a reason why it is public', () => {
  for (const { name, authorize, publicReason, ...rest } of allRpcOperations) {
    const filter = 'filter' in rest ? rest.filter : undefined
    assert.ok(authorize !== undefined || filter !== undefined || publicReason !== undefined, `${name} has no ACL check`)
    if (publicReason !== undefined)
      assert.equal(authorize ?? filter, undefined, `${name} is public but also has an ACL check`)
  }
})

/** The required permissions depend on the arguments, so these operations are covered by their own test files. */
const BY_ARGUMENTS =
  /^(?:ConfigEntry|Intention)\.|^(?:AutoEncrypt|ConnectCA)\.Sign$|^PreparedQuery\.(?:Apply|Explain|Get)$|^Internal\.(?:GatewayIntentions|ExportedServicesForPeer)$|^Hanse\.(?:Own)?Proxies$|^Hanse\.\w*Traffic/

const guarded = allRpcOperations.filter(
  ({ publicReason, name }) => publicReason === undefined && !BY_ARGUMENTS.test(name),
)

for (const operation of guarded) {
  test(`${operation.name} denies or filters out anonymous, unknown and insufficient tokens, and serves a valid token`, async () => {
    assert.match(await ask(operation, WRONG), /^refused .*ACL not found/)
    for (const token of ['', NARROW]) {
      const said = await ask(operation, token)
      if (!('filter' in operation) || !said.startsWith('answered')) assert.match(said, REFUSED)
      else assert.ok(!said.includes(SEEN), said)
    }
    assert.doesNotMatch(await ask(operation, RIGHT), REFUSED)
  })
}

test('firing an event requires permission on the event name that receivers will see', async () => {
  const { endpoints, state, events } = dc.of('dc1')
  const [ID, bearer] = ['eeeeeeee-0000-4000-8000-00000000000e', 'ffffffff-0000-4000-8000-00000000000f']
  await state.write((tx) => {
    tx.putAclPolicy(ACLPolicy.of({ ID, Name: 'noise', Rules: 'event "noise" { policy = "write" }' }))
    tx.putAclToken(ACLToken.of({ AccessorID: bearer, SecretID: bearer, Policies: [{ ID, Name: 'noise' }] }))
  })
  const fire = (Name: string, inside: string) => {
    const Payload = encodeUserEvent(UserEvent.of({ Name: inside, Version: USER_EVENT_VERSION }))
    return endpoints.call(eventFire, EventFireRequest.of({ Name, Payload, Token: bearer }))
  }
  const before = events.length
  for (const [name, inside] of [
    ['deploy', 'noise'],
    ['noise', 'deploy'],
  ] as const) {
    await assert.rejects(fire(name, inside), REFUSED_ERROR, `${name}: ${inside}`)
  }
  assert.equal(events.length, before)
  await fire('noise', 'noise')
  assert.equal(events.length, before + 1)
})

test('only the listed operations are public', () => {
  const open = allRpcOperations.flatMap(({ name, publicReason }) => (publicReason === undefined ? [] : [name]))
  const known = [
    'ACL.Authorize',
    'ACL.BootstrapTokens',
    'ACL.Login',
    'ACL.Logout',
    'ACL.OIDCAuthMethodList',
    'ACL.OIDCAuthURL',
    'ACL.OIDCCallback',
    'ACL.PolicyResolve',
    'ACL.ReplicationStatus',
    'ACL.RoleResolve',
    'Catalog.ListDatacenters',
    'Coordinate.ListDatacenters',
    'Hanse.DataSet',
    'Hanse.LocalCA',
    'Hanse.ResolveToken',
    'Hanse.ServerSettings',
    'Internal.PeeredUpstreams',
    'Status.Leader',
    'Status.Peers',
    'Status.Ping',
    'Status.RaftStats',
    'ConnectCA.Roots',
    // Requires a server's certificate.
    'Hanse.ProxySurvey',
    'Hanse.RoutableInstances',
    'Hanse.TakeoverServer',
    // Authorized against the objects they access: see prepared-query.test.ts, session.test.ts, txn.test.ts.
    'PreparedQuery.Execute',
    'PreparedQuery.ExecuteRemote',
    'Session.Renew',
    'Txn.Apply',
    'Txn.Read',
  ]
  assert.deepEqual(
    open.filter((name) => !known.includes(name)),
    [],
  )
})
