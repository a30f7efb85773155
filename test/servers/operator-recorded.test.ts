/**
 * With ACLs enabled, the operator API responds as recorded from Consul (test/vectors/http-operator.json).
 */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { recordedExchanges } from '../support/recordings.ts'
import { testServers } from '../support/servers.ts'

const exchanges = recordedExchanges('http-operator.json')
const MANAGEMENT = 'd82752e8-0b4b-5583-a656-ebd1a2a5644a'

/** Masks the values that differ between runs: IDs, certificates, addresses, times and counts. */
const comparable = (body: string): string =>
  body
    .replace(/"[^"]*-----BEGIN[^"]*"/g, '"PEM"')
    .replace(/[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}/g, 'ID')
    .replace(/[0-9a-f]{2}(?::[0-9a-f]{2}){10,}/g, 'KEY ID')
    .replace(/"Address":"[\d.]+:\d+"/g, '"Address":""')
    .replace(/\d{4}-\d\d-\d\dT[\d:.]+Z/g, 'TIME')
    .replace(/":\d+/g, '":0')
    .replace(',"rack":"r1"', '')

test('operator API responses match the recording', async (context) => {
  const acl = { enabled: true, default_policy: 'deny', tokens: { initial_management: MANAGEMENT } }
  const datacenter = await testServers(context, { primary_datacenter: 'dc1', acl, connect: { enabled: true } })
  const { client } = await datacenter.start('s1')
  for (const { n, request, response } of exchanges) {
    const answer = await client.request(request.method, request.path, {
      ...(request.body !== undefined && { body: Buffer.from(request.body) }),
      token: request.headers?.['X-Consul-Token'] ?? '',
    })
    const what = `${n} ${request.method} ${request.path}`
    assert.equal(answer.status, response.status, `${what}: ${answer.body}`)
    assert.equal(comparable(answer.body.toString()), comparable(response.body ?? ''), what)
    assert.equal(answer.headers['content-type'], response.headers['Content-Type'], what)
  }
})
