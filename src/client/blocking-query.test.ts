/**
 * Blocking queries against a real HTTP server: the requests that are sent, and which responses count as new.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { errorCodeOf, systemClock } from '#base'
import { type BlockingQuery, type SendQuery, watchBlockingQuery } from './index.ts'
import { BlockingServer } from './testing/blocking-fixture.ts'

const index = (value: string) => ({ 'X-Consul-Index': value })

/** Returns a function that yields the next response as text. */
function answersOf(server: BlockingServer, question: BlockingQuery, signal = new AbortController().signal) {
  const ask: SendQuery = (path, query) => server.client.getAllowingNotFound(path, { query, signal })
  const answers = watchBlockingQuery(question, { ask, clock: systemClock, signal })
  return async () => {
    const { response: answer, version } = (await answers.next()).value
    return `${version} ${answer.body}`
  }
}

test('watchBlockingQuery() yields the current response, then each response with a different index, even a lower one', async () => {
  const server = await BlockingServer.start()
  server.set('one', index('7'))
  const next = answersOf(server, { path: '/v1/x', query: { passing: true }, wait: '10s' })
  assert.equal(await next(), '7 one')
  const startedMs = performance.now()
  const second = next()
  await server.waitForRequests(2)
  server.timeOut()
  await server.waitForRequests(3)
  // Node.js timers may fire a millisecond early.
  assert.ok(performance.now() - startedMs >= 999, 'an agent that does not block is polled once a second')
  server.set('two', index('9'))
  assert.equal(await second, '9 two')
  // Simulate a restored or different server.
  server.set('three', index('3'))
  assert.equal(await next(), '3 three')
  const last = next()
  await server.waitForRequests(5)
  server.set('four', index('9'))
  assert.equal(await last, '9 four')
  const waited = ['7', '7', '9', '3'].map((known) => `/v1/x?passing&index=${known}&wait=10s`)
  assert.deepEqual(server.requests, ['/v1/x?passing', ...waited])
  await server.close()
})

test('watchBlockingQuery() keeps all digits of an index, and blocks on index 1 when the server reports 0', async () => {
  const server = await BlockingServer.start()
  server.set('none', index('0'))
  const next = answersOf(server, { path: '/v1/event/list' })
  assert.equal(await next(), '1 none')
  server.set('one', index('7412515306198788971'))
  assert.equal(await next(), '7412515306198788971 one')
  void next().catch(() => undefined)
  await server.waitForRequests(3)
  assert.deepEqual(server.requests.slice(1), [
    '/v1/event/list?index=1&wait=300s',
    '/v1/event/list?index=7412515306198788971&wait=300s',
  ])
  await server.close()
})

test('watchBlockingQuery() distinguishes responses by content hash when configured to', async () => {
  const server = await BlockingServer.start()
  server.set('one', { 'X-Consul-ContentHash': 'a1' })
  const next = answersOf(server, { path: '/v1/agent/service/web', by: 'hash' })
  assert.equal(await next(), 'a1 one')
  const second = next()
  await server.waitForRequests(2)
  server.set('two', { 'X-Consul-ContentHash': 'b2' })
  assert.equal(await second, 'b2 two')
  assert.deepEqual(server.requests, ['/v1/agent/service/web', '/v1/agent/service/web?hash=a1&wait=300s'])
  await server.close()
})

test('watchBlockingQuery() rejects a response without an index, and stops when its signal aborts', async () => {
  const server = await BlockingServer.start()
  server.set('<html>', {})
  await assert.rejects(answersOf(server, { path: '/v1/x' })(), (error) => errorCodeOf(error) === 'API_NO_INDEX')
  server.set('one', index('7'))
  const stop = new AbortController()
  const next = answersOf(server, { path: '/v1/x' }, stop.signal)
  await next()
  const waiting = next()
  await server.waitForRequests(3)
  stop.abort(new Error('no longer wanted'))
  await assert.rejects(waiting, { message: 'no longer wanted' })
  await server.close()
})
