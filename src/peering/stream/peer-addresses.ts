/**
 * Decides which addresses a peer may make this mesh connect to.
 */
import { isIP } from 'node:net'
import { canonicalHost, isLoopback, parseHostPort } from '#base'
import { findHostNameProblem, isValidEndpointAddress } from '#mesh'

const MAX_HOST_CHARACTERS = 253
/** The clouds' metadata services that are not link-local. */
const METADATA_IPS = new Set(['100.100.100.200', '168.63.129.16', '192.0.0.192', 'fd00:ec2::254', 'fd20:ce::254'])
const LOCAL_NAME =
  /(^|\.)(localhost|localdomain|consul)$|^(ip6-(localhost|loopback)|metadata(\.goog|\.google\.internal)?)$|^instance-data(\.|$)/
/** Resolvers read such a name as an IPv4 address. */
const NUMERIC_NAME = /(^|\.)(\d+|0x[0-9a-f]*)$/

/** @param allowsLoopback - whether the peering itself is on loopback */
export function isAllowedPeerHost(text: string, allowsLoopback: boolean): boolean {
  if (text === '' || text.length > MAX_HOST_CHARACTERS || text.includes('%')) return false
  const host = canonicalHost(text)
  if (isLoopback(host)) return allowsLoopback
  const family = isIP(text)
  if (family !== 0) return isValidEndpointAddress(text, `IPv${family}`) && !METADATA_IPS.has(host)
  const name = host.replace(/\.$/, '')
  return findHostNameProblem(text) === undefined && !LOCAL_NAME.test(name) && !NUMERIC_NAME.test(name)
}

/** Whether there is a `host:port` address, and all are on loopback. */
export const areOnLoopback = (addresses: readonly string[]): boolean =>
  addresses.length > 0 && addresses.every((each) => isLoopback(parseHostPort(each)?.host ?? ''))
