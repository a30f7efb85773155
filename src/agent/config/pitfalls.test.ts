/**
 * Tests configuration mistakes that would leave a server insecure or unusable, or leak a secret to its log.
 */
import assert from 'node:assert/strict'
import { existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { errorMessageOf } from '#base'
import { newlyDisabledTlsVerifySettings } from '../reload.ts'
import { splitFlagsAndPositionals } from './flags.ts'
import { loadConfig } from './load.ts'

const folder = mkdtempSync(join(tmpdir(), 'hanse-pitfalls-'))
after(() => rmSync(folder, { recursive: true }))

function file(name: string, text: string): string {
  const path = join(folder, name)
  writeFileSync(path, text)
  return path
}

const load = (...args: string[]) => loadConfig({ args: ['-server', '-data-dir=/d', '-bind=127.0.0.1', ...args] })
const hcl = (text: string) => load('-hcl', text)
const json = (text: string) => load('-config-file', file('c.json', text))

test('an empty -value-file is rejected if it would weaken security, and causes a warning otherwise', () => {
  const empty = file('empty', '\n')
  for (const key of ['encrypt', 'ENCRYPT', 'acl.tokens.initial_management', 'acl.tokens.master', 'acl_master_token']) {
    assert.throws(() => load(`-value-file=${key}=${empty}`), /the file is empty, so /, key)
  }
  assert.match(load(`-value-file=acl.tokens.replication=${empty}`).warnings.join(), /replication" has no value/)
})

test('a section that appears twice in one file is merged, with a warning that names both lines', () => {
  for (const { config, warnings } of [
    json('{"acl":{"enabled":true,"default_policy":"deny"},\n"acl":{"tokens":{"dns":"x"}}}'),
    hcl('acl { enabled = true default_policy = "deny" }\nACL { tokens { dns = "x" } }'),
  ]) {
    assert.deepEqual([config.acl.enabled, config.acl.defaultPolicy, config.acl.tokens], [true, 'deny', { dns: 'x' }])
    assert.match(warnings.join(), /Key "acl" is given at .*:1 and again at .*:2: the two are merged/)
  }
})

test('harmless duplicate keys do not prevent startup, and do not merge lists or checks', () => {
  const { config, warnings } =
    json(`{"//":"a","//":"b","ports":{"htp":1},"ports":{"http":1},"node_name":5,"node_name":"n",
    "recursors":["10.0.0.1"],"recursors":["10.0.0.2"],
    "service":{"name":"web","check":{"ttl":"5s"},"check":{"tcp":"127.0.0.1:1","interval":"5s"}}}`)
  assert.deepEqual([config.ports.http, config.nodeName, config.recursors], [1, 'n', ['10.0.0.2']])
  assert.match(warnings.join(), /Unknown key "ports\.htp"/)
  assert.match(warnings.join(), /"service\.check" at .* loses a value/)
})

test('verifying outgoing connections requires a CA, and warns if there is no certificate', () => {
  for (const key of ['verify_outgoing', 'verify_server_hostname']) {
    assert.throws(() => hcl(`tls { defaults { ${key} = true } }`), new RegExp(`${key}": verification requires a CA`))
  }
  assert.match(
    hcl('verify_outgoing = true ca_file = "/ca"').warnings.join(),
    /connections to other servers do not use TLS/,
  )
})

test('ca_file and ca_path are inherited as a pair', () => {
  const { tls } = hcl(
    'tls { defaults { ca_file = "/all" } internal_rpc { ca_path = "/own" } https { ca_path = "" } }',
  ).config
  assert.deepEqual([tls.internalRpc.caFile, tls.internalRpc.caPath], ['', '/own'])
  assert.deepEqual([tls.https.caFile, tls.grpc.caFile], ['/all', '/all'])
})

test('timeouts of zero or less fall back to their defaults', () => {
  const { config, warnings } = hcl(`reconnect_timeout = "0s" reconnect_timeout_wan = "-1s"
    limits { rpc_handshake_timeout = "0s" https_handshake_timeout = "0s" }`)
  assert.deepEqual(config, load().config)
  assert.equal(warnings.filter((line) => line.endsWith('using the default')).length, 4)
})

test('errors never reveal a malformed secret', () => {
  for (const args of [
    ['-hcl', 'encrypt = s98989'],
    ['-hcl', 'encrypt = 098989'],
    ['-hcl', 'acl_token = 98989'],
    ['-hcl', 'acl { tokens { default = 1s98989 } }'],
    ['-encrypt=', 's98989'],
    splitFlagsAndPositionals(['-encrypt=', 's98989', folder], existsSync).flags,
    ['-value-file', 's98989'],
    ['-hcl', 'store { etcd { endpoints = ["https://root:s98989/x@y@10.0.0.1:2379"] } }'],
  ]) {
    assert.throws(
      () => load(...args),
      (error) => !errorMessageOf(error).includes('98989'),
      args.join(' '),
    )
  }
  assert.deepEqual(splitFlagsAndPositionals(['-encrypt=', folder], existsSync).rest, [folder])
})

test("the watched files include ca_path and an external etcd's TLS files", () => {
  const { files } = hcl(`tls { defaults { ca_path = "/cas" } }
    store { etcd { endpoints = ["https://127.0.0.1:2379"] ca_file = "/a" cert_file = "/b" key_file = "/c" } }`)
  assert.deepEqual(files, ['/cas', '/a', '/b', '/c'])
})

test('newlyDisabledTlsVerifySettings() lists only the verifications that a reload disables', () => {
  const strict = hcl('tls { internal_rpc { ca_file = "/ca" verify_incoming = true verify_outgoing = true } }').config
  const open = load().config
  const ended = ['tls.internal_rpc.verify_incoming', 'tls.internal_rpc.verify_outgoing']
  assert.deepEqual(newlyDisabledTlsVerifySettings(strict, open), ended)
  assert.deepEqual(newlyDisabledTlsVerifySettings(open, strict), [])
})

test('a key that loses a value in one file is a warning', () => {
  const entry = (sources: string) =>
    `bootstrap { kind = "service-intentions" name = "db" sources { name = "a" ${sources} } }`
  const warningsOf = (...texts: string[]) =>
    load('-hcl=acl { enabled = true }', ...texts.map((text) => `-hcl=${text}`)).warnings.join()
  for (const text of [
    'acl { default_policy = "deny" default_policy = "allow" }',
    'acl { default_policy = "deny" } ACL { Default_Policy = "allow" }',
    '{"acl":{"default_policy":"deny","default_policy":"allow"},"acl":{}}',
    '{"default_intention_policy":"deny","default_intention_policy":null}',
    'connect { ca_config { LeafCertTTL = "2h" leaf_cert_ttl = "9h" } }',
    'http_config { allow_write_http_from = ["127.0.0.0/8"] allow_write_http_from = [] }',
    `config_entries { ${entry('action = "deny" name = "b" action = "allow"')} }`,
    `config_entries { ${entry('action = "deny" Action = "allow"')} }`,
    `config_entries { ${entry('action = "allow"')} ${entry('action = "deny"')} }`,
  ]) {
    assert.match(warningsOf(text), /is set more than once/, text)
  }
  for (const earlier of ['"default_polcy":"deny"', '"enabled":"yes"']) {
    const text = `{"acl":{${earlier}},"acl":{}}`
    assert.match(warningsOf(text), /"acl\.(default_polcy|enabled)"/)
  }
  assert.doesNotMatch(
    warningsOf('node_name = "a" node_name = "a"', 'node_name = "b" services { name = "a" } services { name = "b" }'),
    /loses a value/,
  )
  assert.doesNotMatch(
    warningsOf('{"acl":{"enabled":true},"acl":{"enabled":true,"default_policy":"deny"}}'),
    /loses a value/,
  )
})

test('a file with 20,000 unknown keys has all of them counted, and the first 100 described', () => {
  const text = Array.from({ length: 20_000 }, (_, at) => `log_levl${at} = 1`).join('\n')
  assert.throws(
    () => hcl(text),
    (error) => {
      const [first, second, ...others] = errorMessageOf(error).split('\n')
      assert.equal(first, 'The configuration has 20000 problems, of which the first 100 are:')
      assert.match(second ?? '', /"log_levl0" at .*:1: did you mean "log_level"/)
      return others.length === 99
    },
  )
})
