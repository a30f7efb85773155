/**
 * Tests what a client agent's cache does with results from a server that has lost its store, and what it keeps.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as turn } from 'node:timers/promises'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { HOUR_MS, ManualClock, Metrics } from '#base'
import type { RemoteQuery } from './remote-read.ts'
import { REMOTE_READ_CACHE_LIMITS, RemoteReadCache } from './remote-read-cache.ts'

test('a lower index replaces a result only if its server has the store', async () => {
  const shared = { clock: new ManualClock(), metrics: new Metrics(), limits: REMOTE_READ_CACHE_LIMITS }
  const cache = new RemoteReadCache({ ...shared, isTransient: () => true, isDown: () => false })
  let server = { index: 0, isCurrent: false }
  const query: RemoteQuery<number> = {
    key: 'key',
    tenant: '',
    indexOf: (index) => index,
    watchesAtOnce: false,
    access: { current: () => '', resolve: async () => '', duringOutage: () => '' },
    writes: () => 0,
    async fetch() {
      const { index, isCurrent } = server
      return { bytes: Buffer.from([index]), isCurrent, decode: () => index }
    },
  }
  const readFrom = async (index: number, isCurrent: boolean, staleIfErrorMs = HOUR_MS) => {
    server = { index, isCurrent }
    return (await cache.read(query, { maxAgeMs: 0, staleIfErrorMs })).reply
  }
  assert.deepEqual([await readFrom(7, false), await readFrom(5, false)], [7, 7])
  await assert.rejects(readFrom(5, false, 0), { code: 'OLDER_RESULT' })
  assert.equal(await readFrom(3, true), 3)
  cache.clear()
})

test('a result without a blocking query is kept only as bytes, and decoded again when it is needed', async () => {
  const shared = { clock: new ManualClock(), metrics: new Metrics(), limits: REMOTE_READ_CACHE_LIMITS }
  const cache = new RemoteReadCache({ ...shared, isTransient: () => true, isDown: () => false })
  const counts = { fetches: 0, decodes: 0 }
  const query: RemoteQuery<object> = {
    key: 'key',
    tenant: '',
    watchesAtOnce: false,
    access: { current: () => '', resolve: async () => '', duringOutage: () => '' },
    writes: () => 0,
    async fetch() {
      counts.fetches++
      return { bytes: Buffer.alloc(1), isCurrent: true, decode: () => ({ ...counts, decodes: ++counts.decodes }) }
    },
  }
  const read = async () => (await cache.read(query, { maxAgeMs: HOUR_MS, staleIfErrorMs: 0 })).reply
  assert.equal(await read(), await read())
  await turn()
  setFlagsFromString('--expose-gc')
  runInNewContext('gc')()
  assert.deepEqual(await read(), { fetches: 1, decodes: 2 })
})
