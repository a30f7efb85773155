/**
 * Tests a primary that loses its data and returns under the same name: the secondary keeps its replicated data until
 * follow-primary.
 */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import {
  ACLPolicy,
  ACLRole,
  ACLToken,
  FederationState,
  FollowPrimaryRequest,
  IntentionBlock,
  ServiceDefaults,
} from '#codec'
import { followPrimary, seedAcls } from '#endpoints'
import { type State, StoredRoots } from '#state'
import { eventually } from '../../test/support/eventually.ts'
import { createPrimaryCaClient } from './primary-ca.ts'
import {
  dependencies,
  type ReplicatingPair,
  replicatingPair,
  tokenReplicationAcl,
} from './replication/testing/replication-fixture.ts'

const REPLICATION = '00000000-0000-0000-0000-00000000bbbb'
const [OLD, NEW] = ['11111111-1111-1111-1111-111111111111', '22222222-2222-2222-2222-222222222222']
const management = { accessor: REPLICATION, secret: REPLICATION }

let dc1: ReplicatingPair['dc1']
let dc2: ReplicatingPair['dc2']
let identity: ReplicatingPair['identity']
let copies: ReplicatingPair['copies']
let close: ReplicatingPair['close']

const become = (cluster: string) => dc1.state.write((tx) => void tx.putCaRoots(StoredRoots.of({ ClusterID: cluster })))

/** Writes one record of each replicated type. */
async function fill(state: State, name: string): Promise<void> {
  const ID = `00000000-0000-0000-0000-${Buffer.from(name.padEnd(6)).toString('hex')}`
  await state.write((tx) => {
    tx.putConfigEntry(ServiceDefaults.of({ Name: name, Protocol: 'http' }))
    tx.putAclPolicy(ACLPolicy.of({ ID, Name: name, Rules: '' }))
    tx.putAclRole(ACLRole.of({ ID, Name: name }))
    tx.putAclToken(ACLToken.of({ AccessorID: ID, SecretID: ID, Description: name }))
    tx.putFederationState(FederationState.of({ Datacenter: name }))
    tx.putIntentionBlock(IntentionBlock.of({ SourceName: name, DestinationName: '*' }))
  })
}

async function empty(state: State): Promise<void> {
  await state.write((tx) => {
    for (const { Kind, ...entry } of tx.federationEntries.all())
      tx.deleteConfigEntry(Kind, 'Name' in entry ? entry.Name : '')
    for (const { ID, Name } of tx.aclPolicies.all()) if (/^(old|new)$/.test(Name)) tx.deleteAclPolicy(ID)
    for (const { ID } of tx.aclRoles.all()) tx.deleteAclRole(ID)
    for (const { AccessorID, Description } of tx.aclTokens.all())
      if (/^(old|new)$/.test(Description)) tx.deleteAclToken(AccessorID)
    for (const { Datacenter } of tx.federationStates.all()) tx.deleteFederationState(Datacenter)
    for (const block of tx.intentionBlocks.all()) tx.deleteIntentionBlock(block)
  })
}

/** Names of the secondary's records, by type. */
const held = () =>
  dc2.state.read((tx) => ({
    entries: tx.federationEntries.all().map((entry) => ('Name' in entry ? entry.Name : '')),
    policies: tx.aclPolicies.all().flatMap(({ Name }) => (/^(old|new)$/.test(Name) ? [Name] : [])),
    roles: tx.aclRoles.all().map(({ Name }) => Name),
    tokens: tx.aclTokens.all().flatMap(({ Description }) => (/^(old|new)$/.test(Description) ? [Description] : [])),
    states: tx.federationStates.all().map(({ Datacenter }) => Datacenter),
    blocks: tx.intentionBlocks.all().map(({ SourceName }) => SourceName),
  })).value
const allOf = (name: string) => ({
  entries: [name],
  policies: [name],
  roles: [name],
  tokens: [name],
  states: [name],
  blocks: [name],
})
const errors = () => Object.values(copies.status).map(({ lastError }) => lastError)

before(async () => {
  ;({ dc1, dc2, copies, identity, close } = await replicatingPair({ acl: tokenReplicationAcl(REPLICATION) }))
  await seedAcls(dc1.state, dependencies, { primary: true, initialManagement: management.secret })
  await become(OLD)
  await fill(dc1.state, 'old')
  copies.start(dc2.endpoints)
})
after(() => close())

test('an emptied primary with another cluster ID deletes nothing, and the error names that ID', async () => {
  await eventually('everything is replicated', () => assert.deepEqual(held(), allOf('old')))
  await become(NEW)
  await empty(dc1.state)
  await eventually('every replicator has seen the new primary', () => {
    for (const error of errors()) assert.match(error, new RegExp(`primary "dc1": it is cluster "${NEW}".*"${OLD}"`))
  })
  assert.deepEqual(held(), allOf('old'))
  assert.equal(identity.unacceptedPrimary?.Offered, NEW)
  const authority = createPrimaryCaClient(
    () => dc2.endpoints,
    () => REPLICATION,
    identity,
  )
  await assert.rejects(authority.roots(0, new AbortController().signal), { code: 'PRIMARY_REPLACED' })
})

test('replication resumes automatically when the old primary returns', async () => {
  await fill(dc1.state, 'old')
  await become(OLD)
  await dc1.state.write((tx) => void tx.putConfigEntry(ServiceDefaults.of({ Name: 'since', Protocol: 'http' })))
  copies.wake()
  await eventually('the new entry is replicated', () => assert.deepEqual(held().entries.sort(), ['old', 'since']))
  assert.equal(identity.unacceptedPrimary, undefined)
})

test('a new primary is replicated after follow-primary with its cluster ID and operator permission', async () => {
  await become(NEW)
  await empty(dc1.state)
  await fill(dc1.state, 'new')
  await eventually('the new primary is offered', () => assert.equal(identity.unacceptedPrimary?.Offered, NEW))
  const follow = (ClusterID: string, Token: string) =>
    dc2.endpoints.call(followPrimary, FollowPrimaryRequest.of({ ClusterID, Token }))
  await assert.rejects(follow(NEW, ''), /Permission denied/)
  await assert.rejects(follow(OLD, REPLICATION), { code: 'PRIMARY_NOT_OFFERED' })
  await follow(NEW, REPLICATION)
  await eventually('the new primary is replicated', () => assert.deepEqual(held(), allOf('new')))
})
