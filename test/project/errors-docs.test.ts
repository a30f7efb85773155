/**
 * Checks that docs/reference/errors.md matches the error tables of src/, and that each rule can fail.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { posix } from 'node:path'
import { test } from 'node:test'
import { pathToFileURL } from 'node:url'
import { errorTable } from '#base'
import {
  ERRORS_PAGE,
  errorTableFolder,
  type RenderedError,
  renderErrors,
  updateErrorRows,
} from '../../scripts/docs/error-page.ts'
import { readTree, root } from './checkout.ts'
import { errorDocViolations, repeatedCodes, strayTables, textComparisons } from './errors-docs.ts'

const sources = readTree('src', ['.ts'])

test('docs/reference/errors.md has every error, with the status and the message that clients see', async () => {
  const shown = new Map<string, RenderedError>()
  const codes = new Map<string, string[]>()
  for (const path of sources.keys()) {
    const folder = errorTableFolder(path)
    if (folder === undefined) continue
    const errors = renderErrors(await import(pathToFileURL(posix.join(root, path)).href))
    for (const [code, error] of errors) shown.set(code, error)
    codes.set(folder, [...(codes.get(folder) ?? []), ...errors.keys()])
  }
  assert.deepEqual(errorDocViolations(shown, readFileSync(posix.join(root, ERRORS_PAGE), 'utf8')), [])
  assert.deepEqual(repeatedCodes(codes), [])
})

test('every problem that `hanse federation status` can report is documented', () => {
  const federation = [...sources].filter(([path]) => path.startsWith('src/federation/') && !path.endsWith('.test.ts'))
  const named = federation.flatMap(([, source]) =>
    [...source.matchAll(/\bCode: [^\n]*/g)].flatMap(([line]) => line.match(/(?<=')[A-Z][A-Z_]+(?=')/g) ?? []),
  )
  const page = readFileSync(posix.join(root, 'docs/reference/problems.md'), 'utf8')
  assert.ok(named.length > 20)
  assert.deepEqual(
    named.filter((code) => !page.includes(`\`${code}\``)),
    [],
  )
})

test('error codes are compared through their tables, not as strings', () => {
  assert.deepEqual(textComparisons(sources), [])
})

test('repeatedCodes() and textComparisons() report violations', () => {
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

test('errorDocViolations() accepts a page that matches the tables, with a pipe in a cell', () => {
  assert.deepEqual(violations(A, B), [])
})

test('errorDocViolations() reports rows that are missing, obsolete, incomplete, outdated or out of order', () => {
  assert.deepEqual(violations(A), ['a row is missing: | `B` | 400 | … | when | what to do |'])
  assert.deepEqual(violations(A, B, '| `C` | 400 | … | x | y |'), ['C is in no error table'])
  assert.deepEqual(violations(A, B, B), ['B is out of order'])
  assert.deepEqual(violations(B, A), ['A is out of order'])
  assert.deepEqual(violations(A, '| `B` | 400 | … | x | |'), ['B needs: when, what to do'])
  assert.deepEqual(violations(A, B.replace('400', '404')), ['B is out of date (npm run docs): | `B` | 400 | … |'])
})

test('updateErrorRows() replaces only the generated cells, and reports missing and obsolete rows', () => {
  const obsolete = '| `C` | 400 | … | x | y |'
  const outdated = '| `A` | 404 | `old \\| text` | x \\| y | z |'
  assert.deepEqual(updateErrorRows(SHOWN, `# Errors\n${outdated}\n${obsolete}\n`), {
    text: `# Errors\n${A}\n${obsolete}\n`,
    problems: ['B is in the code but not documented', 'C is documented but not in the code'],
  })
})

test('renderErrors() reads the tables among the exports of a module, with … for facts', () => {
  const table = errorTable({
    A: { status: 400, message: (facts: { names: readonly string[] }) => `Read ${facts.names.join(', ')}` },
    B: { status: 500, message: ({ count }: { count: number }) => `${JSON.stringify(count)} of ${count + 1}` },
    C: { status: 400, message: ({ length }: { length: number }) => `At most ${length}` },
  })
  const shown = renderErrors({ table, other: () => undefined, limit: 5, list: { codes: ['C'] } })
  assert.deepEqual(
    [...shown].map(([code, { status, message }]) => [code, status, message]),
    [
      ['A', 400, 'Read …'],
      ['B', 500, '"…" of …1'],
      ['C', 400, 'At most …'],
    ],
  )
})

test('strayTables() finds a table outside of errors.ts', () => {
  const tree = (path: string) => new Map([[path, 'const e = errorTable({})']])
  assert.equal(strayTables(tree('src/net/tls.ts')).length, 1)
  assert.equal(strayTables(tree('src/net/errors.ts')).length, 0)
})

test('errorTableFolder() finds the folder of a table', () => {
  assert.equal(errorTableFolder('src/net/errors.ts'), 'net')
  assert.equal(errorTableFolder('src/codec/x509/x509-errors.ts'), 'codec')
  assert.equal(errorTableFolder('src/codec/x509/x509.ts'), undefined)
})
