/**
 * Tests query filters and tag decoding.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { decodeTags, encodeNodeFilter, encodeTagFilter, encodeTags, queryFiltersMatchNode } from './serf-messages.ts'

const node = { name: 'web-1', tags: { role: 'web', dc: 'dc1' } }

test('queryFiltersMatchNode() requires every filter to match; unknown and malformed filters never match', () => {
  assert.ok(queryFiltersMatchNode([], node))
  assert.ok(queryFiltersMatchNode([encodeNodeFilter(['a', 'web-1']), encodeTagFilter('role', 'w.b')], node))
  assert.ok(!queryFiltersMatchNode([encodeNodeFilter(['web-1']), encodeTagFilter('dc', '^dc2$')], node))
  assert.ok(queryFiltersMatchNode([encodeTagFilter('role', '(?i)^WEB\\z')], node))
  assert.ok(queryFiltersMatchNode([encodeTagFilter('absent', '^$')], node))
  for (const bad of [Buffer.from([7]), Buffer.from([0]), Buffer.from([1, 0xc1]), Buffer.alloc(0), null]) {
    assert.ok(!queryFiltersMatchNode([bad], node))
  }
  assert.ok(!queryFiltersMatchNode([encodeTagFilter('role', '(')], node))
})

test('queryFiltersMatchNode() runs in bounded time for hostile regular expressions', () => {
  const id = '5f1d9c1e-7a0b-4c52-9d3e-2b7c1f6a8e40'
  const own = { name: 'x', tags: { id, role: 'a'.repeat(400) } }
  // An engine that backtracks has 2^36 paths to try.
  assert.ok(!queryFiltersMatchNode([encodeTagFilter('id', `^${'.?'.repeat(36)}${'.'.repeat(36)}x$`)], own))
  assert.ok(!queryFiltersMatchNode([encodeTagFilter('role', '(a|a)*b')], own))
  assert.ok(queryFiltersMatchNode([encodeTagFilter('role', '^(a+)+$')], own))
  assert.ok(!queryFiltersMatchNode([encodeTagFilter('role', '((a|a?){30}){30}b')], own))
  const costly = encodeTagFilter('role', '^(a|a?){200}')
  assert.ok(
    !queryFiltersMatchNode(
      Array.from({ length: 1_000 }, () => costly),
      own,
    ),
  )
})

test('decodeTags() reads tags and the bare role of old peers, and returns no tags for malformed input', () => {
  assert.deepEqual(decodeTags(encodeTags({ b: '1', a: '2' })), { a: '2', b: '1' })
  assert.deepEqual(decodeTags(Buffer.from('web')), { role: 'web' })
  assert.deepEqual(decodeTags(Buffer.from([255, 0x81, 0xa1])), {})
})
