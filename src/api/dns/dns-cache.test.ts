/**
 * Kept answers are bounded by number and by all that they hold.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DnsCache, MAX_DNS_CACHE_BYTES, MAX_DNS_ENTRIES } from '#cache'
import { addressRecord, resolution, unitOf } from './resolution.ts'

const MESSAGE = Buffer.from([1, 2])
const found = resolution({ sources: [] })

test('small answers are kept up to a number, the oldest goes first', () => {
  const cache = new DnsCache(() => '')
  for (let n = 0; n <= MAX_DNS_ENTRIES; n++) cache.store(`${n}`, found, () => Buffer.from([0, 0, 7]))
  assert.equal(cache.size, MAX_DNS_ENTRIES)
  assert.equal(cache.answer('0', MESSAGE), undefined)
  assert.deepEqual(cache.answer('1', MESSAGE), Buffer.from([1, 2, 7]))
})

test('long answers to one name in many spellings take no more than their share of memory', () => {
  const cache = new DnsCache(() => '')
  const long = 64 * 1024
  for (let n = 0; n < 3_000; n++) {
    cache.store(`${n}`, found, () => Buffer.alloc(long))
    assert.equal(cache.answer(`${n}`, MESSAGE)?.length, long)
  }
  assert.ok(cache.size <= MAX_DNS_CACHE_BYTES / long, `${cache.size} answers`)
  assert.ok(cache.size > MAX_DNS_CACHE_BYTES / long / 2, 'what has gone is not counted')
})

test('all orders of an answer are made anew in time, so that none keeps its share of the questions', () => {
  const cache = new DnsCache(() => '')
  const unit = unitOf(addressRecord(undefined, '10.0.0.1', 0))
  let made = 0
  cache.store('web', resolution({ sources: [], choice: 'any', units: [unit, unit] }), () => Buffer.from([0, 0, made++]))
  const orders = (times: number) => new Set(Array.from({ length: times }, () => cache.answer('web', MESSAGE)?.[2]))
  const first = orders(8)
  orders(1_000)
  for (const order of orders(8)) assert.ok(!first.has(order), `order ${order} is still given`)
})
