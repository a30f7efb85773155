/**
 * Tests which departures from the WAN pool make a member absent.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { silentLogger, systemClock } from '#base'
import { FederationMember, FederationState, ServiceExport } from '#codec'
import type { GossipEvent, Member } from '#gossip'
import { federation } from '../../../endpoints/testing/datacenters-fixture.ts'
import { parseServerMember } from '../../wan/servers.ts'
import type { TrustCore, TrustTask } from '../trust-core.ts'
import { trackMemberPresence } from './presence.ts'

test('a member that has left is absent, and one that gossip has forgotten after a long outage is not', async (t) => {
  const all = await federation(['dc1'])
  t.after(() => all.close())
  const { state } = all.of('dc1')
  const server = (dc: string, status: Member['status']) =>
    ({ name: `s.${dc}`, status, tags: { role: 'consul', port: '8300', vsn: '2', build: '1.21.0', dc } }) as never
  const leaving = ['dc3', 'dc4', 'dc5']
  let pool: readonly Member[] = ['dc2', ...leaving].map((name) => server(name, 'failed'))
  const Members = ['dc2', ...leaving].map((ID) => FederationMember.of({ Datacenter: ID, ID, Status: 'active' }))
  await state.write((tx) => tx.updateFederationTrust((trust) => ({ ...trust, Primary: 'dc1', Members })))
  // The retained exports of the three members exceed one transaction.
  const ServiceExports = Array.from({ length: 46 }, (_, at) =>
    ServiceExport.of({ Namespace: 'shop', Name: `s${at}`, Annotations: { a: 'x'.repeat(8_000) } }),
  )
  for (const Datacenter of leaving)
    await state.write((tx) => tx.putFederationState(FederationState.of({ Datacenter, ServiceExports })))
  const record = () => state.read((tx) => tx.federationTrust()).value
  let emit = (_: GossipEvent) => {}
  let reconcile = async () => {}
  const wan = {
    members: () => pool,
    on: (listener: typeof emit) => {
      emit = listener
    },
  }
  const servers = (name: string) => pool.map(parseServerMember).filter((each) => each?.datacenter === name)
  trackMemberPresence({
    datacenter: 'dc1',
    record,
    dependencies: { state, wan, router: { servers }, clock: systemClock, log: silentLogger },
    addTask: (_: string, start: TrustTask) => start(new AbortController().signal),
    addReconciler: (_: string, _action: string, work: typeof reconcile) => (reconcile = work),
  } as unknown as TrustCore)
  await reconcile()
  pool = []
  emit({ type: 'member-reap', members: [server('dc2', 'failed'), ...leaving.map((name) => server(name, 'left'))] })
  await reconcile()
  assert.deepEqual(
    record()?.Members?.map(({ Absent }) => Absent),
    [false, true, true, true],
  )
  assert.deepEqual(
    state.read((tx) => tx.absentExports()).value.map(({ Datacenter }) => Datacenter),
    leaving,
  )
})
