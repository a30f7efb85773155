/**
 * Writes that depend on a list, on a lagging server: they must take into account writes that another server has
 * acknowledged but that have not arrived yet.
 */
import assert from 'node:assert/strict'
import { createSign, generateKeyPairSync } from 'node:crypto'
import { type TestContext, test } from 'node:test'
import { systemClock, systemRandom } from '#base'
import {
  ACLAuthMethod,
  ACLBindingRule,
  ACLToken,
  DirEntry,
  encode,
  ServiceDefaults,
  ServiceVirtualIp,
  TxnOp,
} from '#codec'
import { openMemoryStore, type StoreEngine } from '#store'
import { lagging } from '../store/testing/lagging-fixture.ts'
import { authMethodDelete, authMethodSet, bindingRuleSet } from './acl/auth-methods.ts'
import { seedAcls } from './acl/bootstrap.ts'
import { login, logout } from './acl/login.ts'
import { tokenDelete, tokenSet } from './acl/tokens.ts'
import { assignVirtualIps } from './catalog/virtual-ips.ts'
import { kvs, txn } from './index.ts'
import { type Datacenter, federation } from './testing/fixture.ts'

const Token = 'aaaaaaaa-0000-4000-8000-00000000000a'
const SecretID = 'bbbbbbbb-0000-4000-8000-00000000000b'

const put = ({ state }: Datacenter, Key: string) => state.write((tx) => tx.putKv(DirEntry.of({ Key })))
const seed = ({ state }: Datacenter, initialManagement: string) =>
  seedAcls(state, { clock: systemClock, random: systemRandom }, { primary: true, initialManagement })
const keysOf = ({ state }: Datacenter) => state.read((tx) => tx.kv.keys('')).value
const op = (Verb: string, Key: string) => TxnOp.of({ KV: { Verb, DirEnt: DirEntry.of({ Key }) } })

interface Setting {
  /** "dc1" is the primary. */
  readonly datacenter?: 'dc1' | 'dc2'
  /** Writes additional data that both servers see. */
  readonly prepare?: (first: Datacenter) => Promise<unknown>
}

/**
 * Two servers on one store, both with the key "tree/old". The late server receives no further changes until it commits
 * or issues a barrier.
 */
async function twoServers(
  t: TestContext,
  { datacenter = 'dc1', prepare }: Setting = {},
): Promise<{ first: Datacenter; late: Datacenter }> {
  const inner = await openMemoryStore()
  const acl = { enabled: true, defaultPolicy: 'deny', replicatesTokens: true } as const
  const names = [...new Set(['dc1', datacenter])]
  const one = await federation(names, { engines: { [datacenter]: inner }, acl })
  const first = one.of(datacenter)
  await seed(first, Token)
  await put(first, 'tree/old')
  await prepare?.(first)
  const { engine: held, committing, resume: letGo } = lagging(inner)
  let isStarted = false
  const barrier: StoreEngine['barrier'] = () => {
    if (isStarted) letGo()
    return held.barrier()
  }
  const engine = new Proxy(held, { get: (target, name) => (name === 'barrier' ? barrier : Reflect.get(target, name)) })
  const other = await federation(names, { engines: { [datacenter]: engine }, acl, seed: 2 })
  if (datacenter !== 'dc1') await seed(other.of('dc1'), Token)
  isStarted = true
  void committing.then(letGo)
  t.after(async () => {
    await Promise.all([one.close(), other.close()])
    await inner.close()
  })
  return { first, late: other.of(datacenter) }
}

test('delete-tree deletes a key that another server has just written', async (t) => {
  const { first, late } = await twoServers(t)
  await put(first, 'tree/new')
  const DirEnt = DirEntry.of({ Key: 'tree/' })
  await late.endpoints.call(kvs.apply, kvs.apply.args.of({ Op: 'delete-tree', DirEnt, Token }))
  assert.deepEqual(keysOf(late), [])
})

