/**
 * The life of a peering between two real servers, compared with Consul's recorded answers.
 */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { connect } from 'node:tls'
import { promisify } from 'node:util'
import { systemClock } from '#base'
import { encodePeerStreamMessage, IndexedCARoots, STREAM_RESOURCES_PATH } from '#codec'
import { dialTls, frameGrpcMessage, GrpcClientConnection, readGrpcResponses } from '#net'
import { eventually } from '../support/eventually.ts'
import { TestBed } from '../support/federation.ts'
import { invite, joined, makeInvited } from '../support/invited.ts'
import { generateToken, type Mesh, peer, peeringOf, startMesh, startPeeredMeshes } from '../support/peered-meshes.ts'
import { HANSE } from '../support/programs.ts'

const RECORDED = new Map(
  readFileSync(new URL('../vectors/peering-api.jsonl', import.meta.url), 'utf8')
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line))
    .map(({ step, result }) => [step, result]),
)
const bed = new TestBed()
let acceptor: Mesh
let dialer: Mesh

before(async () => {
  ;({ acceptor, dialer } = await startPeeredMeshes(bed))
})
after(() => bed.stop())

async function call({ datacenter }: Mesh, method: string, path: string, body?: object) {
  const response = await datacenter.client.request(method, path, { body })
  return { status: response.status, body: response.body.toString().trim() }
}

async function hanse({ datacenter, token }: Mesh, ...words: string[]): Promise<string> {
  const env = { ...process.env, CONSUL_HTTP_TOKEN: token, CONSUL_HTTP_ADDR: `127.0.0.1:${datacenter.ports.http}` }
  return (await promisify(execFile)(HANSE, words, { env })).stdout.trimEnd()
}

const establish = (mesh: Mesh, PeeringToken: string, PeerName = mesh.peerName) =>
  call(mesh, 'POST', '/v1/peering/establish', { PeerName, PeeringToken })
const recorded = (step: string) => ({ status: RECORDED.get(step).status, body: RECORDED.get(step).body })
const decoded = (token: string) => JSON.parse(Buffer.from(token, 'base64').toString())
const reaches = (mesh: Mesh, state: string) =>
  eventually(`the peering is ${state}`, async () => {
    const { State, StreamStatus } = await peeringOf(mesh)
    assert.equal(State, state, StreamStatus.LastError)
  })
const rootsOf = ({ datacenter }: Mesh) => datacenter.client.get({ path: '/v1/connect/ca/roots', kind: IndexedCARoots })

async function connectAsPeer(): Promise<GrpcClientConnection> {
  const { CA, ServerName: servername } = decoded(await generateToken(acceptor))
  const identity = { caPem: CA.join(''), certPem: '', keyPem: '' }
  const target = { host: '127.0.0.1', port: acceptor.datacenter.ports.server }
  const socket = await dialTls({ ...target, identity, servername, verifyName: servername, alpn: 'h2' })
  return GrpcClientConnection.over(socket, systemClock, new AbortController().signal)
}

/** Compares the state, the remote datacenter and the fields, apart from Hanse's own. */
async function assertRecord(mesh: Mesh, step: string): Promise<void> {
  const { PeerTrustDomain: _, ...ours } = JSON.parse((await call(mesh, 'GET', `/v1/peering/${mesh.peerName}`)).body)
  const outline = ({ State, Remote, StreamStatus: { LastError: _, ...status }, ...others }: typeof ours) => [
    State,
    Remote,
    Object.keys(status),
    Object.keys(others),
  ]
  assert.deepEqual(outline(ours), outline(recorded(step).body))
}

