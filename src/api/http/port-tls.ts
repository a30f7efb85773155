/**
 * The TLS of an open port: certificates and demands on clients, which may change.
 */
import type { SecureContextOptions, Server } from 'node:tls'

export interface HttpsOptions extends SecureContextOptions {
  readonly requestCert: boolean
  readonly rejectUnauthorized: boolean
}

/** Gives new connections another certificate and other demands on clients. */
export function renewTls(server: Server, { requestCert, rejectUnauthorized, ...context }: HttpsOptions): void {
  server.setSecureContext(context)
  // Read by the runtime for each connection; it has no call to set them.
  Object.assign(server, { requestCert, rejectUnauthorized })
}
