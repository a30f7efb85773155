/**
 * Checks that docs/reference/cli.md matches the commands.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { renderCliReference } from './cli-reference.ts'

test('docs/reference/cli.md matches the commands (node src/cli/cli-reference.ts > docs/reference/cli.md)', async () => {
  assert.equal(
    readFileSync(new URL('../../docs/reference/cli.md', import.meta.url), 'utf8'),
    await renderCliReference(),
  )
})
