/**
 * The server port with client agents whose certificates come from a different CA than the server certificates.
 */
import assert from 'node:assert/strict'
import { generateKeyPairSync, type KeyObject, X509Certificate } from 'node:crypto'
import { once } from 'node:events'
import { connect } from 'node:net'
import { after, test } from 'node:test'
import { connect as connectTls, type TLSSocket } from 'node:tls'
import { ManualClock, Metrics } from '#base'
import {
  type CertificateSigner,
  createCertificate,
  createCertificateAuthority,
  EMPTY_DISTINGUISHED_NAME,
  encodeMeshSubject,
  issueMeshCertificate,
  issueSelfSignedCertificate,
  signerFromPem,
} from '#codec'
import { extractCaSubjectNames, isSignedByMeshCa } from './client-ca.ts'
import { ServerPort } from './server-port.ts'
import type { ConnectionInfo } from './server-port-options.ts'

const AGENT = 'spiffe://t.consul/agent/client/dc/dc1/id/n1'
const SERVICE = 'spiffe://t.consul/ns/default/dc/dc1/svc/web'

const pemOf = (key: KeyObject) => key.export({ type: 'pkcs8', format: 'pem' }).toString()
const newKey = () => generateKeyPairSync('ec', { namedCurve: 'P-256' })
const lifetime = { notBeforeMs: Date.now() - 60_000, notAfterMs: Date.now() + 3_600_000 }

const ca = createCertificateAuthority({})
const identity = {
  caPem: ca.certPem,
  ...createCertificate({ ca, commonName: 'server.dc1.consul', dnsNames: ['server.dc1.consul'] }),
}
const rootKey = newKey()
const root = {
  serial: 1n,
  subject: encodeMeshSubject('mesh root'),
  publicKey: rootKey.publicKey,
  ...lifetime,
  use: { authority: true } as const,
  uris: ['spiffe://t.consul'],
  urisCritical: false,
}
const rootPem = issueSelfSignedCertificate(root, rootKey.privateKey)
const mesh = signerFromPem(rootPem, pemOf(rootKey.privateKey), 'mesh')

function leaf(uri: string, signer: CertificateSigner = mesh) {
  const { publicKey, privateKey } = newKey()
  const names = { uris: [uri], urisCritical: true, dnsNames: ['server.dc1.consul'] }
  const template = {
    serial: 2n,
    subject: EMPTY_DISTINGUISHED_NAME,
    publicKey,
    ...lifetime,
    use: { authority: false } as const,
  }
  return { cert: issueMeshCertificate({ ...template, ...names }, signer), key: pemOf(privateKey) }
}

function intermediate(subject: Buffer, signer: CertificateSigner): CertificateSigner {
  const { publicKey, privateKey } = newKey()
  const use = { authority: true, maxPathLength: 0 } as const
  return signerFromPem(issueMeshCertificate({ ...root, subject, publicKey, use }, signer), pemOf(privateKey), 'between')
}

const open: { close(): Promise<void> }[] = []
after(async () => {
  for (const each of open) await each.close()
})

async function port(clock = new ManualClock()) {
  const metrics = new Metrics()
  const heard: (ConnectionInfo & { readonly applies: boolean })[] = []
  const answer = (applies: boolean) => (stream: NodeJS.WritableStream, info: ConnectionInfo) => {
    heard.push({ ...info, applies })
    stream.write('heard')
  }
  const made = new ServerPort({
    admits: () => true,
    refusal: () => undefined,
    host: '127.0.0.1',
    port: 0,
    identity: () => identity,
    verifyIncoming: () => true,
    clientAgents: { caPem: () => rootPem, admits: ([uri]) => uri === AGENT, serve: answer(true) },
    handlers: { rpc: answer(false) },
    metrics,
    clock,
  })
  await made.listen()
  open.push(made)
  const refused = (reason: string) => metrics.counters.get(`hanse.server_port.refused;reason=${reason}`)?.sum ?? 0
  const dial = (firstByte: number, shown: object = {}): TLSSocket => {
    const socket = connect(made.address)
    socket.write(Buffer.from([firstByte]))
    const stream = connectTls({ socket, ca: ca.certPem, servername: 'server.dc1.consul', ...shown })
    stream.on('error', () => {})
    stream.write(Buffer.from([0]))
    return stream
  }
  return { heard, refused, dial }
}

