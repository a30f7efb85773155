/**
 * Intentions with a source datacenter, in a federation where some servers do not support them.
 */
import assert from 'node:assert/strict'
import { after, before, beforeEach, test } from 'node:test'
import {
  ConfigEntryRequest,
  FederationState,
  Intention,
  IntentionQueryRequest,
  IntentionRequest,
  ServiceIntentions,
  SourceIntention,
} from '#codec'
import { configEntry, intention } from '../index.ts'
import type { FederatedServer } from '../operation-dependencies.ts'
import { type Datacenter, type Federation, federation } from '../testing/fixture.ts'

let all: Federation
let dc1: Datacenter
let dc2: Datacenter
before(async () => {
  all = await federation(['dc1', 'dc2'])
  dc1 = all.of('dc1')
  dc2 = all.of('dc2')
})
after(() => all.close())
beforeEach(async () => {
  all.unaware.length = 0
  all.unheard.length = 0
  await dc1.state.write((tx) => tx.deleteConfigEntry('service-intentions', 'api'))
})

const CONSUL: FederatedServer = { node: 'c1', datacenter: 'dc3', isHanse: false, build: '1.21.4' }
const EARLIER: FederatedServer = { node: 's1', datacenter: 'dc1', isHanse: true, build: '1.21.0' }

const source = (Name: string, Datacenter: string, Action: string) => SourceIntention.of({ Name, Datacenter, Action })
const write = (where: Datacenter, ...Sources: readonly SourceIntention[]) => {
  const Entry = ServiceIntentions.of({ Name: 'api', Sources })
  return where.endpoints.call(configEntry.apply, {
    ...ConfigEntryRequest.zero(),
    Kind: Entry.Kind,
    Op: 'upsert',
    Entry,
  })
}
const change = (where: Datacenter, Op: string, given: Partial<Intention>) =>
  where.endpoints.call(
    intention.apply,
    IntentionRequest.of({
      Op,
      Intention: Intention.of({ SourceName: 'web', DestinationName: 'api', Action: 'allow', ...given }),
    }),
  )
const sources = () =>
  dc1.state
    .read((tx) => tx.federationEntries.get('service-intentions', 'api'))
    .value?.Sources?.map((each) => [each?.Name, each?.Datacenter, each?.Action])

test('an intention with a source datacenter is written, read, checked and deleted alongside the unscoped intention, from any datacenter', async () => {
  await change(dc2, 'upsert', { SourceDatacenter: 'DC2' })
  await change(dc2, 'upsert', { Action: 'deny' })
  assert.deepEqual(sources(), [
    ['web', 'dc2', 'allow'],
    ['web', '', 'deny'],
  ])
  const names = { SourceNS: '', SourceName: 'web', DestinationNS: '', DestinationName: 'api' }
  const rest = { AllowsRequests: false, SourcePartition: '', DestinationPartition: '' }
  const allowed = async (SourceDatacenter: string) => {
    const Check = { ...names, ...rest, SourceType: '', SourcePeer: '', SourceDatacenter }
    return (await dc1.endpoints.call(intention.check, IntentionQueryRequest.of({ Check }))).Allowed
  }
  assert.deepEqual([await allowed('dc2'), await allowed('dc1'), await allowed('')], [true, false, false])
  const Exact = { ...names, ...rest, SourcePeer: '', SourceSamenessGroup: '', SourceDatacenter: 'dc2' }
  const found = await dc1.endpoints.call(intention.get, IntentionQueryRequest.of({ Exact }))
  assert.equal(found.Intentions?.[0]?.Action, 'allow')
  // The ACL check applies to the intention with the ID, so the ID takes precedence in the lookup.
  const both = IntentionQueryRequest.of({ IntentionID: '0'.repeat(36), Exact })
  await assert.rejects(dc1.endpoints.call(intention.get, both), { code: 'INTENTION_NOT_FOUND' })
  await change(dc2, 'delete', { SourceDatacenter: 'dc2' })
  assert.deepEqual(sources(), [['web', '', 'deny']])
})

test('a new intention with a source datacenter is rejected while a server cannot enforce it, and the error names that server', async () => {
  all.unaware.push(CONSUL, EARLIER)
  const refused =
    /source "web" in datacenter "dc2", .* "c1" in "dc3" \(Consul 1\.21\.4\), "s1" in "dc1" \(an unsupported release\)/
  await assert.rejects(write(dc1, source('web', 'dc2', 'allow')), refused)
  await assert.rejects(change(dc1, 'upsert', { SourceDatacenter: 'dc2' }), refused)
  await assert.rejects(change(dc1, 'create', { SourceDatacenter: 'dc2' }), refused)
  assert.equal(sources(), undefined)
  assert.equal(await write(dc1, source('web', '', 'allow')), true)
})

