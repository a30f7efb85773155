/**
 * Parses and resolves join addresses: "host", "host:port" or "name/host:port".
 */
import { lookup } from 'node:dns/promises'
import { isIP } from 'node:net'
import { parseHostPort } from '#base'
import type { GossipDestination } from './effects.ts'

/** Maximum number of IP addresses used per host name. */
export const MAX_ADDRESSES_PER_NAME = 64

/** Parses a join address; undefined if it is invalid. */
export function parseJoinAddress(text: string, defaultPort: number): GossipDestination | undefined {
  const slash = text.indexOf('/')
  const at = parseHostPort(text.slice(slash + 1), defaultPort)
  return at && { name: slash < 0 ? '' : text.slice(0, slash), address: at.host, port: at.port }
}

/** Resolves a join address to all its IP addresses. Rejects with the resolver's error. */
export async function resolveJoinAddress(text: string, defaultPort: number): Promise<readonly GossipDestination[]> {
  const parsed = parseJoinAddress(text, defaultPort)
  if (!parsed) throw new Error('not an address of the form host:port')
  if (isIP(parsed.address) !== 0) return [parsed]
  const found = await lookup(parsed.address, { all: true })
  return found.slice(0, MAX_ADDRESSES_PER_NAME).map(({ address }) => ({ ...parsed, address }))
}
