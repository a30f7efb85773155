/**
 * Tests pushes between secondaries: their transfer, their limits, and when the primary's copy replaces them.
 */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { ManualClock } from '#base'
import {
  decode,
  encode,
  FederatedService,
  FederationChanges,
  FederationMember,
  FederationState,
  FederationStateRequest,
  PushStateRequest,
  PushStateResponse,
} from '#codec'
import { federationState, hashSumOfRecords } from '#endpoints'
import { SERVICE_RECORD_LIMITS, withRecordHash } from '#mesh'
import { eventually } from '../../../test/support/eventually.ts'
import { federation } from '../../endpoints/testing/datacenters-fixture.ts'
import { createReplicators, dependencies } from '../replication/testing/replication-fixture.ts'
import { exportOf } from '../testing/services-fixture.ts'
import { PeerSync } from './peer-sync.ts'
import { createStatePushOperation, PUSH_STATE_METHOD, RECORDS_PER_PAGE } from './push-operation.ts'
import {
  CATCH_UP_MS,
  IDLE_COMPARISON_MS,
  PUSH_INTERVAL_MS,
  PUSH_TIMEOUT_MS,
  PushedStates,
  STATE_REPLICATION,
} from './pushed-states.ts'

const recordOf = (Service: string) => withRecordHash(FederatedService.of({ Datacenter: 'dc3', Service }))
const stateAt = (seconds: number, more: Partial<FederationState> = {}) =>
  FederationState.of({
    ...{ Datacenter: 'dc3', HasServiceRecords: true, UpdatedAt: new Date(1e12 + seconds * 1000).toISOString() },
    ...more,
  })

/** dc2 replicates from dc1, and receives the pushes of the invited dc3. */
async function receiver(t: TestContext) {
  const clock = new ManualClock()
  const operation = createStatePushOperation({ recordPush: (...push) => pushed.recordPush(...push) }, () => false)
  const all = await federation(['dc1', 'dc2'], { operations: [operation] })
  const [dc1, dc2] = [all.of('dc1'), all.of('dc2')]
  const router = { aliveServers: (name: string) => all.alive.get(name) ?? [] }
  const pushed: PushedStates = new PushedStates({ state: dc2.state, router, clock })
  const replicators = createReplicators(dc2.state, { ...dependencies, pushedStates: pushed })
  t.after(() => {
    replicators.stop()
    return all.close()
  })
  const setStatus = async (Status: string) => {
    const Members = ['dc3', 'dc4'].map((Datacenter) =>
      FederationMember.of({ Datacenter, ID: Datacenter, Status, JoinedBy: 'invitation' }),
    )
    for (const { state } of [dc1, dc2])
      await state.write((tx) => tx.updateFederationTrust((trust) => ({ ...trust, Primary: 'dc1', Members })))
  }
  const push = async (request: Partial<PushStateRequest>, callerDatacenter = 'dc3') => {
    const body = encode(PushStateRequest, PushStateRequest.of({ IsCutOff: true, ...request }))
    const caller = { remote: 'test', callerDatacenter, isServerOf: () => true }
    return decode(PushStateResponse, await dc2.endpoints.handle(PUSH_STATE_METHOD, body, caller))
  }
  const publish = async (State: FederationState, Put: readonly FederatedService[] = []) => {
    const apply = (request: Partial<FederationStateRequest>) =>
      dc1.endpoints.call(federationState.apply, FederationStateRequest.of({ State, ...request }), { internal: true })
    await apply({ Op: 'services', Services: { Put, Delete: null } })
    await apply({ Op: 'upsert', ServicesDigest: hashSumOfRecords(Put) })
  }
  /** Lets time pass, with the rounds that the leader would request. */
  const replicate = async (forMs = 0) => {
    for (let passedMs = 0; passedMs <= forMs; passedMs += PUSH_INTERVAL_MS) {
      if (passedMs > 0) clock.advance(PUSH_INTERVAL_MS)
      await eventually('a round succeeds', () => {
        const round = replicators.replicateNow(STATE_REPLICATION)
        replicators.wake()
        return round
      })
    }
  }
  const stored = () => dc2.state.read((tx) => tx.federationStates.get('dc3')).value
  const records = () => dc2.state.read((tx) => tx.federatedServices.publishedBy('dc3')).value
  const services = () => records().map(({ Service }) => Service)
  await setStatus('active')
  await publish(stateAt(0), [recordOf('old')])
  replicators.start(dc2.endpoints)
  await replicate()
  return {
    ...{ all, clock, dc1, dc2, pushed, replicators, setStatus },
    push,
    publish,
    replicate,
    stored,
    records,
    services,
  }
}

