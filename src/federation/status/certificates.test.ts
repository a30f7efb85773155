/**
 * Tests certificate expiry in the federation status, and which certificates need operator action.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DAY_MS } from '#base'
import type { CertificateExpiry } from '#ca'
import { findCertificateExpiryProblems, toCertificateStatus } from './certificates.ts'

const NOW_MS = Date.parse('2026-11-23T00:00:00Z')
const CONTEXT = { datacenter: 'dc2', primaryDatacenter: 'dc1', domain: 'consul' }

function certificate(days: number, more: Partial<CertificateExpiry> = {}): CertificateExpiry {
  return {
    kind: 'server',
    name: 'server.dc2.consul',
    serial: '01',
    keyId: 'aa:bb',
    notBeforeMs: NOW_MS - 30 * DAY_MS,
    notAfterMs: NOW_MS + days * DAY_MS,
    remainingMs: days * DAY_MS,
    state: days <= 0 ? 'expired' : days < 3 ? 'soon' : 'ok',
    active: true,
    ...more,
  }
}

test('toCertificateStatus() reports RFC 3339 times and the remaining seconds, negative after expiry', () => {
  assert.deepEqual(toCertificateStatus(certificate(-1)), {
    Kind: 'server',
    Name: 'server.dc2.consul',
    KeyID: 'aa:bb',
    NotBefore: '2026-10-24T00:00:00.000Z',
    NotAfter: '2026-11-22T00:00:00.000Z',
    RemainingSeconds: -86_400,
    State: 'expired',
    Active: true,
    Warning: '',
  })
})

test('an advisory certificate is a warning and not a problem', () => {
  const gateway = (days: number) => certificate(days, { kind: 'gateway', name: 'edge/shop/tls', isAdvisory: true })
  assert.deepEqual(findCertificateExpiryProblems([gateway(-1)], CONTEXT), [])
  assert.match(toCertificateStatus(gateway(-1)).Warning, /^Gateway certificate "edge\/shop\/tls" expired 2026/)
  assert.equal(toCertificateStatus(gateway(20)).Warning, '')
})

test('findCertificateExpiryProblems() is empty while no certificate expires soon', () => {
  assert.deepEqual(findCertificateExpiryProblems([certificate(20), certificate(3000, { kind: 'root' })], CONTEXT), [])
})

test('findCertificateExpiryProblems() names the certificate, its expiry and the command that replaces it', () => {
  assert.deepEqual(findCertificateExpiryProblems([certificate(2)], CONTEXT), [
    {
      Code: 'CERTIFICATE_ENDS',
      Certificate: 'server',
      NotAfter: '2026-11-25T00:00:00.000Z',
      Message: 'Server certificate (setting "cert_file"): "server.dc2.consul" expires 2026-11-25T00:00:00.000Z',
      Hint: `create a new certificate with "hanse tls cert create -server -dc dc2 -node '*'", replace the files, then run "hanse reload". With the CA's key beside "ca_file", the server renews it until the CA expires`,
      KeyID: 'aa:bb',
    },
  ])
  const https = certificate(2, { kind: 'https', name: 'api.dc2' })
  const [api] = findCertificateExpiryProblems([https], CONTEXT)
  assert.match(api?.Message ?? '', /^HTTPS certificate \(setting "tls.https.cert_file"\): "api.dc2" expires /)
  assert.match(api?.Hint ?? '', /"hanse tls cert create -server -dc dc2 -additional-dnsname NAME", .* "hanse reload"$/)
  const root = certificate(-2, { kind: 'root', name: 'pri-1.consul.ca' })
  const [problem] = findCertificateExpiryProblems([root], CONTEXT)
  assert.match(problem?.Message ?? '', /^Mesh root certificate: "pri-1\.consul\.ca" expired 2026-11-21T/)
  assert.match(problem?.Hint ?? '', /in datacenter "dc1".*: hanse connect ca set-config /)
})

test('findCertificateExpiryProblems() ignores a replaced root and a cross-signed root', () => {
  const replaced = certificate(1, { kind: 'root', active: false })
  assert.deepEqual(
    findCertificateExpiryProblems([replaced, certificate(1, { kind: 'cross-signed root' })], CONTEXT),
    [],
  )
})

test('findCertificateExpiryProblems() groups many leaf certificates into one problem that is stable over time', () => {
  const leafs = ['a', 'b', 'c', 'd', 'e'].map((name) => certificate(1, { kind: 'leaf', name }))
  const problems = findCertificateExpiryProblems(
    [...leafs, certificate(2, { kind: 'intermediate', name: 'i' })],
    CONTEXT,
  )
  assert.deepEqual(
    problems.map(({ Message }) => Message.replaceAll(/ expires [^,]+/g, '')),
    ['Service certificate: "a", "b", "c", and 2 more', 'Mesh intermediate certificate: "i"'],
  )
  const later = leafs.map((leaf) => ({ ...leaf, remainingMs: leaf.remainingMs - 5_000 }))
  assert.deepEqual(findCertificateExpiryProblems(later, CONTEXT), problems.slice(0, 1))
})
