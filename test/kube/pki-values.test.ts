/**
 * Tests the Helm values for Vault as the mesh CA, and for the servers' own certificate.
 */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { parseConfigMapSettings } from '#kubernetes'
import { merged } from './installation.ts'
import { type Rendered, render, withoutEffect } from './rendering.ts'

const HANSE = fileURLToPath(new URL('../../bin/hanse', import.meta.url))
const connectCA = { address: 'https://vault.example:8200', rootPKIPath: 'root' }
const EXTERNAL = { server: { enabled: false }, externalServers: { hosts: ['192.0.2.1'] } }
const OWN = {
  global: { name: 'consul', defaults: '0.6', tls: { caCert: { secretName: 'own', secretKey: 'ca.crt' } } },
  server: { serverCert: { secretName: 'own' } },
}

const withVault = (more: Record<string, unknown> = {}, values: Record<string, unknown> = {}) => {
  const vault = merged({ enabled: true, consulServerRole: 'hanse', connectCA }, more)
  return merged({ global: { name: 'consul', secretsBackend: { vault } } }, values)
}
const adding = (ca_config: object) => ({
  connectCA: { additionalConfig: JSON.stringify({ connect: [{ ca_config: [ca_config] }] }) },
})
const named = (objects: readonly Rendered[], name: string) => objects.find(({ metadata }) => metadata.name === name)
const filesOf = (objects: readonly Rendered[]) => named(objects, 'consul-server-config')?.data ?? {}
const configOf = (objects: readonly Rendered[]) => JSON.parse(filesOf(objects)['vault-ca.json'] ?? '{}').connect
const serversOf = (objects: readonly Rendered[]) => JSON.stringify(objects.find(({ kind }) => kind === 'StatefulSet'))

/** Runs `hanse validate` on the servers' configuration, and on these further files. */
function validate(objects: readonly Rendered[], more: Record<string, string> = {}): void {
  const folder = mkdtempSync(join(tmpdir(), 'hanse-chart-'))
  for (const [name, text] of Object.entries({ ...filesOf(objects), ...more })) writeFileSync(join(folder, name), text)
  const { status, stdout, stderr } = spawnSync(HANSE, ['validate', folder], { encoding: 'utf8' })
  rmSync(folder, { recursive: true })
  assert.equal(status, 0, stdout + stderr)
}

test("Consul's values for Vault become settings that the servers accept, and a change restarts them", async () => {
  const one = { server: { replicas: 1, connect: false } }
  const vault = merged(adding({ LeafCertTTL: '36h', namespace: 'wins' }), {
    ...{ vaultNamespace: 'team', ca: { secretName: 'vault-ca' } },
    connectCA: { authMethodPath: 'east', intermediatePKIPath: 'unused' },
  })
  const objects = await render(withVault(vault, one))
  assert.deepEqual(configOf(objects), {
    ca_provider: 'vault',
    ca_config: {
      ...{ address: connectCA.address, root_pki_path: 'root', intermediate_pki_path: 'unused' },
      ...{ namespace: 'wins', leaf_cert_ttl: '36h', ca_file: '/consul/vault-ca/tls.crt' },
      auth_method: { type: 'kubernetes', mount_path: 'east', params: { role: 'hanse' } },
    },
  })
  validate(objects)
  assert.match(serversOf(objects), /serviceAccountToken.*"secretName":"vault-ca"/)
  assert.equal(JSON.parse(filesOf(objects)['server.json'] ?? '').connect.enabled, true)

  const extraVolumes = [{ type: 'secret', name: 'vault-token', load: true }]
  const withToken = await render(withVault({ consulServerRole: '' }, merged(one, { server: { extraVolumes } })))
  validate(withToken, { 'z.json': '{"connect": {"ca_config": {"token": "from-a-secret"}}}' })
  assert.doesNotMatch(JSON.stringify(withToken), /serviceAccountToken|consul-server-vault/)
  const [before, after] = [objects, withToken].map((each) => /config-checksum":"\w+/.exec(serversOf(each))?.[0])
  assert.notEqual(before, after)
})

