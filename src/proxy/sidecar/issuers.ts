/**
 * Checks the issuer of a peer's certificate against the federation's issuer policy. TLS has already verified the chain
 * to a root.
 */
import { X509Certificate } from 'node:crypto'
import { IdentityMemo } from '#base'
import { type ProxyIssuer, type ProxyIssuerPolicy, parseServiceSpiffeId } from '#mesh'
import type { Peer } from './caller.ts'

/** What is known of the peer of an open connection. */
export interface PeerIssuer {
  /** The issuer's subject, without the case and the white space that X.509 ignores. */
  readonly subject: string
  /** The datacenter in the peer's SPIFFE ID, in lower case. */
  readonly datacenter: string
  /** Whether the peer is known to belong to that datacenter, because one of the datacenter's issuers has signed it. */
  readonly isBound: boolean
  /** Why an enforced policy rejects the certificate; undefined if it does not. */
  readonly mismatch: string | undefined
}

const certificates = new IdentityMemo<X509Certificate>()
const certificateOf = (issuer: ProxyIssuer) => certificates.get([issuer], () => new X509Certificate(issuer.CertPEM))
const canonical = (subject: string) => subject.replace(/\\[0-9a-f]{2}|\\?\s/gi, '').toLowerCase()

/** Examines the certificate of a connection whose handshake has just finished. */
export function peerIssuer(peer: Peer, policy: ProxyIssuerPolicy | null): PeerIssuer {
  const { certificate: leaf, spiffeId: uri, dnsNames } = peer
  const datacenter = parseServiceSpiffeId(uri)?.datacenter.toLowerCase() ?? ''
  const subject = leaf?.issuer ?? ''
  // The signature is verified, because a CA can give a further CA any subject.
  const hasSigned = (issuer: ProxyIssuer) =>
    issuer.Datacenter === datacenter && issuer.Subject === subject && !!leaf?.verify(certificateOf(issuer).publicKey)
  const isBound = policy?.Issuers.some(hasSigned) ?? false
  // Envoy makes the same two demands, because its RBAC neither decodes a URI nor tells a DNS SAN from a URI SAN.
  const isPlain = uri.toLowerCase().includes(`/dc/${datacenter}/svc/`) && !dnsNames.some((name) => name.includes('/'))
  const mismatch =
    !policy?.Enforced || (isBound && isPlain)
      ? undefined
      : `the certificate of ${JSON.stringify(uri)} is from ${JSON.stringify(subject)}, which is not an issuer of the datacenter that it names`
  return { subject: canonical(subject), datacenter, isBound, mismatch }
}

/**
 * Returns why a policy revokes a peer, or undefined if it does not. An issuer that has only been replaced is not
 * revoked, so a rotation leaves open connections alone.
 */
export function revocationOf(peer: PeerIssuer, policy: ProxyIssuerPolicy | null): string | undefined {
  if (policy?.RevokedDatacenters.includes(peer.datacenter)) return `datacenter "${peer.datacenter}" is revoked`
  const subject = policy?.RevokedSubjects.find((each) => canonical(each) === peer.subject)
  return subject && `issuer "${subject}" is revoked`
}
