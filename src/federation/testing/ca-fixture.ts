/**
 * Test fixture: CA roots with their keys, which identify a primary datacenter.
 */
import { X509Certificate } from 'node:crypto'
import { CARoot, createCertificateAuthority } from '#codec'
import { StoredSigningCa } from '#state'

const made = new Map<string, { readonly root: CARoot; readonly authority: StoredSigningCa }>()
/** Returns the test CA with this name, creating it on first use. */
export function authorityOf(name: string) {
  const known = made.get(name)
  if (known !== undefined) return known
  const { certPem, keyPem } = createCertificateAuthority()
  const ID = new X509Certificate(certPem).fingerprint.toLowerCase()
  const authority = {
    root: CARoot.of({ ID, Active: true, RootCert: certPem }),
    authority: StoredSigningCa.of({ RootID: ID, CertPEM: certPem, KeyPEM: keyPem }),
  }
  made.set(name, authority)
  return authority
}
