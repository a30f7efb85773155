/**
 * Determines whether a gateway can listen on its WAN address. The address may belong to a load balancer or NAT, or may
 * appear on this host later (a link without carrier, a floating IP, a tunnel). The check is a test bind, because the
 * interface list omits links that are not running.
 */
import { once } from 'node:events'
import { createServer, isIP } from 'node:net'
import { networkInterfaces } from 'node:os'
import { errorCodeOf, type HostPort, wildcardAddress } from '#base'

const FIRST_UNPRIVILEGED_PORT = 1024

/** Tests whether an address can be bound, by opening a listener on it and closing the listener again. */
async function probe(at: HostPort): Promise<'bound' | 'no-address' | 'failed'> {
  const server = createServer((socket) => socket.destroy())
  try {
    await once(server.listen(at), 'listening')
  } catch (error) {
    return errorCodeOf(error) === 'EADDRNOTAVAIL' ? 'no-address' : 'failed'
  }
  await new Promise((resolve) => server.close(resolve))
  return 'bound'
}

/** Whether the IP address belongs to a running interface and can be bound. A tentative IPv6 address cannot be bound. */
export async function isBindableLocalAddress(host: string): Promise<boolean> {
  const isListed = Object.values(networkInterfaces()).some((all) => all?.some(({ address }) => address === host))
  return isListed && (await probe({ host, port: 0 })) === 'bound'
}

/**
 * Whether the WAN address needs a separate listener, in addition to the listener on `bind`. A WAN address that is a
 * host name never gets a listener.
 */
export function needsWanListener(bind: HostPort, wan: HostPort): boolean {
  const isWildcard = bind.host === '::' || (bind.host === '0.0.0.0' && isIP(wan.host) === 4)
  return isIP(wan.host) !== 0 && !(bind.port === wan.port && (isWildcard || bind.host === wan.host))
}

/**
 * Decides how Envoy binds a gateway's WAN address: normally, with `freebind`, or not at all.
 *
 * Envoy rejects a listener that it cannot bind, so `freebind` is chosen only if the port is unused and Envoy has the
 * privileges for that port. Both conditions must be checked, because the WAN port may be a load balancer's port that
 * was never meant for this host.
 *
 * @param runsAsThisUser - false if the command only prints the bootstrap. Envoy may then run with fewer privileges.
 */
export async function chooseEnvoyWanBindMode(
  lan: HostPort,
  wan: HostPort,
  runsAsThisUser: boolean,
): Promise<'bind' | 'freebind' | 'none'> {
  if (wan.host === lan.host || isIP(wan.host) === 0) return 'none'
  if (await isBindableLocalAddress(wan.host)) return 'bind'
  const isLanPort = wan.port === lan.port
  if (!needsWanListener(lan, wan) || (!isLanPort && !runsAsThisUser && wan.port < FIRST_UNPRIVILEGED_PORT))
    return 'none'
  const found = await probe(wan)
  if (found !== 'no-address') return found === 'bound' ? 'bind' : 'none'
  if (process.platform !== 'linux') return 'none'
  const anyAddress = { host: wildcardAddress(wan.host), port: wan.port }
  return isLanPort || (await probe(anyAddress)) === 'bound' ? 'freebind' : 'none'
}
