/**
 * Responses of /v1/kv for an empty store.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { httpRequest, serveApi, twoDatacenters } from '../testing/fixture.ts'

test('an empty store has an empty key list, and an unmatched prefix gets 404', async () => {
  const federation = await twoDatacenters()
  const server = await serveApi(federation.dc1.endpoints)
  try {
    const { port } = server
    const get = async (path: string) => {
      const { status, body } = await httpRequest(port, 'GET', path)
      return `${status} ${body}`
    }
    assert.equal(await get('/v1/kv/?keys'), '200 []')
    assert.equal(await get('/v1/kv/?keys&separator=/'), '200 []')
    assert.equal(await get('/v1/kv/a?keys'), '404 ')
    assert.equal(await get('/v1/kv/?recurse'), '404 ')
    assert.equal(await get('/v1/kv/a'), '404 ')
  } finally {
    await server.close()
    await federation.close()
  }
})