test('ServerPort accepts a client agent from the mesh CA, and never treats it as a server', async () => {
  const { heard, dial } = await port()
  const agent = dial(3, leaf(AGENT))
  assert.equal(String((await once(agent, 'data'))[0]), 'heard')
  const server = dial(3, { cert: identity.certPem, key: identity.keyPem })
  assert.equal(String((await once(server, 'data'))[0]), 'heard')
  assert.deepEqual(
    heard.map(({ clientAgent, applies }) => ({ clientAgent, applies })),
    [
      { clientAgent: true, applies: false },
      { clientAgent: false, applies: false },
    ],
  )
  agent.destroy()
  server.destroy()
})

test('ServerPort refuses all other mesh identities, and recognizes the mesh CA through intermediates', async () => {
  const { heard, refused, dial } = await port()
  const between = intermediate(EMPTY_DISTINGUISHED_NAME, mesh)
  const agent = leaf(AGENT, between)
  const stream = dial(3, { ...agent, cert: agent.cert + between.certPem })
  assert.equal(String((await once(stream, 'data'))[0]), 'heard')
  stream.destroy()
  for (const shown of [leaf(SERVICE), leaf(SERVICE, between), leaf('spiffe://t.consul/agent/server/dc/dc1', between)]) {
    const stranger = dial(3, { ...shown, cert: shown.cert + between.certPem })
    stranger.resume()
    await once(stranger, 'close')
  }
  assert.equal(refused('client certificate is not for a client agent'), 3)
  assert.deepEqual([heard.length, heard[0]?.clientAgent], [1, true])
})

test("ServerPort accepts a server whose certificate comes from an intermediate of the servers' CA", async () => {
  const { heard, dial } = await port()
  const between = intermediate(encodeMeshSubject('between'), signerFromPem(ca.certPem, ca.keyPem, 'CA'))
  const server = leaf('https://s1.example', between)
  const stream = dial(3, { ...server, cert: server.cert + between.certPem })
  assert.equal(String((await once(stream, 'data'))[0]), 'heard')
  assert.deepEqual(
    heard.map(({ clientAgent, peerNames }) => ({ clientAgent, peerNames })),
    [{ clientAgent: false, peerNames: ['server.dc1.consul'] }],
  )
  stream.destroy()
})

test("a CA that is both the servers' CA and a mesh root counts as the servers' CA", () => {
  const roots = extractCaSubjectNames(`${rootPem}${ca.certPem}`, ca.certPem)
  assert.equal(isSignedByMeshCa('CN=mesh root', roots), true)
  assert.equal(isSignedByMeshCa(new X509Certificate(ca.certPem).subject, roots), false)
})

test('ServerPort never takes the holder of a named intermediate for a server, however it spells its name', async () => {
  const { heard, refused, dial } = await port()
  const between = intermediate(encodeMeshSubject('dc3.1798376400'), mesh)
  for (const name of ['dc3.1798376400', ' DC3.1798376400 ']) {
    const shown = leaf(SERVICE, { ...between, subject: encodeMeshSubject(name) })
    const stranger = dial(3, { ...shown, cert: shown.cert + between.certPem })
    stranger.resume()
    await once(stranger, 'close')
  }
  assert.deepEqual([refused('client certificate is not for a client agent'), heard.length], [2, 0])
})

test('ServerPort accepts a client without a certificate only after byte 7, and only briefly', async () => {
  const clock = new ManualClock()
  const { heard, refused, dial } = await port(clock)
  const stream = dial(7)
  assert.equal(String((await once(stream, 'data'))[0]), 'heard')
  assert.deepEqual(
    heard.map(({ applies, peerNames }) => ({ applies, peerNames })),
    [{ applies: true, peerNames: [] }],
  )
  clock.advance(29_999)
  assert.equal(stream.closed, false)
  clock.advance(1)
  await once(stream, 'close')
  assert.equal(refused('too slow to ask for a certificate, or too many who do'), 1)
})
