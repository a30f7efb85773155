/**
 * The agent's default token: requests without a token can use it locally, but can neither read its secret nor revoke
 * it.
 */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { HIDDEN_SECRET } from '#acl'
import { systemClock, systemRandom } from '#base'
import { ACLToken } from '#codec'
import { seedAcls } from '#endpoints'
import { httpRequest, type ServedApi, serveApi, type TwoDatacenters, twoDatacenters } from './testing/fixture.ts'

const AGENTS = 'aaaaaaaa-0000-4000-8000-00000000000a'

let federation: TwoDatacenters
let server: ServedApi
let port = 0

before(async () => {
  federation = await twoDatacenters({ acl: { enabled: true, defaultPolicy: 'deny' } })
  const { endpoints, state } = federation.dc1
  await seedAcls(state, { clock: systemClock, random: systemRandom }, { primary: true, initialManagement: '' })
  // The token comes from a login, like the token of an agent in Kubernetes.
  await state.write((tx) =>
    tx.putAclToken(ACLToken.of({ AccessorID: AGENTS, SecretID: AGENTS, AuthMethod: 'm', Description: 'agent' })),
  )
  server = await serveApi(endpoints, { defaultToken: () => AGENTS })
  port = server.port
})

after(async () => {
  await server.close()
  await federation.close()
})

test('a request without a token sees the default token with a redacted secret; presenting the token reveals the secret', async () => {
  for (const query of ['', '?expanded']) {
    const fallback = JSON.parse(String((await httpRequest(port, 'GET', `/v1/acl/token/self${query}`)).body))
    assert.deepEqual([fallback.Description, fallback.SecretID], ['agent', HIDDEN_SECRET])
    const headers = { 'X-Consul-Token': AGENTS }
    const own = JSON.parse(String((await httpRequest(port, 'GET', `/v1/acl/token/self${query}`, { headers })).body))
    assert.equal(own.SecretID, AGENTS)
  }
})

test('a cross-origin request is treated like any request without a token, and gets no CORS headers', async () => {
  const headers = { Origin: 'https://elsewhere.test', 'Access-Control-Request-Method': 'PUT' }
  const write = await httpRequest(port, 'PUT', '/v1/kv/key', { headers, body: 'x' })
  assert.equal(write.status, 403)
  const read = await httpRequest(port, 'GET', '/v1/acl/token/self', { headers })
  assert.equal(JSON.parse(String(read.body)).SecretID, HIDDEN_SECRET)
  const question = await httpRequest(port, 'OPTIONS', '/v1/kv/key', { headers })
  for (const answer of [write, read, question]) {
    const names = Object.keys(answer.headers).filter((name) => /^access-control-|^set-cookie$/.test(name))
    assert.deepEqual(names, [])
  }
})

test('a logout without a token does not revoke the default token', async () => {
  const logout = (headers: Record<string, string>) => httpRequest(port, 'POST', '/v1/acl/logout', { headers })
  assert.equal((await logout({})).status, 401)
  assert.ok(federation.dc1.state.read((tx) => tx.aclTokens.get(AGENTS)).value)
  assert.equal((await logout({ 'X-Consul-Token': AGENTS })).status, 200)
  assert.equal(federation.dc1.state.read((tx) => tx.aclTokens.get(AGENTS)).value, undefined)
})
