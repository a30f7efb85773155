/**
 * Tests that a real problem gets its hint for Kubernetes from its data.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { CertificateExpiry } from '#ca'
import { findCertificateExpiryProblems, toProblemReply } from '#federation'
import { LOCAL_CA_HINT } from '#kubernetes'
import { kubernetesHintOf } from './federation-hints.ts'

test('the hint for an expired local CA does not depend on the message', () => {
  const expiry = { kind: 'local CA', state: 'expired', active: true, notAfterMs: 0 } as CertificateExpiry
  const [ca] = findCertificateExpiryProblems([expiry], {
    datacenter: 'dc1',
    primaryDatacenter: 'dc1',
    domain: 'consul',
  })
  assert.ok(ca)
  assert.equal(kubernetesHintOf({ ...toProblemReply(ca), Message: '' }), LOCAL_CA_HINT)
})
