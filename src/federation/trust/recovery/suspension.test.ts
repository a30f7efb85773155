/**
 * Tests whom a datacenter suspends after its trust came from a backup.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { RESTORED_TRUST, restoredTrustMarker, suspendedDatacenters, withUpdatedFederationMember } from '#ca'
import { FederationMember, FederationTrust, TrustHistory, TrustSummary } from '#codec'
import { readIssuerPolicy } from '#proxy-watch'
import { federation } from '../../../endpoints/testing/datacenters-fixture.ts'
import { nextRestoredTrust } from './suspension.ts'

const at = (Datacenter: string, changes: string, ...Removed: string[]) =>
  TrustSummary.of({ Datacenter, Removed, History: TrustHistory.of({ Changes: [...changes] }) })

test('a reported removal suspends a member only after a restore, until an eviction or invitation settles it', async (context) => {
  const all = await federation(['dc1'])
  context.after(() => all.close())
  const { state } = all.of('dc1')
  const Members = ['dc1', 'dc2', 'dc3'].map((ID) =>
    FederationMember.of({ Datacenter: ID, ID, Status: 'active', JoinedBy: 'invitation' }),
  )
  const trust = FederationTrust.of({ Primary: 'dc1', Members })
  await state.write((tx) => tx.putFederationTrust(trust) && tx.putTrustSecret(RESTORED_TRUST, restoredTrustMarker(tx)!))
  const suspended = () => state.read(suspendedDatacenters).value.join()
  const compare = async (...others: TrustSummary[]) => {
    await state.write((tx) => {
      const next = nextRestoredTrust(tx, at('dc1', 'ab'), others, others.length === 2)
      return next ? tx.putTrustSecret(RESTORED_TRUST, JSON.stringify(next)) : tx.deleteTrustSecret(RESTORED_TRUST)
    })
    return suspended()
  }
  assert.equal(await compare(at('dc2', 'a', 'dc3')), '', 'a witness from before a new invitation')
  assert.equal(await compare(at('dc2', 'abc', 'dc3'), at('dc3', 'ab')), 'dc3')
  assert.equal(await compare(at('dc3', 'ab')), 'dc3', 'a silent witness')
  assert.deepEqual(state.read((tx) => readIssuerPolicy(state, tx, 'dc1')).value?.RevokedDatacenters, ['dc3'])

  for (const [name, change] of [
    ['dc3', { ID: 'new' }],
    ['dc2', { Status: 'evicted' }],
  ] as const) {
    const settled = withUpdatedFederationMember(trust, name, (each) => ({ ...each, ...change }))
    await state.write((tx) => tx.putFederationTrust(settled))
    assert.equal(suspended(), '')
  }
  await state.write((tx) => tx.putFederationTrust(trust))
  assert.equal(await compare(at('dc2', 'ab'), at('dc3', 'ab')), '')
  assert.equal(await compare(at('dc2', 'abc', 'dc3')), '', 'after the confirmation')
})
