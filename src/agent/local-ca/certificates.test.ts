/**
 * Tests which certificates a server derives from its files, with and without the CA's key.
 */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { DAY_MS, ManualClock } from '#base'
import { advanceLocalCa, hasReachedLocalCaStep, type LocalCaState } from '#ca'
import { checkTlsIdentity, createCertificate, createCertificateAuthority } from '#codec'
import type { StoreConfig, TlsConfig, TlsInterfaceConfig } from '../config/runtime.ts'
import { deriveIdentity, needsRenewal } from './certificates.ts'

const folder = mkdtempSync(join(tmpdir(), 'hanse-local-ca-'))
after(() => rmSync(folder, { recursive: true }))
const ca = createCertificateAuthority()
const names = ['server.dc1.consul']
const configured = { caPem: ca.certPem, ...createCertificate({ ca, commonName: 'server', dnsNames: names }) }
for (const name of ['ca.pem', 'keyless.pem']) writeFileSync(join(folder, name), ca.certPem)
writeFileSync(join(folder, 'ca-key.pem'), ca.keyPem)

const onDay = (day: number) => new ManualClock(0, Date.now() + day * DAY_MS)
function derive(day: number, file: string, state?: LocalCaState, port: keyof TlsConfig = 'internalRpc') {
  const own = { caFile: join(folder, file), certFile: 'cert.pem' } as TlsInterfaceConfig
  return deriveIdentity(
    configured,
    port,
    { tls: { internalRpc: own, https: own, grpc: own }, store: { kind: 'sqlite' } as StoreConfig },
    state,
    onDay(day),
  )
}
const check = (identity: typeof configured, day = 0) =>
  checkTlsIdentity(identity, { names, nowMs: onDay(day).wallMs() })

test('an old or expired certificate is renewed with its key and names, but only with the key of its CA', () => {
  assert.equal(derive(200, 'ca.pem'), configured)
  assert.equal(derive(300, 'keyless.pem'), configured)
  for (const day of [300, 500]) check({ ...configured, certPem: derive(day, 'ca.pem').certPem }, day + 360)
})

test('a certificate that ends with its CA is not renewed again', () => {
  assert.equal(
    needsRenewal(derive(1_700, 'ca.pem').certPem, () => ca, onDay(1_820)),
    false,
  )
})

test('through repeated rotations, servers one step apart and clients with the first CA accept each certificate', () => {
  let [state, before] = [undefined as LocalCaState | undefined, configured]
  for (const id of ['one', 'two']) {
    for (const stage of ['distribute', 'activate', 'retire'] as const) {
      const step = { id, stage, compromised: false }
      state = advanceLocalCa(state, ca, step, onDay(0))
      assert.equal(advanceLocalCa(state, ca, step, onDay(0)), state)
      const now = derive(0, 'keyless.pem', state)
      assert.deepEqual(
        [before, now].map((each) => hasReachedLocalCaStep(each, step)),
        [false, true],
      )
      for (const { caPem } of [configured, before, now]) check({ ...now, caPem })
      check({ ...before, caPem: now.caPem })
      before = now
    }
  }
  assert.notEqual(before.keyPem, configured.keyPem)
  assert.throws(() => check({ ...configured, caPem: before.caPem }), { code: 'X509_UNKNOWN_CA' })
})

test('HTTPS accepts client certificates from the old CA, unless it was stolen', () => {
  const trustsOld = [false, true].map((compromised) => {
    const state = advanceLocalCa(undefined, ca, { id: 'one', stage: 'retire', compromised }, onDay(0))
    return derive(0, 'ca.pem', state, 'https').caPem.includes(ca.certPem)
  })
  assert.deepEqual(trustsOld, [true, false])
})

test("the rotation of an unrelated CA leaves the operator's certificate alone", () => {
  const step = { id: 'one', stage: 'retire', compromised: true } as const
  assert.equal(derive(0, 'ca.pem', advanceLocalCa(undefined, createCertificateAuthority(), step, onDay(0))), configured)
})
