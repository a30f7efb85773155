/**
 * Requests about an unknown token get Consul's status code in every datacenter, and a client with a local token learns
 * why other datacenters return nothing.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { globalManagementPolicy } from '#acl'
import { Metrics, seededRandom, silentLogger, systemClock, systemRandom } from '#base'
import { ACLToken, ACLTokenGetRequest, encode } from '#codec'
import { seedAcls } from '#endpoints'
import { createHttpApi } from './http-api.ts'
import { emptyAgent, httpRequest, twoDatacenters } from './testing/fixture.ts'

const MANAGEMENT = 'aaaaaaaa-0000-4000-8000-00000000000a'
const LOCAL = 'bbbbbbbb-0000-4000-8000-00000000000b'
const UNKNOWN = 'ffffffff-0000-4000-8000-00000000000f'

test('an unknown token is 403 when it is read, 404 when it is deleted, 401 when it is logged out', async (context) => {
  const acl = { enabled: true, defaultPolicy: 'deny', replicatesTokens: true, replicationToken: () => 'x' } as const
  const federation = await twoDatacenters({ acl })
  context.after(() => federation.close())
  for (const dc of [federation.dc1, federation.dc2]) {
    // Simulate replication of the primary's tokens to the secondary.
    const options = { primary: true, initialManagement: MANAGEMENT }
    await seedAcls(dc.state, { clock: systemClock, random: systemRandom }, options)
  }
  for (const { endpoints, name } of [federation.dc1, federation.dc2]) {
    const base = { clock: systemClock, random: seededRandom(7), log: silentLogger, metrics: new Metrics() }
    const server = createHttpApi({ ...base, endpoints, agent: emptyAgent() })
    context.after(() => server.close())
    const { port } = await server.listen({ host: '127.0.0.1', port: 0 })
    const status = async (method: string, path: string, token = MANAGEMENT) =>
      (await httpRequest(port, method, path, { headers: { 'X-Consul-Token': token } })).status
    for (const query of ['', '?dc=dc1', '?dc=dc2']) {
      const where = `${name}${query}`
      assert.equal(await status('GET', `/v1/acl/token/${UNKNOWN}${query}`), 403, `${where}: read`)
      assert.equal(await status('DELETE', `/v1/acl/token/${UNKNOWN}${query}`), 404, `${where}: deleted`)
      assert.equal(await status('POST', `/v1/acl/logout${query}`, UNKNOWN), 401, `${where}: logged out`)
    }
  }
  const args = ACLTokenGetRequest.of({ TokenID: UNKNOWN, TokenIDType: 'secret' })
  const asked = federation.dc1.endpoints.handle('ACL.TokenRead', encode(ACLTokenGetRequest, args), {
    remote: 'a server of Consul',
    isServerOf: () => true,
  })
  await assert.rejects(asked, { message: 'token does not exist: ACL not found' }, 'as recorded')
})

test('only a cross-datacenter request with a local token gets the note that the token is local', async (context) => {
  const acl = { enabled: true, defaultPolicy: 'deny', replicatesTokens: true, replicationToken: () => 'x' } as const
  const federation = await twoDatacenters({ acl })
  context.after(() => federation.close())
  const { endpoints, state } = federation.dc2
  for (const dc of [federation.dc1, federation.dc2]) {
    const options = { primary: true, initialManagement: MANAGEMENT }
    await seedAcls(dc.state, { clock: systemClock, random: systemRandom }, options)
  }
  const Policies = [{ ID: globalManagementPolicy.ID, Name: '' }]
  await state.write((tx) => tx.putAclToken(ACLToken.of({ AccessorID: LOCAL, SecretID: LOCAL, Local: true, Policies })))
  const base = { clock: systemClock, random: seededRandom(7), log: silentLogger, metrics: new Metrics() }
  const server = createHttpApi({ ...base, endpoints, agent: emptyAgent() })
  context.after(() => server.close())
  const { port } = await server.listen({ host: '127.0.0.1', port: 0 })
  const get = (path: string, token: string) => httpRequest(port, 'GET', path, { headers: { 'X-Consul-Token': token } })
  const note = 'this token is local to "dc2": "dc1" does not know it and treats the request as anonymous'
  const read = await get('/v1/catalog/services?dc=dc1', LOCAL)
  assert.deepEqual([read.status, read.headers['x-hanse-local-token']], [200, note])
  const refused = await get('/v1/kv/some/key?dc=dc1', LOCAL)
  assert.equal(refused.status, 403)
  assert.match(refused.body.toString(), /Permission denied: anonymous token .*key:read/)
  assert.ok(refused.body.toString().includes(note))
  for (const [path, token] of [
    ['/v1/catalog/services?dc=dc1', MANAGEMENT],
    ['/v1/catalog/services?dc=dc1', ''],
    ['/v1/catalog/services', LOCAL],
    ['/v1/kv/some/key?dc=dc1', ''],
    ['/v1/kv/some/key?dc=dc1', UNKNOWN],
  ] as const) {
    const { headers, body } = await get(path, token)
    assert.equal(headers['x-hanse-local-token'], undefined)
    assert.ok(!body.toString().includes('local to'))
  }
})
