/**
 * Tests the search of `hanse help docs WORD`, and the addresses that have moved.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { seededRandom } from '#base'
import { readManual } from './manual.ts'
import { passagesOf } from './manual-passages.ts'
import { createSearch } from './manual-search.ts'
import { runCommand } from './testing/run-command.ts'

async function help(...words: string[]): Promise<string> {
  const { status, stdout, stderr } = await runCommand(['help', ...words])
  assert.deepEqual([status, stderr], [0, ''])
  return stdout
}

const addressesIn = (output: string) => output.match(/(?<=^ {2}hanse help )docs\/\S+$/gm) ?? ([] as string[])

test('a task page comes first, and each result can be printed', async () => {
  const addresses = addressesIn(await help('docs', 'failover'))
  assert.equal(addresses[0], 'docs/guides/failover.md')
  for (const address of addresses) assert.match(readManual(address), /^#+ /)
})

test('a search finds no page for contributors, even by its title', async () => {
  const titleOf = (path: string) => readManual(path).split('\n', 1).join()
  for (const query of [
    'gossip',
    titleOf('docs/internals/bottlenecks.md'),
    titleOf('docs/decisions/0001-runtime-and-dependencies.md'),
  ])
    assert.doesNotMatch(addressesIn(await help('docs', query)).join(), /docs\/(?:decisions|internals|protocol)\//)
})

test('a search finds a flag, and -h is not a word to search for', async () => {
  assert.match(addressesIn(await help('docs', '-delete-data')).join(), /uninstall/)
  assert.match(await help('docs', '-h'), /These pages are in /)
})

test('a search without a match says so, and succeeds', async () => {
  for (const query of ['xqzjvwk', '', '(*[\\', '__proto__zz'])
    assert.equal(await help('docs', query), `No page contains "${query}". \`hanse help docs\` lists the pages.\n`)
})

test('no page and no query makes the search throw, and a result is a short line of a passage', () => {
  const random = seededRandom(105)
  const pieces = [
    ...['\n', '\n\n', '\r\n', ' ', ' ', '\n# ', '\n## ', '\n```', '\n| ', '|---|', '\n- ', '[', '](', ')', '![', '`'],
    ...['<!--', '-->', '**', '\\', '\0', '\ud800', 'İ', '日本', '_', 'the', 'constructor', '__proto__', 'ACL_DISABLED'],
    ...['failover', 'policies', 'x'.repeat(400)],
  ]
  const text = (most: number) =>
    Array.from({ length: random.int(most) }, () => pieces[random.int(pieces.length)]).join('')
  let found = 0
  for (let round = 0; round < 200; round++) {
    const passages = passagesOf('docs/guides/odd.md', text(150))
    const search = createSearch(passages)
    for (const hit of [text(3), text(3), text(30)].flatMap((query) => search(query))) {
      assert.ok(passages.some(({ address }) => address === hit.address))
      assert.match(hit.excerpt, /^[^\n]{0,160}$/)
      found++
    }
  }
  assert.ok(found > 20, `only ${found} results`)
})

test('a moved page or section is printed with its new address', async () => {
  for (const [old, address] of [
    ['docs/get-started/quick-start', 'docs/get-started/one-cluster.md'],
    ['docs/get-started/concepts.md#glossary.', 'docs/reference/glossary.md'],
    // Only the page is listed, and its sections follow it.
    ['docs/get-started/requirements.md#clusters', 'docs/reference/requirements.md#clusters'],
  ] as const)
    assert.equal(await help(old), `Moved to ${address}\n\n${await help(address)}`)
  const { status, stderr } = await runCommand(['help', 'docs/get-started/quick-start.md#gone'])
  assert.equal(status, 1)
  assert.match(stderr, /has no section "gone"/)
})

test('each line of moved.txt is a pair of addresses, whose new one exists and has not moved itself', () => {
  const lines = readFileSync(new URL('../../docs/moved.txt', import.meta.url), 'utf8').match(/^[^#\n].*/gm) ?? []
  assert.ok(lines.length > 100)
  const broken = lines.filter((line) => {
    try {
      return !/^\S+ \S+$/.test(line) || readManual(`docs/${line.split(' ')[1]}`).startsWith('Moved to')
    } catch {
      return true
    }
  })
  assert.deepEqual(broken, [])
})
