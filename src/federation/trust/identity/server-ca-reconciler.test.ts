/**
 * Tests when a promoted primary activates its own server CA without waiting for the lost primary.
 */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { DAY_MS, silentLogger, systemClock, systemRandom } from '#base'
import { FederationMember, FederationTrust, ServerCA } from '#codec'
import { federation } from '../../../endpoints/testing/datacenters-fixture.ts'
import type { MemberWaitOptions } from '../blocking-datacenters.ts'
import type { FederationJoinContext } from '../join/context.ts'
import { ServerCaReconciler } from './server-ca-reconciler.ts'
import { generateServerCa } from './server-cas.ts'
import { readActiveServerCaWithKey } from './stored-identity.ts'

/** Promotes dc1 while its certificate has five days left. @param away - unreachable members beside the lost primary */
async function promoted(context: TestContext, away: readonly string[] = []) {
  const all = await federation(['dc1'])
  context.after(() => all.close())
  const { state } = all.of('dc1')
  const old = generateServerCa({ clock: systemClock, random: systemRandom })
  const ServerCAs = [ServerCA.of({ ID: old.id, CertPEM: old.certPem, Source: 'generated', Active: true })]
  const Members = [FederationMember.of({ Datacenter: 'dc1', Status: 'active' })]
  await state.write((tx) => tx.putFederationTrust(FederationTrust.of({ Primary: 'dc1', Members, ServerCAs })))
  let wallMs = systemClock.wallMs()
  const Servers = [{ CertificateMemberID: 'id', CertificateNotAfter: new Date(wallMs + 5 * DAY_MS).toISOString() }]
  const core = {
    datacenter: 'dc1',
    dependencies: { state, clock: { wallMs: () => wallMs }, random: systemRandom, log: silentLogger },
    record: () => state.read((tx) => tx.federationTrust()).value,
    waitingFor: (_: unknown, { includeLost }: MemberWaitOptions) =>
      [...away, ...(includeLost ? ['lost'] : [])].map((Datacenter) => ({ Datacenter })),
    view: {},
    reportOf: () => ({ Servers }),
  }
  const reconciler = new ServerCaReconciler({ core, local() {} } as unknown as FederationJoinContext)
  const signsAfter = async (days: number) => {
    wallMs += days * DAY_MS
    await reconciler.reconcile()
    return state.read(readActiveServerCaWithKey).value !== undefined
  }
  assert.equal(await signsAfter(0), false)
  return { reconciler, signsAfter }
}

test('the CA becomes active before certificates expire that were already old at the promotion', async (context) => {
  const { signsAfter } = await promoted(context)
  assert.deepEqual([await signsAfter(2), await signsAfter(1)], [false, true])
})

test("a newcomer's invitation waits for an unreachable member, but not for the lost primary or the invitee", async (context) => {
  const { reconciler, signsAfter } = await promoted(context, ['dc3'])
  await reconciler.activateForInvitation('newcomer')
  assert.equal(await signsAfter(0), false)
  await reconciler.activateForInvitation('dc3')
  assert.equal(await signsAfter(0), true)
})
