/**
 * Runs the vocabulary check on source, chart and documentation, and shows on sample text that it can fail.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { projectFiles, root } from './checkout.ts'
import { vocabularyViolations } from './vocabulary.ts'

const TEXT_FILE = /\.(?:tsx?|mjs|md|ya?ml|tpl|txt|css|service)$/
/** Recorded data, and the check itself. */
const EXEMPT = /^test\/(?:vectors\/|project\/vocabulary\.)/

test('source, chart and documentation use the usual terms', () => {
  const paths = projectFiles().filter((path) => TEXT_FILE.test(path) && !EXEMPT.test(path))
  assert.ok(paths.length > 1_000)
  const tree = new Map(paths.map((path) => [path, readFileSync(join(root, path), 'utf8')]))
  assert.deepEqual(vocabularyViolations(tree), [])
})

test('vocabularyViolations() finds a phrase in any case and across lines, but not inside a word', () => {
  const tree = new Map([
    ['a.ts', '/**\n * Starts a member of\n * etcd.\n */\n// Anew.'],
    ['b.md', 'A silent client is compiled to amend it.'],
  ])
  assert.deepEqual(vocabularyViolations(tree), [
    'a.ts:2: "member of etcd": write "etcd member"',
    'a.ts:5: "Anew": write "again"',
  ])
})
