/**
 * Tests creating a data directory, and rolling it back when startup fails.
 */
import assert from 'node:assert/strict'
import { existsSync, mkdirSync, mkdtempSync, readdirSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { openDataDirectory } from './data-directory.ts'

function scratch(context: TestContext): string {
  const path = mkdtempSync(join(tmpdir(), 'hanse-data-directory-'))
  context.after(() => rmSync(path, { recursive: true }))
  return path
}

test('openDataDirectory() creates missing directories with mode 0700, and rollBack() removes them all', (context) => {
  const root = scratch(context)
  const directory = openDataDirectory(join(root, 'a', 'b'))
  assert.equal(statSync(directory.path).mode & 0o777, 0o700)
  writeFileSync(join(directory.path, 'node-id'), 'x')
  directory.release()
  assert.ok(existsSync(directory.path), 'the directory survives a normal shutdown')
  directory.rollBack()
  assert.deepEqual(readdirSync(root), [])
})

test("rollBack() keeps sibling directories created since, such as another server's data", (context) => {
  const root = scratch(context)
  const failing = openDataDirectory(join(root, 'servers', 'one'))
  writeFileSync(join(failing.path, 'node-id'), 'x')
  const other = openDataDirectory(join(root, 'servers', 'two'))
  writeFileSync(join(other.path, 'node-id'), 'y')
  failing.rollBack()
  assert.deepEqual(readdirSync(join(root, 'servers')), ['two'])
  assert.deepEqual(readdirSync(other.path), ['node-id'])
})

test('rollBack() empties a directory that was empty, and leaves one with data as it is', (context) => {
  const root = scratch(context)
  mkdirSync(join(root, 'empty'))
  const empty = openDataDirectory(join(root, 'empty'))
  writeFileSync(join(empty.path, 'node-id'), 'x')
  empty.rollBack()
  assert.deepEqual(readdirSync(empty.path), [])
  writeFileSync(join(empty.path, 'kept'), 'x')
  const used = openDataDirectory(empty.path)
  writeFileSync(join(used.path, 'new'), 'x')
  used.rollBack()
  assert.deepEqual(readdirSync(used.path), ['kept', 'new'])
})

test('rollBack() keeps a directory once other servers know of it or an etcd member has used it', (context) => {
  const root = scratch(context)
  const known = openDataDirectory(join(root, 'known'))
  known.keep()
  known.rollBack()
  const member = openDataDirectory(join(root, 'member'))
  writeFileSync(join(member.path, 'etcd.json'), '{}')
  member.rollBack()
  assert.deepEqual(readdirSync(root), ['known', 'member'])
})

test('openDataDirectory() creates a temporary directory that is removed on release', () => {
  const directory = openDataDirectory('')
  writeFileSync(join(directory.path, 'node-id'), 'x')
  directory.release()
  directory.rollBack()
  assert.ok(!existsSync(directory.path))
})

test('openDataDirectory() rejects a path that cannot be a directory', (context) => {
  const root = scratch(context)
  writeFileSync(join(root, 'file'), '')
  assert.throws(() => openDataDirectory(join(root, 'file')), { code: 'DATA_DIR_UNWRITABLE' })
  assert.throws(() => openDataDirectory(join(root, 'file', 'below')), { code: 'DATA_DIR_UNWRITABLE' })
})
