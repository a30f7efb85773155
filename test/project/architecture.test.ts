/**
 * Holds ARCHITECTURE.md and the code map to the files that are there, and proves on made-up text that the rule can fail.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { projectFiles, root } from './checkout.ts'

/** A file as the text names it: by its end, with `*` and `<family>` for any name. */
const NAMED = /`([\w./*<>-]+\.(?:tsx?|mjs))`/g

/** Files that a text names and that are not there. */
function missingFiles(text: string, files: readonly string[]): string[] {
  return [...text.matchAll(NAMED)]
    .map(([, name = '']) => name)
    .filter((name) => {
      const pattern = name.replaceAll('.', '\\.').replaceAll(/\*|<\w+>/g, '[^/]+')
      const end = new RegExp(`(?:^|/)${pattern}$`)
      return !files.some((file) => end.test(file))
    })
}

test('every file that ARCHITECTURE.md or the code map names is there', () => {
  const text = ['ARCHITECTURE.md', 'docs/internals/code-map.md']
    .map((page) => readFileSync(join(root, page), 'utf8'))
    .join('\n')
  assert.ok([...text.matchAll(NAMED)].length > 100)
  assert.deepEqual(missingFiles(text, projectFiles()), [])
})

test('missingFiles() takes a file by its end and by a pattern, and names one that is gone', () => {
  const files = ['src/api/routes/kv.ts', 'ui/nodes/node-page.tsx']
  assert.deepEqual(missingFiles('`kv.ts`, `api/routes/<family>.ts`, `ui/*/*-page.tsx`', files), [])
  assert.deepEqual(missingFiles('`api/kv.ts`, `v.ts`', files), ['api/kv.ts', 'v.ts'])
})
