/**
 * The setting `defaults` turns on the omitted switches, and has no other effect.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { loadConfig } from './load.ts'

const [OFF, ON] = [
  ['', '0.2'],
  ['0.3', '0.4', '0.5', '0.6'],
]
const FILES = 'ca_file = "/ca" cert_file = "/c" key_file = "/k"'
const KEY = `encrypt = "${'A'.repeat(32)}"`

const load = (defaults: string, hcl: string, ...flags: string[]) =>
  loadConfig({
    args: ['-data-dir=/d', '-bind=127.0.0.1', `-hcl=${hcl}`, ...(defaults ? [`-defaults=${defaults}`] : []), ...flags],
  })

/** Checks the result of each setting without and with the shorthand, for servers and client agents. */
function assertResults(
  read: (config: ReturnType<typeof load>['config']) => string,
  rows: readonly (readonly [hcl: string, without: string, withShorthand: string])[],
): void {
  for (const [hcl, without, withShorthand] of rows)
    for (const defaults of [...OFF, ...ON])
      for (const role of ['-server=true', '-server=false']) {
        const { config } = load(defaults, `${FILES} ${KEY}`, `-hcl=${hcl}`, role)
        assert.equal(read(config), ON.includes(defaults) ? withShorthand : without, `${defaults} ${role} ${hcl}`)
      }
}

test('it verifies RPC connections, unless a setting in any spelling says otherwise', () => {
  const spellings = (hcl: string, without: string, withShorthand: string) =>
    [hcl, `tls { defaults { ${hcl} } }`, `tls { internal_rpc { ${hcl} } }`].map(
      (each) => [each, without, withShorthand] as const,
    )
  assertResults(
    ({ tls: { internalRpc: rpc } }) =>
      [rpc.verifyIncoming && 'in', rpc.verifyOutgoing && 'out', rpc.verifyServerHostname && 'name']
        .filter(Boolean)
        .join(' '),
    [
      ['', '', 'in out name'],
      ...spellings('verify_incoming = false', '', 'out name'),
      ...spellings('verify_incoming = true', 'in', 'in out name'),
      ...spellings('verify_outgoing = false', '', 'in'),
      ...spellings('verify_outgoing = true', 'out', 'in out name'),
      ...spellings('verify_server_hostname = false', '', 'in out'),
      ...spellings('verify_server_hostname = true', 'out name', 'in out name'),
      ['verify_outgoing = false verify_server_hostname = true', 'out name', 'in out name'],
      ['verify_incoming_rpc = false', '', 'out name'],
      ['verify_incoming_rpc = true', 'in', 'in out name'],
    ],
  )
  assertResults(
    ({ tls }) => `${tls.https.verifyIncoming} ${tls.grpc.verifyIncoming}`,
    [['', 'false false', 'false false']],
  )
})

test('it turns on ACLs that deny by default, unless a setting says otherwise', () => {
  assertResults(
    ({ acl }) => `${acl.enabled} ${acl.defaultPolicy}`,
    [
      ['', 'false allow', 'true deny'],
      ['acl { enabled = false }', 'false allow', 'false allow'],
      ['acl { enabled = true }', 'true allow', 'true deny'],
      ['acl_datacenter = "dc1"', 'true allow', 'true deny'],
      ['acl { default_policy = "allow" }', 'false allow', 'true allow'],
      ['acl_default_policy = "allow"', 'false allow', 'true allow'],
      ['acl { enabled = true default_policy = "deny" }', 'true deny', 'true deny'],
      ['acl { enabled = false default_policy = "deny" }', 'false deny', 'false deny'],
    ],
  )
})

test('it requires a gossip key, or an empty one', () => {
  assertResults(
    ({ encrypt }) => String(encrypt !== undefined),
    [
      ['', 'true', 'true'],
      ['encrypt = ""', 'false', 'false'],
    ],
  )
  for (const defaults of OFF) assert.equal(load(defaults, '').config.encrypt, undefined)
  for (const defaults of ON) {
    assert.throws(() => load(defaults, '', '-server'), {
      code: 'CONFIG_CONFLICT',
      message: /"ca_file", "cert_file", "key_file".*verify_outgoing = false.*encrypt = ""/,
    })
    assert.match(load(defaults, `${FILES} encrypt = ""`).warnings.join(), /gossip is not encrypted/)
  }
})

test('-dev gets only ACLs from it', () => {
  const { acl, tls, encrypt } = load('0.6', '', '-dev').config
  assert.deepEqual([acl.defaultPolicy, tls.internalRpc.verifyIncoming, encrypt], ['deny', false, undefined])
})

test('with explicit switches it changes nothing, and an unknown value is an error', () => {
  const explicit = `${FILES} ${KEY} verify_incoming = true verify_outgoing = true verify_server_hostname = true
    acl { enabled = true default_policy = "deny" }`
  for (const defaults of [...OFF, ...ON])
    assert.deepEqual(load(defaults, explicit, '-server').config, load('', explicit, '-server').config)
  assert.throws(() => load('0.7', ''), /"defaults" at .*"0.7" is unknown/)
})
