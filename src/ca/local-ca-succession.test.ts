/**
 * Tests which CA a client agent accepts as the successor of its own.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { systemClock } from '#base'
import { createCertificate, createCertificateAuthority, type PemCertAndKey } from '#codec'
import { advanceLocalCa, findLocalCaSuccession, trustedLocalCas, withLocalCaSuccession } from './local-ca.ts'

/** Returns the chain and the CAs of a server at a step of the first rotation. */
function serverAt(stage: 'activate' | 'retire', first: PemCertAndKey) {
  const state = advanceLocalCa(undefined, first, { id: 'one', stage, compromised: false }, systemClock) ?? assert.fail()
  const ca = state.signer ?? assert.fail()
  const { certPem } = createCertificate({ ca, commonName: 'server.dc1.consul' })
  return { certPem: certPem + ca.chain.join(''), caPem: trustedLocalCas(state, first.certPem) }
}

test('an agent replaces only a retired CA, and only with a successor that this CA has signed', () => {
  const [own, unrelated, foreign] = [{}, {}, {}].map((each) => createCertificateAuthority(each))
  assert.ok(own && unrelated && foreign)
  const configured = unrelated.certPem + own.certPem
  const [server, stranger] = [serverAt('retire', own), serverAt('retire', foreign)]
  const succession = findLocalCaSuccession(configured, undefined, server)
  assert.equal(withLocalCaSuccession(configured, succession), unrelated.certPem + server.caPem)
  assert.equal(withLocalCaSuccession(foreign.certPem, succession), foreign.certPem)
  const spliced = { ...stranger, certPem: stranger.certPem + server.certPem }
  for (const each of [serverAt('activate', own), stranger, spliced, { certPem: '', caPem: '' }])
    assert.equal(findLocalCaSuccession(configured, undefined, each), undefined)
})
