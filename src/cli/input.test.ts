/**
 * Tests commands that store the contents of files saved in Windows encodings.
 */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import { after, test } from 'node:test'
import { runCommand } from './testing/run-command.ts'

const folder = mkdtempSync(join(tmpdir(), 'hanse-input-'))
after(() => rmSync(folder, { recursive: true }))

function file(name: string, bytes: Buffer): string {
  const path = join(folder, name)
  writeFileSync(path, bytes)
  return path
}

const ENTRIES = JSON.stringify([{ key: 'büro/name', flags: 0, value: 'eA==' }])

test('an export that PowerShell has saved as UTF-16 is imported, from a file and from standard input', async () => {
  const bytes = Buffer.from(`\uFEFF${ENTRIES}`, 'utf16le')
  const answers = { [`PUT /v1/kv/${encodeURIComponent('büro')}/name?flags=0`]: { body: 'true' } }
  for (const [word, stdin] of [
    [`@${file('keys.json', bytes)}`, Readable.from([])],
    ['-', Readable.from([bytes])],
  ] as const) {
    const { status, both, asked } = await runCommand(['kv', 'import', word], { answers, stdin })
    assert.deepEqual([status, asked.length], [0, 1], both)
  }
})

test('text in another encoding is rejected with its file name and line, and nothing is stored', async () => {
  const policy = file('policy.hcl', Buffer.from('# for all\nkey_prefix "b\u00fcro/" { policy = "read" }', 'latin1'))
  const service = file('service.hcl', Buffer.from('service { name = "b\u00fcro" }', 'latin1'))
  const cases = [
    { words: ['acl', 'policy', 'create', '-name', 'p', '-rules', `@${policy}`], line: 2 },
    { words: ['kv', 'import', '-'], line: 1 },
    { words: ['config', 'write', service], line: 1 },
    { words: ['services', 'register', service], line: 1 },
    { words: ['validate', service], line: 1 },
  ]
  for (const { words, line } of cases) {
    const stdin = Readable.from([Buffer.from(ENTRIES, 'latin1')])
    const { status, stderr, asked } = await runCommand(words, { answers: {}, stdin })
    assert.deepEqual([status, asked], [1, []], words.join(' '))
    assert.match(stderr, new RegExp(`line ${line} is not UTF-8. Save the file as UTF-8`), words.join(' '))
  }
})