const adding = (...Put: FederatedService[]) => ({ Services: { Put, Delete: null } })

test('a push stays until the primary has the same, although each has confirmed another age of an export', async (t) => {
  const { push, publish, replicate, stored, services, pushed } = await receiver(t)
  await push({ State: stateAt(1) })
  assert.equal(stored()?.Pushes, 0, 'an unchanged push writes nothing')
  const exported = withRecordHash({ ...recordOf('shop_api'), Export: exportOf('shop/api', []) })
  const State = stateAt(2, { LocalAllows: ['api web'] })
  await push({ State, ...adding(exported) })
  await publish({ ...State, UpdatedAt: stateAt(3).UpdatedAt })
  await replicate()
  assert.deepEqual([stored()?.Pushes, services()], [1, ['old', 'shop_api']], 'the primary lacks a record')
  await publish(State, [exported])
  await replicate()
  assert.deepEqual([stored()?.Pushes, services(), pushed.list()], [0, ['old', 'shop_api'], []])
  const { IsDeclined } = await push({ State: stateAt(4), IsCutOff: false })
  assert.deepEqual([IsDeclined, stored()?.Pushes], [true, 0], 'both datacenters have the primary again')
})

test("a stopped datacenter's push stays until the primary has a later state", async (t) => {
  const { push, publish, replicate, stored, services, pushed } = await receiver(t)
  assert.deepEqual([pushed.isCurrent('dc3', false), pushed.isCurrent('dc3', true)], [true, false])
  await push({ State: stateAt(10, { LocalAllows: ['api web'] }), ...adding(recordOf('new')) })
  assert.ok(pushed.isCurrent('dc3', true))
  await replicate(CATCH_UP_MS + PUSH_TIMEOUT_MS)
  assert.deepEqual([stored()?.LocalAllows, services()], [['api web'], ['new', 'old']])
  assert.ok(!pushed.isCurrent('dc3', false))
  await publish(stateAt(11))
  await replicate(PUSH_INTERVAL_MS)
  assert.deepEqual([stored()?.LocalAllows, services()], [null, ['old']])
})

test('a push from the future does not outlast a datacenter that runs without pushing', async (t) => {
  const { all, push, replicate, stored } = await receiver(t)
  all.alive.set('dc3', ['server'])
  await push({ State: stateAt(1e9, { LocalAllows: ['api web'] }) })
  await replicate(CATCH_UP_MS)
  assert.equal(stored()?.Pushes, 1)
  await replicate(PUSH_TIMEOUT_MS)
  assert.deepEqual([stored()?.Pushes, stored()?.LocalAllows], [0, null])
})

test('a push is compared often only while its datacenter can publish, or once it is evicted', async (t) => {
  const { all, clock, push, pushed, setStatus } = await receiver(t)
  const State = stateAt(10, { LocalAllows: ['api web'] })
  all.alive.set('dc3', ['server'])
  await push({ State })
  assert.equal(pushed.isComparisonDue(), false, 'cut off')
  await push({ State, IsCutOff: false })
  assert.equal(pushed.isComparisonDue(), true, 'publishing')
  clock.advance(PUSH_TIMEOUT_MS)
  assert.equal(pushed.isComparisonDue(), true, 'alive and silent')
  all.alive.delete('dc3')
  assert.equal(pushed.isComparisonDue(), false, 'failed')
  await setStatus('evicted')
  assert.equal(pushed.isComparisonDue(), true, 'evicted')
  await setStatus('active')
  clock.advance(IDLE_COMPARISON_MS)
  assert.equal(pushed.isComparisonDue(), true, 'overdue')
})

