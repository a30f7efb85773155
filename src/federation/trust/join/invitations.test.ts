/**
 * Tests redemption, its retries and the renewal time against a real store.
 */
import assert from 'node:assert/strict'
import { createPublicKey } from 'node:crypto'
import { type TestContext, test } from 'node:test'
import { credentialHash, DAY_MS, Metrics, MINUTE_MS, silentLogger, systemClock, systemRandom } from '#base'
import { findActiveFederationMember, withUpdatedFederationMember } from '#ca'
import { FederationTrust, RedeemInvitationRequest, ServerCA } from '#codec'
import { MEMBER_CREDENTIAL_SECRET_NAME } from '#endpoints'
import { State } from '#state'
import { openMemoryStore } from '#store'
import { peerRejectionReason } from '../identity/peer-check.ts'
import { isCertOrCredentialRenewalDue, nextMemberCredential } from '../identity/renewal.ts'
import { activateServerCa, generateServerCa, stageServerCa } from '../identity/server-cas.ts'
import { generateServerKey, issueServerCertificate } from '../identity/server-certificates.ts'
import { putJsonSecret, WAN_IDENTITY_SECRET_NAME } from '../identity/stored-identity.ts'
import { redeemInvitation, storeInvitation } from './invitations.ts'
import { wouldLegacyMembersRejectInvitee } from './invite-operations.ts'

const NOW_MS = Date.now()

async function primary(t: TestContext) {
  const engine = await openMemoryStore()
  const dependencies = { clock: systemClock, log: silentLogger, metrics: new Metrics() }
  const state = await State.open({ engine, ...dependencies, datacenter: 'dc1', indexFloor: 0 })
  t.after(() => state.close().then(() => engine.close()))
  await state.write((tx) => tx.putFederationTrust(FederationTrust.of({ Primary: 'dc1' })))
  const record = () => state.read((tx) => tx.federationTrust()).value ?? FederationTrust.of()
  const invite = (id: string, createdAtMs = NOW_MS) => {
    const times = { createdAtMs, expiresAtMs: createdAtMs + 15 * MINUTE_MS }
    const invitation = { datacenter: 'dc2', secretHash: credentialHash('secret'), prefixes: null, ...times }
    return state.write((tx) => storeInvitation(tx, id, invitation))
  }
  const redeem = async (InvitationID: string, keyPem: string, { credential = 'c', wallMs = NOW_MS } = {}) => {
    const fields = { Member: 'dc2', InvitationID, Secret: 'secret', CredentialHash: credentialHash(credential) }
    const sources = { publicKey: createPublicKey(keyPem), wallMs, random: systemRandom }
    return (await state.write((tx) => redeemInvitation(tx, RedeemInvitationRequest.of(fields), sources))).value
  }
  const evict = () => {
    const ended = { Status: 'evicted', EndedAt: new Date(NOW_MS + 1).toISOString() }
    return state.write((tx) =>
      tx.updateFederationTrust((all) => withUpdatedFederationMember(all, 'dc2', (one) => ({ ...one, ...ended }))),
    )
  }
  return { state, record, invite, redeem, evict }
}

test('a redemption can be repeated with the same key and credential, and in no other way', async (t) => {
  const { record, invite, redeem } = await primary(t)
  await invite('one')
  const key = generateServerKey()
  const outcomes = await Promise.allSettled([redeem('one', key), redeem('one', generateServerKey())])
  assert.deepEqual(
    outcomes.map(({ status }) => status),
    ['fulfilled', 'rejected'],
  )
  const before = record()
  const again = await redeem('one', key, { wallMs: NOW_MS + 60 * MINUTE_MS })
  assert.equal(again.ID, findActiveFederationMember(before, 'dc2')?.ID)
  await assert.rejects(redeem('one', key, { credential: 'other' }), /already been used/)
  await assert.rejects(redeem('one', key, { wallMs: NOW_MS + 2 * DAY_MS }), /already been used/)
  assert.deepEqual(record(), before)
})

