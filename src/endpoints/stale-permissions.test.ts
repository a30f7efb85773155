/**
 * Two servers on one store, the second lagging: ACLs are checked against the state that a call reads or changes, not
 * against the state that the server had when the call arrived.
 */
import assert from 'node:assert/strict'
import { createSign, generateKeyPairSync } from 'node:crypto'
import { after, before, test } from 'node:test'
import { systemClock } from '#base'
import {
  ACLAuthMethod,
  ACLBindingRule,
  ACLPolicy,
  ACLToken,
  CASignRequest,
  DirEntry,
  EventFireRequest,
  Intention,
  IntentionListRequest,
  IntentionQueryRequest,
  IntentionRequest,
  KeyringRequest,
  KVSRequest,
  Node,
  PreparedQuery,
  PreparedQueryExecuteRequest,
  PreparedQuerySpecificRequest,
  RaftRemovePeerRequest,
  Session,
  TxnReadRequest,
} from '#codec'
import { openMemoryStore, type StoreEngine } from '#store'
import { lagging } from '../store/testing/lagging-fixture.ts'
import { login } from './acl/login.ts'
import * as connectCa from './ca/connect-ca.ts'
import * as intentions from './config/intention.ts'
import * as internal from './internal.ts'
import * as kvs from './kv/kvs.ts'
import * as txn from './kv/txn.ts'
import * as operator from './operator/operator.ts'
import { execute } from './queries/prepared-query-execute.ts'
import * as queries from './queries/prepared-query-read.ts'
import { type Federation, federation } from './testing/fixture.ts'

const READER = 'aaaaaaaa-0000-4000-8000-00000000000a'
const STRANGER = 'bbbbbbbb-0000-4000-8000-00000000000b'
const FORMER = 'dddddddd-0000-4000-8000-00000000000d'
const QUERY = 'cccccccc-0000-4000-8000-00000000000c'
const acl = { enabled: true, defaultPolicy: 'deny' } as const

let engine: StoreEngine
let first: Federation

before(async () => {
  engine = await openMemoryStore()
  first = await federation(['dc1'], { acl, engine })
  await first.of('dc1').state.write((tx) => {
    const Rules = 'service_prefix "" { policy = "read" intentions = "read" }'
    tx.putAclPolicy(ACLPolicy.of({ ID: READER, Name: 'reader', Rules }))
    tx.putAclToken(ACLToken.of({ AccessorID: READER, SecretID: READER, Policies: [{ ID: READER, Name: '' }] }))
    tx.putAclToken(ACLToken.of({ AccessorID: STRANGER, SecretID: STRANGER }))
    tx.putNode(Node.of({ Node: 'n1', Address: '10.0.0.1' }))
    tx.putSession(Session.of({ ID: QUERY, Node: 'n1' }))
  })
})
after(async () => {
  await first.close()
  await engine.close()
})

/**
 * Creates an intention on the first server.
 * @returns the intention's ID
 */
function denied(SourceName: string): Promise<string> {
  const args = IntentionRequest.of({
    Op: 'create',
    Intention: Intention.of({ SourceName, DestinationName: 'db', Action: 'deny' }),
  })
  return first.of('dc1').endpoints.call(intentions.apply, args, { internal: true })
}

/** Provides a second server that has not yet received what `change` writes on the first. */
async function behind<T>(
  change: () => Promise<T>,
  use: (
    second: ReturnType<Federation['of']>,
    changed: T,
    letGo: () => void,
    committing: Promise<void>,
  ) => Promise<void>,
): Promise<void> {
  const late = lagging(engine)
  const second = await federation(['dc1'], { acl, engine: late.engine })
  try {
    const changed = await change()
    await use(second.of('dc1'), changed, late.resume, late.committing)
  } finally {
    late.resume()
    await second.close()
  }
}

test('a read-only token cannot delete a just-created intention by its ID', () =>
  behind(
    () => denied('evil'),
    async ({ endpoints }, ID, letGo) => {
      const args = IntentionRequest.of({ Op: 'delete', Intention: Intention.of({ ID }), Token: READER })
      const deleting = endpoints.call(intentions.apply, args)
      const refused = assert.rejects(deleting, { code: 'PERMISSION_REFUSED' })
      letGo()
      await refused
      const { Intentions } = await first
        .of('dc1')
        .endpoints.call(intentions.get, IntentionQueryRequest.of({ IntentionID: ID }), { internal: true })
      assert.equal(Intentions?.[0]?.SourceName, 'evil')
    },
  ))

