/**
 * Tests the validation and ordering of promotions, and the comparison of replicas.
 */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { GLOBAL_MANAGEMENT_ID, replaceSecretWithVerifier, verifierOfSecret } from '#acl'
import { seededRandom, shuffled, uuid } from '#base'
import {
  ACLPolicy,
  ACLToken,
  FederationMember,
  FederationTrust,
  type PromotionNotice,
  PromotionProof,
  ReplicaState,
} from '#codec'
import { type State, StoredRoots } from '#state'
import { type Federation, federation } from '../../../endpoints/testing/datacenters-fixture.ts'
import {
  invalidPromotionReason,
  isNewerPromotion,
  PROMOTION_KEY_ACCESSOR,
  signPromotionNotice,
  unauthorizedPromotionReason,
} from './notice.ts'
import { describeReplicaLag } from './replica-state.ts'

const random = seededRandom(37)
const AT = '2026-01-01T00:00:00.000Z'
const verifier = { acl: { enabled: true, defaultPolicy: 'deny' }, wallMs: Date.parse(AT) } as const
const member = (Datacenter: string, Status = 'active') =>
  FederationMember.of({ Datacenter, ID: `id-${Datacenter}`, Status })
const trust = FederationTrust.of({ Primary: 'dc1', Members: [member('dc1'), member('dc2'), member('dc3', 'evicted')] })
const OWN_POLICY = ACLPolicy.of({
  ...{ ID: uuid(random), Name: 'all-of-dc2', Datacenters: ['dc2'] },
  Rules: 'acl = "write" operator = "write"',
})

let all: Federation
let state: State
const useCluster = (ClusterID: string) => state.write((tx) => tx.putCaRoots(StoredRoots.of({ ClusterID })))

before(async () => {
  all = await federation(['dc1', 'dc2'])
  state = all.of('dc2').state
  await state.write((tx) => tx.putFederationTrust(trust) && tx.putAclPolicy(OWN_POLICY))
  await useCluster('one')
})
after(() => all.close())

function notice(Primary: string, Epoch: number, fields: Partial<PromotionProof> = {}): PromotionNotice {
  return { Primary, Epoch, Promotion: PromotionProof.of({ From: 'dc1', At: AT, MemberID: `id-${Primary}`, ...fields }) }
}

/** Stores the hashed replica of a new token, and signs a promotion of dc2 with that token. */
async function signedBy(
  fields: Partial<ACLToken> = {},
  Primary = 'dc2',
  MemberID = `id-${Primary}`,
): Promise<PromotionNotice> {
  const Policies = [{ ID: GLOBAL_MANAGEMENT_ID, Name: '' }]
  const token = ACLToken.of({ AccessorID: uuid(random), SecretID: uuid(random), Policies, ...fields })
  await state.write((tx) => tx.putAclToken(replaceSecretWithVerifier(token)))
  return state.read((tx) =>
    signPromotionNotice(tx, notice(Primary, 1, { AccessorID: token.AccessorID, MemberID }), token.SecretID),
  ).value
}

const refusalOf = (promotion: PromotionNotice) =>
  state.read((tx) => unauthorizedPromotionReason(tx, promotion, verifier)).value

test('the signature covers every field, and the cluster ID', async () => {
  const [signed, other] = [await signedBy(), await signedBy()]
  assert.equal(refusalOf(signed), undefined)
  const changes: readonly Partial<PromotionProof>[] = [
    { From: 'dc3' },
    { At: '2026-01-02T00:00:00.000Z' },
    { MemberID: 'id-dc1' },
    { PrimaryLost: true },
    { AccessorID: other.Promotion.AccessorID },
    { Signature: other.Promotion.Signature },
    { Signature: '' },
  ]
  const forged = changes.map((change) => ({ ...signed, Promotion: { ...signed.Promotion, ...change } }))
  for (const each of [...forged, { ...signed, Epoch: 2 }, { ...signed, Primary: 'dc3' }]) {
    assert.match(refusalOf(each) ?? '', /signature of the promotion is invalid/, JSON.stringify(each))
  }
  await useCluster('another')
  assert.match(refusalOf(signed) ?? '', /signature of the promotion is invalid/)
})

