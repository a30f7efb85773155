/**
 * Tests which issuer names the RPC port attributes to the mesh CA.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isSignedByMeshCa } from './client-ca.ts'

const ROOTS = {
  mesh: new Set(['CN=pri-1.consul.ca', 'CN=Shared']),
  servers: new Set(['CN=Shared', 'CN=ca.2027010100']),
}

test('a root, an unnamed intermediate, and a named one in any spelling belong to the mesh CA', () => {
  for (const issuer of [undefined, '', 'CN=pri-1.consul.ca', 'CN=dc2.1798761600', 'CN=\\ DC2.1798761600\\ '])
    assert.equal(isSignedByMeshCa(issuer, ROOTS), true, issuer)
})

test("the servers' CAs and their intermediates do not, whatever their names", () => {
  for (const issuer of ['CN=Shared', 'CN=ca.2027010100', 'CN=Consul Agent CA 123456789012', 'CN=Issuing CA 2.1'])
    assert.equal(isSignedByMeshCa(issuer, ROOTS), false, issuer)
})
