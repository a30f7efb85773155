/**
 * A planned promotion that fails leaves the primary in charge and writable. The candidate's responses are scripted.
 */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { silentLogger, systemClock, systemRandom } from '#base'
import {
  type BlockingDatacenter,
  encode,
  FederationMember,
  FederationTrust,
  PromotionProof,
  ReplicaState,
  ReplicaStateRequest,
} from '#codec'
import { WRITE_FENCE_KEY } from '#endpoints'
import { StoredRoots } from '#state'
import { federation } from '../../../endpoints/testing/datacenters-fixture.ts'
import type { TrustCore } from '../trust-core.ts'
import { PrimaryHandover } from './handover.ts'

const Members = ['dc1', 'dc2'].map((Datacenter) =>
  FederationMember.of({ Datacenter, ID: Datacenter, Status: 'active' }),
)
const Notice = { Primary: 'dc2', Epoch: 1, Promotion: PromotionProof.of({ From: 'dc1', MemberID: 'dc2' }) }
const CURRENT = ReplicaState.of({ Version: 1 })

/** @param respond - simulates the candidate; its argument is whether global writes are blocked */
async function primary(
  context: TestContext,
  respond: (isFenced: boolean) => ReplicaState | Promise<ReplicaState>,
  unsupported: readonly BlockingDatacenter[] = [],
) {
  const all = await federation(['dc1'])
  context.after(() => all.close())
  const { state, endpoints } = all.of('dc1')
  await state.write((tx) => tx.putFederationTrust(FederationTrust.of({ Primary: 'dc1', Version: 1, Members })))
  const isFenced = () => state.read((tx) => tx.trustSecrets.get(WRITE_FENCE_KEY)).value !== undefined
  const router = { servers: () => [], forward: async () => encode(ReplicaState, await respond(isFenced())) }
  let reconcile = async () => {}
  const core = {
    ...{ datacenter: 'dc1', primary: 'dc1', endpoints, unsupportedMembers: () => unsupported },
    record: () => state.read((tx) => tx.federationTrust()).value,
    dependencies: { state, router, clock: systemClock, random: systemRandom, log: silentLogger },
    addReconciler(_place: string, _action: string, work: () => Promise<void>) {
      reconcile = work
      return () => {}
    },
  } as unknown as TrustCore
  const wire = { name: 'Federation.ReplicaState', args: ReplicaStateRequest, reply: ReplicaState }
  const start = () => new PrimaryHandover(core, { ...wire, access: 'call', scope: 'here', run: async () => CURRENT })
  const { operation } = start()
  return {
    state,
    handOver: () => endpoints.call(operation, { Notice }),
    /** Runs the task of a newly elected leader, which knows nothing of a handover in progress. */
    elect: () => start() && reconcile(),
    outcome: () => ({ primary: state.read((tx) => tx.federationTrust()).value?.Primary, isFenced: isFenced() }),
  }
}

const UNCHANGED = { primary: 'dc1', isFenced: false }

test('the primary steps down behind the fence, and a promotion cannot be used twice', async (context) => {
  const fences: boolean[] = []
  const dc1 = await primary(context, (isFenced) => {
    fences.push(isFenced)
    return CURRENT
  })
  await dc1.handOver()
  assert.deepEqual(fences, [false, true])
  assert.deepEqual(dc1.outcome(), { primary: 'dc2', isFenced: true })
  await assert.rejects(dc1.handOver(), /the primary has changed/)
  await dc1.elect()
  assert.deepEqual(dc1.outcome(), { primary: 'dc2', isFenced: true })
})

test('writes resume if the candidate fails behind the fence', async (context) => {
  const dc1 = await primary(context, (isFenced) => (isFenced ? assert.fail('connection lost') : CURRENT))
  await assert.rejects(dc1.handOver(), /"dc2".*did not respond: connection lost/)
  assert.deepEqual(dc1.outcome(), UNCHANGED)
})

test('a new leader resumes writes, and the old leader can no longer step down', async (context) => {
  const dc1 = await primary(context, async (isFenced) => {
    if (isFenced) await dc1.elect()
    return CURRENT
  })
  await assert.rejects(dc1.handOver(), /elected a new leader/)
  assert.deepEqual(dc1.outcome(), UNCHANGED)
})

test('a candidate that does not replicate tokens is refused', async (context) => {
  const dc1 = await primary(context, () => ({ ...CURRENT, LacksTokens: true }))
  await assert.rejects(dc1.handOver(), { code: 'PROMOTION_NO_TOKENS' })
  assert.deepEqual(dc1.outcome(), UNCHANGED)
})

test('a Consul datacenter prevents a promotion, and is named', async (context) => {
  const dc1 = await primary(context, () => CURRENT, [{ Datacenter: 'dc3', Reason: 'server "s3" runs Consul' }])
  await assert.rejects(dc1.handOver(), /"dc3" would not switch to the new primary, because server "s3" runs Consul/)
  assert.deepEqual(dc1.outcome(), UNCHANGED)
})

test('a demoted primary expects the cluster ID in lower case, as its successor reports it', async (context) => {
  const { state, handOver } = await primary(context, () => CURRENT)
  await state.write((tx) => tx.putCaRoots(StoredRoots.of({ ClusterID: 'ONE' })))
  await handOver()
  assert.equal(state.read((tx) => tx.followedPrimary()).value?.ClusterID, 'one')
})
