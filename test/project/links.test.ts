/**
 * Checks that the documentation has no broken links, and shows on synthetic pages that the check can fail.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { projectFiles, root } from './checkout.ts'
import { linkViolations } from './links.ts'

test('every link in the documentation points to an existing file and heading', () => {
  const files = projectFiles()
  const pages = files.filter((path) => path.endsWith('.md'))
  assert.notEqual(pages.length, 0)
  assert.deepEqual(
    linkViolations(new Map(pages.map((path) => [path, readFileSync(join(root, path), 'utf8')])), files),
    [],
  )
})

test('linkViolations() accepts files, folders, headings and external sites, and reports broken links', () => {
  const files = ['docs/a.md', 'docs/b.md', 'src/main.ts']
  const violations = (text: string) =>
    linkViolations(
      new Map([
        ['docs/a.md', text],
        ['docs/b.md', '# The `first` step, at last\n'],
      ]),
      files,
    )
  assert.deepEqual(
    violations('[b](b.md) [src](../src) [main](../src/main.ts "title") [site](https://example.com/#x)'),
    [],
  )
  assert.deepEqual(
    violations('## Here\n[here](#here) [step](b.md#the-first-step-at-last)\n```sh\n[x](gone.md)\n```\n'),
    [],
  )
  assert.deepEqual(violations('\n[c](c.md)'), ['docs/a.md:2: broken link "c.md"'])
  assert.deepEqual(violations('[b](b.md#second)'), ['docs/a.md:1: broken link "b.md#second"'])
  assert.deepEqual(violations('[there](#there)'), ['docs/a.md:1: broken link "#there"'])
})
