/**
 * Reads the peer's identity on an mTLS connection: the SPIFFE ID in its certificate.
 */
import type { TLSSocket } from 'node:tls'
import { summarizeCertificate } from '#codec'

/**
 * Returns the SPIFFE ID of a verified certificate, or an empty string unless the certificate has exactly one URI SAN.
 * Several URI SANs are not accepted, because other implementations might pick a different URI.
 */
export function peerSpiffeId(socket: TLSSocket): string {
  const certificate = socket.getPeerX509Certificate()
  const [uri, ...more] = certificate ? summarizeCertificate(certificate).uris : []
  return uri === undefined || more.length > 0 ? '' : uri
}
