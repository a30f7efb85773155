/**
 * Tests that startup fails early if the other etcd members would reject this server's certificate.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { HanseError, systemClock, systemRandom } from '#base'
import { createCertificate, createCertificateAuthority } from '#codec'
import { loadConfig } from '../config/load.ts'
import { createEtcdIdentityGetter, datacenterServerDnsName, validatedEtcdTlsFiles } from './certificates.ts'

const dependencies = { clock: systemClock, random: systemRandom }
const ca = createCertificateAuthority({ days: 30, domain: 'consul' }, dependencies)

function identity(dnsNames: string[], ipAddresses: string[]) {
  const options = {
    ca,
    commonName: dnsNames[0] ?? '',
    dnsNames,
    ipAddresses,
    days: 30,
    serverAuth: true,
    clientAuth: true,
  }
  const { certPem, keyPem } = createCertificate(options, dependencies)
  return { caPem: ca.certPem, certPem, keyPem }
}

const files = '-hcl=tls { internal_rpc { ca_file = "/ca" cert_file = "/c" key_file = "/k" } }'
const { config } = loadConfig({ args: ['-server', '-data-dir', '/d', '-bind', '10.0.0.1', files] })
const { config: bare } = loadConfig({ args: ['-server', '-data-dir', '/d', '-bind', '10.0.0.1'] })
const name = 'server.dc1.consul'

test('validatedEtcdTlsFiles() accepts a certificate with the server name, at any address', () => {
  const paths = { ca: '/ca', cert: '/c', key: '/k', allowedName: name }
  assert.equal(datacenterServerDnsName(config), name)
  for (const host of ['10.0.0.1', 'fd00::1', 's1.hanse.svc'])
    assert.deepEqual(validatedEtcdTlsFiles(config, host, identity([name, 'localhost'], ['127.0.0.1'])), paths)
})

test('validatedEtcdTlsFiles() requires no certificate on loopback', () => {
  for (const host of ['127.0.0.1', '127.1.2.3', '::1', 'localhost'])
    assert.equal(validatedEtcdTlsFiles(bare, host, undefined), undefined)
})

const REFUSED = [
  {
    what: "another datacenter's name",
    host: '10.0.0.1',
    config,
    shown: identity(['server.dc2.consul'], ['10.0.0.1']),
    says: /not valid for "server\.dc1\.consul"/,
  },
  {
    what: 'a client certificate',
    host: '10.0.0.1',
    config,
    shown: identity(['client.dc1.consul'], ['10.0.0.1']),
    says: /not valid for "server\.dc1\.consul"/,
  },
  {
    what: 'a missing certificate on a non-loopback address',
    host: '10.0.0.1',
    config: bare,
    shown: undefined,
    says: /must set ca_file/,
  },
  {
    what: 'a missing certificate for a name that only looks like loopback',
    host: '127.example.com',
    config: bare,
    shown: undefined,
    says: /must set ca_file/,
  },
  {
    what: 'a certificate without a CA file',
    host: '10.0.0.1',
    config: bare,
    shown: identity([name], ['10.0.0.1']),
    says: /must set ca_file/,
  },
]
for (const { what, host, config: given, shown, says } of REFUSED) {
  test(`validatedEtcdTlsFiles() rejects ${what}`, () => {
    assert.throws(
      () => validatedEtcdTlsFiles(given, host, shown),
      (error) => {
        assert.ok(error instanceof HanseError)
        assert.equal(error.code, 'ETCD_CERTIFICATE')
        assert.match(error.message, says)
        assert.match(error.hint ?? '', /hanse tls cert create -server -dc dc1$/)
        return true
      },
    )
  })
}

test('createEtcdIdentityGetter() returns the same object until the certificate changes', () => {
  let shown: ReturnType<typeof identity> | undefined
  const current = createEtcdIdentityGetter(() => shown, name)
  assert.equal(current(), undefined)
  shown = identity([name], [])
  const first = current()
  assert.equal(first, current())
  assert.equal(first?.serverName, name)
  shown = identity([name], [])
  assert.notEqual(first, current())
})
