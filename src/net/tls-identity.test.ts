/**
 * TLS versions and cipher suites of the server port and the dialer, on real connections with ECDSA and RSA
 * certificates.
 */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { type ConnectionOptions, connect, createServer } from 'node:tls'
import { createCertificate, createCertificateAuthority } from '#codec'
import { isResumed } from '../../test/support/resumption.ts'
import { dialTls } from './dial.ts'
import { ServerPort } from './server-port.ts'
import { CIPHER_SUITES, isSameTlsIdentity, type TlsIdentity, toSecureContextOptions } from './tls-identity.ts'

const NAME = 'server.dc1.consul'
const ca = createCertificateAuthority({})
const ec: TlsIdentity = { caPem: ca.certPem, ...createCertificate({ ca, commonName: NAME, dnsNames: [NAME] }) }
const rsa = rsaIdentity()

/** A self-signed RSA identity, created with OpenSSL. */
function rsaIdentity(): TlsIdentity {
  const folder = mkdtempSync(join(tmpdir(), 'hanse-rsa-'))
  try {
    const [key, cert] = [join(folder, 'key.pem'), join(folder, 'cert.pem')]
    const files = ['-keyout', key, '-out', cert]
    const names = ['-subj', `/CN=${NAME}`, '-addext', `subjectAltName=DNS:${NAME}`]
    execFileSync('openssl', ['req', '-x509', '-newkey', 'rsa:2048', '-nodes', ...files, ...names], { stdio: 'ignore' })
    const certPem = readFileSync(cert, 'utf8')
    return { caPem: certPem, certPem, keyPem: readFileSync(key, 'utf8') }
  } finally {
    rmSync(folder, { recursive: true })
  }
}

/** Starts a server port with this identity and returns its address. */
async function serving(context: TestContext, identity: TlsIdentity): Promise<{ host: string; port: number }> {
  const port = new ServerPort({
    admits: () => true,
    refusal: () => undefined,
    host: '127.0.0.1',
    port: 0,
    identity: () => identity,
    verifyIncoming: () => true,
    handlers: { rpc: () => {}, gossipStream: (stream) => stream.end('hello') },
  })
  await port.listen()
  context.after(() => port.close())
  return port.address
}

/**
 * Connects a real client with these options. Resolves after the server's greeting, which proves that the client
 * certificate was accepted too.
 */
async function greeted(at: object, own: TlsIdentity, offer: ConnectionOptions) {
  const { caPem: trusted, certPem: cert, keyPem: key } = own
  const alpn = ['consul/wan-gossip/stream']
  const socket = connect({ ...at, ca: trusted, cert, key, servername: NAME, ALPNProtocols: alpn, ...offer })
  await once(socket, 'data')
  const agreed = { cipher: socket.getCipher().standardName, version: socket.getProtocol() }
  socket.destroy()
  return agreed
}

test('the server port supports each known cipher suite, and only the configured suite', async (context) => {
  for (const [name, ciphers] of Object.entries(CIPHER_SUITES)) {
    const own = name.includes('ECDSA') ? ec : rsa
    const at = await serving(context, { ...own, cipherSuites: [name] })
    const anything = { maxVersion: 'TLSv1.2', ciphers: Object.values(CIPHER_SUITES).join(':') } as const
    assert.equal((await greeted(at, own, anything)).cipher, name)
    const others = Object.values(CIPHER_SUITES).filter((each) => each !== ciphers)
    await assert.rejects(greeted(at, own, { ...anything, ciphers: others.join(':') }), /handshake failure/, name)
  }
})

test('TLS 1.2 cipher suites do not affect TLS 1.3', async (context) => {
  const at = await serving(context, { ...ec, cipherSuites: ['TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256'] })
  assert.equal((await greeted(at, ec, {})).version, 'TLSv1.3')
})

test('the server port refuses a client below its minimum TLS version', async (context) => {
  const [strict, usual] = [await serving(context, { ...ec, minVersion: 'TLSv1.3' }), await serving(context, ec)]
  const old = { maxVersion: 'TLSv1.2' } as const
  await assert.rejects(greeted(strict, ec, old), /protocol version/)
  assert.equal((await greeted(strict, ec, {})).version, 'TLSv1.3')
  assert.equal((await greeted(usual, ec, old)).version, 'TLSv1.2')
})

test('dialTls() refuses a server below its minimum TLS version, and offers the configured suites', async (context) => {
  const server = createServer({ ...toSecureContextOptions(ec), maxVersion: 'TLSv1.2' }, (socket) => socket.end())
  server.listen(0, '127.0.0.1')
  await once(server, 'listening')
  context.after(() => void server.close())
  const { port } = server.address() as AddressInfo
  const dial = (more: Partial<TlsIdentity>) =>
    dialTls({ host: '127.0.0.1', port, servername: NAME, verifyName: NAME, identity: { ...ec, ...more } })
  const foreign = 'TLS_RSA_WITH_AES_128_CBC_SHA'
  for (const [more, none] of [
    [{ minVersion: 'TLSv1.3' }, /no TLS version \("tls_min_version"\) in common/],
    [{ cipherSuites: [foreign] }, /no cipher suite \("tls_cipher_suites"\) in common/],
  ] as const) {
    await assert.rejects(dial(more), { code: 'DIAL_TLS', message: none })
  }
  const suite = 'TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256'
  const socket = await dial({ cipherSuites: [suite] })
  assert.equal(socket.getCipher().standardName, suite)
  socket.destroy()
})

test('the server port disables session resumption, since a once valid certificate may have expired', async (context) => {
  const usual = createServer(toSecureContextOptions(ec))
  usual.listen(0, '127.0.0.1')
  await once(usual, 'listening')
  context.after(() => void usual.close())
  const { port } = usual.address() as AddressInfo
  const own = { ca: ec.caPem, cert: ec.certPem, key: ec.keyPem, servername: NAME }
  const asking = { ...(await serving(context, ec)), ...own, ALPNProtocols: ['consul/rpc-single'] }
  for (const maxVersion of ['TLSv1.2', 'TLSv1.3'] as const) {
    assert.equal(await isResumed({ host: '127.0.0.1', port, ...own, maxVersion }), true, maxVersion)
    assert.equal(await isResumed({ ...asking, maxVersion }), false, maxVersion)
  }
})

test('isSameTlsIdentity() compares every field, and treats explicit defaults as equal to omitted fields', () => {
  assert.ok(isSameTlsIdentity(ec, { ...ec, minVersion: 'TLSv1.2', cipherSuites: [] }))
  for (const other of [{ certPem: 'x' }, { keyPem: 'x' }, { caPem: 'x' }, { minVersion: 'TLSv1.3' as const }]) {
    assert.ok(!isSameTlsIdentity(ec, { ...ec, ...other }))
  }
  assert.ok(!isSameTlsIdentity(ec, { ...ec, cipherSuites: ['TLS_RSA_WITH_AES_128_CBC_SHA'] }))
})
