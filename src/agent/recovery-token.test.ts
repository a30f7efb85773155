/**
 * Tests the recovery token in the data directory: readable only by its owner, and valid until the next start.
 */
import assert from 'node:assert/strict'
import { mkdtempSync, readFileSync, rmSync, statSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { silentLogger, systemRandom } from '#base'
import { makeRecoveryToken } from './recovery-token.ts'

const dataDir = mkdtempSync(join(tmpdir(), 'hanse-recovery-'))
after(() => rmSync(dataDir, { recursive: true }))
const path = join(dataDir, 'recovery.token')

test('each start generates a new recovery token that only the owner of the data directory can read', () => {
  const tokens = [1, 2].map(() => {
    const token = makeRecoveryToken(dataDir, systemRandom, silentLogger)
    assert.equal(readFileSync(path, 'utf8').trim(), token)
    return token
  })
  assert.equal(new Set(tokens).size, 2)
  assert.equal(statSync(path).mode & 0o777, 0o600)
})

test('a server starts without a recovery token if the file cannot be written', () => {
  assert.equal(makeRecoveryToken(join(dataDir, 'gone'), systemRandom, silentLogger), '')
})
