/**
 * Makes OpenSSL accept a mesh root that is not self-signed, because it is an intermediate of a company's PKI.
 *
 * Envoy ends a chain at any trusted certificate. Node's `allowPartialTrustChain` would do the same, but a `tls.Server`
 * ignores that option. OpenSSL also ends a chain at a certificate that has explicit trust settings.
 */
import { X509Certificate } from 'node:crypto'

/** OpenSSL's trust settings in DER: a sequence with the list of trusted uses, serverAuth and clientAuth. */
const TRUSTED_FOR_TLS = Buffer.from('3016301406082b0601050507030106082b06010505070302', 'hex')

/** Returns a root in the PEM form that OpenSSL trusts on its own. A root that includes its chain needs no change. */
export function asTrustAnchor(pem: string): string {
  if (pem.split('-----BEGIN ').length !== 2) return pem
  const root = new X509Certificate(pem)
  if (root.checkIssued(root)) return pem
  const lines = Buffer.concat([root.raw, TRUSTED_FOR_TLS])
    .toString('base64')
    .replace(/.{1,64}/g, '$&\n')
  return `-----BEGIN TRUSTED CERTIFICATE-----\n${lines}-----END TRUSTED CERTIFICATE-----\n`
}
