/** Roots with their keys, for tests in which a primary is known by them. */
import { X509Certificate } from 'node:crypto'
import { CARoot, createCertificateAuthority } from '#codec'
import { StoredAuthority } from '#state'

const made = new Map<string, { readonly root: CARoot; readonly authority: StoredAuthority }>()
/** The certificate authority that a test calls by this name. */
export function authorityOf(name: string) {
  const known = made.get(name)
  if (known !== undefined) return known
  const { certPem, keyPem } = createCertificateAuthority()
  const ID = new X509Certificate(certPem).fingerprint.toLowerCase()
  const authority = {
    root: CARoot.of({ ID, Active: true, RootCert: certPem }),
    authority: StoredAuthority.of({ RootID: ID, CertPEM: certPem, KeyPEM: keyPem }),
  }
  made.set(name, authority)
  return authority
}
