/**
 * Turns a configured server name into options of a TLS connection.
 */
import { isIP } from 'node:net'
import type { ConnectionOptions } from 'node:tls'

/**
 * Returns the options that verify the server's certificate against `name`, or none if no name is configured. SNI cannot
 * carry an IP address, and Node throws on one, so an address is only verified.
 */
export function tlsServerName(name: string | undefined): Pick<ConnectionOptions, 'servername' | 'checkServerIdentity'> {
  if (!name) return {}
  if (isIP(name) === 0) return { servername: name }
  const { checkServerIdentity } = process.getBuiltinModule('node:tls')
  return { servername: '', checkServerIdentity: (_, certificate) => checkServerIdentity(name, certificate) }
}
