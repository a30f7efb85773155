/**
 * Tests that ACL objects compare equal only if their fields are equal, although their hashes of concatenated fields can
 * collide.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isDeepStrictEqual } from 'node:util'
import { policyHash, roleHash, tokenHash } from '#acl'
import { seededRandom } from '#base'
import { ACLPolicy, ACLRole, ACLToken } from '#codec'
import { isPolicyReplicaCurrent, isRoleReplicaCurrent, isTokenReplicaCurrent } from './acl-replica-writer.ts'

const PAIRS = 8_000
const random = seededRandom(6)
/** Short enough that concatenated texts often collide. */
const text = () => ['', 'a', 'aa'][random.int(3)] ?? ''
const list = <T>(make: () => T): T[] => (random.int(2) === 0 ? [] : [make()])
const links = () => list(() => ({ ID: text(), Name: '' }))
const identities = () => ({
  ServiceIdentities: list(() => ({ ServiceName: text(), Datacenters: list(text) })),
  NodeIdentities: list(() => ({ NodeName: text(), Datacenter: text() })),
  TemplatedPolicies: list(() => ({
    ...{ TemplateID: '', TemplateName: 'a', Datacenters: list(text) },
    TemplateVariables: { Name: text() },
  })),
})

function check<T extends object>(make: () => T, isSame: (one: T, other: T) => boolean): void {
  let equal = 0
  for (let pair = 0; pair < PAIRS; pair++) {
    const [one, other] = [make(), make()]
    const isEqual = isDeepStrictEqual(one, other)
    if (isEqual) equal++
    assert.equal(isSame(one, other), isEqual, JSON.stringify([one, other]))
  }
  assert.ok(equal > 0)
}

test('isPolicyReplicaCurrent() is true exactly for equal policies', () => {
  const make = () => {
    const policy = ACLPolicy.of({ Name: text(), Description: text(), Rules: text(), Datacenters: list(text) })
    return { ...policy, Hash: policyHash(policy) }
  }
  check(make, isPolicyReplicaCurrent)
})

test('isRoleReplicaCurrent() is true exactly for equal roles', () => {
  const make = () => {
    const role = ACLRole.of({ Name: text(), Description: text(), Policies: links(), ...identities() })
    return { ...role, Hash: roleHash(role) }
  }
  check(make, isRoleReplicaCurrent)
})

test('isTokenReplicaCurrent() is true exactly for equal tokens', () => {
  const make = () => {
    const token = ACLToken.of({ Description: text(), Policies: links(), Roles: links(), ...identities() })
    return { ...token, Hash: tokenHash(token) }
  }
  check(make, isTokenReplicaCurrent)
})
