/**
 * The query cache, over data that the test changes directly: sharing of results, waking of blocking queries, and
 * limits.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as turn } from 'node:timers/promises'
import { ManualClock, Metrics } from '#base'
import {
  type CacheableQuery,
  QUERY_CACHE_LIMITS,
  QueryCache,
  type QueryCacheLimits,
  type WaitForChangeOptions,
  waitForChange,
} from '#cache'
import { QueryMeta } from '#codec'
import type { StateReadResult } from '#state'
import { get as kvsGet } from './kv/kvs.ts'
import { federation } from './testing/fixture.ts'

/** The data that one query reads. */
class Topic {
  index = 7
  runs = 0
  failing = false
  #listeners = new Set<() => void>()
  #readings = new Set<() => void>()

  question(key: string, volatile = false): CacheableQuery<QueryMeta> {
    return { key, operation: 'Test.Read', volatile, run: () => this.#read() }
  }

  get watched(): number {
    return this.#listeners.size
  }

  #read(): StateReadResult<QueryMeta> {
    this.runs++
    if (this.failing) throw new Error('cannot read')
    let fired = false
    const watch = {
      get fired() {
        return fired
      },
      onFire: (callback: () => void) => {
        const listener = () => callback()
        this.#listeners.add(listener)
        return () => this.#listeners.delete(listener)
      },
    }
    this.#readings.add(() => {
      fired = true
    })
    return { value: QueryMeta.of(), index: this.index, watch }
  }

  /** Fires the watches. With `by` 0, the index of the result stays the same. */
  change(by: number): void {
    this.index += by
    for (const fire of this.#readings) fire()
    this.#readings.clear()
    const listeners = [...this.#listeners]
    this.#listeners.clear()
    for (const listener of listeners) listener()
  }
}

function fixture(limits: Partial<QueryCacheLimits> = {}) {
  const clock = new ManualClock()
  const answers = new QueryCache({ clock, metrics: new Metrics(), limits: { ...QUERY_CACHE_LIMITS, ...limits } })
  return { clock, answers, topic: new Topic() }
}

async function turns(count: number): Promise<void> {
  for (let i = 0; i < count; i++) await turn()
}

const MINUTE = { timeoutMs: 60_000, remoteAddress: 'somebody' }

/** Waits for the result of a query to change. */
const next = (
  answers: QueryCache,
  question: CacheableQuery<QueryMeta>,
  minIndex: number,
  options: Partial<WaitForChangeOptions>,
) => waitForChange(answers.get(question), minIndex, { ...MINUTE, operation: question.operation, ...options })

test('a new result evicts those that nobody has asked for in five minutes, but their blocking queries go on', async () => {
  const { answers, topic, clock } = fixture()
  const waiting = next(answers, topic.question('deleted'), 7, { timeoutMs: 600_000 })
  clock.advance(300_000)
  answers.get(topic.question('new'))
  assert.equal(answers.size, 1)
  topic.change(1)
  assert.equal((await waiting).index, 8)
})

test("a cached rendering keeps no slab of Node's buffer pool in memory", async () => {
  const { answers, topic } = fixture()
  const result = answers.get(topic.question('a'))
  assert.equal((await result.bytes('now', () => Buffer.from('[]'))).buffer.byteLength, 2)
  await result.bytes('later', async () => Buffer.from('[]'))
  assert.equal((await result.bytes('later', () => assert.fail('made again'))).buffer.byteLength, 2)
})

test('get() returns the same result until the data changes, then a new result', () => {
  const { answers, topic } = fixture()
  const first = answers.get(topic.question('a'))
  assert.equal(answers.get(topic.question('a')), first)
  assert.equal(first.index, 7)
  assert.equal(first.reply.Index, 7)
  assert.equal(first.reply.KnownLeader, true)
  topic.change(1)
  assert.equal(first.validity.invalidated, true)
  assert.equal(answers.size, 0)
  assert.equal(answers.get(topic.question('a')).index, 8)
  assert.equal(topic.runs, 2)
})

test('get() reports an index below 1 as 1, so that clients can block on it', () => {
  const { answers, topic } = fixture()
  topic.index = 0
  assert.equal(answers.get(topic.question('a')).reply.Index, 1)
})

test('get() never shares a result that depends on the client', () => {
  const { answers, topic } = fixture()
  assert.notEqual(answers.get(topic.question('a', true)), answers.get(topic.question('a', true)))
  assert.equal(answers.size, 0)
})

test('bytes() renders once per format', () => {
  const { answers, topic } = fixture()
  const answer = answers.get(topic.question('a'))
  const json = answer.bytes('json', () => Buffer.from('{}'))
  assert.equal(
    answer.bytes('json', () => assert.fail('made again')),
    json,
  )
  assert.notEqual(
    answer.bytes('msgpack', () => Buffer.from([0x80])),
    json,
  )
})

test('waitForChange() returns immediately if the index has already advanced', async () => {
  const { answers, topic } = fixture()
  const answer = answers.get(topic.question('a'))
  assert.equal(await next(answers, topic.question('a'), 6, MINUTE), answer)
})

test('waitForChange() wakes 5,000 waiters with one object from one run, in batches per event-loop tick', async () => {
  const { answers, topic } = fixture()
  const woken: unknown[] = []
  for (let i = 0; i < 5_000; i++) next(answers, topic.question('a'), 7, MINUTE).then((each) => woken.push(each))
  assert.equal(answers.parked, 5_000)
  topic.change(1)
  await turns(2)
  assert.ok(woken.length > 0 && woken.length < 5_000, `${woken.length} woken in the first turns`)
  await turns(60)
  assert.equal(woken.length, 5_000)
  assert.equal(new Set(woken).size, 1)
  assert.equal(topic.runs, 2)
  assert.equal(answers.parked, 0)
})

test('waitForChange() keeps waiting when the data changed but the index did not advance', async () => {
  const { clock, answers, topic } = fixture()
  let woken = 0
  const waiting = next(answers, topic.question('a'), 7, MINUTE)
  waiting.then(() => woken++)
  topic.change(0)
  await turns(3)
  assert.equal(woken, 0)
  topic.change(1)
  await turns(3)
  assert.equal((await waiting).index, 8)
  assert.equal(clock.nowMs(), 0)
})

test('waitForChange() returns the current result on timeout, also for a future index', async () => {
  const { clock, answers, topic } = fixture()
  const waiting = next(answers, topic.question('a'), 99_999_999, { ...MINUTE, timeoutMs: 1000 })
  topic.change(1)
  await turns(2)
  clock.advance(1000)
  assert.equal((await waiting).index, 8)
  assert.equal(answers.parked, 0)
})

test('waitForChange() is cancelled with its request and leaks no watch', async () => {
  const { answers, topic } = fixture({ answers: 0 })
  const caller = new AbortController()
  const waiting = next(answers, topic.question('a'), 7, { ...MINUTE, signal: caller.signal })
  assert.equal(answers.parked, 1)
  assert.equal(topic.watched, 1)
  caller.abort()
  await assert.rejects(waiting, { code: 'REQUEST_CANCELLED' })
  assert.equal(answers.parked, 0)
  const gone = next(answers, topic.question('a'), 7, { ...MINUTE, signal: caller.signal })
  await assert.rejects(gone, { code: 'REQUEST_CANCELLED' })
  assert.equal(topic.watched, 0)
})

test('waitForChange() above the limit evicts the oldest wait of the client with the most, and releases slots', async () => {
  const { clock, answers, topic } = fixture({ parkedWaiters: 3 })
  const by = (client: string, timeoutMs = 60_000) =>
    next(answers, topic.question('a'), 7, { timeoutMs, remoteAddress: client })
  const modest = by('modest')
  const [oldest, second] = [by('greedy'), by('greedy', 10)]
  const third = by('greedy')
  await assert.rejects(oldest, {
    code: 'TOO_MANY_WAITERS',
    message: 'Too many blocking queries: the limit of 3 is reached, and this client has the most queries open',
  })
  clock.advance(10)
  assert.equal((await second).index, 7)
  assert.equal(answers.places.taken, 2)
  const fourth = by('greedy')
  clock.advance(60_000)
  for (const wait of [modest, third, fourth]) assert.equal((await wait).index, 7)
  assert.equal(answers.places.taken, 0)
})

test('waitForChange() fails for all waiters when the query cannot be run again', async () => {
  const { answers, topic } = fixture()
  const waiting = [next(answers, topic.question('a'), 7, MINUTE), next(answers, topic.question('a'), 7, MINUTE)]
  topic.failing = true
  topic.change(1)
  for (const each of waiting) await assert.rejects(each, /cannot read/)
  assert.equal(answers.parked, 0)
})

test('wait() calls back at most once, and never after it is cancelled', async () => {
  const { clock, answers, topic } = fixture()
  const ends: string[] = []
  const wait = (name: string, timeoutMs: number) => {
    const end = { ended: () => ends.push(name), failed: () => ends.push(`${name} failed`) }
    return answers.get(topic.question('a')).wait(7, timeoutMs, '10.0.0.1', end)
  }
  const [gone] = [wait('gone', 100), wait('short', 100), wait('long', 200)]
  gone()
  gone()
  clock.advance(100)
  topic.change(1)
  await turns(3)
  clock.advance(200)
  assert.deepEqual(ends, ['short', 'long'])
  assert.deepEqual([answers.parked, answers.places.taken, topic.watched], [0, 0, 1])
})

test('the cache is bounded by count and by rendered bytes, with LRU eviction', () => {
  const { answers, topic } = fixture({ answers: 3, maxBytes: 100 })
  const a = answers.get(topic.question('a'))
  for (const key of ['b', 'c']) answers.get(topic.question(key))
  assert.equal(answers.get(topic.question('a')), a)
  answers.get(topic.question('d'))
  assert.equal(answers.size, 3)
  assert.equal(answers.get(topic.question('a')), a, 'a was used recently')
  answers.get(topic.question('d')).bytes('json', () => Buffer.alloc(60))
  a.bytes('json', () => Buffer.alloc(60))
  assert.equal(answers.size, 1, 'c and a were evicted, d was used last')
  assert.deepEqual(
    a.bytes('json', () => assert.fail('made again')),
    Buffer.alloc(60),
  )
})

test('an asynchronous rendering runs once and is counted when it resolves; a failed rendering is retried', async () => {
  const { answers, topic } = fixture({ answers: 3, maxBytes: 100 })
  answers.get(topic.question('b')).bytes('json', () => Buffer.alloc(60))
  const a = answers.get(topic.question('a'))
  await assert.rejects(async () => a.bytes('json', () => Promise.reject(new Error('too long'))), /too long/)
  const { promise, resolve } = Promise.withResolvers<Buffer>()
  const again = () => a.bytes('json', () => assert.fail('made again'))
  a.bytes('json', () => promise)
  assert.equal(again(), promise)
  assert.equal(answers.size, 2)
  resolve(Buffer.alloc(60))
  await promise
  assert.deepEqual(again(), Buffer.alloc(60))
  assert.equal(answers.size, 1)
})

test('query keys and format names count toward the size, and a result keeps only a few renderings', () => {
  const { answers, topic } = fixture({ answers: 100, maxBytes: 100_000 })
  for (let n = 0; n < 50; n++) answers.get(topic.question(`${n}`.padEnd(10_000)))
  assert.equal(answers.size, 5)
  const a = answers.get(topic.question('a'))
  for (let n = 0; n < 50; n++) a.bytes(`${n}`.padEnd(1_000), () => Buffer.alloc(10))
  assert.equal(answers.size, 5, 'the last renderings of "a" displaced one query')
  assert.deepEqual(
    a.bytes('49'.padEnd(1_000), () => assert.fail('made again')),
    Buffer.alloc(10),
  )
  assert.deepEqual(
    a.bytes('0'.padEnd(1_000), () => Buffer.alloc(1)),
    Buffer.alloc(1),
  )
  topic.change(1)
  const empty = answers.get(topic.question('b'))
  for (let n = 0; n < 5; n++) empty.bytes(`${n}`, () => Buffer.alloc(19_000))
  assert.equal(answers.size, 1, 'invalidated results no longer count')
})

test('the lists in a reply count toward the size even when not rendered, and one long list still fits', () => {
  const { answers, topic } = fixture({ maxBytes: 1_000_000 })
  const list = (key: string, length: number): CacheableQuery<QueryMeta> => {
    const question = topic.question(key)
    const value = { ...QueryMeta.of(), Nodes: Array.from({ length }, () => ({})) }
    return { ...question, run: () => ({ ...question.run(), value }) }
  }
  for (let n = 0; n < 100; n++) answers.get(list(`${n}`, 380))
  assert.equal(answers.size, 10)
  assert.equal(answers.get(list('long', 10_000)).validity.invalidated, false)
})

test('arguments outside the key count toward the size', async (context) => {
  const servers = await federation(['dc1'], { limits: { maxBytes: 100_000 } })
  context.after(() => servers.close())
  const read = (Key: string, Token: string) =>
    servers.of('dc1').endpoints.cachedRead(kvsGet, kvsGet.args.of({ Key, Token }))?.validity
  const first = read('first', '')
  for (let n = 0; n < 10; n++) read(`short/${n}`, '')
  assert.equal(first?.invalidated, false)
  for (let n = 0; n < 10; n++) read(`long/${n}`, 'x'.repeat(10_000))
  assert.equal(first?.invalidated, true)
})

test('waiters on an evicted result still wake', async () => {
  const { answers, topic } = fixture({ answers: 1 })
  const waiting = next(answers, topic.question('a'), 7, MINUTE)
  answers.get(topic.question('b'))
  topic.change(1)
  assert.equal((await waiting).index, 8)
})

test('an evicted result is invalidated for all dependent caches, and its watch is removed', async () => {
  const { answers, topic } = fixture({ answers: 1 })
  const { validity } = answers.get(topic.question('first'))
  let told = 0
  validity.onInvalidated(() => told++)
  answers.get(new Topic().question('second'))
  await turn()
  assert.deepEqual([validity.invalidated, told, topic.watched], [true, 1, 0])
})

test('an evicted result is recomputed and cached on the next request, even while it has a waiter', () => {
  const { answers, topic } = fixture({ answers: 1 })
  const leave = answers.get(topic.question('first')).wait(7, 1_000, '', { ended() {}, failed() {} })
  answers.get(new Topic().question('second'))
  assert.equal(answers.get(topic.question('first')).validity.invalidated, false)
  leave()
})
