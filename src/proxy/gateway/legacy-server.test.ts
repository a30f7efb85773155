/**
 * Tests a mesh gateway against a server of the first release.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { test } from 'node:test'
import { HttpClient } from '#client'
import { gatewayConfigFromCatalog } from './legacy-server.ts'

test('gatewayConfigFromCatalog() tolerates a disabled mesh, but fails on other errors from the CA roots endpoint', async () => {
  let refusal = 'Connect must be enabled in order to use this endpoint'
  const server = createServer(({ url = '' }, answer) => {
    if (url.startsWith('/v1/connect/ca/roots')) answer.writeHead(500).end(refusal)
    else if (url.includes('federation-states')) answer.end('{}')
    else answer.end(url.includes('federation') ? '{"Datacenter":"dc1","Domain":"consul"}' : '[]')
  })
  server.listen(0, '127.0.0.1')
  await once(server, 'listening')
  const { port } = server.address() as AddressInfo
  const client = new HttpClient({ address: `http://127.0.0.1:${port}` })
  const { signal } = new AbortController()
  try {
    assert.equal((await gatewayConfigFromCatalog('mesh-gateway', client, signal)).TrustDomain, '')
    refusal = 'No cluster leader'
    await assert.rejects(gatewayConfigFromCatalog('mesh-gateway', client, signal), /No cluster leader/)
  } finally {
    client.close()
    server.close()
  }
})