test('a consistent read does not show a just-created intention to a token that may not read it', () =>
  behind(
    () => denied('worse'),
    async ({ endpoints }, IntentionID, letGo) => {
      const args = IntentionQueryRequest.of({ IntentionID, RequireConsistent: true, Token: STRANGER })
      const refused = assert.rejects(endpoints.call(intentions.get, args), { code: 'PERMISSION_DENIED' })
      letGo()
      await refused
    },
  ))

test('a consistent read with a just-deleted token is denied', async () => {
  const { state } = first.of('dc1')
  const policies = [{ ID: READER, Name: '' }]
  await state.write((tx) => tx.putAclToken(ACLToken.of({ AccessorID: FORMER, SecretID: FORMER, Policies: policies })))
  await behind(
    () => state.write((tx) => tx.deleteAclToken(FORMER)),
    async ({ endpoints }, _, letGo) => {
      const how = { RequireConsistent: true, Token: FORMER }
      const reads = [
        endpoints.call(intentions.list, IntentionListRequest.of(how)),
        endpoints.call(txn.read, TxnReadRequest.of(how)),
        endpoints.call(execute, PreparedQueryExecuteRequest.of({ ...how, QueryIDOrName: 'any' })),
      ]
      const refused = Promise.all(reads.map((each) => assert.rejects(each, { code: 'ACL_NOT_FOUND' })))
      letGo()
      await refused
    },
  )
})

const WRITER = 'eeeeeeee-0000-4000-8000-00000000000e'

test('a write on a lagging server uses the current permissions of its token', async () => {
  const { state } = first.of('dc1')
  const policy = (Rules: string) => ACLPolicy.of({ ID: WRITER, Name: 'writer', Rules })
  const token = ACLToken.of({ AccessorID: WRITER, SecretID: WRITER, Policies: [{ ID: WRITER, Name: '' }] })
  const cases: { readonly change: () => Promise<unknown>; readonly refusal?: string }[] = [
    { change: () => state.write((tx) => tx.deleteAclToken(WRITER)), refusal: 'ACL_NOT_FOUND' },
    { change: () => state.write((tx) => tx.putAclToken({ ...token, Policies: null })), refusal: 'PERMISSION_DENIED' },
    { change: () => state.write((tx) => tx.putAclPolicy(policy(''))), refusal: 'PERMISSION_DENIED' },
    { change: () => state.write((tx) => tx.putAclToken({ ...token, Description: 'another' })) },
  ]
  for (const [at, { change, refusal }] of cases.entries()) {
    await state.write((tx) => {
      tx.putAclPolicy(policy('key_prefix "" { policy = "write" }'))
      tx.putAclToken(token)
    })
    const Key = `late/${at}`
    await behind(change, async ({ endpoints }, _, letGo) => {
      const DirEnt = DirEntry.of({ Key })
      const writing = endpoints.call(kvs.apply, KVSRequest.of({ Op: 'set', DirEnt, Token: WRITER }))
      const ended = refusal === undefined ? writing : assert.rejects(writing, { code: refusal })
      letGo()
      await ended
    })
    assert.equal(state.read((tx) => tx.kv.get(Key)).value !== undefined, refusal === undefined)
  }
})

test('writes make progress while a policy of their token changes constantly', async () => {
  const { state } = first.of('dc1')
  const Rules = 'key_prefix "" { policy = "write" }'
  const policy = (change: number) => ACLPolicy.of({ ID: WRITER, Name: 'writer', Description: String(change), Rules })
  await state.write((tx) => {
    tx.putAclPolicy(policy(0))
    tx.putAclToken(ACLToken.of({ AccessorID: WRITER, SecretID: WRITER, Policies: [{ ID: WRITER, Name: '' }] }))
  })
  const second = await federation(['dc1'], { acl, engine })
  let isOver = false
  const change = async () => {
    for (let changes = 1; !isOver; changes++) await state.write((tx) => tx.putAclPolicy(policy(changes)))
  }
  const write = async (writer: number) => {
    for (let at = 0; at < 20; at++) {
      const DirEnt = DirEntry.of({ Key: `busy/${writer}`, Value: Buffer.from(String(at)) })
      await second.of('dc1').endpoints.call(kvs.apply, KVSRequest.of({ Op: 'set', DirEnt, Token: WRITER }))
    }
  }
  const changing = change()
  try {
    await Promise.all(Array.from({ length: 8 }, (_, writer) => write(writer)))
  } finally {
    isOver = true
    await changing
    await second.close()
  }
})