test('delete-tree in a transaction deletes such a key, although the tree looks empty locally', async (t) => {
  const { first, late } = await twoServers(t)
  await put(first, 'other/new')
  await late.endpoints.call(txn.apply, txn.apply.args.of({ Ops: [op('delete-tree', 'other/'), op('set', 'z')], Token }))
  assert.deepEqual(keysOf(late), ['tree/old', 'z'])
})

test('get-tree in a write transaction returns a key that another server has just written', async (t) => {
  const { first, late } = await twoServers(t)
  await put(first, 'tree/new')
  const Ops = [op('get-tree', 'tree/'), op('set', 'z')]
  const { Results } = await late.endpoints.call(txn.apply, txn.apply.args.of({ Ops, Token }))
  assert.deepEqual(
    Results?.map(({ KV }) => KV?.Key),
    ['tree/new', 'tree/old', 'z'],
  )
})

test('a secret that another server has just assigned is not assigned to a second token', async (t) => {
  const { first, late } = await twoServers(t)
  const create = ({ endpoints }: Datacenter, AccessorID: string) =>
    endpoints.call(tokenSet, tokenSet.args.of({ ACLToken: ACLToken.of({ AccessorID, SecretID }), Create: true, Token }))
  await create(first, 'cccccccc-0000-4000-8000-00000000000c')
  await assert.rejects(create(late, 'dddddddd-0000-4000-8000-00000000000d'), /SecretID is already in use/)
})

test('an auth method that another server has just created is deleted', async (t) => {
  const { first, late } = await twoServers(t)
  await first.state.write((tx) => tx.putAclAuthMethod(ACLAuthMethod.of({ Name: 'pods', Type: 'jwt' })))
  await late.endpoints.call(authMethodDelete, authMethodDelete.args.of({ AuthMethodName: 'pods', Token }))
  assert.deepEqual(late.state.read((tx) => tx.aclAuthMethods.all()).value, [])
})

const AccessorID = 'cccccccc-0000-4000-8000-00000000000c'
const withSecret = ({ state }: Datacenter) =>
  state.read((tx) => tx.aclTokens.all().filter((token) => token.SecretID === SecretID)).value
const putLocalToken = ({ state }: Datacenter) =>
  state.write((tx) => tx.putAclToken(ACLToken.of({ AccessorID, SecretID, Local: true, AuthMethod: 'pods' })))

test('in a secondary, a local token that another server has just created is deleted', async (t) => {
  const { first, late } = await twoServers(t, { datacenter: 'dc2' })
  await putLocalToken(first)
  await late.endpoints.call(tokenDelete, tokenDelete.args.of({ TokenID: AccessorID, Token }))
  assert.deepEqual(withSecret(late), [])
})

test('a logout over RPC deletes a local token that another server has just created', async (t) => {
  const { first, late } = await twoServers(t, { datacenter: 'dc2' })
  await putLocalToken(first)
  const body = encode(logout.args, logout.args.of({ Token: SecretID, Datacenter: 'dc2' }))
  await late.endpoints.handle(logout.name, body, { remote: 'client' })
  assert.deepEqual(withSecret(late), [])
})

test('an initial management token that another server has just created is not created twice', async (t) => {
  const { first, late } = await twoServers(t)
  await seed(first, SecretID)
  await seed(late, SecretID)
  assert.equal(withSecret(late).length, 1)
})

const keys = generateKeyPairSync('ec', { namedCurve: 'P-256' })

function setMethod({ endpoints }: Datacenter, Name: string) {
  const Config = { JWTValidationPubKeys: [keys.publicKey.export({ type: 'spki', format: 'pem' }).toString()] }
  const AuthMethod = ACLAuthMethod.of({ Name, Type: 'jwt', Config })
  return endpoints.call(authMethodSet, authMethodSet.args.of({ AuthMethod, Token }))
}

function bind({ endpoints }: Datacenter, BindName: string) {
  const BindingRule = ACLBindingRule.of({ AuthMethod: 'pods', BindType: 'service', BindName })
  return endpoints.call(bindingRuleSet, bindingRuleSet.args.of({ BindingRule, Token }))
}

