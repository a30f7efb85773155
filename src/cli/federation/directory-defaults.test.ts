/**
 * Tests which generation of defaults `federation join` gives a datacenter.
 */
import assert from 'node:assert/strict'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import { type TestContext, test } from 'node:test'
import { loadConfig } from '#agent'
import { NEWEST_DEFAULTS } from '#base'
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
    return { stderr, written: JSON.parse(readFileSync(join(path, 'federation.json'), 'utf8')).defaults }
  }
  return { path, run }
}

test("a new datacenter gets the newest generation, with the primary's opt-outs, and keeps it", async (context) => {
  const { path, run } = configDirectory(context)
  for (const defaults of ['0.5', '0.4']) {
    assert.deepEqual(await run({ defaults, acls: false, encrypted: false }), { stderr: '', written: '0.5' })
    const { acl, encrypt } = loadConfig({ paths: [path], args: ['-data-dir=/unused', '-bind=127.0.0.1'] }).config
    assert.deepEqual([acl.enabled, Boolean(encrypt)], [false, false])
  }
})

test("a later release's generation becomes the newest of this one", async (context) => {
  assert.deepEqual(await configDirectory(context).run({ defaults: '0.10' }), { stderr: '', written: NEWEST_DEFAULTS })
})

test('an earlier generation causes a warning, and a later invitation raises nothing', async (context) => {
  for (const defaults of [undefined, '0.4']) {
    const { run } = configDirectory(context)
    const { stderr, written } = await run({ defaults })
    assert.equal(written, undefined)
    assert.match(stderr, /^Warning: defaults is not set.*off: the stricter/)
    assert.equal(stderr.includes(`The primary has defaults "${defaults}"`), defaults !== undefined)
    assert.deepEqual(await run({ defaults: '0.5' }), { stderr: '', written: undefined })
  }
})

test("the operator's own generation wins, and a server that has run is not raised", async (context) => {
  const chosen = configDirectory(context)
  writeFileSync(join(chosen.path, 'agent.hcl'), 'defaults = "0.2"')
  assert.deepEqual(await chosen.run({ defaults: '0.5' }), { stderr: '', written: undefined })
  const used = configDirectory(context)
  writeFileSync(join(used.path, 'agent.json'), JSON.stringify({ data_dir: used.path }))
  writeFileSync(join(used.path, 'node-id'), '')
  assert.equal((await used.run({ defaults: '0.5' })).written, undefined)
})

test('a server whose files do not name its data directory may have run, and is not raised', async (context) => {
  const { path, run } = configDirectory(context)
  writeFileSync(join(path, 'agent.hcl'), 'server = true')
  const { stderr, written } = await run({ defaults: '0.5' })
  assert.equal(written, undefined)
  assert.match(stderr, /^Warning: defaults is not set.*The primary has defaults "0.5"/)
})
