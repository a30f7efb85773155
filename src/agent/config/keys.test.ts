/**
 * Tests the whole key table: no security setting is ignored, and each legacy key behaves like its replacement.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isDeepStrictEqual } from 'node:util'
import { CONFIG_KEYS } from './keys.ts'
import { loadConfig } from './load.ts'
import type { RuntimeConfig } from './runtime.ts'
import type { ConfigKeySpec, ConfigKeyTable } from './spec.ts'

/** Words that mark a key as restricting access, encrypting or verifying. */
const GUARDS =
  /acl|allow|audit|auth|cert|cidr|deny|encrypt|intention|intro|key|master|mode|permission|polic|secret|tls|token|verify/

/** Ignored keys that match `GUARDS`, each with the reason why ignoring it does not weaken security. */
const OPENS_NOTHING: readonly (readonly [RegExp, string])[] = [
  [/^acl\.tokens\.|^acl_agent/, 'the token grants permissions, so ignoring it grants fewer'],
  [/^auto_(config|encrypt)\b/, 'issues certificates to client agents; ignoring it issues none'],
  [/^cloud\b/, "grants access to a service of Consul's vendor, which Hanse never contacts"],
  [/^tls\.grpc\.use_auto_cert$/, 'for client agents: a server always has a certificate for gRPC'],
  [/^ui_config\./, 'the UI shows no metrics, so there is no metrics proxy'],
  [/^tls_prefer_server_cipher_suites$/, 'the server always prefers its own order'],
  [/^dns_config\.allow_stale$/, 'controls the staleness of DNS answers, not access to them'],
  [/^(snapshot_agent|audit)$/, 'they record data and do not restrict access'],
  [/circonus|^limits\.request_limits\.mode$/, 'they concern metrics and load, not access'],
]

function knownKeys(table: ConfigKeyTable, prefix = ''): { path: string; spec: ConfigKeySpec }[] {
  return Object.entries(table).flatMap(([key, spec]) => {
    const path = `${prefix}${key}`
    const inner = spec.keys === undefined ? [] : knownKeys(spec.keys, `${path}.`)
    return spec.status === 'known' && spec.keys === undefined ? [{ path, spec }] : inner
  })
}

test('no ignored key restricts access, encrypts or verifies', () => {
  const open = knownKeys(CONFIG_KEYS)
    .filter(({ path, spec }) => GUARDS.test(path) && spec.always === undefined)
    .filter(({ path }) => !OPENS_NOTHING.some(([keys]) => keys.test(path)))
    .map(({ path }) => path)
  assert.deepEqual(open, [], 'implement these keys, or reject them with always() and a reason: config-spec.ts')
})

/** Builds a configuration with one key set. */
function configOf(key: string, value: unknown): RuntimeConfig {
  const tree = key.split('.').reduceRight<unknown>((inner, name) => ({ [name]: inner }), value)
  const base = {
    server: true,
    data_dir: '/d',
    bind_addr: '127.0.0.1',
    acl: { enabled: true },
    tls: { internal_rpc: { ca_path: '/ca' } },
  }
  return loadConfig({ args: ['-hcl', JSON.stringify(base), '-hcl', JSON.stringify(tree)] }).config
}

test('each legacy key behaves like its replacement', () => {
  const values = {
    string: ['allow', 'deny', 'TLSv1_3', 'TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256'],
    bool: [true, false],
    duration: ['7s'],
  }
  const olds = Object.entries(CONFIG_KEYS).flatMap(([old, { about = '', kind }]) => {
    const now = /^Legacy name of `([a-z_.]+)`(?!\. It also)/.exec(about)?.[1]
    return now === undefined ? [] : [{ old, now, kind }]
  })
  assert.ok(olds.length > 15)
  for (const { old, now, kind } of olds) {
    const tried = Object.entries(values).find(([name]) => name === kind)?.[1] ?? assert.fail(`${old} is a ${kind}`)
    const results = tried.flatMap((value) => {
      try {
        return [{ was: configOf(old, value), is: configOf(now, value), without: configOf('log_level', 'info') }]
      } catch {
        return []
      }
    })
    assert.ok(results.length > 0, `${old}: no value is accepted`)
    for (const { was, is } of results) assert.deepEqual(was, is, old)
    assert.ok(
      results.some(({ was, without }) => !isDeepStrictEqual(was, without)),
      `${old} changes nothing`,
    )
  }
})