function logIn({ endpoints }: Datacenter) {
  const part = (value: object) => Buffer.from(JSON.stringify(value)).toString('base64url')
  const nowS = Math.floor(systemClock.wallMs() / 1000)
  const signed = `${part({ alg: 'ES256', typ: 'JWT' })}.${part({ iat: nowS, nbf: nowS, exp: nowS + 600 })}`
  const signature = createSign('sha256').update(signed).sign({ key: keys.privateKey, dsaEncoding: 'ieee-p1363' })
  const Auth = { AuthMethod: 'pods', BearerToken: `${signed}.${signature.toString('base64url')}`, Meta: null }
  return endpoints.call(login, login.args.of({ Auth }))
}

test('an auth method that another server has just created is not duplicated in different letter case', async (t) => {
  const { first, late } = await twoServers(t)
  await setMethod(first, 'pods')
  await setMethod(late, 'Pods')
  assert.deepEqual(late.state.read((tx) => tx.aclAuthMethods.all().map(({ Name }) => Name)).value, ['pods'])
})

test('a login applies a binding rule that another server has just created', async (t) => {
  const prepare = (first: Datacenter) => setMethod(first, 'pods').then(() => bind(first, 'old'))
  const { first, late } = await twoServers(t, { prepare })
  await bind(first, 'new')
  const { ServiceIdentities } = await logIn(late)
  assert.deepEqual(ServiceIdentities?.map(({ ServiceName }) => ServiceName).sort(), ['new', 'old'])
})

test('a binding rule created during the deletion of its auth method is deleted too', async (t) => {
  const { first, late } = await twoServers(t, { prepare: (first) => setMethod(first, 'pods') })
  const write = late.state.write.bind(late.state)
  // Add a rule before each step of the deletion, as long as the method exists.
  t.mock.method(late.state, 'write', async (...args: Parameters<typeof write>) => {
    if (first.state.read((tx) => tx.aclAuthMethods.get('pods')).value) await bind(first, 'web')
    return write(...args)
  })
  await late.endpoints.call(authMethodDelete, authMethodDelete.args.of({ AuthMethodName: 'pods', Token }))
  assert.deepEqual(late.state.read((tx) => tx.aclBindingRules.all()).value, [])
})

const putDefaults = ({ state }: Datacenter) =>
  state.write((tx) => tx.putConfigEntry(ServiceDefaults.of({ Kind: 'service-defaults', Name: 'web' })))
const putAddress = ({ state }: Datacenter) =>
  state.write((tx) =>
    tx.putVirtualAddress(ServiceVirtualIp.of({ Service: 'web', Address: '240.0.0.9', Manual: ['10.0.0.9'] })),
  )
const addressOf = ({ state }: Datacenter) => {
  const held = state.read((tx) => tx.virtualAddresses.get('web')).value
  return [held?.Address, held?.Manual]
}

test('the leader keeps a virtual IP that another server has just allocated', async (t) => {
  const { first, late } = await twoServers(t, { prepare: putDefaults })
  await putAddress(first)
  await assignVirtualIps(late.state)
  assert.deepEqual(addressOf(late), ['240.0.0.9', ['10.0.0.9']])
})

test('the leader keeps a virtual IP that has just come back into use', async (t) => {
  const { first, late } = await twoServers(t, { prepare: putAddress })
  await putDefaults(first)
  await assignVirtualIps(late.state)
  assert.deepEqual(addressOf(late), ['240.0.0.9', ['10.0.0.9']])
})

test('an auth method is deleted with more binding rules than fit in one transaction', async (t) => {
  const { first } = await twoServers(t, { prepare: (first) => setMethod(first, 'pods') })
  for (let at = 0; at < 200; at++) await bind(first, `web-${at}`)
  await first.endpoints.call(authMethodDelete, authMethodDelete.args.of({ AuthMethodName: 'pods', Token }))
  assert.deepEqual(first.state.read((tx) => [...tx.aclBindingRules.all(), ...tx.aclAuthMethods.all()]).value, [])
})
