/**
 * Tests interning of the bytes that are retained for each member.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { internBytes } from './intern-bytes.ts'

test('interned bytes do not retain their packet, and equal bytes are shared', () => {
  const packet = Buffer.from('a packet with tags in it')
  const kept = internBytes(packet.subarray(14, 18))
  assert.equal(kept.toString(), 'tags')
  assert.equal(kept.buffer.byteLength, 4)
  packet.fill(0)
  assert.equal(internBytes(Buffer.from('tags')), kept)
  assert.equal(kept.toString(), 'tags')
})

test('bytes longer than any valid tags are copied but not interned, because rejected nodes can send them', () => {
  const packet = Buffer.alloc(100_000, 'x')
  const kept = internBytes(packet)
  assert.ok(kept !== packet && kept.equals(packet))
  assert.ok(internBytes(packet) !== kept)
})
