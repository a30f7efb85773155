/**
 * Tests file-based secrets. test/compat/envoy-gateway-api.test.ts uses a real Envoy to test files that appear late.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type IngressConfig, type LinkedServiceConfig, resolveEnvoyFeatures } from '#mesh'
import { ingressSecrets } from '../gateways/ingress-tls.ts'
import { tlsOriginationSecrets } from '../gateways/terminating-gateway-tls.ts'
import type { RenderContext } from '../render-context.ts'

const Certificates: IngressConfig['Certificates'] = [
  { Name: 'inline', AreFiles: false, Certificate: 'PEM', PrivateKey: 'PEM' },
  { Name: 'own', AreFiles: true, Certificate: '/tls/..data/tls.crt', PrivateKey: '/tls/..data/tls.key' },
]
const WATCH = { watched_directory: { path: '/tls' } }

function secretsFor(version: string, isFallback = false) {
  const context = { envoy: resolveEnvoyFeatures({ version, tls: '' }), isFallback } as RenderContext
  return [
    ...ingressSecrets({ Certificates } as IngressConfig, context),
    ...tlsOriginationSecrets({ CAFile: '/tls/ca.crt', CertFile: '', KeyFile: '' } as LinkedServiceConfig, context),
  ].map((each) => each.tls_certificate ?? each.validation_context)
}

const secretsIn = (own: string, ca: string, watch = {}) => [
  { certificate_chain: { inline_string: 'PEM' }, private_key: { inline_string: 'PEM' } },
  { certificate_chain: { filename: `${own}/tls.crt` }, private_key: { filename: `${own}/tls.key` }, ...watch },
  { trusted_ca: { filename: `${ca}/ca.crt` }, ...watch },
]

test('only an Envoy that survives missing files gets a watched directory', () => {
  assert.deepEqual(secretsFor('1.40.0'), secretsIn('/tls/..data', '/tls', WATCH))
  assert.deepEqual(secretsFor('1.36.4'), secretsIn('/tls', '/tls'))
})

test('the substitute of a secret names the same files differently', () => {
  assert.deepEqual(secretsFor('1.40.0', true), secretsIn('/tls/..data/.', '/tls/.', WATCH))
  assert.deepEqual(secretsFor('1.36.4', true), secretsIn('/tls/.', '/tls/.'))
})
