/**
 * Tests the root causes of the real producers' problems, in wire form and without their messages.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { CertificateExpiry } from '#ca'
import { findRootCauses } from '#client'
import type { ConfigMismatchEvent } from '#gossip'
import { storeError } from '#store'
import { findCertificateExpiryProblems } from './certificates.ts'
import {
  diagnoseConfigMismatch,
  diagnoseDialFailure,
  diagnoseFailedServers,
  diagnoseReplicationFailure,
} from './problem-texts.ts'
import type { FederationProblem } from './status.ts'
import { toProblemReply } from './status-call.ts'

const HERE = { datacenter: 'dc2', primaryDatacenter: 'dc1', domain: 'consul' }
const bare = (Code: string) => ({ Code, Message: '', Hint: '' })

function explains(cause: FederationProblem | undefined, effect: FederationProblem, datacenter = 'dc1'): boolean {
  assert.ok(cause)
  const describe = (each: FederationProblem) => ({
    code: each.Code,
    text: '',
    data: toProblemReply(each),
    datacenter,
    subject: 'pod s1',
  })
  return findRootCauses([cause, effect], describe).has(effect)
}

test('a full disk or a lost store explains only the failures that it causes', () => {
  const failures = (['STORE_FULL', 'STORE_UNREACHABLE'] as const).map((code) =>
    diagnoseReplicationFailure({ roles: storeError(code, { path: 'a', reason: 'b' }).message }, HERE),
  )
  assert.deepEqual(
    failures.map((each) => explains(bare('DISK_FULL'), each)),
    [true, false],
  )
  assert.deepEqual(
    failures.map((each) => explains(bare('SERVER_OUTDATED'), each)),
    [false, true],
  )
})

test('a problem explains those of the same address, server or datacenter', () => {
  const refused = (address: string) => diagnoseDialFailure('DIAL_REFUSED', '', 'dc1', HERE, undefined, address)
  assert.deepEqual(
    ['a:1', 'b:1'].map((each) => explains(refused('a:1'), refused(each))),
    [true, false],
  )
  const failed = [['s1'], ['s2'], ['s1', 's2']].map((names) =>
    diagnoseFailedServers(
      'dc1',
      names.map((node) => ({ node, address: 'a:1' })),
    ),
  )
  assert.deepEqual(
    failed.map((each) => explains(bare('SERVER_POD_DOWN'), each)),
    [true, false, false],
  )
  const key = diagnoseConfigMismatch({ kind: 'encryption-key' } as ConfigMismatchEvent, HERE)
  assert.deepEqual(
    ['dc1', 'dc3'].map((name) => explains(key, bare('DATACENTER_UNKNOWN'), name)),
    [true, false],
  )
})

test('an expired CA explains a failed handshake', () => {
  const expiry = { kind: 'local CA', state: 'expired', active: true, notAfterMs: 0 } as CertificateExpiry
  const [ca] = findCertificateExpiryProblems([expiry], HERE)
  assert.ok(ca)
  assert.ok(explains(ca, diagnoseDialFailure('DIAL_EXPIRED', '', 'dc1', HERE)))
  assert.ok(!explains(ca, diagnoseDialFailure('DIAL_UNKNOWN_CA', '', 'dc1', HERE)))
})
