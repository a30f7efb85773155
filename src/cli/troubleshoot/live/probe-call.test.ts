/**
 * Checks which responses prove that a call has passed the caller's sidecar.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { test } from 'node:test'
import { probeCall } from './probe-call.ts'

const RESPONSES = [
  ['the application', 200, { server: 'nginx' }, 'works'],
  ['an application that is unavailable', 503, { server: 'nginx' }, 'works'],
  ['an application without a name', 200, {}, 'works'],
  ["the destination's Envoy", 503, { server: 'envoy-destination' }, 'works'],
  [
    'an application behind an Envoy that replaces its server header',
    200,
    { server: 'envoy', 'x-envoy-upstream-service-time': '1' },
    'works',
  ],
  ["the caller's Envoy", 404, { server: 'envoy' }, 'unknown'],
  ['either built-in sidecar', 503, {}, 'unknown'],
] as const

for (const [sender, status, headers, state] of RESPONSES) {
  test(`after a response of ${sender}, the state of mTLS is "${state}"`, async ({ signal }) => {
    const server = createServer((_, response) => response.writeHead(status, headers).end())
    await once(server.listen({ port: 0, host: '127.0.0.1', signal }), 'listening')
    const address = `127.0.0.1:${(server.address() as AddressInfo).port}`
    const call = { address, isListener: true, isHttp: true, path: '/', headers: {}, witness: undefined }
    const hops = await probeCall(call, signal)
    assert.equal(hops.find(({ Name }) => Name === 'mtls')?.State, state)
  })
}