test("a stored push causes a resync only for its own datacenter's state", async (t) => {
  const { clock, dc2, push, publish, pushed, services } = await receiver(t)
  await push({ State: stateAt(10), ...adding(recordOf('new')) })
  const comparisons = t.mock.method(pushed, 'findSuperseded')
  for (const Service of ['first', 'second']) {
    const Put = [withRecordHash(FederatedService.of({ Datacenter: 'dc4', Service }))]
    await publish(stateAt(1, { Datacenter: 'dc4' }), Put)
    await eventually(
      'dc2 has the record',
      () =>
        dc2.state.read((tx) => tx.federatedServices.publishedBy('dc4').some((each) => each.Service === Service)).value,
    )
  }
  assert.equal(comparisons.mock.callCount(), 0)
  clock.advance(PUSH_TIMEOUT_MS)
  await publish(stateAt(11))
  await eventually('the later state replaces the push', () => services().join() === 'old')
})

test('the last push of a promoted datacenter does not hold back its services', async (t) => {
  const { dc2, push, replicate, services } = await receiver(t)
  await push({ State: stateAt(10), ...adding(recordOf('deleted-since')) })
  await dc2.state.write((tx) => tx.updateFederationTrust((trust) => ({ ...trust, Primary: 'dc3' })))
  await replicate(PUSH_TIMEOUT_MS + PUSH_INTERVAL_MS)
  assert.deepEqual(services(), ['old'])
})

test("a receiver applies the primary's checks, and drops the push of an evicted member", async (t) => {
  const { all, push, replicate, setStatus, stored, services } = await receiver(t)
  const Servers = [{ ID: 'first', Name: 's1', Address: '10.0.0.1:8300' }]
  const State = stateAt(10, { LocalAllows: ['api web'], Servers })
  await push({ State })
  const before = stored()
  const many = Array.from({ length: SERVICE_RECORD_LIMITS.batchRecords + 1 }, (_, at) => recordOf(`s${at}`))
  await assert.rejects(push({ State }, 'dc4'), /only the state that its server certificate names/)
  await assert.rejects(
    push({ State: stateAt(10, { Datacenter: 'dc4' }), ...adding(recordOf('bank')) }, 'dc4'),
    /belongs to another datacenter/,
  )
  await assert.rejects(push({ State: stateAt(10, { Datacenter: 'dc1' }) }, 'dc1'), /only a secondary may push/)
  await assert.rejects(push({ State: stateAt(10, { Datacenter: 'dc5' }) }, 'dc5'), /not a member/)
  await assert.rejects(push({ State, ...adding(...many) }), /limited to 128 records/)
  await assert.rejects(push({ State: stateAt(9) }), /a newer state has arrived/)
  all.alive.set('dc3', ['first'])
  await assert.rejects(push({ State: stateAt(11) }), { code: 'DATACENTER_NAME_TAKEN' })
  assert.deepEqual([stored(), services()], [before, ['old']])
  await setStatus('evicted')
  await assert.rejects(push({ State }), /not a member/)
  await replicate()
  assert.equal(stored(), undefined)
})

test('a sender that does not know what a peer has asks for it, and sends only the difference', async (t) => {
  const { dc2, push, records, replicators, stored } = await receiver(t)
  replicators.stop()
  let wanted = Array.from({ length: RECORDS_PER_PAGE + 1 }, (_, at) => recordOf(`s${at}`))
  let sent = 0
  const sync = async () => {
    const peer = new PeerSync({
      read: () => ({ state: stateAt(1), records: wanted, replicated: [recordOf('old')], watches: [] }),
      push: (own, more) => {
        sent += (more.Services?.Put?.length ?? 0) + (more.Services?.Delete?.length ?? 0)
        return push({ State: own.state, ServicesDigest: hashSumOfRecords(own.records), ...more })
      },
    })
    sent = 0
    while (await peer.step());
    assert.equal(hashSumOfRecords(records()), hashSumOfRecords(wanted))
    return sent
  }
  assert.equal(await sync(), RECORDS_PER_PAGE + 2)
  wanted = [...wanted.slice(1), recordOf('added')]
  await dc2.state.write((tx) => tx.deleteFederationState('dc3'))
  assert.equal(await sync(), 2)
  assert.equal(stored()?.HasServiceRecords, true, 'a missing state arrives with its last record')
})

test('a sender stops listing the records of a peer that never ends its list', async () => {
  const Page = { ...adding(recordOf('again')), More: true }
  const peer = new PeerSync({
    read: () => ({ state: stateAt(1), records: [], replicated: [], watches: [] }),
    push: async () => PushStateResponse.of({ ServicesDigest: 1, Page: FederationChanges.of(Page) }),
  })
  await assert.rejects(peer.step(), /too many service records/)
})
