/**
 * Makes OpenSSL accept a mesh root that is not self-signed, such as an intermediate of a company's PKI.
 *
 * Envoy accepts any trusted certificate as a trust anchor, but Node.js requires a self-signed one by default, and
 * `tls.Server` ignores the `allowPartialTrustChain` option. The workaround is to attach explicit OpenSSL trust settings
 * to the certificate, which makes it a trust anchor.
 */
import { X509Certificate } from 'node:crypto'

/** OpenSSL's trust settings in DER: a sequence with the list of trusted uses, serverAuth and clientAuth. */
const TRUSTED_FOR_TLS = Buffer.from('3016301406082b0601050507030106082b06010505070302', 'hex')

/**
 * Converts a root that is not self-signed to a TRUSTED CERTIFICATE PEM block, which OpenSSL accepts as a trust anchor.
 * A self-signed root, or a PEM text that includes the root's chain, is returned unchanged.
 */
export function asTrustAnchor(pem: string): string {
  if (pem.split('-----BEGIN ').length !== 2) return pem
  const root = new X509Certificate(pem)
  if (root.checkIssued(root)) return pem
  const lines = Buffer.concat([root.raw, TRUSTED_FOR_TLS])
    .toString('base64')
    .replace(/.{1,64}/g, '$&\n')
  return `-----BEGIN TRUSTED CERTIFICATE-----\n${lines}-----END TRUSTED CERTIFICATE-----\n`
}
