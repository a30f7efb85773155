/**
 * Tests file-based secrets. test/compat/envoy-gateway-api.test.ts uses a real Envoy to test files that appear late.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ProxyResources } from '../kinds.ts'
import { withAlternateSecretPaths, withSafeFileWatches } from './certificate-files.ts'

const watched_directory = { path: '/tls' }
const inline = { name: 'leaf', tls_certificate: { private_key: { inline_string: 'PEM' } } }
const RESOURCES: ProxyResources = {
  ...{ clusters: [], endpoints: [], listeners: [], routes: [] },
  secrets: [
    inline,
    { name: 'own', tls_certificate: { private_key: { filename: '/tls/..data/tls.key' }, watched_directory } },
    { name: 'ca', validation_context: { trusted_ca: { filename: '/tls/ca.crt' }, watched_directory } },
  ],
}

test('only an Envoy that survives missing files gets a watched directory', () => {
  assert.equal(withSafeFileWatches(RESOURCES, { version: '1.40.0', tls: '' }), RESOURCES)
  assert.deepEqual(withSafeFileWatches(RESOURCES, { version: '1.36.4', tls: '' }).secrets, [
    inline,
    { name: 'own', tls_certificate: { private_key: { filename: '/tls/tls.key' } } },
    { name: 'ca', validation_context: { trusted_ca: { filename: '/tls/ca.crt' } } },
  ])
})

test('the substitute of a secret names the same files differently', () => {
  assert.deepEqual(withAlternateSecretPaths(RESOURCES).secrets, [
    inline,
    { name: 'own', tls_certificate: { private_key: { filename: '/tls/..data/./tls.key' }, watched_directory } },
    { name: 'ca', validation_context: { trusted_ca: { filename: '/tls/./ca.crt' }, watched_directory } },
  ])
})
