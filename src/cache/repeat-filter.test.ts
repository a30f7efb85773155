/**
 * The admission filter of request caches.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { CACHE_ADMISSION_THRESHOLD, CacheAdmissionFilter } from './repeat-filter.ts'
import { MAX_CACHED_REQUESTS } from './request-cache.ts'

test('of an endless stream of requests that are each sent twice, very few are admitted', () => {
  const filter = new CacheAdmissionFilter()
  let admitted = 0
  for (let n = 0; n < 100_000; n++) {
    filter.admits(`GET /v1/kv/${n}`)
    if (filter.admits(`GET /v1/kv/${n}`)) admitted++
  }
  assert.ok(admitted < 1_000, `${admitted} admitted`)
})

test('a working set as large as the cache is admitted completely when it is read round-robin', () => {
  const filter = new CacheAdmissionFilter()
  const round = () => Array.from({ length: MAX_CACHED_REQUESTS }, (_, n) => filter.admits(`GET /v1/kv/${n}`))
  for (let times = 1; times < CACHE_ADMISSION_THRESHOLD; times++) round()
  assert.deepEqual(new Set(round()), new Set([true]))
})
