/**
 * Which signs of invitations restrict a datacenter that the trust record does not list.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { systemClock } from '#base'
import { CARoot, FederationMember, FederationTrust, ServerCA } from '#codec'
import { StoredRoots } from '#state'
import { federation } from '../testing/fixture.ts'
import { MemberAccessControl } from './member-access.ts'

test('issuer binding restricts an unknown datacenter, unless only Vault has turned it on', async (t) => {
  const all = await federation(['dc1'], { clock: systemClock })
  t.after(() => all.close())
  const { state } = all.of('dc1')
  const site = { datacenter: 'dc1', primaryDatacenter: 'dc1' }
  const access = new MemberAccessControl({ state, clock: systemClock, site })
  const founder = FederationMember.of({ Datacenter: 'dc1', Status: 'active', JoinedBy: 'founder' })
  const isRestricted = async (Name: string, trust: Partial<FederationTrust> = {}) => {
    await state.write((tx) => {
      tx.putCaRoots(StoredRoots.of({ Roots: [CARoot.of({ ID: 'root', Name, Active: true })] }))
      tx.updateFederationTrust(() =>
        FederationTrust.of({ Primary: 'dc1', IssuerBinding: 'preparing', Members: [founder], ...trust }),
      )
    })
    return access.isRestricted('dc2')
  }
  const vault = 'Vault CA Primary Cert'
  assert.equal(await isRestricted('Consul CA Primary Cert'), true)
  assert.equal(await isRestricted(vault), false)
  assert.equal(await isRestricted(vault, { ServerCAs: [ServerCA.of({ ID: 'of an invitation', Active: true })] }), true)
  for (const other of [{ Status: 'evicted' }, { JoinedBy: 'invitation' }] as const)
    assert.equal(await isRestricted(vault, { Members: [founder, { ...founder, Datacenter: 'dc3', ...other }] }), true)
})

test("an invited datacenter cannot write another secondary's exports, even with a replayed token", async (t) => {
  const all = await federation(['dc1'], { clock: systemClock })
  t.after(() => all.close())
  const { state } = all.of('dc1')
  const Members = [FederationMember.of({ Datacenter: 'dc3', Status: 'active', JoinedBy: 'invitation' })]
  await state.write((tx) => tx.updateFederationTrust(() => FederationTrust.of({ Primary: 'dc1', Members })))
  const admit = (datacenter: string, operation: string, caller = 'dc3') => {
    const site = { datacenter, primaryDatacenter: 'dc1' }
    new MemberAccessControl({ state, clock: systemClock, site }).admit(operation, {}, caller, undefined)
  }
  for (const operation of ['ConfigEntry.Apply', 'ConfigEntry.Delete']) {
    assert.throws(() => admit('dc2', operation), /joined by invitation/)
    admit('dc1', operation)
    admit('dc2', operation, 'dc1')
    admit('dc3', operation)
  }
  admit('dc2', 'ConfigEntry.Get')
})
