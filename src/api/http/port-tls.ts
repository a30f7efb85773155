/**
 * Reloads the TLS certificates and client verification settings of a listening server.
 */
import type { SecureContextOptions, Server } from 'node:tls'

export interface HttpsOptions extends SecureContextOptions {
  readonly requestCert: boolean
  readonly rejectUnauthorized: boolean
}

/** Applies a new certificate and client verification settings to new connections. */
export function reloadTlsContext(server: Server, { requestCert, rejectUnauthorized, ...context }: HttpsOptions): void {
  server.setSecureContext(context)
  // Assign these properties directly. Node.js has no API to change them, but reads them for each new connection.
  Object.assign(server, { requestCert, rejectUnauthorized })
}
