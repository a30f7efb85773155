/**
 * The request cache, keyed by raw request bytes, is bounded by entry count and by response size.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Metrics, systemClock } from '#base'
import { MAX_CACHED_REQUESTS, MAX_REQUEST_CACHE_BYTES, RequestCache } from '#cache'
import type { CachedRequest } from './read-plan.ts'
import { RequestLatencyMetric } from './request-latency.ts'
import { errorResponse } from './response.ts'

const times = new RequestLatencyMetric(new Metrics(), { method: 'GET', path: 'x' })

function answeredBy(plan: { readonly heldBytes: number }): CachedRequest {
  const answer = errorResponse(new Error('x'))
  const whole = { serve: () => answer, cachedResponse: () => answer, share: () => undefined }
  return {
    plan: Object.assign(plan, whole),
    times,
    gzip: false,
    defaultToken: undefined,
    logged: { method: 'GET', target: '/', token: '' },
  }
}

const get = (path: string) => `GET ${path} HTTP/1.1\r\nHost: x\r\n\r\n`

test('the oldest request is evicted first, and blocking queries evict nothing', () => {
  const known = new RequestCache<CachedRequest>(systemClock)
  for (let n = 0; n <= MAX_CACHED_REQUESTS; n++) known.store(get(`/v1/kv/${n}`), answeredBy({ heldBytes: 1 }))
  for (let n = 1; n <= MAX_CACHED_REQUESTS; n++) known.store(get(`/v1/kv/x?index=${n}`), answeredBy({ heldBytes: 1 }))
  assert.equal(known.get(get('/v1/kv/0')), undefined)
  assert.ok(known.get(get('/v1/kv/1')))
  assert.equal(known.size, MAX_CACHED_REQUESTS)
})

test('long requests are bounded by their bytes', () => {
  const known = new RequestCache<CachedRequest>(systemClock)
  const path = 'x'.repeat(1_900)
  for (let n = 0; n < MAX_CACHED_REQUESTS; n++) known.store(get(`/v1/kv/${path}${n}`), answeredBy({ heldBytes: 0 }))
  assert.ok(known.size > 1_000 && known.size < MAX_REQUEST_CACHE_BYTES / (2 * path.length), `${known.size} requests`)
})

test('the size limit holds when responses grow on re-rendering', () => {
  const known = new RequestCache<CachedRequest>(systemClock)
  const plans = Array.from({ length: 1_000 }, () => ({ heldBytes: 0 }))
  for (const heldBytes of [0, 1024 * 1024]) {
    for (const [n, plan] of plans.entries()) {
      known.store(get(`/v1/kv/${n}`), answeredBy(Object.assign(plan, { heldBytes })))
    }
  }
  const held = plans.filter((_, n) => known.get(get(`/v1/kv/${n}`)) !== undefined)
  assert.ok(held.length <= 64, `${held.length} MB`)
})

test('the size limit holds for many large responses that are each requested once', () => {
  const known = new RequestCache<CachedRequest>(systemClock)
  let most = 0
  for (let n = 0; n < 1_000; n++) {
    known.store(get(`/v1/kv/${n}`), answeredBy({ heldBytes: 1024 * 1024 }))
    most = Math.max(most, known.size)
  }
  assert.ok(most <= 64, `${most} MB`)
})
