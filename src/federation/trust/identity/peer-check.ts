/**
 * Checks, after TLS verification, that the trust record authorizes a peer's certificate for the datacenters in its
 * SANs. Pure.
 *
 * The check is repeated for open connections whenever the trust record changes. Datacenters that have left or were
 * evicted are blocked separately, by `RemovedDatacenterBlocker`.
 */
import type { X509Certificate } from 'node:crypto'
import { findActiveFederationMember } from '#ca'
import { type FederationTrust, summarizeCertificate } from '#codec'
import { memberIdFromUriSans } from './server-certificates.ts'

export interface PeerCertificateInfo {
  /** The datacenters in the certificate's DNS SANs, plus the dialed datacenter for an outbound connection. */
  readonly datacenters: readonly string[]
  /** The member ID from the certificate's URI SAN. Only certificates issued by the primary have one. */
  readonly memberId: string | undefined
  readonly notAfterMs: number
}

/** Extracts the datacenter from a server's DNS SAN, such as `server.dc1.consul` or `*.server.dc1.consul`. */
export function datacenterFromDnsSan(name: string, domain: string): string | undefined {
  const end = `.${domain.toLowerCase()}`
  const lower = name.toLowerCase()
  return lower.endsWith(end) ? /^(?:[^.]+\.)?server\.([^.]+)$/.exec(lower.slice(0, -end.length))?.[1] : undefined
}

export function parsePeerCertificate(leaf: X509Certificate, domain: string, dialed?: string): PeerCertificateInfo {
  const { dnsNames, uris, notAfterMs } = summarizeCertificate(leaf)
  const named = dnsNames.flatMap((name) => datacenterFromDnsSan(name, domain) ?? [])
  const datacenters = [...new Set([...named, ...(dialed === undefined ? [] : [dialed.toLowerCase()])])]
  return { datacenters, memberId: memberIdFromUriSans(uris), notAfterMs }
}

/**
 * Checks a peer's certificate against the trust record.
 * @param caSource - the `Source` of the server CA that the
 * certificate chains to; undefined if there is none
 * @returns the reason to refuse the peer, or undefined
 */
export function peerRejectionReason(
  trust: FederationTrust,
  { datacenters, memberId, notAfterMs }: PeerCertificateInfo,
  caSource: string | undefined,
  wallMs: number,
): string | undefined {
  if (caSource === undefined) return 'the CA that issued its certificate is no longer trusted'
  if (memberId !== undefined && notAfterMs <= wallMs) return 'its certificate has expired'
  // For backward compatibility, only certificates from the CA in the `tls` settings may cover several datacenters.
  if (datacenters.length > 1 && (memberId !== undefined || caSource !== 'tls')) {
    return 'its certificate has SANs for more than one datacenter'
  }
  for (const datacenter of datacenters) {
    const member = findActiveFederationMember(trust, datacenter)
    const isKnown = trust.Members?.some(({ ID }) => ID === memberId)
    if (memberId !== undefined && (member ? member.ID !== memberId : !isKnown)) {
      return `its certificate does not carry the current member ID of datacenter "${datacenter}"`
    }
    if (member?.JoinedBy === 'invitation' && (memberId === undefined || caSource === 'tls')) {
      return `datacenter "${datacenter}" joined by invitation, but this certificate was not issued to it by the primary`
    }
  }
  return undefined
}
