/**
 * ACL checks of the agent API: continuous for streams, and repeated against current state before any change.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { get, type IncomingMessage } from 'node:http'
import { connect } from 'node:net'
import { after, before, test } from 'node:test'
import { systemClock, systemRandom } from '#base'
import { ACLPolicy, ACLToken } from '#codec'
import { seedAcls } from '#endpoints'
import { openMemoryStore } from '#store'
import { federation as datacenters } from '../../endpoints/testing/datacenters-fixture.ts'
import { lagging } from '../../store/testing/lagging-fixture.ts'
import {
  emptyAgent,
  httpRequest,
  type ServedApi,
  serveApi,
  type TwoDatacenters,
  twoDatacenters,
} from '../testing/fixture.ts'

const READS = 'aaaaaaaa-0000-4000-8000-00000000000a'
const BEARER = 'bbbbbbbb-0000-4000-8000-00000000000b'
const policy = (Rules: string) => ACLPolicy.of({ ID: READS, Name: 'reads', Rules })

let federation: TwoDatacenters
let server: ServedApi
let port = 0

before(async () => {
  federation = await twoDatacenters({ acl: { enabled: true, defaultPolicy: 'deny' } })
  const { endpoints, state } = federation.dc1
  await seedAcls(state, { clock: systemClock, random: systemRandom }, { primary: true, initialManagement: '' })
  server = await serveApi(endpoints)
  port = server.port
})

after(async () => {
  await server.close()
  await federation.close()
})

interface Followed {
  readonly answer: IncomingMessage
  readonly cut: Promise<void>
}

async function follow(path: string): Promise<Followed> {
  const headers = { 'X-Consul-Token': BEARER }
  const [answer]: IncomingMessage[] = await once(
    get({ host: '127.0.0.1', port, path, headers, agent: false }),
    'response',
  )
  assert.ok(answer)
  assert.equal(answer.statusCode, 200)
  answer.resume()
  const cut = new Promise<void>((resolve) => answer.once('error', () => resolve()))
  return { answer, cut }
}

for (const path of ['/v1/agent/monitor', '/v1/agent/metrics/stream']) {
  test(`${path} closes when its token is narrowed or deleted, and not on other changes`, async () => {
    const { state } = federation.dc1
    await state.write((tx) => {
      tx.putAclPolicy(policy('agent_prefix "" { policy = "read" }'))
      tx.putAclToken(ACLToken.of({ AccessorID: BEARER, SecretID: BEARER, Policies: [{ ID: READS, Name: 'reads' }] }))
    })
    const first = await follow(path)
    await state.write((tx) => tx.putAclPolicy(policy('agent_prefix "" { policy = "write" }')))
    // By the time this response arrives, the first stream has rechecked its permissions.
    const last = await follow(path)
    assert.equal(first.answer.closed, false)
    await state.write((tx) => tx.putAclPolicy(policy('node_prefix "" { policy = "read" }')))
    await Promise.all([first.cut, last.cut])
    await state.write((tx) => tx.putAclPolicy(policy('agent_prefix "" { policy = "read" }')))
    const again = await follow(path)
    await state.write((tx) => tx.deleteAclToken(BEARER))
    await again.cut
  })
}

test('no stream starts if the client disconnects while its token is resolved in the primary', async (context) => {
  const { dc1, dc2 } = federation
  await dc1.state.write((tx) => {
    tx.putAclPolicy(policy('agent_prefix "" { policy = "read" }'))
    tx.putAclToken(ACLToken.of({ AccessorID: BEARER, SecretID: BEARER, Policies: [{ ID: READS, Name: 'reads' }] }))
  })
  const agent = emptyAgent()
  const monitor = context.mock.method(agent, 'monitor')
  const secondary = await serveApi(dc2.endpoints, { agent })
  context.after(() => secondary.close())
  const left = Promise.withResolvers<void>()
  const handle = dc1.endpoints.handle.bind(dc1.endpoints)
  context.mock.method(dc1.endpoints, 'handle', (...call: Parameters<typeof handle>) =>
    left.promise.then(() => handle(...call)),
  )
  const socket = connect(secondary.port, '127.0.0.1').resume()
  await once(socket.end(`GET /v1/agent/monitor HTTP/1.1\r\nHost: a\r\nX-Consul-Token: ${BEARER}\r\n\r\n`), 'close')
  // By the time this response arrives, the server has closed its end too.
  await httpRequest(secondary.port, 'GET', '/v1/status/leader')
  left.resolve()
  const { status } = await httpRequest(secondary.port, 'GET', '/v1/agent/metrics', {
    headers: { 'X-Consul-Token': BEARER },
  })
  assert.equal(status, 200)
  assert.equal(monitor.mock.callCount(), 0)
})

test('a lagging agent changes nothing for a just-deleted token', async (context) => {
  const acl = { enabled: true, defaultPolicy: 'deny' } as const
  const engine = await openMemoryStore()
  const first = await datacenters(['dc1'], { acl, engine })
  const { state } = first.of('dc1')
  await state.write((tx) => {
    tx.putAclPolicy(policy('agent_prefix "" { policy = "write" }'))
    tx.putAclToken(ACLToken.of({ AccessorID: BEARER, SecretID: BEARER, Policies: [{ ID: READS, Name: 'reads' }] }))
  })
  const late = lagging(engine)
  const second = await datacenters(['dc1'], { acl, engine: late.engine })
  const served = await serveApi(second.of('dc1').endpoints)
  const { index } = await state.write((tx) => tx.deleteAclToken(BEARER))
  const headers = { 'X-Consul-Token': BEARER }
  // Reads are served from the agent's local state.
  assert.equal((await httpRequest(served.port, 'GET', '/v1/agent/self', { headers })).status, 200)
  // Deliver the pending changes when the agent issues a barrier.
  context.mock.method(engine, 'barrier', () => {
    late.resume()
    return Promise.resolve(index)
  })
  assert.equal((await httpRequest(served.port, 'PUT', '/v1/agent/reload', { headers })).status, 403)
  await served.close()
  for (const each of [second, first]) await each.close()
  await engine.close()
})
