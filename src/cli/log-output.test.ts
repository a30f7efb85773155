/**
 * Tests log output that is temporarily unwritable, with real files.
 */
import assert from 'node:assert/strict'
import { closeSync, mkdtempSync, openSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { LossyLineWriter, writeAllSync } from './log-output.ts'

test('LossyLineWriter drops lines while the disk is full, and reports their count once it can write again', (context) => {
  const folder = mkdtempSync(join(tmpdir(), 'hanse-log-'))
  const path = join(folder, 'log')
  const [disk, full] = [openSync(path, 'a'), openSync('/dev/full', 'a')]
  context.after(() => {
    for (const file of [disk, full]) closeSync(file)
    rmSync(folder, { recursive: true })
  })
  let file = disk
  const lines = new LossyLineWriter((text) => writeAllSync(file, text))
  assert.equal(lines.write('one'), true)
  file = full
  assert.deepEqual([lines.write('two'), lines.write('three')], [false, false])
  file = disk
  lines.write('four')
  lines.write('five')
  const said = '\n==> Log lines that could not be written: 2 (ENOSPC)\n'
  assert.equal(readFileSync(path, 'utf8'), `one\n${said}four\nfive\n`)
})
