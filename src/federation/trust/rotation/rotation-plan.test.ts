/**
 * Tests what a request to rotate covers, and what it does to a rotation in progress.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FederationMember, FederationTrust, type TrustRotation } from '#codec'
import { expandRotationTargets, planRotation } from './rotation-plan.ts'
import {
  nextRotationStep,
  type RotationRequest,
  runningRotation,
  withRotationScheduled,
  withRotationStepDone,
} from './rotation-record.ts'

const IDLE = FederationTrust.of({
  Primary: 'dc1',
  Members: [FederationMember.of({ Datacenter: 'dc1', Status: 'active', JoinedBy: 'founder' })],
})
const ALL = ['replication', 'server-ca', 'mesh-root', 'gossip'] as const

const rotationOf = (trust: FederationTrust): TrustRotation => trust.Rotation ?? assert.fail('there is no rotation')
const request = (trust: FederationTrust, change: Omit<RotationRequest, 'id' | 'wallMs'>, id = 'first') =>
  withRotationScheduled(trust, { id, wallMs: 1_000, ...change })

function after(steps: number, trust: FederationTrust): FederationTrust {
  return steps === 0 ? trust : after(steps - 1, { ...trust, Rotation: withRotationStepDone(rotationOf(trust), 2_000) })
}

const planOf = (trust: FederationTrust, Target: string, Compromised = false) =>
  planRotation(
    { Target, Compromised },
    { trust, states: [], acls: true, canRotateLocalCa: false, outlookOf: () => ({}) },
  )

test('stolen material covers what its holder could fetch, and tokens come first', () => {
  const covered = (Target: string, acls = true) =>
    expandRotationTargets({ Target, Compromised: true }, { acls, canRotateLocalCa: true })
  for (const target of ['all', 'replication']) assert.deepEqual(covered(target), ['tokens', ...ALL, 'local-ca'])
  assert.deepEqual(
    planOf(IDLE, 'all', true).Targets,
    ['tokens', ...ALL],
    'a local CA that cannot be rotated is omitted',
  )
  for (const target of ['server-ca', 'mesh-root', 'gossip']) assert.deepEqual(covered(target), [target])
  assert.deepEqual(covered('server-ca', false), [...ALL, 'local-ca'])
  const able = { acls: true, canRotateLocalCa: true }
  assert.deepEqual(expandRotationTargets({ Target: 'all', Compromised: false }, able), ALL)
  assert.deepEqual(expandRotationTargets({ Target: 'replication', Compromised: false }, able), ['replication'])
  for (const target of ['tokens', '', 'Gossip']) assert.throws(() => covered(target), /the target must be gossip,/)
})

test('after an eviction at any step, a gossip key is generated that the evicted datacenter never had', () => {
  const started = request(IDLE, { targets: ALL })
  for (let done = 0; done <= ALL.length * 3; done++) {
    let trust = request(after(done, started), { targets: ['gossip'] }, 'second')
    const begun = new Set<string>()
    for (let each = 0; each <= done; each++) {
      const step = nextRotationStep(rotationOf(after(each, started)))
      if (step?.target === 'gossip') begun.add(step.materialId)
    }
    let last = ''
    for (; runningRotation(trust); trust = after(1, trust)) {
      const step = nextRotationStep(rotationOf(trust))
      if (step?.name === 'gossip:retire') last = step.materialId
    }
    assert.ok(last !== '' && !begun.has(last), `after ${done} steps, the key is ${last}`)
  }
})

test('many evictions during one step queue one gossip rotation', () => {
  let trust = request(IDLE, { targets: ['gossip'] })
  for (let count = 0; count < 5; count++) trust = request(trust, { targets: ['gossip'] })
  assert.equal(rotationOf(trust).Steps?.length, 6)
})

test('a repeated request attaches, and another target is queued', () => {
  const trust = after(7, request(IDLE, { targets: ALL }))
  for (const target of ['all', 'mesh-root', 'gossip']) assert.equal(planOf(trust, target).Action, 'attach')
  const again = planOf(trust, 'server-ca')
  assert.deepEqual([again.Action, again.Steps?.at(-1)], ['queue', 'server-ca:retire'])
  assert.equal(planOf(request(IDLE, { targets: ['gossip'] }), 'all').Steps?.length, 12)
  assert.equal(planOf(after(5, trust), 'all').Action, 'start')
})

test('a compromise supersedes a rotation, and takes over its unfinished targets', () => {
  const trust = after(4, request(IDLE, { targets: ALL }))
  const plan = planOf(trust, 'gossip', true)
  assert.deepEqual([plan.Action, plan.Targets], ['supersede', ['server-ca', 'mesh-root', 'gossip']])
  const superseded = request(trust, { targets: ['gossip'], compromised: true }, 'second')
  assert.equal(nextRotationStep(rotationOf(superseded))?.materialId, 'second')
  assert.equal(planOf(superseded, 'gossip', true).Action, 'attach')
  const promoted = request(superseded, { targets: ['mesh-root'], supersede: true, retireLast: true })
  assert.equal(rotationOf(promoted).Compromised, true)
  assert.deepEqual(rotationOf(promoted).Steps?.slice(-3), ['server-ca:retire', 'mesh-root:retire', 'gossip:retire'])
})

test("tokens are replaced even during a rotation that replaces them, which may be an attacker's", () => {
  const plan = planOf(request(IDLE, { targets: ['tokens', ...ALL], compromised: true }), 'all', true)
  assert.deepEqual([plan.Action, plan.ReplacesManagementToken], ['supersede', true])
})
