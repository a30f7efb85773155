/**
 * Tests the certificate expiry report for operators.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DAY_MS, ManualClock, systemClock } from '#base'
import { createCertificate, createCertificateAuthority, type PemCertAndKey, reissueCertificate } from '#codec'
import { CertificateExpiryTracker, type CertificateKind } from './expiry.ts'
import { Authorities, configured } from './testing/fixture.ts'

const tls = (kind: CertificateKind, certPem: string, caPem = '') =>
  ({ kind, caKind: 'local CA', certPem, caPem }) as const

test('CertificateExpiryTracker lists every root, intermediate, leaf and server certificate, earliest expiry first', () => {
  const all = new Authorities(['dc2'])
  all.start()
  all.configure('dc1', configured({ PrivateKeyBits: 384 }))
  all.deliverRoots('dc2')
  const ca = createCertificateAuthority({}, { clock: all.clock })
  const server = createCertificate({ ca, commonName: 'server.dc2.consul', days: 30 }, { clock: all.clock })
  const leafs = [all.leaf('dc2', 'web').certificate.CertPEM]
  const sources = { roots: all.secondary('dc2').roots, leafs, tls: [tls('server', server.certPem)] }
  const expiries = new CertificateExpiryTracker()
  const found = expiries.list(sources, all.clock.wallMs())
  assert.deepEqual(
    found.map(({ kind }) => kind),
    ['leaf', 'cross-signed root', 'server', 'intermediate', 'intermediate', 'root', 'root'],
  )
  assert.deepEqual(
    found.filter(({ kind }) => kind === 'root').map(({ active }) => active),
    [false, true],
  )
  const signing = found.filter(({ kind }) => kind === 'intermediate')
  assert.deepEqual(
    signing.filter(({ active }) => active).map(({ keyId }) => keyId),
    [sources.roots.find(({ Active }) => Active)?.SigningKeyID],
  )
  assert.equal(signing.length, 2)
  assert.equal(found[0]?.name, 'spiffe://66679aad-6740-68de-6eb4-3b50d0fc5ad2.consul/ns/default/dc/dc2/svc/web')
  assert.equal(found[2]?.name, 'server.dc2.consul')
  assert.match(found[5]?.name ?? '', /^pri-[0-9a-z]+\.consul\.ca\.66679aad\.consul$/)
  assert.ok(found.every(({ state, keyId, serial }) => state === 'ok' && keyId.length === 95 && serial !== ''))
  const later = expiries.list(sources, all.clock.wallMs() + 28 * DAY_MS)
  assert.deepEqual(
    later.slice(0, 4).map(({ state }) => state),
    ['expired', 'expired', 'soon', 'ok'],
  )
  assert.equal(later[0]?.remainingMs, (found[0]?.remainingMs ?? 0) - 28 * DAY_MS)
})

test('CertificateExpiryTracker lists the HTTPS certificate separately, unless it is the server certificate', () => {
  const ca = createCertificateAuthority({})
  const [server, https] = [30, 20].map(
    (days) => createCertificate({ ca, commonName: `for-${days}-days`, days }).certPem,
  )
  const kinds = (shown: { server?: string | undefined; https?: string | undefined }) => {
    const given = [tls('server', shown.server ?? ''), tls('https', shown.https ?? '')]
    const found = new CertificateExpiryTracker().list({ roots: [], tls: given }, systemClock.wallMs())
    return found.map(({ kind, name, active }) => [kind, name, active])
  }
  assert.deepEqual(kinds({ server, https }), [
    ['https', 'for-20-days', true],
    ['server', 'for-30-days', true],
  ])
  assert.deepEqual(kinds({ server, https: server }), [['server', 'for-30-days', true]])
  assert.deepEqual(kinds({ https }), [['https', 'for-20-days', true]])
})

test('CertificateExpiryTracker rejects text that is not a certificate', () => {
  assert.throws(() => new CertificateExpiryTracker().list({ roots: [], tls: [tls('server', 'zz')] }, 0), {
    code: 'X509_NOT_PEM',
  })
})

test('a certificate ends with the CA above it, and other CAs of the bundle do not count', () => {
  const clock = new ManualClock()
  const old = createCertificateAuthority({ commonName: 'old' }, { clock })
  const long = reissueCertificate(old.certPem, { keyPem: old.keyPem, lifetimeMs: 3_650 * DAY_MS }, { clock })
  clock.advance(1_700 * DAY_MS)
  const fresh = createCertificateAuthority({ commonName: 'new' }, { clock })
  const cross = reissueCertificate(
    fresh.certPem,
    { ca: old, keyPem: fresh.keyPem, lifetimeMs: 999 * DAY_MS },
    { clock },
  )
  const issue = (ca: PemCertAndKey) => createCertificate({ ca, commonName: 'server' }, { clock }).certPem
  const list = (certPem: string, caPem: string) =>
    new CertificateExpiryTracker()
      .list({ roots: [], tls: [tls('server', certPem, caPem)] }, clock.wallMs())
      .map(
        ({ name, remainingMs, state, endsWith }) =>
          `${name} ${Math.round(remainingMs / DAY_MS)} ${state}${endsWith ? ' with CA' : ''}`,
      )
  const both = old.certPem + fresh.certPem

  assert.deepEqual(list(issue(old), ''), ['server 125 ok'], 'nothing is issued beyond the end of the CA')
  assert.deepEqual(list(issue(long), both), ['server 125 soon with CA', 'old 125 soon'])
  assert.deepEqual(list(issue(fresh) + cross.certPem, both), ['server 365 ok', 'new 1825 ok'])
  assert.deepEqual(list(issue(fresh) + cross.certPem, old.certPem), [
    'server 125 soon with CA',
    'new 125 soon with CA',
    'old 125 soon',
  ])
  assert.deepEqual(list('', old.certPem), ['old 125 soon'])
  assert.deepEqual(list('', both), ['new 1825 ok'])
  clock.advance(126 * DAY_MS)
  assert.throws(() => issue(old), { code: 'X509_CA_EXPIRED' })
})
