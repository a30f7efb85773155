/**
 * Tests the record client against an HTTP server that responds like earlier releases.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import { text } from 'node:stream/consumers'
import { type TestContext, test } from 'node:test'
import { HttpClient } from '#client'
import { localEntryStore, overlayStore } from './controller/entries/local-stores.ts'
import { RECORD_APIS, readRecords, writeRecords } from './record-client.ts'

async function serve(context: TestContext, respond: (body: string) => readonly [status: number, body: string]) {
  const bodies: string[] = []
  const server = createServer(async (request, response) => {
    const body = await text(request)
    bodies.push(body)
    const [status, reply] = respond(body)
    response.writeHead(status).end(reply)
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const address = server.address()
  assert.ok(address && typeof address === 'object')
  const client = new HttpClient({ address: `127.0.0.1:${address.port}` })
  context.after(() => {
    client.close()
    server.close()
  })
  return { client, bodies }
}

test('readRecords() distinguishes a missing endpoint from no records and from a failure', async (context) => {
  const read = async (status: number, body: string) =>
    readRecords((await serve(context, () => [status, body])).client, RECORD_APIS.services)
  assert.equal(await read(404, 'Invalid URL path'), undefined)
  assert.deepEqual(await read(200, '[]'), [])
  await assert.rejects(read(403, 'Permission denied'), { code: 'API_STATUS' })
})

test('writeRecords() omits only the rejected fields, and sends them again after an upgrade', async (context) => {
  let unknown = ['Source', 'Grants']
  const { client, bodies } = await serve(context, (body) => {
    const field = unknown.find((each) => body.includes(each))
    return field ? [400, `unknown field "${field}"`] : [200, '']
  })
  const body = { PutRoutes: [{ ID: 'a', Grants: ['b'], Source: '{}', Plaintext: [] }], DeleteRoutes: ['c'] }
  await writeRecords(client, RECORD_APIS.gatewayApi, body)
  unknown = []
  await writeRecords(client, RECORD_APIS.gatewayApi, body)
  assert.deepEqual(bodies.slice(2), ['{"PutRoutes":[{"ID":"a","Plaintext":[]}],"DeleteRoutes":["c"]}', bodies[0]])
})

test('writeRecords() fails for a required field, and retries a newer field only once', async (context) => {
  for (const [field, requests] of Object.entries({ Rules: 1, Grants: 2 })) {
    const { client, bodies } = await serve(context, () => [400, `unknown field "${field}"`])
    await assert.rejects(
      writeRecords(client, RECORD_APIS.gatewayApi, { PutRoutes: [{ [field]: [] }] }),
      /unknown field/,
    )
    assert.equal(bodies.length, requests)
  }
})

test('a server without local intentions does not fail the sync of ServiceIntentions', async (context) => {
  const { client } = await serve(context, () => [404, 'Invalid URL path'])
  const entries = localEntryStore({ entryKind: 'service-intentions' }, { datacenter: 'dc2' }, client)
  for (const store of [entries, overlayStore(client)]) assert.equal(await store.list(), undefined)
})
