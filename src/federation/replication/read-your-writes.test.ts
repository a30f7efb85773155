/**
 * Tests read-your-writes: a write forwarded through a secondary is readable there once it returns, and returns in time
 * even if replication is stuck.
 */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { Metrics, silentLogger, systemClock, systemRandom } from '#base'
import {
  ACLPolicy,
  ACLPolicyDeleteRequest,
  ACLPolicySetRequest,
  ACLToken,
  ACLTokenDeleteRequest,
  ACLTokenSetRequest,
  ConfigEntryRequest,
  ServiceDefaults,
} from '#codec'
import { acl, configEntry, seedAcls } from '#endpoints'
import type { ReadTx } from '#state'
import { eventually } from '../../../test/support/eventually.ts'
import { type Datacenter, type Federation, federation } from '../../endpoints/testing/datacenters-fixture.ts'
import { PrimaryIdentityGuard } from './primary-identity.ts'
import {
  createReplicateNowOperation,
  READ_YOUR_WRITES_TIMEOUT_MS,
  waitUntilWriteReplicated,
} from './read-your-writes.ts'
import { ReplicationManager } from './replicators.ts'

const Token = '00000000-0000-0000-0000-00000000bbbb'
let both: Federation
let dc2: Datacenter
let copies: ReplicationManager

before(async () => {
  const rules = { enabled: true, defaultPolicy: 'deny', replicatesTokens: true, replicationToken: () => Token } as const
  both = await federation(['dc1', 'dc2'], { acl: rules })
  dc2 = both.of('dc2')
  const { state } = dc2
  const dependencies = { clock: systemClock, random: systemRandom, log: silentLogger, metrics: new Metrics(), state }
  await seedAcls(both.of('dc1').state, dependencies, { primary: true, initialManagement: Token })
  copies = new ReplicationManager(
    { primaryDatacenter: 'dc1' },
    {
      ...dependencies,
      locator: { replicationSucceeded: () => {}, replicationFailed: () => {} },
      requireFederationStates: () => {},
      identity: new PrimaryIdentityGuard({ primaryDatacenter: 'dc1' }, dependencies),
    },
  )
  copies.start(dc2.endpoints)
  const worked = () => Object.values(copies.status).every(({ lastSuccessWallMs }) => lastSuccessWallMs !== undefined)
  await eventually('everything is replicated', worked)
})
after(async () => {
  copies.stop()
  await both.close()
})

/** Waits for replication as a forwarded write does. `copyNow` replaces the leader's response. */
async function arrived(method: string, copyNow = (type: string) => copies.replicateNow(type)): Promise<void> {
  const { endpoints, state } = dc2
  const operation = createReplicateNowOperation(copyNow)
  await waitUntilWriteReplicated(method, { endpoints, state, operation, clock: systemClock, log: silentLogger })
}

const here = <T>(query: (tx: ReadTx) => T): T => dc2.state.read(query).value

test('creating, updating and deleting a policy, a token or a config entry is immediately visible in the secondary', async () => {
  const { endpoints } = dc2
  const setPolicy = async (policy: Partial<ACLPolicy>) => {
    const written = await endpoints.call(acl.policySet, ACLPolicySetRequest.of({ Policy: ACLPolicy.of(policy), Token }))
    await arrived('ACL.PolicySet')
    return written
  }
  const { ID } = await setPolicy({ Name: 'web' })
  assert.equal(
    here((tx) => tx.aclPolicies.get(ID)?.Rules),
    '',
  )
  await setPolicy({ ID, Name: 'web', Rules: 'acl = "read"' })
  assert.equal(
    here((tx) => tx.aclPolicies.get(ID)?.Rules),
    'acl = "read"',
  )
  await endpoints.call(acl.policyDelete, ACLPolicyDeleteRequest.of({ PolicyID: ID, Token }))
  await arrived('ACL.PolicyDelete')
  assert.equal(
    here((tx) => tx.aclPolicies.get(ID)),
    undefined,
  )

  const made = ACLTokenSetRequest.of({ Create: true, ACLToken: ACLToken.of({ Description: 'of web' }), Token })
  const { AccessorID } = await endpoints.call(acl.tokenSet, made)
  await arrived('ACL.TokenSet')
  assert.equal(
    here((tx) => tx.aclTokens.get(AccessorID)?.Description),
    'of web',
  )
  await endpoints.call(acl.tokenDelete, ACLTokenDeleteRequest.of({ TokenID: AccessorID, Token }))
  await arrived('ACL.TokenDelete')
  assert.equal(
    here((tx) => tx.aclTokens.get(AccessorID)),
    undefined,
  )

  const Entry = ServiceDefaults.of({ Name: 'web', Protocol: 'http' })
  await endpoints.call(configEntry.apply, {
    ...ConfigEntryRequest.zero(),
    Kind: Entry.Kind,
    Op: 'upsert',
    Entry,
    Token,
  })
  await arrived('ConfigEntry.Apply')
  assert.equal(
    here((tx) => tx.federationEntries.get('service-defaults', 'web')?.Protocol),
    'http',
  )
})

test('stuck replication does not delay a response for long', async () => {
  const startedMs = performance.now()
  await arrived('ConfigEntry.Apply', () => new Promise(() => {}))
  const tookMs = performance.now() - startedMs
  assert.ok(tookMs >= READ_YOUR_WRITES_TIMEOUT_MS - 50, `${tookMs} ms`)
  await arrived('ConfigEntry.Apply', () => Promise.reject(new Error('no leader')))
  await arrived('KVS.Apply', () => assert.fail('this method is not forwarded to the primary'))
})
