/**
 * The cached lists of an agent's services and checks follow every change of the records and of a token's permissions.
 */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { ManualClock, systemClock, systemRandom } from '#base'
import { CACHE_ADMISSION_THRESHOLD } from '#cache'
import { ACLPolicy, ACLToken, HealthCheck, NodeService } from '#codec'
import { ACLS_DISABLED_SETTINGS, type Endpoints, seedAcls } from '#endpoints'
import { get, open } from '../http/testing/raw-client-fixture.ts'
import { clientAgentOf, MemoryTransport } from '../testing/client-agent-fixture.ts'
import { emptyAgent, serveApi, twoDatacenters } from '../testing/fixture.ts'

const ALL = 'aaaaaaaa-0000-4000-8000-00000000000a'
const WEB = 'bbbbbbbb-0000-4000-8000-00000000000b'
const SERVICES = '/v1/agent/services'

const service = (ID: string, Port = 80) => NodeService.of({ ID, Service: ID, Port })
const check = (Status: string) => HealthCheck.of({ CheckID: 'alive', ServiceID: 'web', ServiceName: 'web', Status })

async function datacenter(context: TestContext, recoveryTokens: string[] = []) {
  const recovery = () => ({ node: 's1', tokens: recoveryTokens, ofFiles: [] })
  const { dc1, close } = await twoDatacenters({ acl: { enabled: true, defaultPolicy: 'deny', recovery } })
  context.after(close)
  await seedAcls(dc1.state, { clock: systemClock, random: systemRandom }, { primary: true, initialManagement: '' })
  const grant = (ID: string, prefix: string) =>
    dc1.state.write((tx) => {
      tx.putAclPolicy(ACLPolicy.of({ ID, Name: ID, Rules: `service_prefix "${prefix}" { policy = "read" }` }))
      tx.putAclToken(ACLToken.of({ AccessorID: ID, SecretID: ID, Policies: [{ ID, Name: ID }] }))
    })
  await grant(ALL, '')
  await grant(WEB, 'web')
  return { dc1, grant }
}

async function agentOf(context: TestContext, endpoints: Endpoints) {
  const records = { services: [service('db'), service('web')], checks: [check('passing')] }
  const empty = emptyAgent()
  const local = { ...empty.local, services: () => records.services, checks: () => records.checks }
  const { port, server, close } = await serveApi(endpoints, { agent: { ...empty, local } })
  const { socket, ask } = await open(port)
  context.after(() => {
    socket.destroy()
    return close()
  })
  const read = (path: string, token: string) => ask(get(path, `X-Consul-Token: ${token}\r\n`))
  /** Returns a list, which must be the same at once and when it comes from the request cache. */
  const list = async (path: string, token: string) => {
    const { body } = await read(path, token)
    for (let times = 0; times < CACHE_ADMISSION_THRESHOLD; times++) await read(path, token)
    const hits = server.cachedResponseCount
    assert.equal((await read(path, token)).body, body)
    assert.equal(server.cachedResponseCount, hits + 1)
    return JSON.parse(body)
  }
  const names = async (path: string, token: string) => Object.keys(await list(path, token))
  return { records, read, list, names }
}

test('each token and filter has its own cached list, which follows the records', async (context) => {
  const { dc1 } = await datacenter(context)
  const { records, read, list, names } = await agentOf(context, dc1.endpoints)
  const filtered = `${SERVICES}?filter=${encodeURIComponent('Port == 81')}`
  const views = async () => [await names(SERVICES, ALL), await names(SERVICES, WEB), await names(filtered, ALL)]
  assert.deepEqual(await views(), [['db', 'web'], ['web'], []])
  assert.match((await read(SERVICES, WEB)).head, /Filtered-By-Acls: true/)
  assert.doesNotMatch((await read(SERVICES, ALL)).head, /Filtered-By-Acls/)
  records.services[0] = service('db', 81)
  assert.deepEqual(await views(), [['db', 'web'], ['web'], ['db']])
  records.services.pop()
  assert.deepEqual(await views(), [['db'], [], ['db']])
  for (const Status of ['passing', 'critical']) {
    records.checks = [check(Status)]
    assert.equal((await list('/v1/agent/checks', WEB)).alive.Status, Status)
  }
  assert.match((await read(`${SERVICES}?ns=shop`, ALL)).head, /^HTTP\/1.1 400 /)
})

test('a cached list ends when its token is narrowed, deleted, or becomes a recovery token', async (context) => {
  const recoveryTokens: string[] = []
  const { dc1, grant } = await datacenter(context, recoveryTokens)
  const { read, names } = await agentOf(context, dc1.endpoints)
  assert.deepEqual(await names(SERVICES, ALL), ['db', 'web'])
  await grant(ALL, 'db')
  assert.deepEqual(await names(SERVICES, ALL), ['db'])
  recoveryTokens.push(ALL)
  assert.deepEqual(await names(SERVICES, ALL), [])
  recoveryTokens.pop()
  assert.deepEqual(await names(SERVICES, ALL), ['db'])
  await dc1.state.write((tx) => tx.deleteAclToken(ALL))
  assert.match((await read(SERVICES, ALL)).head, /^HTTP\/1.1 403 /)
})

test("a client agent's cached list lasts no longer than its token's TTL", async (context) => {
  const { dc1, grant } = await datacenter(context)
  const clock = new ManualClock()
  const endpoints = clientAgentOf(new MemoryTransport(dc1.endpoints), { clock })
  context.after(() => endpoints.close())
  const { read, names } = await agentOf(context, endpoints)
  assert.deepEqual(await names(SERVICES, ALL), ['db', 'web'])
  await grant(ALL, 'db')
  clock.advance(ACLS_DISABLED_SETTINGS.tokenTtlMs)
  assert.deepEqual(await names(SERVICES, ALL), ['db'])
  await dc1.state.write((tx) => tx.deleteAclToken(ALL))
  clock.advance(ACLS_DISABLED_SETTINGS.tokenTtlMs)
  assert.match((await read(SERVICES, ALL)).head, /^HTTP\/1.1 403 /)
})
