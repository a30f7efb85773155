/**
 * The trust record after a promotion by configuration.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '#base'
import { FederationMember, FederationTrust, TrustRotation } from '#codec'
import { withPrimaryDatacenter } from './registration.ts'
import { rotationSteps } from './rotation/rotation-record.ts'

const sources = { random: seededRandom(1), wallMs: () => 0 }
const Members = [
  FederationMember.of({ Datacenter: 'dc1', ID: '1', Status: 'active', JoinedBy: 'invitation' }),
  FederationMember.of({ Datacenter: 'dc2', ID: '2', Status: 'active', JoinedBy: 'invitation', Absent: true }),
]

test('the new primary restarts an unfinished rotation, and records that the former primary held the keys', () => {
  const Rotation = TrustRotation.of({ ID: 'old', Steps: rotationSteps(['server-ca']), Done: 1, Compromised: true })
  const trust = withPrimaryDatacenter(FederationTrust.of({ Primary: 'dc1', Members, Rotation }), 'dc2', sources)
  assert.partialDeepStrictEqual(trust, {
    Members: [{ HeldSecret: true }, { HeldSecret: false, Absent: false }],
    Rotation: { Done: 0, Targets: ['server-ca'], Compromised: true },
  })
  assert.equal(withPrimaryDatacenter(trust, 'dc2', sources), trust)
})
