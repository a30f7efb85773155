/**
 * Tests the redirector with invalid and excessive requests, which any client that reaches the node can send.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer, request } from 'node:http'
import type { AddressInfo } from 'node:net'
import { type TestContext, test } from 'node:test'
import { silentLogger } from '#base'
import { eventually } from '../../../test/support/eventually.ts'
import { type RedirectorDependencies, runRedirector } from './redirector.ts'

/** Starts a redirector and returns a function that sends it a request. */
async function redirector(context: TestContext, get: RedirectorDependencies['api']['get'] = async () => undefined) {
  const free = createServer().listen(0, '127.0.0.1')
  await once(free, 'listening')
  const { port } = free.address() as AddressInfo
  free.close()
  const ended = new AbortController()
  const nothing = { node: 'n1', networkOf: () => undefined, redirect: async () => undefined, log: silentLogger }
  const running = runRedirector({ host: '127.0.0.1', port }, { api: { get }, ...nothing }, ended.signal)
  context.after(async () => {
    ended.abort()
    await running
  })
  const ask = async (method: string, path: string) => {
    const asked = request({ method, port, path, host: '127.0.0.1', agent: false })
    const [answer] = await once(asked.end(), 'response')
    return answer.resume().statusCode
  }
  await eventually('it listens', async () => assert.equal(await ask('GET', '/healthz'), 200))
  return ask
}

test('a request with an invalid URL gets a response', { timeout: 10_000 }, async (context) => {
  const ask = await redirector(context)
  assert.equal(await ask('GET', '//'), 404)
})

test('a pod that floods the redirector does not block other pods from starting', {
  timeout: 10_000,
}, async (context) => {
  const slow = Promise.withResolvers<undefined>()
  const ask = await redirector(context, (_, name) => (name === 'slow' ? slow.promise : Promise.resolve(undefined)))
  const many = Array.from({ length: 100 }, () => ask('POST', '/redirect?pod=default/slow'))
  await Promise.any(many)
  assert.equal(await ask('POST', '/redirect?pod=default/web'), 404)
  slow.resolve(undefined)
  assert.deepEqual(
    (await Promise.all(many)).filter((status) => status !== 503),
    [404],
  )
})
