/**
 * Which changes of a generation concern a configuration, and the warning about an unset one.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { listGenerationChanges, unsetDefaultsWarning } from './generation-changes.ts'
import { configOriginOf, loadConfig, loadConfigTree } from './load.ts'

function changes(hcl: string, from = '', to = '0.5'): string {
  const { config } = loadConfig({ args: ['-data-dir=/unused', '-bind=127.0.0.1', `-hcl=${hcl}`] })
  return listGenerationChanges(configOriginOf(config).settings, config, { from, to }).join('\n')
}
const SERVER = 'server = true\n'

test('the risks come first, with the settings that change', () => {
  const [first, second, third] = changes(SERVER).split('\n')
  assert.match(first ?? '', /^\[needs a migration] .*mTLS.*verify_incoming becomes true/)
  assert.match(second ?? '', /^\[can deny calls] .*\(acl.enabled becomes true, acl.default_policy becomes deny\)$/)
  assert.match(third ?? '', /^\[can deny calls] callers in the mesh/)
  assert.match(changes(`${SERVER}acl { enabled = true }`), /\(acl.default_policy becomes deny\)/)
})

test('an explicit setting does not change, in any of its spellings', () => {
  for (const [hcl, subject] of [
    ['acl { enabled = false }', /ACL(s are| writes)|mesh:write/],
    ['acl { enabled = true, default_policy = "allow" }', /ACLs are/],
    ['acl_datacenter = "dc1"\nacl_default_policy = "deny"', /ACLs are/],
    ['acl { reject_unknown_fields = false }', /ACL writes/],
    ['verify_incoming = false\nverify_outgoing = false', /RPC port/],
    ['encrypt = ""', /gossip/],
    ['connect { enabled = false }', /127\.0\.0\.1/],
    ['accept_kubernetes_clusters = true', /Kubernetes clusters/],
    ['telemetry { disable_hostname = true }', /gauges/],
  ] as const) {
    assert.match(changes(SERVER), subject)
    assert.doesNotMatch(changes(SERVER + hcl), subject)
  }
})

test('a change is listed only for an agent that has what it changes', () => {
  for (const [hcl, subject] of [
    ['primary_datacenter = "other"', /secondary/],
    ['ports { sidecar_min_port = 21100 }', /configured ranges/],
    ['telemetry { metrics_prefix = "own" }', /original names/],
  ] as const) {
    assert.doesNotMatch(changes(SERVER), subject)
    assert.match(changes(SERVER + hcl), subject)
  }
  assert.doesNotMatch(changes(''), /Envoy|store/)
  assert.doesNotMatch(changes(SERVER), /Job|chart/)
})

test('a lower generation lists what stops, and an equal one nothing', () => {
  assert.match(changes(SERVER, '0.3', '0.2'), /^no longer applies: ACLs .*acl.enabled becomes false/m)
  assert.equal(changes(SERVER, '0.4', '0.4'), '')
})

test('the warning names only what is off, and spares an explicit 0.2', () => {
  const warning = (hcl: string) => unsetDefaultsWarning(loadConfigTree({ args: [`-hcl=${hcl}`] }))
  assert.match(
    warning(SERVER) ?? '',
    /off: mTLS between servers, ACLs, default deny, gossip encryption, .*defaults = "0.6"/,
  )
  assert.match(warning('acl { enabled = true }\nencrypt = "a"') ?? '', /off: mTLS between servers, default deny, the /)
  assert.equal(warning('defaults = "0.2"'), undefined)
})
