/** Writes that go by a list, at a server that is behind: what another server has answered before counts, though it has not arrived. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { systemClock, systemRandom } from '#base'
import { ACLAuthMethod, ACLToken, DirEntry, TxnOp } from '#codec'
import { type Engine, openMemory } from '#store'
import { lagging } from '../store/lagging-fixture.ts'
import { authMethodDelete } from './acl/auth-methods.ts'
import { seedAcls } from './acl/bootstrap.ts'
import { tokenSet } from './acl/tokens.ts'
import { type Datacenter, federation } from './fixture.ts'
import { kvs, txn } from './index.ts'

const Token = 'aaaaaaaa-0000-4000-8000-00000000000a'
const SecretID = 'bbbbbbbb-0000-4000-8000-00000000000b'

const put = ({ state }: Datacenter, Key: string) => state.write((tx) => tx.putKv(DirEntry.of({ Key })))
const keysOf = ({ state }: Datacenter) => state.read((tx) => tx.kv.keys('')).value
const op = (Verb: string, Key: string) => TxnOp.of({ KV: { Verb, DirEnt: DirEntry.of({ Key }) } })

/** Two servers of one store that have the key "tree/old". The late one hears no more until it turns to the store itself. */
async function twoServers(t: TestContext): Promise<{ first: Datacenter; late: Datacenter }> {
  const inner = await openMemory()
  const acl = { enabled: true, defaultPolicy: 'deny' } as const
  const one = await federation(['dc1'], { engine: inner, acl })
  const first = one.of('dc1')
  await seedAcls(first.state, { clock: systemClock, random: systemRandom }, { primary: true, initialManagement: Token })
  await put(first, 'tree/old')
  const { engine: held, committing, letGo } = lagging(inner)
  let isStarted = false
  const barrier: Engine['barrier'] = () => {
    if (isStarted) letGo()
    return held.barrier()
  }
  const engine = new Proxy(held, { get: (target, name) => (name === 'barrier' ? barrier : Reflect.get(target, name)) })
  const other = await federation(['dc1'], { engine, acl })
  isStarted = true
  void committing.then(letGo)
  t.after(async () => {
    await Promise.all([one.close(), other.close()])
    await inner.close()
  })
  return { first, late: other.of('dc1') }
}

test('a tree is deleted with the key that another server has just written', async (t) => {
  const { first, late } = await twoServers(t)
  await put(first, 'tree/new')
  const DirEnt = DirEntry.of({ Key: 'tree/' })
  await late.endpoints.call(kvs.apply, kvs.apply.args.of({ Op: 'delete-tree', DirEnt, Token }))
  assert.deepEqual(keysOf(late), [])
})

test('so it is in a transaction, where the tree seems to be empty', async (t) => {
  const { first, late } = await twoServers(t)
  await put(first, 'other/new')
  await late.endpoints.call(txn.apply, txn.apply.args.of({ Ops: [op('delete-tree', 'other/'), op('set', 'z')], Token }))
  assert.deepEqual(keysOf(late), ['tree/old', 'z'])
})

test('a transaction that writes shows a tree with that key', async (t) => {
  const { first, late } = await twoServers(t)
  await put(first, 'tree/new')
  const Ops = [op('get-tree', 'tree/'), op('set', 'z')]
  const { Results } = await late.endpoints.call(txn.apply, txn.apply.args.of({ Ops, Token }))
  assert.deepEqual(
    Results?.map(({ KV }) => KV?.Key),
    ['tree/new', 'tree/old', 'z'],
  )
})

test('a secret that another server has just given to a token is not given to a second one', async (t) => {
  const { first, late } = await twoServers(t)
  const create = ({ endpoints }: Datacenter, AccessorID: string) =>
    endpoints.call(tokenSet, tokenSet.args.of({ ACLToken: ACLToken.of({ AccessorID, SecretID }), Create: true, Token }))
  await create(first, 'cccccccc-0000-4000-8000-00000000000c')
  await assert.rejects(create(late, 'dddddddd-0000-4000-8000-00000000000d'), /SecretID is already in use/)
})

test('an auth method that another server has just made is deleted', async (t) => {
  const { first, late } = await twoServers(t)
  await first.state.write((tx) => tx.putAclAuthMethod(ACLAuthMethod.of({ Name: 'pods', Type: 'jwt' })))
  await late.endpoints.call(authMethodDelete, authMethodDelete.args.of({ AuthMethodName: 'pods', Token }))
  assert.deepEqual(late.state.read((tx) => tx.aclAuthMethods.all()).value, [])
})
