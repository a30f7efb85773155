/**
 * Tests which file-based secrets change at each interval. test/compat/envoy-gateway-certificates.test.ts has the effect.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { NO_RESOURCES } from '../resources/kinds.ts'
import { ResourceEncoder } from './encoder.ts'
import { FileRereads } from './file-rereads.ts'

test("a secret alternates, unless Envoy rejects it or its file is the kubelet's or the system's", async () => {
  const encoder = await ResourceEncoder.load()
  const files = {
    own: '/tls/ca.crt',
    mounted: '/a/..data/ca.crt',
    mountedForOldEnvoy: '/b/ca.crt',
    system: '/etc/ssl/certs/ca-certificates.crt',
  }
  const secrets = Object.entries(files).map(([name, filename]) => ({
    name,
    validation_context: { trusted_ca: { filename } },
  }))
  const desired = encoder.encode({ ...NO_RESOURCES, secrets }, undefined, () => assert.fail())
  const rereads = new FileRereads()
  rereads.apply(desired, encoder)
  assert.deepEqual(rereads.names, ['own', 'mounted', 'mountedForOldEnvoy'])
  const respelledAfter = (...names: readonly string[]) => {
    rereads.next([{ kind: 'secrets', names, reason: '' }], [files.own, files.mounted, '/b/..data/ca.crt'])
    const current = rereads.apply(desired, encoder).secrets
    return Object.keys(files).filter((name) => current.get(name)?.version !== desired.secrets.get(name)?.version)
  }
  assert.deepEqual(
    [respelledAfter(), respelledAfter('own'), respelledAfter(), respelledAfter('own')],
    [['own'], ['own'], [], []],
  )
})
