/**
 * Tests how a secondary diffs federation states, and when it republishes its own.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ManualClock, Metrics, silentLogger, systemRandom } from '#base'
import { ConnectProxyConfig, FederationState, Node, NodeService, ServiceExport } from '#codec'
import { State } from '#state'
import { openMemoryStore } from '#store'
import { diffFederationStates, FEDERATION_STATE_REPUBLISH_MS, FederationStateAntiEntropy } from './federation-states.ts'

const remote = (datacenter: string, index: number) => FederationState.of({ Datacenter: datacenter, ModifyIndex: index })
const copy = (datacenter: string, primaryIndex: number) =>
  FederationState.of({ Datacenter: datacenter, PrimaryModifyIndex: primaryIndex, ModifyIndex: 900 })

const names = (states: readonly FederationState[]) => states.map((state) => state.Datacenter)

test('diffFederationStates() upserts new and changed states, and deletes removed ones', () => {
  const local = [copy('dc1', 10), copy('dc2', 11), copy('dc4', 5)]
  const { deletions, upserts } = diffFederationStates(local, [remote('dc1', 10), remote('dc2', 20), remote('dc3', 21)])
  assert.deepEqual(names(deletions), ['dc4'])
  assert.deepEqual(names(upserts), ['dc2', 'dc3'])
})

test('diffFederationStates() also upserts the lower indexes of a reinitialized primary', () => {
  const { upserts } = diffFederationStates([copy('dc1', 500)], [remote('dc1', 3)])
  assert.deepEqual(names(upserts), ['dc1'])
})

test('diffFederationStates() rewrites a replica that an earlier release stored without confirmed ages', () => {
  const aged = (state: FederationState, NotBefore: number) => [
    { ...state, ServiceExports: [ServiceExport.of({ NotBefore })] },
  ]
  const primary = aged(remote('dc2', 3), 60)
  assert.deepEqual(diffFederationStates(aged(copy('dc2', 3), 0), primary).upserts, primary)
  assert.deepEqual(diffFederationStates(aged(copy('dc2', 3), 60), primary).upserts, [])
})

test('the federation state is republished until it comes back through replication', async (t) => {
  const dependencies = { clock: new ManualClock(), log: silentLogger, random: systemRandom }
  const engine = await openMemoryStore()
  const state = await State.open({ ...dependencies, engine, metrics: new Metrics(), datacenter: 'dc2' })
  const told: (FederationState | null)[] = []
  const telling = new FederationStateAntiEntropy('dc2', {
    metrics: new Metrics(),
    ...dependencies,
    state,
    servers: () => [],
    apply: async (request) => void told.push(request.State),
  })
  t.after(async () => {
    telling.stop()
    await state.close()
    await engine.close()
  })
  const minutesPass = async (minutes: number) => {
    for (let step = 0; step < 10 * minutes; step++) {
      await new Promise(setImmediate)
      dependencies.clock.advance(FEDERATION_STATE_REPUBLISH_MS / 10)
    }
    await new Promise(setImmediate)
  }
  telling.start()
  await minutesPass(1.5)
  const [, again] = told
  assert.ok(again && told.length === 2)
  await state.write((tx) => tx.putFederationState(again))
  await minutesPass(5)
  assert.equal(told.length, 2)

  await state.write((tx) => {
    tx.putNode(Node.of({ Node: 'n1', Address: '10.0.0.1' }))
    const proxy = ConnectProxyConfig.of({ DestinationServiceName: 'new', Config: { earlier_identities: ['old'] } })
    const Meta = { 'k8s-namespace': 'a' }
    tx.putService('n1', NodeService.of({ Kind: 'connect-proxy', ID: 'p', Service: 'p', Meta, Proxy: proxy }))
  })
  await minutesPass(1.5)
  assert.deepEqual(
    told.slice(2).map((each) => each?.RenamedCallers),
    [['new old'], ['new old']],
  )
  // A Consul primary stores the state without Hanse's extensions.
  await state.write((tx) => tx.putFederationState({ ...again, UpdatedAt: '2030-01-01T00:00:00Z' }))
  await minutesPass(5)
  assert.equal(told.length, 4)
})
