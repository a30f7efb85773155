/**
 * Relinking of local tokens to the policy copies in the primary, for any total number of policies.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Metrics, silentLogger, systemClock } from '#base'
import { ACLPolicy, ACLToken, AclIdMapping, FollowedPrimary } from '#codec'
import { State } from '#state'
import { openMemoryStore } from '#store'
import { federation } from '../testing/datacenters-fixture.ts'
import { createDenyRuleLossDetector } from './lost-deny-rules.ts'
import { relinkToMigratedAclObjects } from './migrated-acl-objects.ts'

const id = (n: number) => `${n}`.padStart(8, '0').concat('-1111-4111-8111-111111111111')
const TOKENS = 20
const POLICIES_EACH = 60

test('tokens are linked to more policies than one transaction can read', async () => {
  const one = await federation(['dc1'])
  const { state } = one.of('dc1')
  const all = Array.from({ length: TOKENS * POLICIES_EACH }, (_, n) => n)
  const copyOf = (n: number) => id(10_000 + n)
  const policies = all.map((n) => ACLPolicy.of({ ID: copyOf(n), Name: `copy-${n}` }))
  for (let token = 0; token < TOKENS; token++) {
    const own = all.slice(token * POLICIES_EACH, (token + 1) * POLICIES_EACH)
    await state.write((tx) => {
      for (const n of own) {
        tx.putAclPolicy(ACLPolicy.of({ ID: id(n), Name: `own-${n}` }))
        tx.putAclPolicy(ACLPolicy.of(policies[n]))
      }
      const Policies = own.map((n) => ({ ID: id(n), Name: '' }))
      tx.putAclToken(ACLToken.of({ AccessorID: id(token), SecretID: id(token), Local: true, Policies }))
    })
  }
  const copies = AclIdMapping.of({ Policies: Object.fromEntries(all.map((n) => [id(n), copyOf(n)])) })
  const there = { policies: new Map(policies.map((policy) => [policy.ID, policy])), roles: new Map() }
  const acl = { ...one.of('dc1').endpoints.acl, enabled: true }
  try {
    const { deleted } = await relinkToMigratedAclObjects(state, {
      datacenter: 'dc1',
      copies,
      losesDenial: createDenyRuleLossDetector(
        { acl, datacenter: 'dc1' },
        new Map(Object.entries(copies.Policies ?? {})),
        there,
      ),
      check: () => {},
      decide: () => ({}),
    })
    assert.deepEqual(deleted, [])
    const links = state.read((tx) => tx.aclTokens.all().flatMap(({ Policies }) => Policies ?? [])).value
    assert.deepEqual(
      links.map(({ ID }) => ID),
      all.map(copyOf),
    )
  } finally {
    await one.close()
  }
})

test('a token that another server commits just before the decision is linked, too', async () => {
  const engine = await openMemoryStore()
  const dependencies = { engine, clock: systemClock, log: silentLogger, metrics: new Metrics() }
  const open = () => State.open({ ...dependencies, datacenter: 'dc2', indexFloor: 0 })
  const [state, other] = [await open(), await open()]
  try {
    await state.write((tx) => tx.putFollowedPrimary(FollowedPrimary.of({ Datacenter: 'dc1', Offered: id(9) })))
    await other.consistent()
    const Policies = [{ ID: id(1), Name: '' }]
    const made = other.write((tx) =>
      tx.putAclToken(ACLToken.of({ AccessorID: id(3), SecretID: id(3), Local: true, Policies })),
    )
    await relinkToMigratedAclObjects(state, {
      datacenter: 'dc2',
      copies: AclIdMapping.of({ Policies: { [id(1)]: id(2) } }),
      losesDenial: () => false,
      check: () => {},
      decide(tx) {
        tx.putFollowedPrimary(FollowedPrimary.of({ Datacenter: 'dc1', ClusterID: id(9) }))
        return {}
      },
    })
    await made
    await state.consistent()
    assert.equal(state.read((tx) => tx.aclTokens.get(id(3))?.Policies?.[0]?.ID).value, id(2))
  } finally {
    await Promise.all([state.close(), other.close()])
    await engine.close()
  }
})
