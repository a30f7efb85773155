/**
 * Tests the settings of the CA provider `vault`.
 */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { validateCAConfiguration, withoutVaultSettings } from '#ca'
import { CAConfiguration } from '#codec'
import { buildDebugConfig } from '../agent-info.ts'
import { planReload } from '../reload.ts'
import { loadConfig } from './load.ts'

const SERVER = ['-server', '-data-dir=/d', '-bind=127.0.0.1']
const MOUNT = 'address = "https://vault.test:8200/"  root_pki_path = "/mesh/root/"'
const load = (connect: string) => loadConfig({ args: [...SERVER, '-hcl', `connect { ${connect} }`] })
const vault = (settings: string) => `ca_provider = "vault"  ca_config { ${settings} }`
const login = (type: string, params: string) =>
  vault(`${MOUNT}  auth_method { type = "${type}"  params { ${params} } }`)

test('the settings name the file from which the token was loaded', (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'hanse-vault-'))
  t.after(() => rmSync(folder, { recursive: true }))
  const token = join(folder, 'sink')
  writeFileSync(token, 'first')
  const args = [...SERVER, '-hcl', `connect { ${vault(MOUNT)} }`, `-value-file=connect.ca_config.token=${token}`]
  assert.partialDeepStrictEqual(loadConfig({ args }).config.connect.vault, {
    auth: { token: 'first' },
    valueFiles: { token },
  })
})

test("Vault's settings are kept apart from the CA configuration, and unused ones cause warnings", () => {
  const { config, warnings } = load(
    vault(`${MOUNT}  Token = "t"  RootPKINamespace = "a/"  namespace = "b"  leaf_cert_ttl = "2h"  cluster_id = "c"
      intermediate_pki_path = "i"  CAFile = "ca.pem"  tls_server_name = "v"  tls_skip_verify = true`),
  )
  assert.partialDeepStrictEqual(config.connect.vault, {
    ...{ address: 'https://vault.test:8200', rootPkiPath: 'mesh/root', namespace: 'b', rootPkiNamespace: 'a' },
    ...{ auth: { token: 't' }, tls: { caFile: 'ca.pem', serverName: 'v', skipVerify: true } },
  })
  assert.deepEqual(
    config.connect.authority,
    CAConfiguration.of({ Provider: 'consul', Config: { leaf_cert_ttl: '2h' } }),
  )
  assert.match(warnings.join('\n'), /"intermediate_pki_path" has no effect.*\n.*"tls_skip_verify" lets anyone/)
  const plain = vault('address = "http://127.vault.test"  root_pki_path = "p"  token = "t"')
  assert.match(load(plain).warnings.join(), /"address" has no TLS/)
})

test('each auth method takes its credentials from values or files', () => {
  const cases = [
    ['kubernetes', 'role = "r"', { role: 'r' }, { jwt: '/var/run/secrets/kubernetes.io/serviceaccount/token' }],
    ['kubernetes', 'role = "r"  token_path = "/t"', { role: 'r' }, { jwt: '/t' }],
    ['kubernetes', 'role = "r"  jwt = "j"', { role: 'r', jwt: 'j' }, {}],
    ['jwt', 'role = "r"  path = "/j"', { role: 'r' }, { jwt: '/j' }],
    ['jwt', 'path = "/j"  jwt_read_period = "1m"  remove_jwt_follows_symlinks = false', {}, { jwt: '/j' }],
    ['approle', 'role_id = "r"  secret_id_file_path = "/s"', { role_id: 'r' }, { secret_id: '/s' }],
    ['approle', 'role_id_file_path = "/r"  remove_secret_id_file_after_reading = false', {}, { role_id: '/r' }],
  ] as const
  for (const [mountPath, given, params, paramFiles] of cases)
    assert.deepEqual(load(login(mountPath, given)).config.connect.vault?.auth, { mountPath, params, paramFiles })
})

