/**
 * Determines the address that this node advertises to other members.
 */
import { isIP } from 'node:net'
import { networkInterfaces } from 'node:os'
import { isWildcardAddress } from '#base'
import { gossipError } from '../errors.ts'

/**
 * Returns the configured address, else the bind address, else the host's first non-loopback address.
 *
 * @throws HanseError GOSSIP_ADVERTISE
 */
export function resolveAdvertiseAddress(
  pool: string,
  { bindAddress, advertiseAddress: configured }: { bindAddress: string; advertiseAddress?: string },
): string {
  const wanted = configured ?? bindAddress
  if (wanted !== '' && !isWildcardAddress(wanted)) {
    if (isIP(wanted) === 0) throw gossipError('GOSSIP_ADVERTISE', { pool, address: wanted })
    return wanted
  }
  const all = Object.values(networkInterfaces()).flatMap((addresses) => addresses ?? [])
  const own = all.find((entry) => !entry.internal && entry.family === (wanted === '::' ? 'IPv6' : 'IPv4'))
  if (!own) throw gossipError('GOSSIP_ADVERTISE', { pool, address: wanted })
  return own.address
}
