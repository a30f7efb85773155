/**
 * Tests which auth methods of secondaries the primary's controller deletes.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { test } from 'node:test'
import { HttpClient } from '#client'
import { COMPONENT_AUTH_METHOD } from './acl-objects.ts'
import { deleteObsoleteAuthMethods } from './login-probe.ts'

test('a converted or evicted secondary loses its auth method, and one that is not listed yet keeps it', async (context) => {
  const Members = [
    { Datacenter: 'converted', Status: 'active', JoinedBy: 'invitation' },
    { Datacenter: 'evicted', Status: 'evicted', JoinedBy: 'secret' },
    { Datacenter: 'returned', Status: 'left', JoinedBy: 'secret' },
    { Datacenter: 'returned', Status: 'active', JoinedBy: 'secret' },
  ]
  const methods = ['', '-converted', '-evicted', '-returned', '-new'].map((suffix) => ({
    Name: COMPONENT_AUTH_METHOD + suffix,
  }))
  const deleted: string[] = []
  const server = createServer(({ method, url = '' }, response) => {
    if (method === 'DELETE') deleted.push(url.replace(`/v1/acl/auth-method/${COMPONENT_AUTH_METHOD}-`, ''))
    response.end(JSON.stringify(url === '/v1/federation/members' ? { Members, ServerCAs: [] } : methods))
  }).listen(0, '127.0.0.1')
  await once(server, 'listening')
  const client = new HttpClient({ address: `http://127.0.0.1:${(server.address() as AddressInfo).port}` })
  context.after(() => {
    client.close()
    server.close()
  })
  await deleteObsoleteAuthMethods(client)
  assert.deepEqual(deleted, ['converted', 'evicted'])
})