test('JSON may write blocks as lists, and a secret may come from its own file', (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'hanse-vault-'))
  t.after(() => rmSync(folder, { recursive: true }))
  const AuthMethod = [{ Type: 'approle', MountPath: 'apps', Params: [{ role_id: 'r' }] }]
  const ca_config = [{ Address: 'https://v', RootPKIPath: 'p', AuthMethod }]
  writeFileSync(join(folder, 'a.json'), JSON.stringify({ connect: [{ ca_provider: 'vault', ca_config }] }))
  writeFileSync(join(folder, 'secret'), 's\n')
  const secret = `-value-file=connect.ca_config.AuthMethod.Params.secret_id=${folder}/secret`
  const { config } = loadConfig({ args: [...SERVER, '-config-dir', folder, secret] })
  assert.partialDeepStrictEqual(config.connect.vault?.auth, {
    mountPath: 'apps',
    params: { role_id: 'r', secret_id: 's' },
  })
})

test('invalid settings are named, and their values are not quoted', () => {
  const valid = `${MOUNT}  token = "SECRET"`
  const cases: readonly (readonly [string, RegExp])[] = [
    ['ca_provider = "vault"', /"address" must be a URL.*"root_pki_path".*"token" or "auth_method"/s],
    [vault('address = "https://u:SECRET@v"  root_pki_path = "p"  token = "t"'), /without credentials/],
    [vault('address = "https://v?SECRET"  root_pki_path = "p"  token = "t"'), /or a query/],
    [vault(`${valid}  namespace = "a/../SECRET"`), /"namespace" is not a path/],
    [vault(`${MOUNT}  token = ["SECRET"]`), /"token" must be a string/],
    [vault(`${MOUNT}  token = "SECRET\\nx"`), /printable ASCII/],
    [vault(`${valid}  tokne = "SECRET"`), /invalid keys: tokne/],
    [vault(`${valid}  private_key = "SECRET"`), /PrivateKey cannot be set/],
    [vault(`${valid}  cert_file = "c"`), /set together/],
    [vault(`${valid}  tls_skip_verify = "SECRET"`), /true or false/],
    [vault(`${MOUNT}  auth_method = "SECRET"`), /must be an object/],
    [`${vault(valid)}  ca_cert_file = "c"  ca_key_file = "k"`, /either in Vault or in files/],
    ['ca_config { token = "SECRET" }', /"token" needs "connect.ca_provider" to be "vault"/],
    [login('aws', 'key = "SECRET"'), /"kubernetes", "jwt" or "approle"/],
    [login('approle', 'secret_id = "SECRET"'), /needs "role_id" or "role_id_file_path"/],
    [login('jwt', 'jwt = "j"  jtw = "SECRET"'), /no parameter "jtw"/],
  ]
  for (const [connect, message] of cases) {
    assert.throws(() => load(connect), message, connect)
    assert.throws(() => load(connect), { message: /^(?!.*SECRET)/s }, connect)
  }
})

test('/v1/agent/self shows no credential', () => {
  for (const connect of [
    vault(`${MOUNT}  token = "SECRET"`),
    login('approle', 'role_id = "SECRET"  secret_id = "SECRET"'),
    login('jwt', 'jwt = "SECRET"'),
  ]) {
    const shown = JSON.stringify(buildDebugConfig(load(connect).config, { grpc: [], grpcTls: [] }))
    assert.match(shown, /vault\.test/)
    assert.doesNotMatch(shown, /SECRET/)
  }
})

test("a reload applies Vault's settings, but not the initial CA configuration", () => {
  const [none, first] = [load('').config, load(vault(`${MOUNT}  token = "a"`)).config]
  for (const other of [none, load(vault(`${MOUNT}  token = "b"`)).config]) {
    assert.deepEqual(planReload(first, other), { apply: ['connect'], restart: [] })
    assert.deepEqual(planReload(other, first), { apply: ['connect'], restart: [] })
  }
  assert.deepEqual(planReload(none, load('ca_config { leaf_cert_ttl = "2h" }').config).restart, ['connect'])
})

test("a stored CA configuration refuses Vault's settings by name", () => {
  const Config = { Token: 'SECRET', root_pki_path: 'SECRET', LeafCertTTL: '2h' }
  for (const Provider of ['consul', 'vault']) {
    const refusal = { message: /^(?!.*SECRET).*\(Token, RootPKIPath\) .* configuration files$/ }
    assert.throws(() => validateCAConfiguration(CAConfiguration.of({ Provider, Config })), refusal)
    const { shown } = validateCAConfiguration(CAConfiguration.of({ Provider, Config: withoutVaultSettings(Config) }))
    assert.deepEqual([shown.Provider, shown.Config?.['LeafCertTTL']], [Provider, '2h'])
  }
})