test("a token works once, and the answers are Consul's", async () => {
  assert.deepEqual(await call(acceptor, 'POST', '/v1/peering/token', { PeerName: 'Bad_Name' }), {
    status: 500,
    body: "Bad_Name is not a valid peer name: a valid peering name must consist of lower case alphanumeric characters or '-', and must start and end with an alphanumeric character",
  })
  assert.deepEqual(await call(acceptor, 'GET', '/v1/peering/none'), recorded('dc1 GET /v1/peering/none'))
  const replaced = await generateToken(acceptor)
  const token = await hanse(acceptor, 'peering', 'generate-token', '-name', 'front')
  assert.deepEqual(Object.keys(decoded(token)), Object.keys(RECORDED.get('token, decoded')))
  assert.deepEqual(decoded(token).Remote, RECORDED.get('token, decoded').Remote)
  await assertRecord(acceptor, 'dc1 GET /v1/peering/front (pending)')
  assert.match((await establish(acceptor, token, 'self')).body, /^cannot create a peering within the same cluster/)
  assert.match((await establish(dialer, token.slice(0, 100))).body, /^Invalid peering token/)
  assert.deepEqual(await establish(dialer, replaced), recorded('dc2 POST /v1/peering/establish (replaced token)'))
  assert.equal((await call(dialer, 'GET', '/v1/peerings')).body, '[]')

  const file = join(bed.root, 'token')
  writeFileSync(file, `${token}\n`)
  await hanse(dialer, 'peering', 'establish', '-name', 'shop', '-peering-token', `@${file}`)
  await Promise.all([reaches(acceptor, 'ACTIVE'), reaches(dialer, 'ACTIVE')])
  await eventually('the acceptor has the roots', () => assertRecord(acceptor, 'dc1 GET /v1/peering/front'))
  await assertRecord(dialer, 'dc2 GET /v1/peering/shop')
  assert.deepEqual(await establish(dialer, token), recorded('dc2 POST /v1/peering/establish (used token)'))
  assert.match((await establish(dialer, await generateToken(acceptor), 'second')).body, /another peer/)
  assert.equal((await peeringOf(dialer)).State, 'ACTIVE')

  const labels = (text: string) => text.replace(/(: +|^ +).*$/gm, '$1')
  const [, list] = RECORDED.get('dc1$ consul peering list')
  assert.equal(await hanse(acceptor, 'peering', 'list'), list.replace(/2$/, '0'))
  const [, read] = RECORDED.get('dc2$ consul peering read -name shop')
  assert.equal(labels(await hanse(dialer, 'peering', 'read', '-name', 'shop')), labels(read))
})

test('the peering SNI reaches no other gRPC method', async () => {
  const connection = await connectAsPeer()
  const subscription = connection.call('/subscribe.StateChangeSubscription/Subscribe', {})
  subscription.stream.end(Buffer.alloc(5))
  await assert.rejects(readGrpcResponses(subscription, 1024).next(), /only the peering methods/)
  connection.close()
})

test('a datacenter that has deleted no peering does not end an unknown one, which a restore may bring back', async () => {
  const connection = await connectAsPeer()
  const opened = connection.call(STREAM_RESOURCES_PATH, {})
  opened.stream.write(
    frameGrpcMessage(
      encodePeerStreamMessage({ Open: { PeerID: 'lost', StreamSecret: 'lost', Remote: { Datacenter: 'dc2' } } }),
    ),
  )
  await assert.rejects(readGrpcResponses(opened, 1024).next(), /invalid peering stream secret/)
  connection.close()
})

test('a restore does not revive a used token, and keeps the stream secret', async () => {
  const token = await generateToken(acceptor)
  const { body: snapshot } = await acceptor.datacenter.client.expect('GET', '/v1/snapshot')
  assert.equal((await establish(dialer, token)).status, 200)
  for (const query of [{}, { 'rollback-trust': true }]) {
    await acceptor.datacenter.client.expect('PUT', '/v1/snapshot', { body: snapshot, query })
    assert.deepEqual(await establish(dialer, token), recorded('dc2 POST /v1/peering/establish (used token)'))
  }
  await Promise.all([reaches(acceptor, 'ACTIVE'), reaches(dialer, 'ACTIVE')])
})

test("a failed establish leaves a disconnected dialer the acceptor's addresses", async () => {
  const ServerAddresses = [await bed.address()]
  const stale = Buffer.from(JSON.stringify({ ...decoded(await generateToken(acceptor)), ServerAddresses }))
  await acceptor.datacenter.server?.stop()
  await reaches(dialer, 'FAILING')
  const abandoned = new AbortController()
  const body = { PeerName: dialer.peerName, PeeringToken: stale.toString('base64') }
  const failed = dialer.datacenter.client.expect('POST', '/v1/peering/establish', { body, signal: abandoned.signal })
  await eventually('the token is tried', async () =>
    assert.deepEqual((await peeringOf(dialer)).PeerServerAddresses, ServerAddresses),
  )
  abandoned.abort()
  await assert.rejects(failed)
  acceptor.datacenter.startServer()
  await Promise.all([reaches(acceptor, 'ACTIVE'), reaches(dialer, 'ACTIVE')])
})

