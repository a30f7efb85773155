/**
 * Makes OpenSSL accept a CA that is not self-signed, such as an intermediate of a company's PKI.
 *
 * Envoy and Go accept any trusted certificate as a trust anchor, but Node.js requires a self-signed one by default, and
 * `tls.Server` ignores the `allowPartialTrustChain` option. The workaround is to attach explicit OpenSSL trust settings
 * to the certificate, which makes it a trust anchor.
 */
import { X509Certificate } from 'node:crypto'
import { systemClock } from '#base'
import { derOid, derSequence } from './der.ts'

/** Includes trust anchors, so that preparing a bundle again does not take their parents for the lowest CAs. */
const CERTIFICATE = /-----BEGIN (TRUSTED )?CERTIFICATE-----[^-]+-----END \1CERTIFICATE-----/g
/** The extended key usages serverAuth and clientAuth. */
const TLS_USAGES = ['1.3.6.1.5.5.7.3.1', '1.3.6.1.5.5.7.3.2']
const ANY_USAGE = '2.5.29.37.0'

/**
 * Prepares a PEM bundle for Node's `ca` option: the lowest CA of each chain that lacks its root becomes a trust anchor.
 * Its parents do not, because they also sign a company's other intermediates. A whole chain is unchanged, so its root's
 * constraints still apply. For CAs that must each be trusted, such as the mesh's roots, call this once for each.
 */
export function withTrustAnchors(bundle: string, nowMs = systemClock.wallMs()): string {
  const parsed = new Map(bundle.match(CERTIFICATE)?.map((pem) => [pem, parseOrSkip(pem)]))
  const cas = [...parsed.values()].flatMap((each) => (each?.ca ? [each] : []))
  // Matching by name keeps the cost linear. OpenSSL verifies the signatures.
  const issuedBy = Map.groupBy(cas, ({ issuer }) => issuer)
  const rooted = new Set(cas.filter(({ subject, issuer }) => subject === issuer).map(({ subject }) => subject))
  for (const name of rooted) for (const { subject } of issuedBy.get(name) ?? []) rooted.add(subject)
  return bundle.replace(CERTIFICATE, (pem, isAnchor) => {
    if (isAnchor) return pem
    const certificate = parsed.get(pem)
    // OpenSSL does not check the dates of an anchor that is not self-signed, so an expired CA must not become one.
    if (!certificate?.ca || certificate.validToDate.getTime() <= nowMs) return pem
    if (rooted.has(certificate.issuer) || issuedBy.has(certificate.subject)) return pem
    return asTrustAnchor(certificate) ?? pem
  })
}

function parseOrSkip(pem: string): X509Certificate | undefined {
  try {
    return new X509Certificate(pem)
  } catch {
    // Node tolerates a damaged certificate in `ca`.
    return undefined
  }
}

/** @returns undefined if the CA may not sign for TLS */
function asTrustAnchor({ raw, keyUsage = TLS_USAGES }: X509Certificate): string | undefined {
  // Trust settings override the CA's extended key usage, so they must not grant more.
  const usages = TLS_USAGES.filter((usage) => keyUsage.includes(usage) || keyUsage.includes(ANY_USAGE))
  if (usages.length === 0) return undefined
  const lines = Buffer.concat([raw, derSequence(derSequence(...usages.map((usage) => derOid(usage))))])
    .toString('base64')
    .replace(/.{1,64}/g, '$&\n')
  return `-----BEGIN TRUSTED CERTIFICATE-----\n${lines}-----END TRUSTED CERTIFICATE-----`
}
