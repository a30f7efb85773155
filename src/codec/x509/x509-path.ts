/**
 * Finds the CAs on which a certificate depends. Pure.
 */
import type { X509Certificate } from 'node:crypto'

/** Whether `issuer` has signed `certificate`. */
export function signedBy(certificate: X509Certificate, issuer: X509Certificate): boolean {
  try {
    return certificate.checkIssued(issuer) && certificate.verify(issuer.publicKey)
  } catch {
    return false
  }
}

/** Returns the certificate that expires last. */
export const lastToExpire = (certificates: readonly X509Certificate[]): X509Certificate | undefined =>
  certificates.toSorted((one, other) => other.validToDate.getTime() - one.validToDate.getTime())[0]

/**
 * Returns a certificate and its issuers, as far up as they are known. Like OpenSSL, it prefers a trusted issuer to one
 * in the chain, so a cross-signed certificate counts only if it is needed.
 *
 * @param chain - the certificate, followed by the intermediates that it is presented with
 */
export function certificatePath(
  [leaf, ...chain]: readonly X509Certificate[],
  trusted: readonly X509Certificate[],
): readonly X509Certificate[] {
  const path: X509Certificate[] = []
  for (let next = leaf; next !== undefined;) {
    const current = next
    path.push(current)
    if (signedBy(current, current)) break
    const issuerIn = (candidates: readonly X509Certificate[]) =>
      lastToExpire(candidates.filter((each) => !path.includes(each) && signedBy(current, each)))
    next = issuerIn(trusted) ?? issuerIn(chain)
  }
  return path
}
