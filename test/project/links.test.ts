/**
 * Checks that the documentation has no broken links, and shows on synthetic pages that the check can fail.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { blocksOf, commandsOf } from '../../scripts/docs/code-blocks.ts'
import { projectFiles, root } from './checkout.ts'
import { linkViolations, mentionViolations } from './links.ts'

const files = projectFiles()
const read = (paths: readonly string[]) => new Map(paths.map((path) => [path, readFileSync(join(root, path), 'utf8')]))
const pages = read(files.filter((path) => path.endsWith('.md')))

test('every link in the documentation points to an existing file and heading', () => {
  assert.notEqual(pages.size, 0)
  assert.deepEqual(linkViolations(pages, files), [])
})

test('every page that a message, a comment or a test names exists', () => {
  const namesMissingPages = /^(?:test\/project\/|src\/cli\/manual\.test\.ts$)/
  const sources = files.filter((path) => /\.(tsx?|mjs|yaml|tpl|txt)$/.test(path) && !namesMissingPages.test(path))
  assert.deepEqual(mentionViolations(read(sources), pages), [])
  assert.deepEqual(mentionViolations(new Map([['a.ts', 'see docs/README.md#guides or docs/README.md#gone']]), pages), [
    'a.ts:1: there is no docs/README.md#gone',
  ])
})

test('the index lists every page of the manual', () => {
  const index = pages.get('docs/README.md') ?? ''
  const manual = [...pages.keys()].filter((path) => /^docs\/(?!README|decisions\/|protocol\/)/.test(path))
  assert.deepEqual(
    manual.filter((path) => !index.includes(`](${path.slice('docs/'.length)})`)),
    [],
  )
})

test("the README's commands for Kubernetes are those of the first pages, and need no settings", () => {
  const commandsIn = (path: string) =>
    blocksOf(pages.get(path) ?? '').flatMap((block) => commandsOf(block).map(({ command }) => command))
  const first = ['guides/install-command', 'get-started/one-cluster', 'get-started/second-cluster']
  const taught = first.flatMap((page) => commandsIn(`docs/${page}.md`))
  const shown = commandsIn('README.md').filter((command) => /hanse|kubectl/.test(command))
  assert.equal(shown.length, 5)
  for (const command of shown) {
    assert.ok(taught.includes(command.replace(/^until (.*); do .*/, '$1')), command)
    assert.doesNotMatch(command, / -(?:defaults|set)\b/)
  }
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
