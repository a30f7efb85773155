/**
 * Large responses are rendered in time slices between other requests, with the same bytes as when rendered at once.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { connect } from 'node:net'
import { text as textOf } from 'node:stream/consumers'
import { type TestContext, test } from 'node:test'
import { connect as connectTls } from 'node:tls'
import { gunzipSync } from 'node:zlib'
import { type Clock, ManualClock, seededRandom, systemClock } from '#base'
import { createCertificate, createCertificateAuthority, DirEntry } from '#codec'
import { httpRequest, serveApi, twoDatacenters } from '../testing/fixture.ts'
import { GZIP_STEP_BYTES, gzipIncrementally } from './gzip.ts'
import { encodeJsonBytes, encodeJsonListIncrementally, JSON_ITEMS_PER_STEP } from './json-bytes.ts'
import { get } from './testing/raw-client-fixture.ts'
import { MAX_PAUSED_TASKS, type PausableWork, TIME_SLICE_MS, TimeSlicer } from './time-slicer.ts'

/** A clock on which each step takes a whole time slice. */
function slowClock(): Clock {
  let nowMs = 0
  return {
    wallMs: () => systemClock.wallMs(),
    after: (delayMs, task) => systemClock.after(delayMs, task),
    every: (periodMs, task) => systemClock.every(periodMs, task),
    nowMs: () => {
      nowMs += TIME_SLICE_MS
      return nowMs
    },
  }
}

function* counting(name: string, steps: number, ended: string[] = []): PausableWork<string> {
  for (let left = steps; left > 0; left--) yield left
  ended.push(name)
  return name
}

test('work that fits in one time slice returns synchronously', () => {
  assert.equal(new TimeSlicer(new ManualClock()).run(counting('short', 1_000)), 'short')
})

test('short work does not wait behind long work, and long work is not starved', async () => {
  const work = new TimeSlicer(slowClock())
  const ended: string[] = []
  const long = work.run(counting('long', 50, ended))
  for (let count = 0; count < 100 && !ended.includes('long'); count++) await work.run(counting('short', 2, ended))
  assert.equal(ended[0], 'short')
  assert.ok(ended.includes('long'))
  assert.equal(await long, 'long')
})

test('work that fails after a pause does not affect other work', async () => {
  const work = new TimeSlicer(slowClock())
  function* failing(): PausableWork<never> {
    yield 1
    throw new Error('too long')
  }
  const [failed, other] = [work.run(failing()), work.run(counting('other', 5))]
  await assert.rejects(failed, /too long/)
  assert.equal(await other, 'other')
})

test('at most MAX_PAUSED_TASKS tasks are paused at a time', async () => {
  const work = new TimeSlicer(slowClock())
  const paused = Array.from({ length: MAX_PAUSED_TASKS }, () => work.run(counting('paused', 3)))
  assert.ok(paused.every((each) => each instanceof Promise))
  assert.equal(work.run(counting('further', 3)), 'further')
  await Promise.all(paused)
})

test('a list rendered in steps has the same bytes as when rendered at once, for any length and items', async () => {
  const random = seededRandom(1)
  const work = new TimeSlicer(slowClock())
  const values = [null, '', '<ä>\u2028]', [], {}, { a: [1, { b: ']\n' }] }, 1.5]
  for (let length = 0; length <= 3 * JSON_ITEMS_PER_STEP + 1; length++) {
    const items = Array.from({ length }, () => values[random.int(values.length)])
    for (const pretty of [false, true]) {
      assert.equal(
        String(await work.run(encodeJsonListIncrementally(items, (item) => item, pretty))),
        String(encodeJsonBytes(items, pretty)),
      )
    }
  }
})

test('a body gzipped in steps decompresses to the same bytes', async () => {
  const work = new TimeSlicer(slowClock())
  const text = Buffer.from(
    seededRandom(2)
      .bytes(2 * GZIP_STEP_BYTES)
      .toString('hex'),
  )
  for (const length of [1, 2, 3].flatMap((steps) => [-1, 0, 1].map((more) => steps * GZIP_STEP_BYTES + more))) {
    const body = text.subarray(0, length)
    assert.ok(gunzipSync(await work.run(gzipIncrementally(body))).equals(body), `${length} bytes`)
  }
})

