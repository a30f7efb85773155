/**
 * Tests which peers a TLS identity accepts if its CA is an intermediate of a company's root.
 */
import assert from 'node:assert/strict'
import { X509Certificate } from 'node:crypto'
import { once } from 'node:events'
import { duplexPair } from 'node:stream'
import { test } from 'node:test'
import { connect, createServer } from 'node:tls'
import { createCertificate, createCertificateAuthority, type PemCertAndKey, withTrustAnchors } from '#codec'
import { intermediateOf } from '../../test/support/company-pki.ts'
import { toClientAuthContextOptions, toSecureContextOptions } from './tls-identity.ts'

const root = createCertificateAuthority({ commonName: 'Example Corp Root' })
const [ours, sibling] = [intermediateOf(root, 'ours'), intermediateOf(root, 'sibling')]
const alone = ({ certPem }: PemCertAndKey) => new X509Certificate(certPem).toString()
const leafOf = (ca: PemCertAndKey) =>
  createCertificate({ ca, commonName: 'peer', dnsNames: ['peer'], days: 1, serverAuth: true, clientAuth: true })

/** Whether a client and a server that trust `caPem` accept a certificate from `issuer`. */
async function accepts(caPem: string, issuer: PemCertAndKey): Promise<boolean[]> {
  const { certPem, keyPem } = leafOf(issuer)
  const identity = { caPem, certPem: certPem + issuer.certPem, keyPem }
  const [near, far] = duplexPair()
  const server = createServer({ ...toClientAuthContextOptions(identity), requestCert: true, rejectUnauthorized: false })
  const client = connect({
    ...toSecureContextOptions(identity),
    socket: near,
    servername: 'peer',
    rejectUnauthorized: false,
  })
  server.emit('connection', far)
  const [[accepted]] = await Promise.all([once(server, 'secureConnection'), once(client, 'secureConnect')])
  return [client, accepted].map((socket) => socket.on('error', () => {}).destroy().authorized)
}

test('an intermediate is trusted without its root, alone and in a bundle', async () => {
  const other = createCertificateAuthority({ commonName: 'Other Root' })
  assert.deepEqual(await accepts(alone(ours), ours), [true, true])
  for (const issuer of [ours, other, sibling])
    assert.deepEqual(await accepts(alone(ours) + other.certPem + alone(sibling), issuer), [true, true])
})

test('trusting an intermediate trusts neither its root nor its siblings', async () => {
  for (const issuer of [root, sibling]) assert.deepEqual(await accepts(alone(ours), issuer), [false, false])
})

test("a chain without its root trusts only its lowest CA, and not the parent's other intermediates", async () => {
  const [lowest, other] = [intermediateOf(ours, 'lowest'), intermediateOf(ours, 'other')]
  for (const bundle of [alone(lowest) + alone(ours), withTrustAnchors(alone(ours) + alone(lowest))]) {
    assert.deepEqual(await accepts(bundle, lowest), [true, true])
    for (const issuer of [ours, other]) assert.deepEqual(await accepts(bundle, issuer), [false, false])
  }
})

test('an expired intermediate does not become a trust anchor', () => {
  const pem = alone(ours)
  assert.equal(withTrustAnchors(pem, new X509Certificate(pem).validToDate.getTime()), pem)
})

test('whole chains, leaf certificates, damaged blocks and prepared bundles stay as they are', () => {
  const damaged = '-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n'
  for (const bundle of ['', ours.certPem, alone(leafOf(ours)), root.certPem + damaged, withTrustAnchors(alone(ours))])
    assert.equal(withTrustAnchors(bundle), bundle)
})
