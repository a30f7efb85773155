/**
 * Tests the detection of values files from which Helm can lose values.
 */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { findRepetitionInValues } from './user-values.ts'

test('findRepetitionInValues() finds repeated keys and documents, and accepts merge keys', async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'hanse-values-'))
  t.after(() => rmSync(directory, { recursive: true }))
  const find = async (text: string) => {
    writeFileSync(join(directory, 'v.yaml'), text)
    return (await findRepetitionInValues(join(directory, 'v.yaml'))) ?? ''
  }
  assert.match(await find('global:\n  acls: {}\nglobal:\n  name: a\n'), /v\.yaml:3 repeats a key/)
  assert.match(await find('a: 1\n---\nb: 1\n'), /several YAML documents/)
  assert.equal(await find('---\na: &a { x: 1 }\nb:\n  <<: *a\n  x: 2\n---\n'), '')
})
