/**
 * The DNS cache is bounded by entry count and by total size.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { systemClock } from '#base'
import { DnsCache, MAX_DNS_CACHE_BYTES, MAX_DNS_CACHE_ENTRIES } from '#cache'
import { createAddressRecord, createDnsLookupResult, toAnswerGroup } from './resolution.ts'

const MESSAGE = Buffer.from([1, 2])
const found = createDnsLookupResult({ sources: [] })

test('small answers are cached up to the entry limit, and the oldest is evicted first', () => {
  const cache = new DnsCache(() => '', systemClock)
  for (let n = 0; n <= MAX_DNS_CACHE_ENTRIES; n++) cache.store(`${n}`, found, () => Buffer.from([0, 0, 7]))
  assert.equal(cache.size, MAX_DNS_CACHE_ENTRIES)
  assert.equal(cache.answer('0', MESSAGE), undefined)
  assert.deepEqual(cache.answer('1', MESSAGE), Buffer.from([1, 2, 7]))
})

test('large answers for many spellings of one name stay within the memory limit', () => {
  const cache = new DnsCache(() => '', systemClock)
  const long = 64 * 1024
  for (let n = 0; n < 3_000; n++) {
    cache.store(`${n}`, found, () => Buffer.alloc(long))
    assert.equal(cache.answer(`${n}`, MESSAGE)?.length, long)
  }
  assert.ok(cache.size <= MAX_DNS_CACHE_BYTES / long, `${cache.size} answers`)
  assert.ok(cache.size > MAX_DNS_CACHE_BYTES / long / 2, 'evicted answers no longer count')
})

test('every cached record order is eventually regenerated, so that no order is served forever', () => {
  const cache = new DnsCache(() => '', systemClock)
  const unit = toAnswerGroup(createAddressRecord(undefined, '10.0.0.1', 0))
  let made = 0
  cache.store('web', createDnsLookupResult({ sources: [], choice: 'any', units: [unit, unit] }), () =>
    Buffer.from([0, 0, made++]),
  )
  const orders = (times: number) => new Set(Array.from({ length: times }, () => cache.answer('web', MESSAGE)?.[2]))
  const first = orders(8)
  orders(1_000)
  for (const order of orders(8)) assert.ok(!first.has(order), `order ${order} is still served`)
})
