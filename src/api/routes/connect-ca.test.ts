/**
 * Access to leaf private keys over the HTTP API: with ACLs enabled, it requires service:write on the service.
 */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { systemClock, systemRandom } from '#base'
import { CARoot, IssuedCert } from '#codec'
import { seedAcls } from '#endpoints'
import { StoredRoots } from '#state'
import {
  emptyAgent,
  httpRequest,
  type ServedApi,
  serveApi,
  type TwoDatacenters,
  twoDatacenters,
} from '../testing/fixture.ts'

const MANAGEMENT = '11111111-2222-4333-8444-555555555555'
const KEY = 'the key of web'

let federation: TwoDatacenters
let server: ServedApi
let port = 0
/** Runs while the request waits for a leaf. */
let meanwhile: () => Promise<unknown> = async () => {}

before(async () => {
  federation = await twoDatacenters({ acl: { enabled: true, defaultPolicy: 'deny' } })
  const { state, endpoints } = federation.dc1
  const options = { primary: true, initialManagement: MANAGEMENT }
  await seedAcls(state, { clock: systemClock, random: systemRandom }, options)
  const agent = {
    ...emptyAgent(),
    leaf: async () => {
      await meanwhile()
      return { certificate: IssuedCert.of({ PrivateKeyPEM: KEY }), index: 1 }
    },
  }
  server = await serveApi(endpoints, { agent })
  port = server.port
})
after(async () => {
  await server.close()
  await federation.close()
})

/** Creates a token with these rules and returns its secret. */
async function tokenWith(name: string, rules: string): Promise<string> {
  const headers = { 'X-Consul-Token': MANAGEMENT }
  const policy = await httpRequest(port, 'PUT', '/v1/acl/policy', {
    headers,
    body: Buffer.from(JSON.stringify({ Name: name, Rules: rules })),
  })
  assert.equal(policy.status, 200, policy.body.toString())
  const body = Buffer.from(JSON.stringify({ Policies: [{ Name: name }] }))
  const token = await httpRequest(port, 'PUT', '/v1/acl/token', { headers, body })
  const { SecretID } = JSON.parse(token.body.toString())
  assert.equal(typeof SecretID, 'string')
  return SecretID
}

const LEAF = '/v1/agent/connect/ca/leaf/web'

test('a leaf key is returned only to tokens with service:write on the service', async () => {
  const reader = await tokenWith('reads', 'service_prefix "" { policy = "read" }')
  const other = await tokenWith('other', 'service "api" { policy = "write" }')
  const spelled = await tokenWith('all-but', 'service_prefix "" { policy = "write" } service "web" { policy = "deny" }')
  for (const [token, path] of [
    ['', LEAF],
    [reader, LEAF],
    [other, LEAF],
    [spelled, '/v1/agent/connect/ca/leaf/WEB'],
  ] as const) {
    const refused = await httpRequest(port, 'GET', path, { headers: { 'X-Consul-Token': token } })
    assert.equal(refused.status, 403)
    assert.doesNotMatch(refused.body.toString(), new RegExp(KEY))
  }
  const writer = await tokenWith('writes', 'service "web" { policy = "write" }')
  const given = await httpRequest(port, 'GET', LEAF, { headers: { 'X-Consul-Token': writer } })
  assert.equal(given.status, 200)
  assert.match(given.body.toString(), new RegExp(KEY))
})

test('a leaf is not returned if the token was deleted during the wait', async () => {
  const writer = await tokenWith('writes-until', 'service "web" { policy = "write" }')
  const { endpoints } = federation.dc1
  const headers = { 'X-Consul-Token': MANAGEMENT }
  const { accessor } = await endpoints.permissionsOf(writer)
  meanwhile = () => httpRequest(port, 'DELETE', `/v1/acl/token/${accessor}`, { headers })
  const refused = await httpRequest(port, 'GET', LEAF, { headers: { 'X-Consul-Token': writer } })
  assert.equal(refused.status, 403)
  assert.doesNotMatch(refused.body.toString(), new RegExp(KEY))
})

test('the roots are PEM only with ?pem=true', async () => {
  const Roots = [CARoot.of({ ID: 'r', Active: true, RootCert: 'root', IntermediateCerts: ['intermediate\n'] })]
  await federation.dc1.state.write((tx) => tx.putCaRoots(StoredRoots.of({ ClusterID: 'one', Roots })))
  const get = async (query: string) => (await httpRequest(port, 'GET', `/v1/connect/ca/roots?${query}`)).body.toString()
  assert.equal(await get('pem=true'), 'root\nintermediate\n')
  for (const query of ['pem', 'pem=false']) assert.equal(JSON.parse(await get(query)).ActiveRootID, 'r')
})
