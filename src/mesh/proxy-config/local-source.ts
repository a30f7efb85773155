/**
 * Chooses the source address of a sidecar's connections to an application on loopback. From 127.0.0.1, remote callers
 * would inherit the trust that databases and admin pages give to local users. Pure.
 */
import { isIP } from 'node:net'
import { isLoopback, isUnspecifiedIp } from '#base'
import type { LocalApp } from './types.ts'

/** The key in `Proxy.Config`: `auto`, `none`, or an IP address of the sidecar's host. */
export const LOCAL_SOURCE_CONFIG_KEY = 'local_source_address'

/** Every Linux host can bind it. It is the last resort, because some programs trust all of 127.0.0.0/8. */
const OTHER_LOOPBACK = '127.0.0.6'

const canReach = (application: string, source: string): boolean =>
  isIP(source) === (isIP(application) || 4) && !source.includes('%') && !isUnspecifiedIp(source)

/**
 * Returns the fields of `LocalApp` from which a proxy chooses the source.
 *
 * @param setting - the value of LOCAL_SOURCE_CONFIG_KEY. A value that cannot work counts as `auto`.
 * @param sidecar - the address that its public listener binds, and the one that callers dial
 */
export function localSourceFields(
  { Address, SocketPath }: LocalApp,
  setting: string,
  sidecar: { readonly bound: string; readonly advertised: string },
): Partial<LocalApp> {
  if (setting === 'none' || SocketPath !== '' || !isLoopback(Address)) return {}
  if (canReach(Address, setting)) return { SourceAddress: setting }
  if (canReach(Address, sidecar.bound) && !isLoopback(sidecar.bound)) return { SourceAddress: sidecar.bound }
  return { AdvertisedAddress: sidecar.advertised || sidecar.bound }
}

/**
 * Returns the address to bind; undefined to leave the choice to the kernel. An advertised address may belong to a NAT
 * gateway or to a container's host, so only an address that the proxy has reported is safe to bind.
 */
export function localSourceAddress(
  { Address, SourceAddress, AdvertisedAddress }: LocalApp,
  host: { readonly addresses: readonly string[]; readonly hasLoopbackRange: boolean },
): string | undefined {
  if (SourceAddress || !AdvertisedAddress) return SourceAddress || undefined
  // An agent that advertises loopback runs on a workstation, whose other addresses come and go.
  const own = isLoopback(AdvertisedAddress) ? [] : host.addresses
  const usable = [...own, ...(host.hasLoopbackRange ? [OTHER_LOOPBACK] : [])].filter((each) => canReach(Address, each))
  return usable.includes(AdvertisedAddress) ? AdvertisedAddress : usable[0]
}
