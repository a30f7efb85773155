/**
 * Tests that verifying a call against a failing agent never deletes the user's own intention.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { existsSync, mkdtempSync, rmSync } from 'node:fs'
import { createServer } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { datacenterFilePaths } from './datacenter-files.ts'
import { createFederationPlan } from './plan.ts'
import { verifyCrossDatacenterCall } from './verification.ts'

for (const [when, status, words] of [
  ['it cannot be looked up', 500, 'rpc error'],
  ['it was written after the look-up', 404, 'Intention not found'],
] as const) {
  test(`verifyCrossDatacenterCall() does not delete the user's intention when ${when}`, async (t) => {
    const methods: unknown[] = []
    const agent = createServer(({ method, url }, response) => {
      methods.push(method)
      if (method === 'POST') response.writeHead(500).end('Sources[1] defines "hello-dc1" more than once')
      else if (method === 'GET' && url?.includes('/exact')) response.writeHead(status).end(words)
      else if (url?.startsWith('/v1/config/')) response.writeHead(404).end('Config entry not found')
      else response.end('{"Allowed":true}')
    }).listen(0, '127.0.0.1')
    await once(agent, 'listening')
    const directory = mkdtempSync(join(tmpdir(), 'hanse-verify-'))
    t.after(() => {
      agent.close()
      rmSync(directory, { recursive: true })
    })
    const address = agent.address()
    const safeguards = { acls: false, gossipEncryption: false }
    const plan = await createFederationPlan(directory, ['dc1', 'dc2'], { servers: 1, basePort: 20_000 }, safeguards)
    const [first] = plan.datacenters
    assert.ok(first && typeof address === 'object' && address)
    const at = { ...first, directory, ports: { ...first.ports, http: address.port, upstream: address.port } }
    const options = { env: process.env, print() {}, tokenFile: undefined, signal: t.signal }
    assert.equal(await verifyCrossDatacenterCall(plan, at, options), false)
    assert.equal(methods.includes('DELETE'), false)
    assert.equal(methods.includes('POST'), status === 404)
    assert.equal(existsSync(datacenterFilePaths(at).denial), false, 'a later run would delete it')
  })
}
