/**
 * Reads the peer's identity on an mTLS connection: the SPIFFE ID in its certificate.
 */
import type { TLSSocket } from 'node:tls'
import { summarizeCertificate } from '#codec'

/**
 * Returns the SPIFFE ID of a verified certificate. Returns an empty string if the certificate has no URI SAN. It also
 * does so if there are several, because other implementations might pick a different URI.
 */
export function peerSpiffeId(socket: TLSSocket): string {
  const certificate = socket.getPeerX509Certificate()
  const [uri, ...more] = certificate ? summarizeCertificate(certificate).uris : []
  return uri === undefined || more.length > 0 ? '' : uri
}
