/**
 * Tests loading TLS certificates from real files, and which file an error names.
 */
import assert from 'node:assert/strict'
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { HanseError, ManualClock, systemClock } from '#base'
import { createCertificate, createCertificateAuthority } from '#codec'
import { loadTlsIdentity, readTlsFile } from './tls-files.ts'

const folder = mkdtempSync(join(tmpdir(), 'hanse-tls-'))
after(() => rmSync(folder, { recursive: true }))
const file = (name: string, text: string) => {
  const path = join(folder, name)
  writeFileSync(path, text)
  return path
}

const ca = createCertificateAuthority({ days: 2, domain: 'consul' })
const NAME = 'server.dc1.consul'
const pair = createCertificate({ ca, commonName: NAME, dnsNames: [NAME], days: 1 })
const other = createCertificate({
  ca: createCertificateAuthority({ days: 2, domain: 'consul' }),
  commonName: NAME,
  dnsNames: [NAME],
  days: 1,
})

const GOOD = {
  caFile: file('ca.pem', ca.certPem),
  caPath: '',
  certFile: file('cert.pem', pair.certPem),
  keyFile: file('key.pem', pair.keyPem),
  verifyIncoming: true,
  verifyOutgoing: true,
  verifyServerHostname: true,
  minVersion: 'TLSv1.2',
  cipherSuites: [],
} as const

function fault(more: object, names: readonly string[] = [], clock = systemClock): HanseError {
  try {
    loadTlsIdentity({ ...GOOD, ...more }, names, clock)
  } catch (error) {
    assert.ok(error instanceof HanseError, String(error))
    return error
  }
  return assert.fail('no error')
}

test('loadTlsIdentity() reads certificate, key and CA, from a file or a directory', () => {
  const expected = { caPem: ca.certPem, certPem: pair.certPem, keyPem: pair.keyPem }
  const usual = { minVersion: 'TLSv1.2', cipherSuites: [] }
  assert.deepEqual(loadTlsIdentity(GOOD, [NAME], systemClock), { ...expected, ...usual })
  const strict = { minVersion: 'TLSv1.3', cipherSuites: ['TLS_RSA_WITH_AES_128_CBC_SHA'] } as const
  assert.deepEqual(loadTlsIdentity({ ...GOOD, ...strict }, [NAME], systemClock), { ...expected, ...strict })
  const path = join(folder, 'cas')
  mkdirSync(path)
  writeFileSync(join(path, 'b.pem'), ca.certPem)
  writeFileSync(join(path, 'a.crt'), createCertificateAuthority({ days: 2, domain: 'consul' }).certPem)
  writeFileSync(join(path, 'README'), 'nothing')
  const identity = loadTlsIdentity({ ...GOOD, caFile: '', caPath: path }, [NAME], systemClock)
  assert.equal(identity?.caPem.match(/BEGIN CERTIFICATE/g)?.length, 2)
})

test('loadTlsIdentity() returns undefined without a certificate, and accepts a certificate without a CA', () => {
  assert.equal(loadTlsIdentity({ ...GOOD, certFile: '' }, [NAME], systemClock), undefined)
  assert.equal(loadTlsIdentity({ ...GOOD, keyFile: '' }, [NAME], systemClock), undefined)
  assert.equal(loadTlsIdentity({ ...GOOD, caFile: '' }, [], systemClock)?.caPem, '')
})

test('loadTlsIdentity() names the setting and the file that cannot be read', () => {
  for (const [key, setting] of [
    ['caFile', 'ca_file'],
    ['certFile', 'cert_file'],
    ['keyFile', 'key_file'],
  ] as const) {
    const { code, message } = fault({ [key]: join(folder, 'none') })
    assert.equal(code, 'TLS_FILE_UNREADABLE')
    assert.match(message, new RegExp(`^Failed to read ${setting} "${join(folder, 'none')}": `))
  }
  assert.match(fault({ caFile: '', caPath: join(folder, 'none') }).message, /^Failed to read ca_path /)
})

test('loadTlsIdentity() names the invalid file: wrong CA, expired, missing name, not PEM, mismatched key', () => {
  const day = 86_400_000
  const late = new ManualClock(0, systemClock.wallMs() + 3 * day)
  for (const { code, message } of [
    fault({ caFile: file('other-ca.pem', createCertificateAuthority({ days: 2, domain: 'consul' }).certPem) }),
    fault({}, [], late),
    fault({}, ['server.dc2.consul']),
    fault({ certFile: file('no.pem', 'nonsense') }),
    fault({ keyFile: file('other-key.pem', other.keyPem) }),
    fault({ caFile: '', keyFile: file('other-key.pem', other.keyPem) }),
    fault({ caFile: '', certFile: file('no.pem', 'nonsense') }),
  ]) {
    assert.match(code, /^X509_/)
    assert.ok(message.includes(folder), message)
    assert.ok(!message.includes('PRIVATE KEY'))
  }
})

test('loadTlsIdentity() rejects an empty CA file or directory, which would make it trust the public CAs', () => {
  const empty = file('empty.pem', '')
  assert.match(fault({ caFile: empty }).message, /^Failed to read ca_file ".*empty\.pem": the file is empty/)
  assert.throws(() => readTlsFile('store.etcd.ca_file', empty), /the file is empty/)
  const path = join(folder, 'no-cas')
  mkdirSync(path)
  for (const name of ['README', 'empty.pem']) {
    writeFileSync(join(path, name), '')
    assert.match(fault({ caFile: '', caPath: path }).message, /^Failed to read ca_path .*\*\.pem or \*\.crt/)
  }
  writeFileSync(join(path, 'ca.crt'), ca.certPem)
  assert.ok(loadTlsIdentity({ ...GOOD, caFile: '', caPath: path }, [], systemClock)?.caPem.includes(ca.certPem))
})

test('loadTlsIdentity() advises a new CA only if the CA has expired too', () => {
  const hintAfter = (days: number) => fault({}, [], new ManualClock(0, systemClock.wallMs() + days * 86_400_000)).hint
  assert.match(hintAfter(1.5) ?? '', /^create a new certificate/)
  assert.match(hintAfter(3) ?? '', /^its CA .* has expired too, so replace the CA/)
})
