/**
 * A real server with the shorthand: validation, default deny, and claims on addresses.
 */

import assert from 'node:assert/strict'
import { randomBytes, randomUUID } from 'node:crypto'
import { rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { SHORTHAND } from '#base'
import { createCertificate, createCertificateAuthority } from '#codec'
import { eventually } from '../support/eventually.ts'
import { runProgram, ServerProcess, serverSettings, temporaryDirectory } from './server-process.ts'

const [MANAGEMENT, WORKLOAD] = [randomUUID(), randomUUID()]
const directory = temporaryDirectory()
let server: ServerProcess

function file(name: string, text: string): string {
  writeFileSync(join(directory, name), text, { mode: 0o600 })
  return join(directory, name)
}

const put = (token: string, path: string, body: unknown) =>
  server.ask('PUT', path, { headers: { 'X-Consul-Token': token }, body: JSON.stringify(body) })

before(async () => {
  const ca = createCertificateAuthority({})
  const { certPem, keyPem } = createCertificate({ ca, commonName: 'server', dnsNames: ['server.dc1.consul'], days: 90 })
  server = await ServerProcess.start({
    defaults: SHORTHAND,
    encrypt: randomBytes(32).toString('base64'),
    tls: {
      defaults: { ca_file: file('ca', ca.certPem), cert_file: file('cert', certPem), key_file: file('key', keyPem) },
    },
    acl: { tokens: { initial_management: MANAGEMENT } },
  })
  const token = { SecretID: WORKLOAD, ServiceIdentities: [{ ServiceName: 'web' }] }
  await eventually('a token is created', async () =>
    assert.equal((await put(MANAGEMENT, '/v1/acl/token', token)).status, 200),
  )
  await put(MANAGEMENT, '/v1/catalog/register', { Node: 'n1', Address: '127.0.0.1' })
})

after(async () => {
  await server.stop()
  rmSync(directory, { recursive: true })
})

test('hanse validate names the missing certificates and key', async () => {
  const path = file('bare.json', JSON.stringify(serverSettings(directory)))
  const { code, stderr } = await runProgram(['validate', '-defaults', SHORTHAND, path])
  assert.equal(code, 1)
  assert.match(stderr, /"defaults" = "[\d.]+".*"cert_file".*"encrypt"/)
})

test('a request without a token is denied', async () => {
  assert.equal((await put('', '/v1/kv/a', 1)).status, 403)
})

const virtual = (Address: string) => ({ TaggedAddresses: { virtual: { Address, Port: 80 } } })
const instance = (ID: string, address: string) => ({ Node: 'n1', Service: { ID, Service: 'web', ...virtual(address) } })
const CLAIMS: Record<string, (address: string) => unknown> = {
  '/v1/agent/service/register': (address) => ({ Name: 'web', ...virtual(address) }),
  '/v1/catalog/register': (address) => ({ ...instance('a', address), Address: '127.0.0.1', SkipNodeUpdate: true }),
  '/v1/txn': (address) => [{ Service: { Verb: 'set', ...instance('b', address) } }],
  '/v1/config': (address) => ({
    Kind: 'service-defaults',
    Name: 'web',
    Destination: { Addresses: [address], Port: 80 },
  }),
}

for (const [path, claim] of Object.entries(CLAIMS)) {
  test(`${path} requires mesh:write for a new address, but not for a stored one`, async () => {
    assert.match((await put(WORKLOAD, path, claim('192.0.2.1'))).text, /mesh:write/)
    for (const token of [MANAGEMENT, WORKLOAD]) {
      const { status, text } = await put(token, path, claim('192.0.2.1'))
      assert.equal(status, 200, text)
    }
    assert.match((await put(WORKLOAD, path, claim('192.0.2.2'))).text, /mesh:write/)
  })
}

test('registering an instance as a pod requires mesh:write, because sidecars route its IP', async () => {
  const pod = {
    ID: 'pod',
    Name: 'web',
    Address: '192.0.2.1',
    Meta: { 'managed-by': 'consul-k8s-endpoints-controller' },
  }
  assert.match((await put(WORKLOAD, '/v1/agent/service/register', pod)).text, /mesh:write/)
  assert.equal((await put(MANAGEMENT, '/v1/agent/service/register', pod)).status, 200)
})
