/**
 * Parses the host:port flags that all proxy commands share.
 */
import { type HostPort, parseHostPort } from '#base'
import type { Flags } from '../command.ts'
import { cliError } from '../errors.ts'

const GATEWAY_PORT = 8443

/**
 * Parses a host:port flag, or returns `fallback` if the flag is unset. An omitted port defaults to `port`. @throws
 * FLAG_VALUE
 */
export function parseAddressFlag(flags: Flags, name: string, fallback: HostPort, port = fallback.port): HostPort {
  const text = flags.string(name)
  if (text === undefined) return fallback
  const parsed = parseHostPort(text, port)
  if (!parsed) throw cliError('FLAG_VALUE', { flag: name, value: text, wanted: 'host:port' })
  return parsed
}

/** Returns the LAN and WAN addresses that a gateway advertises. @throws FLAG_VALUE */
export function advertisedAddresses(flags: Flags): { readonly lan: HostPort; readonly wan: HostPort } {
  const lan = parseAddressFlag(flags, 'address', { host: '127.0.0.1', port: GATEWAY_PORT })
  return { lan, wan: parseAddressFlag(flags, 'wan-address', lan, GATEWAY_PORT) }
}
