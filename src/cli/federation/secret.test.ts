/**
 * Tests `hanse federation secret` against a Consul primary's recorded responses (test/vectors/http.json).
 */
import assert from 'node:assert/strict'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { createCertificateAuthority } from '#codec'
import { parseFederationSecret } from '#federation'
import { runCommand } from '../testing/run-command.ts'

const folder = mkdtempSync(join(tmpdir(), 'hanse-secret-'))
after(() => rmSync(folder, { recursive: true }))

interface Exchange {
  readonly request: { readonly path: string }
  readonly response: { readonly status: number; readonly body: string }
}
const { exchanges }: { exchanges: readonly Exchange[] } = JSON.parse(
  readFileSync(new URL('../../../test/vectors/http.json', import.meta.url), 'utf8'),
)
function recorded(path: string) {
  const found = exchanges.find(({ request, response }) => request.path === path && response.status === 200)
  assert.ok(found, path)
  return { body: found.response.body }
}

const GATEWAY = {
  Node: { Node: 'a1', Address: '127.10.1.2', Datacenter: 'dc1' },
  Service: {
    ...{ Kind: 'mesh-gateway', ID: 'mgw', Service: 'mesh-gateway', Port: 8443, Meta: { 'consul-wan-federation': '1' } },
    TaggedAddresses: { lan: { Address: '127.0.0.1', Port: 8443 }, wan: { Address: '198.51.100.8', Port: 443 } },
  },
  Checks: [],
}

test('federation secret reads the gateways and the gossip key from a Consul primary', async () => {
  const { certPem, keyPem } = createCertificateAuthority({})
  const [ca, key, out] = ['ca.pem', 'ca-key.pem', 'secret.yaml'].map((name) => join(folder, name)) as [
    string,
    string,
    string,
  ]
  writeFileSync(ca, certPem)
  writeFileSync(key, keyPem)
  const answers = {
    'GET /v1/agent/self': recorded('/v1/agent/self'),
    'GET /v1/internal/federation-states/mesh-gateways': { body: { dc1: [GATEWAY] } },
    'GET /v1/operator/keyring?local-only=true': recorded('/v1/operator/keyring?local-only=true'),
  }
  const words = ['federation', 'secret', '-ca', ca, '-ca-key', key, '-out', out]
  const { status, both, asked } = await runCommand(words, { answers })
  assert.equal(status, 0, both)
  assert.deepEqual(
    asked.map(({ line }) => line),
    Object.keys(answers),
  )
  const secret = parseFederationSecret(readFileSync(out, 'utf8'), out)
  assert.deepEqual(secret.serverConfig, { primaryDatacenter: 'dc1', primaryGateways: ['198.51.100.8:443'] })
  assert.equal(secret.gossipEncryptionKey, 'I8pGpYyHEpzLyYLkqHXoM97qQ4ySsT3LIGJkg/8eHxM=')
})