test('an eviction voids used and unused invitations, and a later invitation revives no certificate', async (t) => {
  const { record, invite, redeem, evict } = await primary(t)
  const key = generateServerKey()
  await invite('used')
  const { ID } = await redeem('used', key)
  await invite('unused')
  await evict()
  await assert.rejects(redeem('used', key), /already been used/)
  await assert.rejects(redeem('unused', key), /was evicted since it was invited/)
  await invite('later', NOW_MS + 2)
  const current = await redeem('later', generateServerKey(), { credential: 'new' })
  const refusal = (memberId: string, datacenters = ['dc2'], notAfterMs = NOW_MS + 1) =>
    peerRejectionReason(record(), { datacenters, memberId, notAfterMs }, 'generated', NOW_MS)
  assert.equal(refusal(current.ID), undefined)
  assert.match(refusal(ID) ?? '', /does not carry the current member ID of datacenter "dc2"/)
  assert.match(refusal(current.ID, ['dc2', 'dc1']) ?? '', /more than one datacenter/)
  assert.match(refusal(current.ID, ['dc2'], NOW_MS) ?? '', /has expired/)
})

test('a certificate is renewed after 10 of its 30 days, or when a later CA becomes active', async (t) => {
  const { state, invite, redeem } = await primary(t)
  const keyPem = generateServerKey()
  await invite('one')
  const member = await redeem('one', keyPem)
  const sources = { clock: systemClock, random: systemRandom }
  const [first, second] = [generateServerCa(sources), generateServerCa(sources)]
  const order = { member, domain: 'consul', publicKey: createPublicKey(keyPem), wallMs: NOW_MS, random: systemRandom }
  const certPem = issueServerCertificate(first, order)
  await state.write((tx) => {
    stageServerCa(tx, first, '')
    activateServerCa(tx, first.id, false)
    stageServerCa(tx, second, '')
    putJsonSecret(tx, WAN_IDENTITY_SECRET_NAME, { certPem, keyPem, receivedAtMs: NOW_MS })
  })
  const isDueAfter = (days: number) =>
    state.read((tx) => isCertOrCredentialRenewalDue(tx, 'dc2', NOW_MS + days * DAY_MS)).value
  assert.deepEqual([0, 9.9, 10.1].map(isDueAfter), [false, false, true])
  await state.write((tx) => activateServerCa(tx, second.id, false))
  assert.equal(isDueAfter(0), true)
})

test('a renewal keeps the credential, unless a rotation asks for a new one', async (t) => {
  const { state, invite, redeem } = await primary(t)
  await invite('one')
  await redeem('one', generateServerKey())
  const next = () => state.read((tx) => nextMemberCredential(tx, 'dc2', 'fresh')).value
  assert.equal(next(), '')
  await state.write((tx) => tx.putTrustSecret(MEMBER_CREDENTIAL_SECRET_NAME, 'c'))
  assert.equal(next(), 'c')
  await state.write((tx) =>
    tx.updateFederationTrust((all) =>
      withUpdatedFederationMember(all, 'dc2', (one) => ({ ...one, RenewalWanted: 'rotation' })),
    ),
  )
  assert.equal(next(), 'fresh')
})

test('a Consul member prevents only invitations that add a datacenter which it cannot verify', async (t) => {
  const { record, invite, redeem } = await primary(t)
  await invite('one')
  await redeem('one', generateServerKey())
  const sources = { clock: systemClock, random: systemRandom }
  const signer = ServerCA.of({ CertPEM: generateServerCa(sources).certPem })
  const tlsCaPem = generateServerCa(sources).certPem
  assert.equal(wouldLegacyMembersRejectInvitee(record(), 'dc3', undefined, tlsCaPem), true)
  assert.equal(wouldLegacyMembersRejectInvitee(record(), 'dc3', signer, tlsCaPem), true)
  assert.equal(wouldLegacyMembersRejectInvitee(record(), 'dc3', signer, signer.CertPEM), false)
  assert.equal(wouldLegacyMembersRejectInvitee(record(), 'dc3', { ...signer, Exclusive: true }, tlsCaPem), false)
  assert.equal(wouldLegacyMembersRejectInvitee(record(), 'dc2', signer, tlsCaPem), false)
})