test('only a valid global token that manages the primary can sign', async () => {
  assert.match(refusalOf(await signedBy({ Local: true })) ?? '', /is local/)
  assert.match(refusalOf(await signedBy({ ExpirationTime: '2025-01-01T00:00:00Z' })) ?? '', /has expired/)
  assert.match(refusalOf(await signedBy({ Policies: [{ ID: OWN_POLICY.ID, Name: '' }] })) ?? '', /lacks acl:write/)
  assert.match(refusalOf(notice('dc2', 1, { AccessorID: uuid(random) })) ?? '', /is not replicated/)
})

test('an evicted datacenter cannot be promoted under another member ID, unlike one that is not known yet', async () => {
  assert.match(refusalOf(await signedBy({}, 'dc3', 'made-up')) ?? '', /no longer a member/)
  assert.equal(refusalOf(await signedBy({}, 'dc4')), undefined)
})

test('a promotion of a former member, or with absurd fields, is refused regardless of its signer', () => {
  assert.equal(invalidPromotionReason(trust, notice('dc2', 1)), undefined)
  assert.match(invalidPromotionReason(trust, notice('dc3', 1)) ?? '', /no longer a member/)
  assert.match(invalidPromotionReason(trust, notice('dc2', 2 ** 50)) ?? '', /epoch/)
  assert.match(invalidPromotionReason(trust, notice('dc2\n', 1)) ?? '', /malformed/)
  assert.match(invalidPromotionReason(trust, notice('dc1', 1)) ?? '', /malformed/)
})

test('datacenters that see the same promotions in any order, and repeatedly, agree on the primary', () => {
  for (let round = 0; round < 200; round++) {
    const notices = ['dc2', 'dc3', 'dc4', 'dc5'].map((name) =>
      notice(name, 1 + random.int(2), { At: new Date(Date.parse(AT) + random.int(2)).toISOString() }),
    )
    const outcome = () =>
      shuffled([...notices, ...notices], random).reduce<Parameters<typeof isNewerPromotion>[1]>(
        (known, next) => (isNewerPromotion(next, known) ? next : known),
        trust,
      )
    const first = outcome()
    assert.deepEqual(outcome(), first)
    assert.equal(first.Epoch, Math.max(...notices.map(({ Epoch }) => Epoch)))
  }
})

test('a candidate lags unless it has the same records as another secondary, or provably newer ones', () => {
  const replica = (Index: number, Digest: string, Version = 1) =>
    ReplicaState.of({ Version, Types: { 'acl-tokens': { Index, Digest } } })
  assert.equal(describeReplicaLag(replica(5, 'same'), replica(9, 'same'), 'dc3'), undefined)
  assert.equal(describeReplicaLag(replica(9, 'new'), replica(5, 'old'), 'dc3'), undefined)
  assert.match(
    describeReplicaLag(replica(5, 'old'), replica(9, 'new'), 'dc3') ?? '',
    /"dc3" has replicated acl-tokens up to index 9/,
  )
  assert.match(describeReplicaLag(replica(9, 'one'), replica(0, 'other'), 'dc3') ?? '', /may be newer/)
  assert.match(
    describeReplicaLag(replica(9, 'same'), replica(9, 'same', 2), 'dc3') ?? '',
    /newer list of member datacenters/,
  )
})

test('a primary whose cluster_id has capitals accepts the signature of a secondary', async () => {
  await useCluster('one')
  const signed = await signedBy()
  await useCluster('ONE')
  assert.equal(refusalOf(signed), undefined)
})

test('the promotion key only replaces a lost primary, and a signature cannot be kept for later', async () => {
  const { Promotion } = notice('dc1', 1)
  await state.write((tx) => tx.putFederationTrust({ ...trust, Promotion, PromotionKey: verifierOfSecret('key') }))
  const refusal = (secret: string, fields: Partial<PromotionProof> = {}) => {
    const unsigned = notice('dc2', 2, { AccessorID: PROMOTION_KEY_ACCESSOR, PrimaryLost: true, ...fields })
    return refusalOf(state.read((tx) => signPromotionNotice(tx, unsigned, secret)).value) ?? ''
  }
  assert.equal(refusal('key'), '')
  assert.match(refusal('other'), /invalid/)
  assert.match(refusal('key', { PrimaryLost: false }), /only replace a lost primary/)
  assert.match(refusal('key', { At: '2025-12-31T00:00:00.000Z' }), /before the previous promotion/)
})