test('an intention created before such a server joined is kept, and can be changed and deleted', async () => {
  await write(dc1, source('web', 'dc2', 'allow'))
  all.unaware.push(CONSUL)
  await write(dc1, source('web', 'dc2', 'deny'), source('shop', '', 'allow'))
  await assert.rejects(write(dc1, source('web', 'dc2', 'deny'), source('shop', 'dc2', 'allow')), /source "shop"/)
  await change(dc2, 'delete', { SourceDatacenter: 'dc2' })
  assert.deepEqual(sources(), [['shop', '', 'allow']])
})

test('a datacenter whose servers have not been seen yet counts as unable to enforce it', async () => {
  await dc1.state.write((tx) => tx.putFederationState(FederationState.of({ Datacenter: 'dc3' })))
  all.unheard.push('dc3')
  const refused = /cannot enforce it: the servers of "dc3" \(not seen yet\)/
  await assert.rejects(write(dc1, source('web', 'dc2', 'allow')), refused)
  await assert.rejects(change(dc2, 'upsert', { SourceDatacenter: 'dc2' }), refused)
  all.unheard.push('dc1')
  const before = dc2.sent.length
  await assert.rejects(change(dc2, 'upsert', { SourceDatacenter: 'dc2' }), /the servers of "dc1" \(not seen yet\)/)
  assert.equal(dc2.sent.length, before)
  assert.equal(sources(), undefined)
})

test('an intention with a source datacenter is not forwarded to a primary that would apply it to all callers', async () => {
  await write(dc1, source('web', '', 'allow'))
  all.unaware.push(EARLIER)
  const before = dc2.sent.length
  for (const Op of ['upsert', 'delete']) {
    await assert.rejects(change(dc2, Op, { SourceDatacenter: 'dc2' }), /cannot enforce it: "s1" in "dc1"/)
  }
  await assert.rejects(write(dc2, source('web', 'dc2', 'allow')), /cannot enforce it: "s1" in "dc1"/)
  assert.equal(dc2.sent.length, before)
  assert.deepEqual(sources(), [['web', '', 'allow']])
})

test('a new namespace wildcard is rejected while a server cannot enforce it, and an existing one can be changed', async () => {
  await write(dc1, source('prod_*', '', 'allow'))
  all.unaware.push(CONSUL)
  const refused = { code: 'NAMESPACE_WILDCARD_UNSUPPORTED', message: /"c1" in "dc3" \(Consul 1\.21\.4\)/ }
  await assert.rejects(change(dc1, 'upsert', { SourceName: 'test_*' }), refused)
  await assert.rejects(change(dc1, 'upsert', { DestinationName: 'prod_*' }), refused)
  await write(dc1, source('prod_*', '', 'deny'))
  all.unaware.push(EARLIER)
  await assert.rejects(write(dc2, source('prod_*', '', 'allow')), /namespace wildcard: "s1" in "dc1"/)
  assert.deepEqual(sources(), [['prod_*', '', 'deny']])
})

test('the intentions of a peer and of a local service with the same name are edited separately', async () => {
  await write(dc1, { ...source('web', '', 'deny'), Peer: 'partner' })
  await change(dc2, 'upsert', {})
  await change(dc2, 'upsert', { SourcePeer: 'partner', Action: 'deny', Description: 'changed' })
  assert.deepEqual(sources(), [
    ['web', '', 'deny'],
    ['web', '', 'allow'],
  ])
  const Exact = Intention.of({ SourceName: 'web', SourcePeer: 'partner', DestinationName: 'api' })
  const found = await dc1.endpoints.call(intention.get, IntentionQueryRequest.of({ Exact }))
  assert.equal(found.Intentions?.[0]?.Description, 'changed')
  await change(dc2, 'delete', { SourcePeer: 'partner' })
  await change(dc2, 'delete', { SourceSamenessGroup: 'group' })
  assert.deepEqual(sources(), [['web', '', 'allow']])
})

test('an intention is rejected if one of its conditions would not be stored', async () => {
  for (const Op of ['upsert', 'create']) {
    await assert.rejects(change(dc1, Op, { SourceSamenessGroup: 'group' }), /SamenessGroup requires/)
    await assert.rejects(change(dc1, Op, { SourcePartition: 'other' }), /SourcePartition must be/)
    await assert.rejects(change(dc1, Op, { DestinationNS: 'shop' }), /DestinationNS must be/)
    await assert.rejects(
      change(dc1, Op, { JWT: { Providers: [{ Name: 'login', VerifyClaims: null }] } }),
      /JWT applies/,
    )
  }
  assert.equal(sources(), undefined)
})
