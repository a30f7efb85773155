/**
 * Tests when a token source obtains a token, and when a client repeats a request with a new one.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { Readable } from 'node:stream'
import { test } from 'node:test'
import { HttpClient } from './http-client.ts'
import { TokenSource } from './token-source.ts'

function counting(): TokenSource {
  let count = 0
  return new TokenSource(async () => `token-${++count}`)
}

test('concurrent callers share a token, and only the current one can be discarded', async () => {
  const source = counting()
  assert.deepEqual(await Promise.all([source.get(), source.get()]), ['token-1', 'token-1'])
  source.discard('token-1')
  const renewed = source.get()
  source.discard('token-1')
  assert.equal(await renewed, 'token-2')
  source.discard('token-1')
  assert.equal(await source.get(), 'token-2')
})

test('a failure is not kept, and take() returns a token that is still on its way', async () => {
  const answers = [() => Promise.reject(new Error('refused')), async () => 'second', async () => 'third']
  const source = new TokenSource(() => answers.shift()?.() ?? assert.fail())
  assert.equal(await source.take(), undefined)
  await assert.rejects(source.get(), /refused/)
  void source.get()
  assert.equal(await source.take(), 'second')
  assert.equal(await source.get(), 'third')
})

test('a request is repeated once if its token is gone, but not if it is denied or has sent a stream', async (t) => {
  const seen: unknown[] = []
  const server = createServer((request, response) => {
    seen.push(request.headers['x-consul-token'])
    request.resume().on('end', () => response.writeHead(403).end(decodeURIComponent(request.url?.slice(4) ?? '')))
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const address = `127.0.0.1:${(server.address() as AddressInfo).port}`
  const client = new HttpClient({ address, tokenSource: counting() })
  t.after(() => server.close().closeAllConnections())
  const tokensFor = async (error: string, options = {}) => {
    await client.request('PUT', `/v1/${encodeURIComponent(error)}`, options)
    return seen.splice(0)
  }
  assert.deepEqual(await tokensFor('Permission denied'), ['token-1'])
  assert.deepEqual(await tokensFor('ACL not found'), ['token-1', 'token-2'])
  assert.deepEqual(await tokensFor('ACL not found', { body: Readable.from(['data']) }), ['token-2'])
  assert.deepEqual(await tokensFor('ACL not found', { token: 'own' }), ['own'])
  assert.deepEqual(await tokensFor('Permission denied'), ['token-3'])
})
