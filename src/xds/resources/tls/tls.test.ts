/**
 * Tests the SDS secrets that carry certificates to Envoy.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { meshTlsSecrets } from './tls.ts'

const leaf = (CertPEM: string, PrivateKeyPEM: string) => ({ CertPEM, PrivateKeyPEM, ValidBefore: '' })

test('meshTlsSecrets() omits certificates that are not available yet, because Envoy rejects empty ones', () => {
  const names = (leafs: Parameters<typeof meshTlsSecrets>[0], roots: readonly string[]) =>
    meshTlsSecrets(leafs, roots).map(({ name }) => name)
  assert.deepEqual(names({ web: leaf('cert', 'key') }, ['root']), ['leaf:web', 'roots'])
  assert.deepEqual(names({ web: leaf('', '') }, ['root']), ['roots'])
  assert.deepEqual(names({ web: leaf('cert', 'key') }, []), ['leaf:web'])
  assert.deepEqual(names({ web: leaf('cert', 'key') }, ['']), ['leaf:web'])
})
