/**
 * Shared response bodies are bounded, and their memory is reused, but never while a worker thread is sending from it.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '#base'
import { CachedBodyRefCounts, CacheGenerationCounters, MAX_SHARED_CACHE_ENTRIES } from './generations.ts'
import { SharedBodyAllocator } from './shared-bodies.ts'
import { SharedCache, type SharedCacheEntryLocation } from './shared-cache.ts'

function cacheOf(bytes: number) {
  const [generations, pins, bodies] = [
    new CacheGenerationCounters(),
    new CachedBodyRefCounts(),
    new SharedBodyAllocator(bytes),
  ]
  const cache = new SharedCache(generations, (cacheHandle) => pins.has(cacheHandle), bodies)
  const publish = (body: Buffer) => {
    let invalidate = () => {}
    const onOutdated = (callback: () => void) => {
      invalidate = callback
      return () => {}
    }
    const stored = cache.publish({ answer: {}, body, onInvalidated: onOutdated, used: () => {} })
    return stored && { ...stored, body, invalidate, shared: Buffer.from(bodies.buffer, stored.offset, body.length) }
  }
  return { generations, pins, bodies, cache, publish }
}

test('each version of a changing response reuses the memory of the previous one', () => {
  const { bodies, publish } = cacheOf(1_000_000)
  for (let version = 0; version < 100; version++) publish(Buffer.alloc(10_000, version))?.invalidate()
  assert.equal(bodies.touchedBytes, 10_000)
})

test('a body stays intact while its entry is valid or pinned, and all memory is freed in the end', () => {
  const { generations, pins, cache, publish } = cacheOf(20_000)
  const random = seededRandom(1)
  let live: NonNullable<ReturnType<typeof publish>>[] = []
  const isLive = ({ cacheHandle }: SharedCacheEntryLocation) =>
    generations.isValid(cacheHandle) || pins.has(cacheHandle)
  for (let step = 0; step < 3_000; step++) {
    const entry = publish(Buffer.alloc(random.int(3_000), step))
    if (entry !== undefined) live.push(entry)
    live = live.filter(isLive)
    const some = live[random.int(Math.max(1, live.length))]
    if (some !== undefined) {
      if (pins.has(some.cacheHandle)) pins.unpin(some.cacheHandle)
      else if (random.float() < 0.5) pins.pin(some.cacheHandle)
      if (random.float() < 0.5) some.invalidate()
    }
    cache.reclaim()
    for (const { shared, body } of live.filter(isLive)) assert.ok(shared.equals(body), `step ${step}`)
  }
  for (const { cacheHandle } of live) if (pins.has(cacheHandle)) pins.unpin(cacheHandle)
  cache.invalidateAll()
  cache.reclaim()
  assert.equal(publish(Buffer.alloc(20_000))?.offset, 0)
})

test('at the limit of bytes or slots the oldest entry is evicted', () => {
  for (const [bodyBytes, fitting] of [
    [400, 2],
    [0, MAX_SHARED_CACHE_ENTRIES],
  ] as const) {
    const { generations, cache, publish } = cacheOf(1_000)
    const [first, second] = Array.from({ length: fitting + 1 }, () => publish(Buffer.alloc(bodyBytes)))
    assert.deepEqual(
      [first && generations.isValid(first.cacheHandle), second && generations.isValid(second.cacheHandle)],
      [false, true],
    )
    assert.equal(cache.size, fitting)
  }
})
