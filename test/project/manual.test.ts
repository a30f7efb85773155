/**
 * Checks the manual's rules, and shows on synthetic pages that the checks can fail.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { projectFiles, root } from './checkout.ts'
import { claimViolations, countProse, olderInstallationMentions, USER_PAGE } from './manual.ts'

const MAX_WORDS = 167_000
/** `npm run docs` writes these, from descriptions that must cover every supported installation. */
const GENERATED =
  /^docs\/reference\/(?:annotations|cli|configuration|connection-settings|custom-resources|errors|http-routes|metrics|protocol-differences)\.md$/

const files = projectFiles()
const read = (pattern: RegExp) =>
  new Map(files.filter((path) => pattern.test(path)).map((path) => [path, readFileSync(join(root, path), 'utf8')]))
const pages = read(/\.md$/)
const select = (isWanted: (path: string) => boolean) => new Map([...pages].filter(([path]) => isWanted(path)))

test('a test claims every code block of a task page, and every block that a test names exists', () => {
  assert.deepEqual(claimViolations(pages, read(/^(?!test\/project\/).*\.ts$/)), [])
})

test(`the manual has at most ${MAX_WORDS} words`, () => {
  const words = [...select((path) => USER_PAGE.test(path)).values()].reduce((sum, text) => sum + countProse(text), 0)
  assert.ok(words <= MAX_WORDS, `it has ${words}: cut what users do not need, rather than move it to another page`)
})

test('only the section on upgrading mentions generations and earlier releases', () => {
  const others = select((path) => USER_PAGE.test(path) && !GENERATED.test(path) && !path.startsWith('docs/upgrading/'))
  assert.deepEqual(olderInstallationMentions(others), [])
})

test('claimViolations() reports unnamed, unclaimed and missing blocks, and outputs that no test compares', () => {
  const page = ['sh one\nls', 'console two\n$ ls\na', 'sh\nls', 'bash three\nls', 'yaml a.yaml\na: 1', 'sh one\nls']
  const source = `const page = new Page('docs/guides/a.md')
    page.run('one', shell); page.commands('two'); other.run('a.yaml')
    new Page('docs/guides/a.md').text('gone')`
  const fence = '```'
  const pages = new Map([['docs/guides/a.md', page.map((block) => `${fence}${block}\n${fence}\n`).join('')]])
  assert.deepEqual(claimViolations(pages, new Map([['a.ts', source]])), [
    'a.ts:2: commands() does not compare the output of "two"',
    'a.ts:3: docs/guides/a.md has no block "gone"',
    'docs/guides/a.md:4: no test claims "two"',
    'docs/guides/a.md:8: the block has no name',
    'docs/guides/a.md:11: the language must be one of sh, console, yaml, json, hcl',
    'docs/guides/a.md:14: no test claims "a.yaml"',
    'docs/guides/a.md:17: another block is named "one"',
  ])
})

test('olderInstallationMentions() reports the terms, but not addresses or link targets', () => {
  const count = (text: string) => olderInstallationMentions(new Map([['a.md', text]])).length
  for (const text of ['With older\ndefaults', 'defaults `0.4`', 'Before 0.3.0.', 'an earlier release', 'a generation'])
    assert.equal(count(text), 1, text)
  assert.equal(count('10.1.0.5, 10.0.1.0/24, 0.7.0 and [this](upgrading/generations.md)'), 0)
})
