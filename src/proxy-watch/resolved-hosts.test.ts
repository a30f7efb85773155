/**
 * Tests how a datacenter's servers share the addresses of a Destination's host name, and how long they keep them.
 */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import { ManualClock, MINUTE_MS, silentLogger } from '#base'
import { ResolvedHost } from '#codec'
import { startResolvedHostCleanup } from '#endpoints'
import { DESTINATION_NAMESPACE_META_KEY, decodeEntryValue } from '#mesh'
import type { State } from '#state'
import { eventually } from '../../test/support/eventually.ts'
import { stateOver, withState } from '../state/testing/test-state.ts'
import { ActiveNames, HostWatch, RESOLVED_HOST_LIMITS } from './resolved-hosts.ts'

const ID = { Host: 'db.example.test', Namespace: 'shop' }
const TTL_MS = 5_000
const at = (last: number) => `192.0.2.${last}`
const failing = () => assert.fail('ETIMEOUT')

function setUp(t: TestContext, state: State) {
  const clock = new ManualClock()
  const start = (answer: () => readonly string[], own = state, names = new ActiveNames()) => {
    const lookUp = async () => ({ addresses: answer(), ttlMs: TTL_MS })
    const watch = new HostWatch(ID, { state: own, clock, log: silentLogger, names, lookUp, onChange() {} })
    t.after(() => watch.end())
    return watch
  }
  const writes = t.mock.method(state, 'write')
  const settle = async () => {
    await setImmediate()
    await Promise.allSettled(writes.mock.calls.slice(-4).map(({ result }) => result))
    await setImmediate()
  }
  const pass = async (ms: number, check = () => {}) => {
    for (let passedMs = 0; passedMs < ms; passedMs += TTL_MS) {
      await settle()
      clock.advance(TTL_MS)
      await settle()
      check()
    }
  }
  return { clock, start, pass, writes, stored: () => state.read((tx) => tx.resolvedHosts.get(ID)).value }
}

test('servers that get different parts of a rotating pool agree on all of it', (t) =>
  withState(async (state, engine) => {
    const other = await stateOver(engine)
    const { start, pass } = setUp(t, state)
    let [turn, isShrunk] = [0, false]
    const watches = [start(() => [at(1 + (turn++ % 3))]), start(() => [at(isShrunk ? 1 : 4)], other)]
    const agreeOn = (pool: readonly number[]) => () =>
      assert.deepEqual(
        watches.map(({ addresses }) => addresses),
        [pool.map(at), pool.map(at)],
      )
    await pass(3 * TTL_MS)
    await eventually('both servers have the pool', async () => agreeOn([1, 2, 3, 4])())
    await pass(25 * MINUTE_MS, agreeOn([1, 2, 3, 4]))
    isShrunk = true
    await pass(9 * MINUTE_MS, agreeOn([1, 2, 3, 4]))
    await pass(5 * MINUTE_MS)
    await eventually('the address has expired', async () => agreeOn([1, 2, 3])())
    for (const each of watches) each.end()
    await other.close()
  }))

test('an address survives a restart for as long as DNS fails, and ten minutes of answers without it', (t) =>
  withState(async (state) => {
    const { start, pass, stored } = setUp(t, state)
    const first = start(() => [at(1)])
    await pass(TTL_MS)
    first.end()
    const second = start(failing)
    await second.ready
    await pass(15 * MINUTE_MS, () => assert.deepEqual(second.addresses, [at(1)]))
    second.end()
    // Restarts do not prolong it.
    for (const expected of [[at(1)], [at(1)], []]) {
      const watch = start(() => [])
      await pass(4 * MINUTE_MS)
      assert.deepEqual(watch.addresses, expected)
      watch.end()
    }
    assert.equal(stored()?.Problem, 'the name has no address')
    start(() => [at(2)])
    await pass(TTL_MS)
    assert.deepEqual([stored()?.Problem, stored()?.Addresses?.length], ['', 1])
  }))