test("the peering SNI does not reach a server's RPC, Raft or gossip", async () => {
  const { CA, ServerName: servername } = decoded(await generateToken(acceptor))
  const target = { host: '127.0.0.1', port: acceptor.datacenter.ports.server, servername, ca: CA }
  for (const name of ['rpc-single', 'rpc-multi', 'rpc-grpc', 'rpc-snapshot', 'raft', 'wan-gossip/stream']) {
    const socket = connect({ ...target, ALPNProtocols: [`consul/${name}`] })
    await assert.rejects(once(socket, 'secureConnect'), /no application protocol/, name)
  }
})

test('a new root waits for the peer, which then accepts the new certificate', async () => {
  const before = await rootsOf(acceptor)
  const { server } = dialer.datacenter
  await server?.stop()
  const body = { Provider: 'consul', Config: { PrivateKeyType: 'ec', PrivateKeyBits: 384 } }
  assert.equal((await call(acceptor, 'PUT', '/v1/connect/ca/configuration', body)).status, 200)
  const staged = await rootsOf(acceptor)
  assert.deepEqual([staged.Roots?.length, staged.ActiveRootID], [2, before.ActiveRootID])
  dialer.datacenter.startServer()
  await eventually('the new root is active', async () => (await rootsOf(acceptor)).ActiveRootID !== before.ActiveRootID)
  assert.equal((await peeringOf(dialer)).PeerCAPems?.length, 2)
  await peer(acceptor, dialer)
})

test('an eviction withdraws the root, under which peers would still accept the evicted member', async () => {
  const options = { name: 'dc3', settings: { connect: { enabled: true } } }
  const { datacenter } = await makeInvited(bed, await invite(acceptor.datacenter, 'dc3'), options)
  datacenter.startServer()
  await datacenter.ready()
  await joined(datacenter, acceptor.datacenter)
  const trusted = (await peeringOf(dialer)).PeerCAPems ?? []
  const { body } = await call(acceptor, 'PUT', '/v1/federation/evict', { Datacenter: 'dc3' })
  assert.match(body, /peers of dc1 accept the certificates of dc3 .*The primary is replacing it/)
  await datacenter.server?.stop()
  await eventually('the peer trusts only the new root', async () => {
    const roots = (await peeringOf(dialer)).PeerCAPems ?? []
    assert.deepEqual(
      roots.map((root) => trusted.includes(root)),
      [false],
    )
  })
})

test('a deletion terminates the other side, and a restore does not revive the peering', async () => {
  const { body: snapshot } = await dialer.datacenter.client.expect('GET', '/v1/snapshot')
  assert.deepEqual(
    await call(dialer, 'DELETE', '/v1/peering/shop'),
    recorded('dc2 DELETE /v1/peering/shop [another run]'),
  )
  await reaches(acceptor, 'TERMINATED')
  await assertRecord(acceptor, 'dc1 GET /v1/peering/front (deleted by the dialer) [another run]')
  for (const query of [{}, { 'rollback-trust': true }]) {
    await dialer.datacenter.client.expect('PUT', '/v1/snapshot', { body: snapshot, query })
    assert.equal((await call(dialer, 'GET', '/v1/peerings')).body, '[]')
  }
  await peer(acceptor, dialer)
  await hanse(acceptor, 'peering', 'delete', '-name', 'front')
  await reaches(dialer, 'TERMINATED')
})

test('no token sends a peer to a server port that serves RPC to anybody', async () => {
  const settings = {
    advertise_addr_wan: '192.0.2.1',
    tls: { internal_rpc: { verify_incoming: false, verify_outgoing: false } },
  }
  const open = await startMesh(bed, 'open', 'other', { settings })
  const { status, body } = await call(open, 'POST', '/v1/peering/token', { PeerName: 'other' })
  assert.notEqual(status, 200)
  assert.match(body, /also serves RPC without a client certificate/)
  assert.equal((await call(open, 'GET', '/v1/peerings')).body, '[]')
})

test('a server with peering disabled issues and redeems no token', async () => {
  const off = await startMesh(bed, 'off', 'other', { settings: { peering: { enabled: false } } })
  for (const path of ['/v1/peering/token', '/v1/peering/establish'])
    assert.match(
      (await call(off, 'POST', path, { PeerName: 'other', PeeringToken: 'e30=' })).body,
      /peering.enabled = false/,
    )
})