test('a lagging server signs, sends and returns nothing for a just-deleted token', async () => {
  const { state } = first.of('dc1')
  await state.write((tx) => {
    const Rules = 'acl = "write" keyring = "write" operator = "write" event_prefix "" { policy = "write" }'
    tx.putAclPolicy(ACLPolicy.of({ ID: WRITER, Name: 'writer', Rules }))
    tx.putAclToken(ACLToken.of({ AccessorID: WRITER, SecretID: WRITER, Policies: [{ ID: WRITER, Name: '' }] }))
  })
  await behind(
    () => state.write((tx) => tx.deleteAclToken(WRITER)),
    async ({ endpoints, events }, _, letGo) => {
      const Token = WRITER
      const deeds = [
        endpoints.call(connectCa.signIntermediate, CASignRequest.of({ Token })),
        endpoints.call(internal.eventFire, EventFireRequest.of({ Name: 'deploy', Token })),
        endpoints.call(internal.keyringOperation, KeyringRequest.of({ Operation: 'list', Token })),
        endpoints.call(operator.raftRemovePeerById, RaftRemovePeerRequest.of({ ID: QUERY, Token })),
        endpoints.snapshots.save({ datacenter: '', token: Token }),
      ]
      const refused = Promise.all(deeds.map((each) => assert.rejects(each, { code: 'ACL_NOT_FOUND' })))
      letGo()
      await refused
      assert.deepEqual(events, [])
    },
  )
})

test('a login on a lagging server issues no token through a just-deleted auth method or binding rule', async (t) => {
  const { state } = first.of('dc1')
  const keys = generateKeyPairSync('ec', { namedCurve: 'P-256' })
  const pem = keys.publicKey.export({ type: 'spki', format: 'pem' }).toString()
  const Config = { JWTValidationPubKeys: [pem], BoundIssuer: 'here', BoundAudiences: ['hanse'] }
  const part = (value: object) => Buffer.from(JSON.stringify(value)).toString('base64url')
  const exp = Math.floor(systemClock.wallMs() / 1_000) + 60
  const signed = `${part({ alg: 'ES256', typ: 'JWT' })}.${part({ iss: 'here', aud: 'hanse', nbf: exp - 120, exp })}`
  const signature = createSign('sha256').update(signed).sign({ key: keys.privateKey, dsaEncoding: 'ieee-p1363' })
  const BearerToken = `${signed}.${signature.toString('base64url')}`
  const cases = [
    { change: () => state.write((tx) => tx.deleteAclBindingRule(WRITER)), code: 'PERMISSION_REFUSED' },
    { change: () => state.write((tx) => tx.deleteAclAuthMethod('Late')), code: 'AUTH_METHOD_NOT_FOUND' },
  ]
  for (const { change, code } of cases) {
    await state.write((tx) => {
      tx.putAclAuthMethod(ACLAuthMethod.of({ Name: 'Late', Type: 'jwt', Config }))
      tx.putAclBindingRule(ACLBindingRule.of({ ID: WRITER, AuthMethod: 'Late', BindType: 'service', BindName: 'web' }))
    })
    await behind(change, async ({ endpoints, state: late }, _, letGo, committing) => {
      // Simulate a deletion just after the login caught up with the store.
      t.mock.method(late, 'consistent', async () => late.index)
      const Auth = { AuthMethod: 'late', BearerToken, Meta: null }
      const refused = assert.rejects(endpoints.call(login, { Auth, Token: '', Datacenter: '' }), { code })
      await committing
      letGo()
      await refused
    })
  }
})

for (const way of ['call', 'live'] as const) {
  test(`a prepared query that gets a name during a blocking query is hidden from a waiter without permission (${way})`, async () => {
    const { endpoints, state } = first.of('dc1')
    const query = PreparedQuery.of({ ID: QUERY, Session: QUERY })
    const { index } = await state.write((tx) => tx.putPreparedQuery(query))
    const args = PreparedQuerySpecificRequest.of({ QueryID: QUERY, Token: STRANGER })
    const waiting =
      way === 'call'
        ? endpoints.call(queries.get, { ...args, MinQueryIndex: index })
        : new Promise((ended, failed) =>
            endpoints.cachedRead(queries.get, args)?.wait(index, 60_000, '', { ended, failed }),
          )
    const refused = assert.rejects(waiting, { code: 'PERMISSION_DENIED' })
    await new Promise(setImmediate)
    await state.write((tx) => tx.putPreparedQuery({ ...query, Name: 'payroll' }))
    await refused
  })
}
