/**
 * Tests when a disk or a store counts as full, and that ordinary disks raise no alarm.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { findDiskProblem, findStoreSizeProblem } from './space-problems.ts'

const MIB = 1024 * 1024

test('a disk is reported only if little is free, both in bytes and as a fraction', () => {
  const codeOf = (bavail: number, blocks: number, ffree = 0, files = 0) =>
    findDiskProblem('s1', '/data', { bavail, blocks, bsize: MIB, ffree, files })?.Code
  assert.equal(codeOf(5_000, 1_000_000), undefined)
  assert.equal(codeOf(200, 256), undefined)
  assert.equal(codeOf(0, 0), undefined)
  assert.equal(codeOf(900, 10_000), 'DISK_LOW')
  assert.equal(codeOf(20, 256), 'DISK_LOW')
  assert.equal(codeOf(50, 10_000), 'DISK_FULL')
  assert.equal(codeOf(5_000, 10_000, 500, 100_000), 'DISK_LOW')
  assert.equal(codeOf(5_000, 10_000, 0, 100_000), 'DISK_FULL')
})

test('a store is reported from 80 % of its limit, and at an alarm even if the limit is unknown', () => {
  const of = (usedBytes: number, limitBytes: number | undefined, isFull = false) =>
    findStoreSizeProblem('named-etcd', { usedBytes, limitBytes, isFull })
  assert.equal(of(79 * MIB, 100 * MIB), undefined)
  assert.equal(of(81 * MIB, undefined), undefined)
  assert.equal(of(81 * MIB, 100 * MIB)?.Message, 'etcd uses more than 80 % of its quota of 100 MiB')
  assert.match(of(0, undefined, true)?.Hint ?? '', /etcdctl alarm disarm/)
})
