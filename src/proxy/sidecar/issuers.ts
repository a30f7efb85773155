/**
 * Checks the issuer of a peer's certificate against the federation's issuer policy. TLS has already verified the chain
 * to a root.
 */
import { X509Certificate } from 'node:crypto'
import { ObjectIdentityMemo } from '#base'
import { type DatacenterIssuerCa, type ProxyIssuerPolicy, parseServiceSpiffeId } from '#mesh'
import type { TlsPeerIdentity } from './caller.ts'

/** The result of checking the issuer of a peer's certificate. It is retained while the connection is open. */
export interface IssuerCheckResult {
  /** The issuer's subject, normalized for comparison: in lower case and without white space. */
  readonly subject: string
  /** The datacenter in the peer's SPIFFE ID, in lower case. */
  readonly datacenter: string
  /** Whether the peer's certificate was signed by an issuer that belongs to the datacenter in the peer's SPIFFE ID. */
  readonly isBound: boolean
  /**
   * The reason why the issuer policy rejects the certificate. Undefined if the certificate is accepted or the policy is
   * not enforced.
   */
  readonly mismatch: string | undefined
}

const certificates = new ObjectIdentityMemo<X509Certificate>()
const certificateOf = (issuer: DatacenterIssuerCa) =>
  certificates.get([issuer], () => new X509Certificate(issuer.CertPEM))
const canonical = (subject: string) => subject.replace(/\\[0-9a-f]{2}|\\?\s/gi, '').toLowerCase()

/** Checks a peer's certificate against the issuer policy, after the TLS handshake. */
export function checkPeerIssuer(peer: TlsPeerIdentity, policy: ProxyIssuerPolicy | null): IssuerCheckResult {
  const { certificate: leaf, spiffeId: uri } = peer
  const datacenter = parseServiceSpiffeId(uri)?.datacenter.toLowerCase() ?? ''
  const subject = leaf?.issuer ?? ''
  // Verify the signature as well as the issuer name, because another CA could create a sub-CA with the same subject.
  const hasSigned = (issuer: DatacenterIssuerCa) =>
    issuer.Datacenter === datacenter && issuer.Subject === subject && !!leaf?.verify(certificateOf(issuer).publicKey)
  const isBound = policy?.Issuers.some(hasSigned) ?? false
  const problem = isBound
    ? sanProblem(peer, datacenter)
    : `was issued by ${JSON.stringify(subject)}, which is not an accepted issuer for the datacenter in the certificate's SPIFFE ID`
  const mismatch = policy?.Enforced && problem ? `the certificate of ${JSON.stringify(uri)} ${problem}` : undefined
  return { subject: canonical(subject), datacenter, isBound, mismatch }
}

/**
 * Requires that the URI contains the datacenter without percent-encoding, and that no DNS SAN contains a slash. Envoy
 * sidecars enforce the same two rules, because Envoy's RBAC filter does not decode URIs and does not distinguish DNS
 * SANs from URI SANs.
 */
function sanProblem({ spiffeId, dnsNames }: TlsPeerIdentity, datacenter: string): string | undefined {
  if (!spiffeId.toLowerCase().includes(`/dc/${datacenter}/svc/`)) {
    return 'uses percent-encoding in the datacenter of its SPIFFE ID'
  }
  return dnsNames.some((name) => name.includes('/')) ? 'has a DNS SAN that contains a slash' : undefined
}

/**
 * Returns a message if the policy has revoked the peer's datacenter or issuer, and undefined otherwise. Replacing an
 * issuer does not revoke it, so a routine rotation does not close open connections.
 */
export function revocationReason(peer: IssuerCheckResult, policy: ProxyIssuerPolicy | null): string | undefined {
  if (policy?.RevokedDatacenters.includes(peer.datacenter)) return `datacenter "${peer.datacenter}" is revoked`
  const subject = policy?.RevokedSubjects.find((each) => canonical(each) === peer.subject)
  return subject && `issuer "${subject}" is revoked`
}
