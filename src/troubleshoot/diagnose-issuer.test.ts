/**
 * Diagnosis of a call between datacenters whose issuers do not match.
 */
import assert from 'node:assert/strict'
import { X509Certificate } from 'node:crypto'
import { test } from 'node:test'
import { subjectKeyIdOf } from '#ca'
import { CARoot, createCertificateAuthority, IndexedCARoots, IssuerPolicy, MeshIssuer } from '#codec'
import { diagnoseIssuerTrust } from './diagnose-issuer.ts'

const { certPem: CertPEM } = createCertificateAuthority({ days: 1, domain: 'consul' })
const Issuers = [MeshIssuer.of({ Datacenter: 'dc2', Subject: 'CN=dc2.1', CertPEM })]
const dc1 = (policy: Partial<IssuerPolicy>) => ({
  name: 'dc1',
  roots: IndexedCARoots.of({ IssuerPolicy: IssuerPolicy.of(policy) }),
})
const dc2 = (SigningKeyID: string) => ({
  name: 'dc2',
  roots: IndexedCARoots.of({ Roots: [CARoot.of({ Active: true, SigningKeyID })] }),
})

test('an issuer that is not recorded breaks a call only while the policy is enforced', () => {
  assert.equal(
    diagnoseIssuerTrust(dc1({ Enforced: true, Issuers }), dc2(subjectKeyIdOf(new X509Certificate(CertPEM)))),
    undefined,
  )
  assert.equal(diagnoseIssuerTrust(dc1({ Issuers }), dc2('01:02')), undefined)
  assert.match(
    diagnoseIssuerTrust(dc1({ Enforced: true, Issuers }), dc2('01:02'))?.Text ?? '',
    /key 01:02.*: CN=dc2\.1$/,
  )
})

test('an evicted datacenter is named although it does not respond', () => {
  const hop = diagnoseIssuerTrust(dc1({ RevokedDatacenters: ['dc2'] }), { name: 'dc2', roots: undefined })
  assert.equal(hop?.Text, 'dc1 rejects certificates from dc2, which has left the federation or was evicted')
})