/** Serves `keys` keys under `list/`, with a clock that makes every step pause. */
async function serveList(t: TestContext, keys: number) {
  const federation = await twoDatacenters()
  const { endpoints, state } = federation.dc1
  const server = await serveApi(endpoints, { clock: slowClock() })
  t.after(async () => {
    await server.close()
    await federation.close()
  })
  for (let first = 0; first < keys; first += 64) {
    await state.write((tx) => {
      for (let at = first; at < first + 64; at++)
        tx.putKv(DirEntry.of({ Key: `list/${at}`, Value: Buffer.from('old') }))
    })
  }
  return { server, state }
}

test('a long list does not block writes, and shows the data as of the request', async (t) => {
  const keys = 200 * JSON_ITEMS_PER_STEP
  const { server, state } = await serveList(t, keys)
  const { toJson } = DirEntry
  for (const [at, query] of ['', '&consistent', '&pretty', '&index=1'].entries()) {
    const isZipped = at % 2 === 1
    const Key = `list/${keys - 1 - at}`
    // Rendering has begun once the first entry is serialized.
    const { promise: begun, resolve } = Promise.withResolvers<void>()
    const shown = t.mock.method(DirEntry, 'toJson', (entry: DirEntry) => {
      resolve()
      return toJson(entry)
    })
    const listing = httpRequest(server.port, 'GET', `/v1/kv/list?recurse${query}`, {
      headers: isZipped ? { 'Accept-Encoding': 'gzip' } : {},
    })
    await begun
    await state.write((tx) => tx.putKv(DirEntry.of({ Key, Value: Buffer.from('new') })))
    assert.ok(shown.mock.callCount() < keys, `the write has waited for the list "${query}"`)
    const { body } = await listing
    shown.mock.restore()
    const entries: { Key: string; Value: string }[] = JSON.parse(String(isZipped ? gunzipSync(body) : body))
    assert.equal(entries.length, keys)
    assert.equal(entries.find((entry) => entry.Key === Key)?.Value, btoa('old'))
  }
})

test('a client that half-closes after its request gets the whole long list before the connection closes', async (t) => {
  const { server, state } = await serveList(t, 40 * JSON_ITEMS_PER_STEP)
  const { certPem: cert, keyPem: key } = createCertificate({ ca: createCertificateAuthority(), commonName: 'server' })
  const host = '127.0.0.1'
  const tls = { cert, key, requestCert: false, rejectUnauthorized: false }
  const { port } = await server.server.listen({ host, port: 0, tls })
  const list = (query = '') => get(`/v1/kv/list?keys${query}`)
  const ways = [
    { text: list(), answers: 1 },
    { text: list('&consistent'), answers: 1 },
    { text: 'GET /v1/kv/list?keys HTTP/1.0\r\n\r\n', answers: 1 },
    { text: list(), answers: 1, isKept: true },
    { text: list() + list('&pretty'), answers: 2 },
    // A half-close cancels a blocking query.
    { text: list() + list('&index=999999999'), answers: 1 },
  ]
  for (const isSecure of [false, true]) {
    for (const [at, { text, answers, isKept }] of ways.entries()) {
      await state.write((tx) => tx.putKv(DirEntry.of({ Key: `list/new/${isSecure}/${at}` })))
      const socket = isSecure
        ? connectTls({ host, port, rejectUnauthorized: false })
        : connect({ host, port: server.port })
      if (isKept) {
        socket.write(get('/v1/status/leader'))
        await once(socket, 'data')
      }
      const received = await textOf(socket.end(text))
      assert.equal(received.split(`"list/new/${isSecure}/${at}"`).length - 1, answers, `way ${at}, TLS: ${isSecure}`)
    }
  }
})
