/**
 * `hanse init`: its files, and what it refuses. test/netns/first-server.test.ts runs a server from them.
 */
import assert from 'node:assert/strict'
import { X509Certificate } from 'node:crypto'
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { loadConfig } from '#agent'
import { SHORTHAND } from '#base'
import { runCommand } from './testing/run-command.ts'

function setUp(t: TestContext) {
  const root = mkdtempSync(join(tmpdir(), 'hanse-init-'))
  t.after(() => rmSync(root, { recursive: true }))
  const [directory, data] = [join(root, 'my config'), join(root, 'data')]
  return {
    directory,
    data,
    read: (name: string) => readFileSync(join(directory, name), 'utf8'),
    init: (...flags: string[]) => runCommand(['init', '-config-dir', directory, '-data-dir', data, ...flags]),
  }
}

test('the files need no shorthand, and validate without a warning', async (t) => {
  const { directory, read, init } = setUp(t)
  const { status, both } = await init()
  assert.equal(status, 0, both)
  const { defaults, telemetry } = JSON.parse(read('server.json'))
  assert.deepEqual([defaults, telemetry], [undefined, { disable_hostname: true }])
  assert.equal((await runCommand(['validate', directory])).both, 'Configuration is valid!\n')
  assert.ok(both.includes(`hanse agent -config-dir '${directory}'\n`), both)
})

test('secrets are only in files that their owner alone can read', async (t) => {
  const { directory, read, init } = setUp(t)
  const { both } = await init()
  const readable = readdirSync(directory).filter((name) => statSync(join(directory, name)).mode & 0o077)
  assert.deepEqual(readable, ['consul-agent-ca.pem', 'dc1-server-consul-0.pem', 'server.json'])
  const { encrypt = '' } = loadConfig({ paths: [directory] }).config
  const secrets = [read('management.token').trim(), encrypt, 'PRIVATE KEY']
  for (const text of [both, ...readable.map(read)]) for (const secret of secrets) assert.ok(!text.includes(secret))
})

test('the switches are on, and -defaults has no effect', async (t) => {
  const { directory, read, init } = setUp(t)
  await init('-defaults', SHORTHAND, '-dc', 'East', '-bind', '127.0.0.2')
  assert.equal(JSON.parse(read('server.json')).defaults, undefined)
  const { acl, encrypt = '', tls } = loadConfig({ paths: [directory] }).config
  assert.deepEqual([acl.enabled, acl.defaultPolicy, tls.internalRpc.verifyIncoming], [true, 'deny', true])
  assert.equal(Buffer.from(encrypt, 'base64').length, 32)
  const certificate = new X509Certificate(read('east-server-consul-0.pem'))
  assert.ok(certificate.checkHost('server.east.consul') && certificate.checkIP('127.0.0.2'))
})

test('existing settings, keys and data are left alone', async (t) => {
  const { directory, data, init } = setUp(t)
  mkdirSync(directory)
  for (const name of ['own.hcl', 'server.json', 'consul-agent-ca-key.pem']) {
    symlinkSync('missing', join(directory, name))
    const { status, stderr } = await init()
    assert.deepEqual([status, readdirSync(directory)], [1, [name]])
    assert.ok(stderr.includes(`${name} already exists`), stderr)
    rmSync(join(directory, name))
  }
  mkdirSync(data)
  writeFileSync(join(data, 'node-id'), '')
  assert.match((await init()).stderr, /an agent has used the data directory/)
  assert.deepEqual(readdirSync(directory), [])
})

test('an invalid flag writes nothing', async (t) => {
  const { directory, init } = setUp(t)
  for (const flag of ['-dc=../x', '-bind=nowhere', '-defaults=9.9', '-defaults=', '-additional-ipaddress=x']) {
    assert.equal((await init(flag)).status, 1, flag)
    assert.equal(existsSync(directory), false, flag)
  }
  assert.match((await runCommand(['init'])).stderr, /-config-dir is required/)
})
