/**
 * Decides whether a certificate that TLS has verified may speak for the datacenters that it names. Pure.
 *
 * The check is repeated for open connections whenever the trust record changes. Former members are refused by name
 * elsewhere.
 */
import type { X509Certificate } from 'node:crypto'
import { activeMember } from '#ca'
import { type FederationTrust, summarizeCertificate } from '#codec'
import { memberIdIn } from './server-certificates.ts'

export interface PeerFacts {
  /** The datacenters that the certificate names, and the one that was dialed. */
  readonly datacenters: readonly string[]
  /** Set in a certificate that the primary has issued. */
  readonly memberId: string | undefined
  readonly notAfterMs: number
}

/** Returns the datacenter whose servers a DNS SAN names, as in `server.dc1.consul` or `*.server.dc1.consul`. */
export function datacenterInName(name: string, domain: string): string | undefined {
  const end = `.${domain.toLowerCase()}`
  const lower = name.toLowerCase()
  return lower.endsWith(end) ? /^(?:[^.]+\.)?server\.([^.]+)$/.exec(lower.slice(0, -end.length))?.[1] : undefined
}

export function peerFactsOf(leaf: X509Certificate, domain: string, dialed?: string): PeerFacts {
  const { dnsNames, uris, notAfterMs } = summarizeCertificate(leaf)
  const named = dnsNames.flatMap((name) => datacenterInName(name, domain) ?? [])
  const datacenters = [...new Set([...named, ...(dialed === undefined ? [] : [dialed.toLowerCase()])])]
  return { datacenters, memberId: memberIdIn(uris), notAfterMs }
}

/**
 * @param caSource - the `Source` of the server CA that the certificate chains to; undefined if there is none
 * @returns the reason to refuse the peer, or undefined
 */
export function peerRefusal(
  trust: FederationTrust,
  { datacenters, memberId, notAfterMs }: PeerFacts,
  caSource: string | undefined,
  wallMs: number,
): string | undefined {
  if (caSource === undefined) return 'the CA of its certificate is no longer trusted'
  if (memberId !== undefined && notAfterMs <= wallMs) return 'its certificate has expired'
  // Certificates from the `tls` CA may name several datacenters, as they could before there were invitations.
  if (datacenters.length > 1 && (memberId !== undefined || caSource !== 'tls')) {
    return 'its certificate names more than one datacenter'
  }
  for (const datacenter of datacenters) {
    const member = activeMember(trust, datacenter)
    const isKnown = trust.Members?.some(({ ID }) => ID === memberId)
    if (memberId !== undefined && (member ? member.ID !== memberId : !isKnown)) {
      return `its certificate does not belong to the current member "${datacenter}"`
    }
    if (member?.JoinedBy === 'invitation' && (memberId === undefined || caSource === 'tls')) {
      return `datacenter "${datacenter}" joined by invitation, and the primary has not issued this certificate`
    }
  }
  return undefined
}
