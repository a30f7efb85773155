/**
 * The commands that create a datacenter write its switches, and need no shorthand.
 */
import assert from 'node:assert/strict'
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import { type TestContext, test } from 'node:test'
import { loadConfig } from '#agent'
import { type Invitation, renderInvitation } from '#federation'
import { runCommand } from '../testing/run-command.ts'

const INVITATION = {
  ...{ primary: 'dc1', datacenter: 'dc2', gateways: ['gateway.test:8443'], caId: 'a'.repeat(64), domain: 'consul' },
  ...{ id: 'id', secret: 'hush', expiresAtMs: 8e15, acls: true, encrypted: true },
}

function configDirectory(context: TestContext) {
  const path = mkdtempSync(join(tmpdir(), 'hanse-join-'))
  context.after(() => rmSync(path, { recursive: true }))
  const run = async (more: Partial<Invitation>) => {
    const stdin = Readable.from([Buffer.from(renderInvitation({ ...INVITATION, ...more }))])
    const words = ['federation', 'join', '-invitation-file=-', '-force', '-config-dir', path]
    const { status, stderr } = await runCommand(words, { stdin })
    assert.equal(status, 0, stderr)
    assert.equal(stderr, '')
    const { acl, encrypt, tls } = loadConfig({ paths: [path], args: ['-data-dir=/unused', '-bind=127.0.0.1'] }).config
    assert.ok(tls.internalRpc.verifyIncoming && tls.internalRpc.verifyServerHostname)
    return { acls: acl.enabled && acl.defaultPolicy, encrypted: encrypt !== undefined }
  }
  const file = join(path, 'federation.json')
  return { path, file, run, settings: () => JSON.parse(readFileSync(file, 'utf8')) }
}

test("an invited datacenter gets its primary's switches", async (context) => {
  for (const acls of [true, false])
    for (const encrypted of [true, false]) {
      const { run, settings } = configDirectory(context)
      assert.deepEqual(await run({ acls, encrypted }), { acls: acls && 'deny', encrypted })
      assert.equal(settings().defaults, undefined)
    }
})

test("the operator's own file can enable ACLs later, and a new certificate leaves them on", async (context) => {
  const { path, run } = configDirectory(context)
  await run({ acls: false })
  writeFileSync(join(path, 'acl.hcl'), 'acl {\n  enabled = true\n  default_policy = "deny"\n}\n')
  assert.equal((await run({ acls: false })).acls, 'deny')
})

test('a later run keeps the shorthand of a directory, with its opt-outs', async (context) => {
  const { file, run, settings } = configDirectory(context)
  const open = { acls: false, encrypted: false }
  await run(open)
  writeFileSync(file, JSON.stringify({ ...settings(), defaults: '0.5', encrypt: '', acl: { enabled: false } }))
  assert.deepEqual(await run(open), open)
  assert.equal(settings().defaults, '0.5')
})

test('init and up reject the value that turns the shorthand off, and write nothing', async (context) => {
  const { path } = configDirectory(context)
  for (const words of [
    ['init', '-config-dir', path, '-data-dir', path],
    ['up', '-data-dir', path],
  ]) {
    const { status, stderr } = await runCommand([...words, '-defaults=0.2'])
    assert.match(stderr, /only the switches for TLS, ACLs, gossip encryption/)
    assert.deepEqual([status, readdirSync(path)], [1, []])
  }
})
