/**
 * Holds the error tables of src/ and the table in docs/errors.md equal, and proves that the rule can fail.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { posix } from 'node:path'
import { test } from 'node:test'
import { pathToFileURL } from 'node:url'
import { errorTable } from '#base'
import { readTree, root } from './checkout.ts'
import {
  ERRORS_PAGE,
  errorDocViolations,
  repeatedCodes,
  type Shown,
  shownErrors,
  strayTables,
  tableFolder,
  textComparisons,
} from './errors-docs.ts'

const sources = readTree('src', ['.ts'])

test('docs/errors.md has every error, with the status and the message that clients see', async () => {
  const shown = new Map<string, Shown>()
  const codes = new Map<string, string[]>()
  for (const path of sources.keys()) {
    const folder = tableFolder(path)
    if (folder === undefined) continue
    const errors = shownErrors(await import(pathToFileURL(posix.join(root, path)).href))
    for (const [code, error] of errors) shown.set(code, error)
    codes.set(folder, [...(codes.get(folder) ?? []), ...errors.keys()])
  }
  assert.deepEqual(errorDocViolations(shown, readFileSync(posix.join(root, ERRORS_PAGE), 'utf8')), [])
  assert.deepEqual(repeatedCodes(codes), [])
})

test('every problem that `hanse federation status` can name is explained', () => {
  const federation = [...sources].filter(([path]) => path.startsWith('src/federation/') && !path.endsWith('.test.ts'))
  const named = federation.flatMap(([, source]) =>
    [...source.matchAll(/\bCode: [^\n]*/g)].flatMap(([line]) => line.match(/(?<=')[A-Z][A-Z_]+(?=')/g) ?? []),
  )
  const page = readFileSync(posix.join(root, 'docs/operating/troubleshooting.md'), 'utf8')
  assert.ok(named.length > 20)
  assert.deepEqual(
    named.filter((code) => !page.includes(`\`${code}\``)),
    [],
  )
})

test('codes of errors are compared where the type checker knows them', () => {
  assert.deepEqual(textComparisons(sources), [])
})

test('repeatedCodes() and textComparisons() find what they are for', () => {
  const codes = new Map([
    ['net', ['A', 'B']],
    ['api', ['B']],
  ])
  assert.deepEqual(repeatedCodes(codes), ['B is declared in src/net and in src/api'])
  const compared = (line: string) => textComparisons(new Map([['src/net/dial.ts', line]])).length
  assert.equal(compared("if (codeOf(error) === 'RPC_TIMEOUT')"), 1)
  assert.equal(compared("if (error.code !== 'RPC_TIMEOUT')"), 1)
  assert.equal(compared("if (codeOf(error) === 'ECONNREFUSED')"), 0)
  assert.equal(compared("if (netError.is(error, 'RPC_TIMEOUT'))"), 0)
})

test('error tables are declared in errors.ts of their folder', () => {
  assert.deepEqual(strayTables(sources), [])
})

const SHOWN = new Map([
  ['A', { status: 500, message: 'Read "…": a | b' }],
  ['B', { status: 400, message: '…' }],
])
const violations = (...rows: string[]) =>
  errorDocViolations(SHOWN, `# Errors\n${rows.join('\n')}\n`).map((each) => each.replace(`${ERRORS_PAGE}: `, ''))
const A = '| `A` | 500 | `Read "…": a \\| b` | x \\| y | z |'
const B = '| `B` | 400 | … | x | y |'

test('errorDocViolations() accepts a page that says what the tables say, with a pipe in a cell', () => {
  assert.deepEqual(violations(A, B), [])
})

test('errorDocViolations() tells rows that are missing, too many, incomplete, outdated or out of order', () => {
  assert.deepEqual(violations(A), ['a row is missing: | `B` | 400 | … | when | what to do |'])
  assert.deepEqual(violations(A, B, '| `C` | 400 | … | x | y |'), ['C is in no error table'])
  assert.deepEqual(violations(A, B, B), ['B is out of order'])
  assert.deepEqual(violations(B, A), ['A is out of order'])
  assert.deepEqual(violations(A, '| `B` | 400 | … | x | |'), ['B needs: when, what to do'])
  assert.deepEqual(violations(A, B.replace('400', '404')), ['B begins otherwise: | `B` | 400 | … |'])
})

test('shownErrors() reads the tables among the exports of a module, with … for facts', () => {
  const table = errorTable({
    A: { status: 400, message: (facts: { names: readonly string[] }) => `Read ${facts.names.join(', ')}` },
    B: { status: 500, message: ({ count }: { count: number }) => `${JSON.stringify(count)} of ${count + 1}` },
  })
  const shown = shownErrors({ table, other: () => undefined, limit: 5, list: { codes: ['C'] } })
  assert.deepEqual(
    [...shown].map(([code, { status, message }]) => [code, status, message]),
    [
      ['A', 400, 'Read …'],
      ['B', 500, '"…" of …1'],
    ],
  )
})

test('strayTables() finds a table outside of errors.ts', () => {
  const tree = (path: string) => new Map([[path, 'const e = errorTable({})']])
  assert.equal(strayTables(tree('src/net/tls.ts')).length, 1)
  assert.equal(strayTables(tree('src/net/errors.ts')).length, 0)
})

test('tableFolder() finds the folder of a table', () => {
  assert.equal(tableFolder('src/net/errors.ts'), 'net')
  assert.equal(tableFolder('src/codec/x509/x509-errors.ts'), 'codec')
  assert.equal(tableFolder('src/codec/x509/x509.ts'), undefined)
})
