/**
 * Authorization of connections to a Connect-native application, as recorded from Consul
 * (test/vectors/http-connect.json) and by intentions.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { after, before, test } from 'node:test'
import { CAConfiguration, FederationMember } from '#codec'
import { decodeEntryValue, normalizeAndHashEntry } from '#mesh'
import { httpRequest, type ServedApi, serveApi, type TwoDatacenters, twoDatacenters } from '../testing/fixture.ts'

interface Exchange {
  readonly request: { readonly method: string; readonly path: string; readonly body: string }
  readonly response: { readonly status: number; readonly body: string }
}
const { exchanges }: { exchanges: readonly Exchange[] } = JSON.parse(
  readFileSync(new URL('../../../test/vectors/http-connect.json', import.meta.url), 'utf8'),
)

let all: TwoDatacenters
let server: ServedApi
let port = 0

before(async () => {
  all = await twoDatacenters({ acl: { intentionPolicy: 'deny' } })
  server = await serveApi(all.dc1.endpoints)
  port = server.port
})
after(async () => {
  await server.close()
  await all.close()
})

test('without intentions the responses match the recording', async () => {
  assert.equal(exchanges.length, 3)
  for (const { request, response } of exchanges) {
    const { status, body } = await httpRequest(port, request.method, request.path, request)
    assert.deepEqual([status, body.toString()], [response.status, response.body], request.body)
  }
})

test('an intention applies to callers from all datacenters or from its source datacenter; L7 intentions and gateway identities are denied', async () => {
  const permission = { Action: 'allow', HTTP: { PathPrefix: '/' } }
  const Sources = [
    { Name: 'hr', Action: 'allow', Precedence: 9, Type: 'consul' },
    { Name: 'ops', Datacenter: 'dc2', Action: 'allow', Precedence: 9, Type: 'consul' },
    { Name: 'shop', Permissions: [permission], Precedence: 9, Type: 'consul' },
  ]
  const entry = decodeEntryValue({ Kind: 'service-intentions', Name: 'payroll', Sources })
  await all.dc1.state.write((tx) => tx.putConfigEntry(normalizeAndHashEntry(entry)))
  const answers = async (identity: string) => {
    const body = JSON.stringify({ Target: 'payroll', ClientCertURI: `spiffe://x.consul/${identity}` })
    return JSON.parse((await httpRequest(port, 'POST', '/v1/agent/connect/authorize', { body })).body.toString())
  }
  const allowed = { Authorized: true, Reason: 'Matched intention: hr => payroll (allow)' }
  assert.deepEqual(await answers('ns/default/dc/dc1/svc/hr'), allowed)
  assert.deepEqual(await answers('ns/default/dc/dc2/svc/HR'), allowed)
  assert.equal((await answers('ns/default/dc/dc2/svc/ops')).Authorized, true)
  assert.equal((await answers('ns/default/dc/dc1/svc/ops')).Authorized, false)
  assert.equal((await answers('ns/default/dc/dc1/svc/shop')).Authorized, false)
  assert.equal((await answers('ns/default/dc/dc1/svc/web')).Authorized, false)
  assert.equal((await answers('gateway/mesh/dc/dc1')).Authorized, false)
})

test('a caller from an evicted datacenter is denied, whatever the intentions allow', async () => {
  const authorize = async (datacenter: string) => {
    const ClientCertURI = `spiffe://x.consul/ns/default/dc/${datacenter}/svc/hr`
    const body = JSON.stringify({ Target: 'payroll', ClientCertURI })
    return JSON.parse((await httpRequest(port, 'POST', '/v1/agent/connect/authorize', { body })).body.toString())
  }
  assert.equal((await authorize('dc3')).Authorized, true)
  const Members = [FederationMember.of({ Datacenter: 'dc3', Status: 'evicted' })]
  await all.dc1.state.write((tx) => {
    tx.putCaRoots({ ClusterID: 'x', Roots: [], Configuration: CAConfiguration.of(), CreateIndex: 0, ModifyIndex: 0 })
    tx.updateFederationTrust((trust) => ({ ...trust, Members }))
  })
  const denied = { Authorized: false, Reason: 'Datacenter "dc3" is no longer a member of the federation' }
  for (const spelling of ['dc3', 'DC3', '%64c3']) assert.deepEqual(await authorize(spelling), denied)
  assert.equal((await authorize('dc2')).Authorized, true)
})

test('an allowed caller is denied if the service needs a JWT or an extension, which the application would skip', async () => {
  const put = (entry: object) =>
    all.dc1.state.write((tx) => tx.putConfigEntry(normalizeAndHashEntry(decodeEntryValue({ Name: 'vault', ...entry }))))
  const isAuthorized = async () => {
    const body = JSON.stringify({ Target: 'vault', ClientCertURI: 'spiffe://x.consul/ns/default/dc/dc1/svc/hr' })
    return JSON.parse(String((await httpRequest(port, 'POST', '/v1/agent/connect/authorize', { body })).body))
      .Authorized
  }
  const allow = { Kind: 'service-intentions', Sources: [{ Name: 'hr', Action: 'allow' }] }
  await put({ ...allow, JWT: { Providers: [{ Name: 'login' }] } })
  assert.equal(await isAuthorized(), false)
  await put(allow)
  for (const Required of [false, true]) {
    const lua = { Name: 'builtin/lua', Required, Arguments: { Listener: 'inbound', Script: 'return' } }
    await put({ Kind: 'service-defaults', EnvoyExtensions: [lua] })
    assert.equal(await isAuthorized(), !Required)
  }
})
