/**
 * Tests that the API client leaves an outdated server, even if the resolver always returns that server first.
 */
import assert from 'node:assert/strict'
import dns from 'node:dns'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { test } from 'node:test'
import { HttpClient } from './http-client.ts'
import { OUTDATED_HEADER } from './outdated-servers.ts'

const ADDRESSES = ['127.0.0.1', '127.0.0.2']

test('reads and later writes go to another address, unless all servers are outdated', async (t) => {
  const outdated = new Set(['127.0.0.1'])
  let port = 0
  for (const address of ADDRESSES) {
    const server = createServer((_, response) => {
      response.writeHead(200, outdated.has(address) ? { [OUTDATED_HEADER]: 'true', Connection: 'close' } : {})
      response.end(address)
    })
    await once(server.listen(port, address), 'listening')
    t.after(() => server.close())
    port = (server.address() as AddressInfo).port
  }
  const found = ADDRESSES.map((address) => ({ address, family: 4 }))
  t.mock.method(dns, 'lookup', (_: string, __: object, done: (error: null, all: object) => void) => done(null, found))
  const client = new HttpClient({ address: `servers.test:${port}` })
  t.after(() => client.close())
  const serverOf = async (method: string) => String((await client.expect(method, '/v1/kv/a')).body)
  assert.deepEqual([await serverOf('GET'), await serverOf('PUT')], ['127.0.0.2', '127.0.0.2'])
  outdated.add('127.0.0.2')
  assert.equal(await serverOf('GET'), '127.0.0.1')
})
