/**
 * What stays in memory for each member.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { internBytes } from './intern-bytes.ts'

test('kept bytes hold no more memory than they need, and equal ones are kept once', () => {
  const packet = Buffer.from('a packet with tags in it')
  const kept = internBytes(packet.subarray(14, 18))
  assert.equal(kept.toString(), 'tags')
  assert.equal(kept.buffer.byteLength, 4)
  packet.fill(0)
  assert.equal(internBytes(Buffer.from('tags')), kept)
  assert.equal(kept.toString(), 'tags')
})

test('bytes that are longer than any tags are copied and not remembered: also refused nodes send them', () => {
  const packet = Buffer.alloc(100_000, 'x')
  const kept = internBytes(packet)
  assert.ok(kept !== packet && kept.equals(packet))
  assert.ok(internBytes(packet) !== kept)
})
