/**
 * Tests watching files that editors and Kubernetes modify.
 */
import assert from 'node:assert/strict'
import { mkdirSync, mkdtempSync, renameSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { ManualClock } from '#base'
import { watchFiles } from './watch-files.ts'

const root = mkdtempSync(join(tmpdir(), 'hanse-follow-'))
after(() => rmSync(root, { recursive: true, force: true }))

test('watchFiles() reports once per change when Kubernetes updates a Secret by swapping a symlink', () => {
  const volume = join(root, 'volume')
  const version = (name: string, text: string) => {
    mkdirSync(join(volume, name), { recursive: true })
    writeFileSync(join(volume, name, 'tls.crt'), text)
    symlinkSync(name, join(volume, '..new'))
    renameSync(join(volume, '..new'), join(volume, '..data'))
  }
  version('..1', 'old')
  symlinkSync('..data/tls.crt', join(volume, 'tls.crt'))
  const clock = new ManualClock()
  let changes = 0
  const timer = watchFiles([join(volume, 'tls.crt'), volume], clock, {
    changed: () => changes++,
    emptied: () => assert.fail(),
  })
  clock.advance(10_000)
  assert.equal(changes, 0)
  version('..2', 'new')
  clock.advance(10_000)
  assert.equal(changes, 1)
  timer.cancel()
  version('..3', 'newer')
  clock.advance(10_000)
  assert.equal(changes, 1)
})

test('watchFiles() reports files that are added to or removed from a directory', () => {
  const folder = join(root, 'conf.d')
  mkdirSync(folder)
  const clock = new ManualClock()
  let changes = 0
  watchFiles([folder], clock, { changed: () => changes++, emptied: () => assert.fail() })
  writeFileSync(join(folder, 'a.hcl'), '')
  clock.advance(2_500)
  assert.equal(changes, 1)
  rmSync(join(folder, 'a.hcl'))
  clock.advance(2_500)
  assert.equal(changes, 2)
})

test('watchFiles() reports a temporarily inaccessible file and keeps watching', () => {
  const file = join(root, 'looped')
  writeFileSync(file, 'here')
  const clock = new ManualClock()
  let changes = 0
  const timer = watchFiles([file], clock, { changed: () => changes++, emptied: () => assert.fail() })
  rmSync(file)
  symlinkSync(file, file)
  clock.advance(5_000)
  assert.equal(changes, 1)
  rmSync(file)
  writeFileSync(file, 'here again')
  clock.advance(5_000)
  assert.equal(changes, 2)
  timer.cancel()
})

/** Watches a new non-empty file and records the notifications. */
function followOne(name: string) {
  const file = join(root, name)
  writeFileSync(file, 'a = 1')
  const clock = new ManualClock()
  const told: string[] = []
  const followed = watchFiles([file], clock, {
    changed: () => told.push('changed'),
    emptied: (paths) => told.push(`emptied ${paths.join()}`),
  })
  return { file, clock, told, followed }
}

test('watchFiles() waits until a file has stopped changing', () => {
  const { file, clock, told } = followOne('slow.hcl')
  clock.advance(1_900)
  for (let length = 1; length < 10; length++) {
    writeFileSync(file, '#'.repeat(length))
    clock.advance(500)
  }
  assert.deepEqual(told, [])
  clock.advance(100)
  assert.deepEqual(told, ['changed'])
})

test('watchFiles() reports no change while a truncated file stays empty, until an explicit read', () => {
  const { file, clock, told, followed } = followOne('emptied.hcl')
  writeFileSync(file, '')
  clock.advance(60_000)
  assert.deepEqual(told.splice(0), [`emptied ${file}`])
  const other = join(root, 'named-later.pem')
  followed.read(() => ({ files: [file, other] }))
  clock.advance(10_000)
  assert.deepEqual(told.splice(0), [])
  writeFileSync(other, 'new')
  clock.advance(2_500)
  assert.deepEqual(told, ['changed'])
})

test('watchFiles() rejects a triggered read if a file was truncated in the meantime, and triggers another', () => {
  const { file, clock, told, followed } = followOne('raced.hcl')
  writeFileSync(file, 'a = 22')
  clock.advance(2_500)
  writeFileSync(file, '')
  assert.throws(() => followed.read(() => ({ files: [file] })), /the file is still being written/)
  writeFileSync(file, 'a = 333')
  clock.advance(2_500)
  assert.deepEqual(told, ['changed', 'changed'])
})
