/**
 * Reads the peer's identity on an mTLS connection: the SPIFFE ID in its certificate.
 */
import type { TLSSocket } from 'node:tls'
import { summarizeCertificate } from '#codec'

/**
 * Returns the SPIFFE ID of a verified certificate. Empty if there is none, or if there are several, since other
 * implementations might pick a different one.
 */
export function peerSpiffeId(socket: TLSSocket): string {
  const certificate = socket.getPeerX509Certificate()
  const [uri, ...more] = certificate ? summarizeCertificate(certificate).uris : []
  return uri === undefined || more.length > 0 ? '' : uri
}
