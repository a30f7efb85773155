/**
 * Tests the dial of an acceptor that, like Consul, selects no ALPN protocol, and whose root is part of a company's PKI.
 */
import assert from 'node:assert/strict'
import { generateKeyPairSync } from 'node:crypto'
import { once } from 'node:events'
import { performServerHandshake } from 'node:http2'
import type { AddressInfo } from 'node:net'
import { type TestContext, test } from 'node:test'
import { createServer } from 'node:tls'
import { HOUR_MS, seededRandom, systemClock } from '#base'
import {
  createCertificate,
  createCertificateAuthority,
  encodeMeshSubject,
  issueMeshCertificate,
  Peering,
  type PemCertAndKey,
  signerFromPem,
} from '#codec'
import { dialAcceptor } from './dial.ts'

const SERVER_NAME = 'server.dc1.peering.peer.consul'
const company = createCertificateAuthority()

function subordinate(name: string): PemCertAndKey {
  const { publicKey, privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' })
  const certPem = issueMeshCertificate(
    {
      serial: 1n,
      subject: encodeMeshSubject(name),
      publicKey,
      notBeforeMs: Date.now() - HOUR_MS,
      notAfterMs: Date.now() + HOUR_MS,
      use: { authority: true },
      uris: ['spiffe://peer.consul'],
      urisCritical: false,
    },
    signerFromPem(company.certPem, company.keyPem, 'the company'),
  )
  return { certPem, keyPem: String(privateKey.export({ type: 'pkcs8', format: 'pem' })) }
}

async function dial(t: TestContext, root: PemCertAndKey, issuer: PemCertAndKey, name = SERVER_NAME): Promise<boolean> {
  const uris = ['spiffe://peer.consul/agent/server/dc/dc1']
  const leaf = createCertificate({ ca: issuer, commonName: 'server', dnsNames: [name], uris })
  const cert = [...new Set([leaf, issuer, company])].map(({ certPem }) => certPem).join('')
  const server = createServer({ cert, key: leaf.keyPem }, (socket) =>
    performServerHandshake(socket).on('error', () => socket.destroy()),
  )
  t.after(() => server.close())
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const peering = Peering.of({
    PeerServerName: SERVER_NAME,
    PeerServerAddresses: [`127.0.0.1:${(server.address() as AddressInfo).port}`],
    PeerCAPems: [root.certPem],
  })
  const connection = await dialAcceptor(peering, [], { clock: systemClock, random: seededRandom(1), signal: t.signal })
  const { isOpen } = connection
  connection.close()
  return isOpen
}

test('dialAcceptor() needs no ALPN protocol, and trusts a subordinate root but not its parent', async (t) => {
  const root = subordinate('mesh')
  assert.ok(await dial(t, company, company))
  assert.ok(await dial(t, root, root))
  await assert.rejects(dial(t, root, company), /signed by another CA/)
  await assert.rejects(dial(t, root, subordinate('sibling')), /signed by another CA/)
  await assert.rejects(dial(t, root, root, 'web.peer.consul'), /"web\.peer\.consul"/)
})
