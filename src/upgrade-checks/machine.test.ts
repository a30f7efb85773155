/**
 * What a server says about a data directory of 0.6.0.
 */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { loadConfig } from '#agent'
import { checkMachineUpgrade } from './machine.ts'

const dataDir = mkdtempSync(join(tmpdir(), 'hanse-upgrade-'))
after(() => rmSync(dataDir, { recursive: true }))

const MESH = 'connect { enabled = true }'
const OPT_OUTS = 'verify_incoming = false verify_outgoing = false encrypt = "" acl { enabled = false }'

function check(recorded: string, hcl: string): readonly string[] {
  writeFileSync(join(dataDir, 'defaults-generation'), `${recorded}\n`)
  const args = ['-server', '-bind=127.0.0.1', `-data-dir=${dataDir}`, `-hcl=${hcl}`]
  return checkMachineUpgrade(loadConfig({ args }).config)
}

test('it names the changes that can deny calls, of the generations after the recorded one', () => {
  const counts = ['unset', '0.2', '0.3', '0.4', '0.5', '0.6', 'damaged'].map(
    (recorded) => check(recorded, `${MESH} ${OPT_OUTS}`).length,
  )
  assert.deepEqual(counts, [9, 9, 7, 6, 3, 0, 9])
  assert.match(check('unset', MESH).join('\n'), /from defaults 0.2 can deny calls: callers no longer arrive from/)
  assert.deepEqual(check('unset', 'connect { enabled = false }'), [])
})

test('it refuses settings that have lost the shorthand', () => {
  for (const recorded of ['0.3', '0.6']) {
    assert.throws(() => check(recorded, ''), {
      code: 'SWITCH_OMITTED',
      message: /verify_incoming.*acl.enabled.*encrypt/,
    })
    check(recorded, 'defaults = "0.6" verify_incoming = false verify_outgoing = false encrypt = ""')
  }
})
