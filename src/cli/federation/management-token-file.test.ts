/**
 * Tests that an interrupted `hanse federation rotate -compromised` neither loses its token nor reuses a stolen one.
 */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { ManagementTokenFile } from './management-token-file.ts'

const root = mkdtempSync(join(tmpdir(), 'hanse-rotate-'))
after(() => rmSync(root, { recursive: true }))

test('a token that the primary has not accepted is sent again, and an accepted one is not', () => {
  const directory = mkdtempSync(join(root, 'run-'))
  const file = new ManagementTokenFile(join(directory, 'new.token'))
  const secret = file.prepare()
  assert.equal(readFileSync(file.path, 'utf8'), `${secret}\n`)
  assert.equal(statSync(file.path).mode & 0o777, 0o600)
  assert.equal(new ManagementTokenFile(file.path).prepare(), secret)
  file.accepted()
  assert.throws(() => file.prepare(), /already exists/)
  file.markFinished()
  assert.deepEqual(readdirSync(directory), ['new.token'])
})

test('a file that was cut off by a crash gets a new token', () => {
  const file = new ManagementTokenFile(join(root, 'cut.token'))
  writeFileSync(file.path, file.prepare().slice(0, 10))
  assert.equal(file.prepare(), file.read() ?? assert.fail('the file has no token'))
})

test("the operator's own file is neither reused nor overwritten", () => {
  const file = new ManagementTokenFile(join(root, 'stolen.token'))
  const stolen = randomUUID()
  writeFileSync(file.path, stolen)
  assert.throws(() => file.prepare(), /already exists/)
  assert.deepEqual([file.read(), file.isPending], [stolen, false])
})
