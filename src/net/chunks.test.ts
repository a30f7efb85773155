/**
 * Tests how much memory `ByteAccumulator` allocates and retains.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ByteAccumulator, MAX_COALESCED_BYTES } from './chunks.ts'

function allocated(expected: number, ...chunks: readonly number[]): number {
  const collected = new ByteAccumulator()
  for (const length of chunks) collected.add(Buffer.alloc(length), expected)
  return collected.bytes().buffer.byteLength
}

test('an expected length is allocated only once a fair part of it has arrived', () => {
  assert.equal(allocated(4_000_000, 5, 1), MAX_COALESCED_BYTES)
  assert.equal(allocated(200_000, 16_384, 16_384), 200_000)
})
