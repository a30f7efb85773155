/**
 * Tests how long a server keeps the addresses of a Destination's host name.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import { ManualClock, MINUTE_MS } from '#base'
import { ActiveNames, pollHost, RESOLVED_HOST_LIMITS } from './resolved-hosts.ts'

test('an address stays for ten minutes after its last answer, and for as long as DNS fails', async () => {
  const clock = new ManualClock()
  let answer: readonly string[] | Error = ['192.0.2.1']
  const [names, { signal }] = [new ActiveNames(), new AbortController()]
  const poll = pollHost({ clock }, names, 'shop', async () => {
    if (answer instanceof Error) throw answer
    return { addresses: answer, ttlMs: 5_000 }
  })
  const next = async (afterMs: number, now: typeof answer) => {
    answer = now
    const result = poll(0, signal)
    await setImmediate()
    clock.advance(afterMs)
    return (await result).value
  }
  assert.deepEqual(await next(0, answer), { addresses: ['192.0.2.1'], problem: '' })
  assert.deepEqual((await next(5_000, ['192.0.2.2'])).addresses, ['192.0.2.1', '192.0.2.2'])
  assert.deepEqual(await next(11 * MINUTE_MS, new Error('ETIMEOUT')), {
    addresses: ['192.0.2.1', '192.0.2.2'],
    problem: 'ETIMEOUT',
  })
  assert.deepEqual(await next(5_000, ['192.0.2.2']), { addresses: ['192.0.2.2'], problem: '' })
  assert.deepEqual(await next(11 * MINUTE_MS, []), { addresses: [], problem: 'the name has no address' })
  const many = Array.from({ length: 200 }, (_, at) => `198.51.100.${at}`)
  assert.equal((await next(5_000, many)).addresses.length, RESOLVED_HOST_LIMITS.addresses)
})

test("tenants' names have limits, which leave room for the release's own", () => {
  const [names, stop] = [new ActiveNames(), new AbortController()]
  const admitted = (namespace: string) =>
    Array.from({ length: 300 }, () => names.admit(namespace, AbortSignal.any([stop.signal]))).filter(Boolean).length
  assert.deepEqual([...'abcdefghi', ''].map(admitted), [...Array(8).fill(256), 0, 256])
  stop.abort()
  assert.ok(names.admit('i', new AbortController().signal))
})
