/**
 * Tests how `federation invite` and `federation join` pass on -outbound-only.
 */
import assert from 'node:assert/strict'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import { test } from 'node:test'
import { renderInvitation } from '#federation'
import { runCommand } from '../testing/run-command.ts'

const INVITATION = {
  primary: 'dc1',
  datacenter: 'dc2',
  gateways: ['gateway.test:8443'],
  caId: 'a'.repeat(64),
  id: 'id',
  secret: 'hush',
  expiresAtMs: 8e15,
  acls: true,
  encrypted: true,
  domain: 'consul',
}

test('join writes the setting, and keeps it with a later invitation', async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'hanse-join-'))
  t.after(() => rmSync(directory, { recursive: true }))
  for (const outboundOnly of [true, undefined] as const) {
    const stdin = Readable.from([Buffer.from(renderInvitation({ ...INVITATION, outboundOnly }))])
    const ran = await runCommand(['federation', 'join', '-invitation-file=-', '-force', '-config-dir', directory], {
      stdin,
    })
    assert.equal(ran.status, 0, ran.stderr)
    assert.equal(JSON.parse(readFileSync(join(directory, 'federation.json'), 'utf8')).federation.outbound_only, true)
  }
})
