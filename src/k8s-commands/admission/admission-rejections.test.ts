/**
 * Tests the explanations for rejections that a bare API server cannot produce. The messages are imitations.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { explainRejection } from './admission-rejections.ts'

test('explainRejection() suggests only the values that can help', () => {
  const webhook = 'failed calling webhook "labeled.consul-connect-injector.consul.hashicorp.com"'
  const denied = 'admission webhook "policy.example" denied the request'
  for (const [message, values] of Object.entries({
    [`${webhook}: context deadline exceeded`]: 'connectInject.hostNetwork',
    [`${webhook}: no endpoints available for service`]: '',
    'failed calling webhook "policy.example": context deadline exceeded': '',
    [`${denied}: GKE Warden rejected the request: linux capability 'NET_ADMIN' not allowed`]: '',
    [`${denied}: disallow-capabilities`]: 'connectInject.cni.enabled,connectInject.cni.namespace',
    [`${denied}: the label "team" is required`]: '',
    'unable to validate against any security context constraint': 'global.openshift.enabled,connectInject.cni.enabled',
    'something else': '',
  }))
    assert.equal(Object.keys(explainRejection(message).values).join(), values, message)
})