test('a steady pool causes no writes, and ever new addresses one a minute once the record is full', (t) =>
  withState(async (state) => {
    const { start, pass, writes } = setUp(t, state)
    let [turn, size] = [0, 4]
    const watch = start(() => [`2001:db8::${1 + (turn++ % size)}`])
    const writesIn = async (ms: number) => {
      writes.mock.resetCalls()
      await pass(ms)
      return writes.mock.callCount()
    }
    await pass(2 * MINUTE_MS)
    assert.equal(await writesIn(12 * MINUTE_MS), 0)
    size = Infinity
    await pass(6 * MINUTE_MS)
    assert.equal(await writesIn(10 * MINUTE_MS), 10)
    assert.equal(watch.addresses.length, RESOLVED_HOST_LIMITS.addresses)
  }))

test('a server follows DNS while the store fails, and stores its answers afterwards', (t) =>
  withState(async (state) => {
    const { start, pass, writes, stored } = setUp(t, state)
    let address = at(1)
    const watch = start(() => [address])
    await pass(TTL_MS)
    writes.mock.mockImplementation(() => Promise.reject(new Error('no quorum')))
    address = at(2)
    await pass(TTL_MS)
    assert.deepEqual(watch.addresses, [at(1), at(2)])
    await pass(21 * MINUTE_MS)
    assert.deepEqual(watch.addresses, [at(2)])
    writes.mock.restore()
    await eventually('the answer is stored', async () => {
      await pass(TTL_MS)
      assert.ok(stored()?.Addresses?.some(({ Address }) => Address === at(2)))
    })
  }))

test('the addresses of a name in use survive the deletion of its record, and still expire', (t) =>
  withState(async (state) => {
    const { start, pass, stored } = setUp(t, state)
    let address = at(1)
    const watch = start(() => [address])
    await pass(TTL_MS)
    address = at(2)
    await pass(TTL_MS)
    for (let minute = 0; minute < 14; minute++) {
      const before = watch.addresses
      await state.write((tx) => tx.deleteResolvedHost(ID))
      await setImmediate()
      assert.deepEqual(watch.addresses, before)
      await pass(MINUTE_MS)
      if (minute < 9) assert.equal(stored()?.Addresses?.length, 2)
    }
    assert.deepEqual(watch.addresses, [at(2)])
  }))

test('a name beyond the limit is not resolved, and its record says so', (t) =>
  withState(async (state) => {
    const { start, pass, stored } = setUp(t, state)
    const names = new ActiveNames()
    while (names.admit(ID.Namespace, new AbortController().signal)) {}
    start(() => [at(1)], state, names)
    await pass(TTL_MS)
    assert.equal(stored()?.Problem, 'too many host names')
  }))

test('the leader removes the records that no linked Destination has', (t) =>
  withState(async (state) => {
    const { clock, pass } = setUp(t, state)
    const Destination = { Addresses: ['DB.example.test'], Port: 5432 }
    const Meta = { [DESTINATION_NAMESPACE_META_KEY]: 'shop' }
    await state.write((tx) => {
      tx.putConfigEntry(decodeEntryValue({ Kind: 'service-defaults', Name: 'shop_db', Destination, Meta }))
      tx.putConfigEntry(decodeEntryValue({ Kind: 'service-defaults', Name: 'unlinked', Destination }))
      tx.putConfigEntry(decodeEntryValue({ Kind: 'terminating-gateway', Name: 'out', Services: [{ Name: 'shop_db' }] }))
      for (const id of [ID, { ...ID, Namespace: 'hr' }, { ...ID, Namespace: '' }, { ...ID, Host: 'old.test' }])
        tx.putResolvedHost(ResolvedHost.of(id))
    })
    t.after(startResolvedHostCleanup(state, { clock, log: silentLogger }))
    await pass(MINUTE_MS)
    const left = state.read((tx) => tx.resolvedHosts.all()).value
    assert.deepEqual(
      left.map(({ Host, Namespace }) => ({ Host, Namespace })),
      [ID],
    )
  }))

test("tenants' names have limits, which leave room for the release's own", () => {
  const [names, stop] = [new ActiveNames(), new AbortController()]
  const admitted = (namespace: string) =>
    Array.from({ length: 300 }, () => names.admit(namespace, AbortSignal.any([stop.signal]))).filter(Boolean).length
  assert.deepEqual([...'abcdefghi', ''].map(admitted), [...Array(8).fill(256), 0, 256])
  stop.abort()
  assert.ok(names.admit('i', new AbortController().signal))
})
