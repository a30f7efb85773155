/**
 * Parses the `primary_gateways` addresses, which configuration loading has already validated.
 */
import { type HostPort, parseHostPort } from '#base'

/** Used if a mesh gateway address has no port. */
const DEFAULT_GATEWAY_PORT = 8443

/** Parses a mesh gateway address, applying the default port. */
export function parseMeshGatewayAddress(text: string): HostPort {
  return parseHostPort(text, DEFAULT_GATEWAY_PORT) ?? { host: text, port: DEFAULT_GATEWAY_PORT }
}
