/**
 * Tests distinguishing server certificates from other certificates of the same CA.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isServerCertificate } from './servers.ts'

test('isServerCertificate() accepts only the name server.<datacenter>.<domain>', () => {
  const server = ['s1.server.dc1.consul', 'server.dc1.consul', 'localhost']
  assert.ok(isServerCertificate(server, 'consul'))
  assert.ok(isServerCertificate(server, 'consul', 'dc1'))
  assert.ok(isServerCertificate(['SERVER.DC1.consul'], 'consul', 'dc1'))
  assert.ok(isServerCertificate(['server.dc1.mesh.example'], 'mesh.example', 'dc1'))
  assert.ok(!isServerCertificate(server, 'consul', 'dc2'))
  assert.ok(!isServerCertificate(server, 'other', 'dc1'))
  for (const name of [
    'client.dc1.consul',
    's1.server.dc1.consul',
    'server.consul',
    'server..consul',
    'server.a.dc1.consul',
    'xserver.dc1.consul',
  ]) {
    assert.ok(!isServerCertificate([name], 'consul'), name)
  }
  assert.ok(!isServerCertificate([], 'consul'))
})
