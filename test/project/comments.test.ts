/**
 * Checks that the public exports of each folder in src/ have doc comments, and shows on synthetic files that the check
 * can fail.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { readTree } from './checkout.ts'
import { commentViolations } from './comments.ts'

const violations = (source: string, indexFile = "export * from './a.ts'") =>
  commentViolations(
    new Map([
      ['x/index.ts', indexFile],
      ['x/a.ts', source],
    ]),
  )
const missing = (line: number, name: string) => [`x/a.ts:${line}: "${name}" has no doc comment`]

test('every class, function, interface and type that an index.ts in src/ exports has a doc comment', () => {
  const tree = readTree('src', ['.ts'])
  assert.notEqual(tree.size, 0)
  assert.deepEqual(commentViolations(tree), [])
})

test('commentViolations() requires no comment on exports that are internal to a folder', () => {
  const source = 'export class A {}\nexport type B = string'
  assert.deepEqual(violations(source, "export { type B, c } from './a.ts'"), missing(2, 'B'))
  assert.deepEqual(
    violations(source, "export { c } from './a.ts'\nexport type { A as D } from './a.ts'"),
    missing(1, 'A'),
  )
  assert.deepEqual(violations(source, "export { A } from './b.ts'"), [])
})

test('commentViolations() reports each kind of uncommented export, with its line', () => {
  const exports = [
    'class A {}',
    'abstract class A {}',
    'function A() {}',
    'async function A() {}',
    'function* A() {}',
    'interface A {}',
    'type A = string',
    'const A = (b: string) => b',
    'const A: B = async (b) => b',
  ]
  for (const text of exports) {
    assert.deepEqual(violations(`\n\nexport ${text}\n`), missing(3, 'A'), text)
    assert.deepEqual(violations(`/** Says what it is. */\nexport ${text}\n`), [], text)
  }
})

test('commentViolations() accepts only a doc comment directly above the export that has more than tags', () => {
  assert.deepEqual(violations('/** The header of the file. */\n\nexport class A {}'), missing(3, 'A'))
  assert.deepEqual(violations('// Says what it is.\nexport class A {}'), missing(2, 'A'))
  assert.deepEqual(violations('/* Says what it is. */\nexport class A {}'), missing(2, 'A'))
  assert.deepEqual(violations('/** @throws A_CODE */\nexport function a() {}'), missing(2, 'a'))
  assert.deepEqual(violations('/** Of another. */\nconst b = 1 /* one */\nexport class A {}'), missing(3, 'A'))
  assert.deepEqual(violations('/**\n * Says what it is.\n *\n * @throws A_CODE\n */\nexport function a() {}'), [])
})

test('commentViolations() requires one comment for a constant and its type, and none for other constants', () => {
  assert.deepEqual(violations('export const A = struct({})\nexport type A = Infer<typeof A>'), missing(1, 'A'))
  assert.deepEqual(violations('/** Says it. */\nexport const A = struct({})\nexport type A = Infer<typeof A>'), [])
  assert.deepEqual(violations('export const LIMIT = 5'), [])
  assert.deepEqual(violations('const text = `\nexport class A {}\n`'), [])
})