test('another auth method replaces the role, and a secondary keeps the settings', async () => {
  const auth_method = { type: 'approle', params: { role_id_file_path: '/id', secret_id_file_path: '/secret' } }
  const secondary = { global: { datacenter: 'dc2', federation: { invitation: { secretName: 'invitation' } } } }
  assert.deepEqual(
    configOf(await render(withVault(adding({ auth_method }), secondary))).ca_config.auth_method,
    auth_method,
  )
})

test('paths in Vault, credentials and incomplete settings are rejected by name', async () => {
  const vault = merged(adding({ Token: 'hunter2', auth_method: [{ type: 'jwt', params: { jwt: 'hunter2' } }] }), {
    connectCA: { address: 'https://me:hunter2@vault.example', rootPKIPath: '' },
  })
  const global = {
    meshCA: { secretName: 'mesh-ca' },
    gossipEncryption: { secretName: 'secret/data/gossip', secretKey: 'key' },
    tls: { caCert: { secretName: 'pki/cert/ca' } },
  }
  await assert.rejects(render(withVault(vault, { global })), ({ message }: Error) => {
    assert.match(
      message,
      /"connect\.ca_config\.auth_method\.params\.jwt".*\n.*"connect\.ca_config\.token".*extraVolumes/,
    )
    assert.match(message, /address must be.*\n.*rootPKIPath is empty.*\n.*meshCA are mutually exclusive/)
    assert.match(
      message,
      /gossipEncryption\.secretName is a path in Vault.*Operator.*\nglobal\.tls\.caCert\.secretName/,
    )
    return !message.includes('hunter2')
  })
  const unreadable = { consulServerRole: '', connectCA: { additionalConfig: '{"connect"' } }
  await assert.rejects(
    render(withVault(unreadable)),
    /must be a JSON object\n.*consulServerRole is empty.*"consul-server"/,
  )
})

test("with external servers, a path in Vault is rejected as the agents' gossip key", async () => {
  const global = { defaults: '0.6', gossipEncryption: { secretName: 'secret/data/gossip', secretKey: 'key' } }
  const values = withVault({}, merged(EXTERNAL, { global, client: { enabled: true } }))
  await assert.rejects(render(values), /gossipEncryption\.secretName is a path in Vault/)
})

test('values that do not apply change nothing, whatever their type, and the notes list them', async () => {
  const off = withVault({ enabled: false, ca: 'text' }, { server: { serverCert: 'text' } })
  assert.equal(serversOf(await render(off)), serversOf(await render({ global: { name: 'consul' } })))
  assert.match(String(await withoutEffect(off)), /connectCA: requires .*serverCert: unknown or invalid/)
  const external = withVault({}, merged(OWN, EXTERNAL))
  assert.match(String(await withoutEffect(external)), /vault: the chart does not.*serverCert: the chart does not/)
})

test('the servers mount their own certificate, and the controller gets the names that it needs', async () => {
  const federation = { enabled: true, primaryDatacenter: 'dc0' }
  const global = { defaults: null, tls: { enabled: true }, federation }
  const objects = await render(merged(OWN, { global, meshGateway: { enabled: true } }))
  assert.match(serversOf(objects), /"server-cert","secret":\{"secretName":"own"/)
  const pods = (parent: string) => [0, 1, 2].map((at) => `consul-server-${at}.${parent}`)
  const [server, service] = ['server.dc1.consul', 'consul-server.mesh.svc']
  assert.deepEqual(parseConfigMapSettings(named(objects, 'consul-controller-config') ?? assert.fail())?.serverCert, {
    secretName: 'own',
    dnsNames: [server, service, 'localhost', ...pods(server), ...pods(service)],
  })
})

test("server.serverCert needs TLS and its CA, and the CA's key for a federation secret", async () => {
  for (const tls of [{ enabled: false }, { caCert: { secretName: null } }]) {
    const values = merged(OWN, { global: { tls } })
    assert.match(String(await withoutEffect(values)), /serverCert: requires global\.tls\.enabled, and .*caCert/)
    assert.match(serversOf(await render(values)), /"server-cert","secret":\{"secretName":"consul-server-cert"/)
  }
  const global = { federation: { enabled: true, createFederationSecret: true } }
  await assert.rejects(render(merged(OWN, { global })), /requires global\.tls\.caKey/)
})
