/**
 * Reads the peer's identity on an mTLS connection: the SPIFFE ID in its certificate.
 */
import type { X509Certificate } from 'node:crypto'
import type { TLSSocket } from 'node:tls'
import { summarizeCertificate } from '#codec'

/** The peer of a connection, whose certificate chain TLS has verified. */
export interface TlsPeerIdentity {
  readonly certificate: X509Certificate | undefined
  /**
   * The peer's SPIFFE ID. Empty unless the certificate has exactly one URI SAN. Several URI SANs are not accepted,
   * because other implementations might pick a different URI.
   */
  readonly spiffeId: string
  readonly dnsNames: readonly string[]
}

/** Reads the identity of a peer after the TLS handshake. */
export function readPeerIdentity(socket: TLSSocket): TlsPeerIdentity {
  const certificate = socket.getPeerX509Certificate()
  const { uris = [], dnsNames = [] } = certificate ? summarizeCertificate(certificate) : {}
  return { certificate, spiffeId: uris.length === 1 ? uris[0]! : '', dnsNames }
}
