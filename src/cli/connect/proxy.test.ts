/**
 * Tests `hanse connect proxy` against a server without built-in proxy support, such as a Consul server.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { runCommand } from '../testing/run-command.ts'

/** A Consul server's recorded response to an unknown path. */
const UNKNOWN = { status: 404, body: 'Invalid URL path: not a recognized HTTP API endpoint\n' }
const PATH = '/v1/internal/proxy-snapshot'
const SIDECAR = { Kind: 'connect-proxy', Proxy: { DestinationServiceID: 'web' } }

for (const { what, words, answers } of [
  {
    what: 'a mesh gateway',
    words: ['-gateway=mesh', '-register', '-expose-servers', '-address', '127.0.0.1:8443'],
    answers: { [`GET ${PATH}/mesh-gateway?kind=mesh-gateway&address=127.0.0.1%3A8443`]: UNKNOWN },
  },
  {
    what: 'a sidecar',
    words: ['-sidecar-for', 'web'],
    answers: {
      'GET /v1/agent/services': { body: { 'web-proxy': SIDECAR } },
      [`GET ${PATH}/web-proxy?checks-issuers=true`]: UNKNOWN,
    },
  },
]) {
  test(`${what} exits with a hint against a Consul server, and registers nothing there`, async () => {
    const { status, stderr, asked } = await runCommand(['connect', 'proxy', ...words], { answers })
    assert.equal(status, 1)
    assert.match(
      stderr,
      /^Cannot start the proxy: the server does not support the built-in proxies of Hanse\nhint: .*connect envoy/,
    )
    assert.deepEqual(
      asked.map(({ line }) => line),
      Object.keys(answers),
    )
  })
}
