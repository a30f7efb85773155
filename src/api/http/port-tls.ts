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
  // Node.js reads these properties for each connection and has no setter for them.
  Object.assign(server, { requestCert, rejectUnauthorized })
}
