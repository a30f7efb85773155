/**
 * Tests the intentions that apply because of what another datacenter publishes about its pods, or because of their size.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FederatedKubernetesService, FederationState, ServiceIntentions, SourceIntention } from '#codec'
import { evaluateIntentions } from '#mesh'
import { readPeerIntentions } from '../peering/peer-access.ts'
import { federation } from '../testing/datacenters-fixture.ts'
import { callableDestinationPredicate } from './callable-destinations.ts'
import { checkEnforcedIntention } from './enforced-intentions.ts'

test("another datacenter's canary is an upstream, and its renamed caller stays denied", async (context) => {
  const datacenters = await federation(['dc1'])
  context.after(() => datacenters.close())
  const { state } = datacenters.of('dc1')
  const intend = (Name: string, sources: Record<string, string>) => {
    const Sources = Object.entries(sources).map(([Name, Action]) => SourceIntention.of({ Name, Action, Precedence: 9 }))
    return state.write((tx) => tx.putConfigEntry(ServiceIntentions.of({ Kind: 'service-intentions', Name, Sources })))
  }
  const KubernetesServices = [FederatedKubernetesService.of({ Service: 'api-v2', SharesIntentionsWith: ['api'] })]
  const published = FederationState.of({
    Datacenter: 'dc2',
    KubernetesServices,
    RenamedCallers: ['metrics worker', '* worker'],
  })
  await state.write((tx) => tx.putFederationState(published))
  await intend('api', { web: 'allow', worker: 'deny' })

  const callsCanary = (source: string) =>
    state.read((tx) => callableDestinationPredicate(tx, { source, datacenter: 'dc1', defaultAllow: false })('api-v2'))
      .value
  assert.deepEqual(['web', 'worker', 'other'].map(callsCanary), [true, false, false])
  await intend('api-v2', { other: 'allow' })
  assert.equal(callsCanary('web'), false)

  const allows = (source: string, datacenter: string) =>
    state.read((tx) =>
      checkEnforcedIntention(tx, { source, datacenter, destination: 'api', defaultAllow: true }, 'dc1'),
    ).value.allowed
  assert.deepEqual([allows('metrics', 'dc2'), allows('metrics', 'dc1'), allows('other', 'dc2')], [false, true, true])
  await intend('api', { metrics: 'allow', worker: 'deny' })
  assert.equal(allows('metrics', 'dc2'), true)
})

test('a check denies like the sidecars if stored intentions are too large to enforce', async (context) => {
  const datacenters = await federation(['dc1'])
  context.after(() => datacenters.close())
  const { state } = datacenters.of('dc1')
  const allowedAmong = async (length: number, largePeer: string) => {
    const allow = (fields: Partial<SourceIntention>) =>
      SourceIntention.of({ Action: 'allow', Precedence: 9, ...fields })
    const Sources = [
      allow({ Name: 'web' }),
      allow({ Name: 'web', Peer: 'east' }),
      ...Array.from({ length }, (_, at) => allow({ Name: 'job', Datacenter: `dc${at}`, Peer: largePeer })),
    ]
    await state.write((tx) =>
      tx.putConfigEntry(ServiceIntentions.of({ Kind: 'service-intentions', Name: 'api', Sources })),
    )
    const query = { source: 'web', datacenter: 'dc1', destination: 'api', defaultAllow: true }
    return state.read((tx) => [
      checkEnforcedIntention(tx, query).allowed,
      evaluateIntentions(readPeerIntentions(tx, 'east', 'api'), query).allowed,
    ]).value
  }
  assert.deepEqual(await allowedAmong(511, ''), [true, true])
  assert.deepEqual(await allowedAmong(512, ''), [false, true])
  assert.deepEqual(await allowedAmong(512, 'east'), [true, false])
})
