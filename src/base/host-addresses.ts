/**
 * The IP addresses of this host or pod.
 */
import { networkInterfaces } from 'node:os'

/** Returns the addresses in the order of the interfaces, without loopback and link-local ones. */
export const hostAddresses = (): readonly string[] =>
  Object.values(networkInterfaces())
    .flatMap((all = []) => all)
    .filter(({ internal, scopeid, address }) => !internal && !scopeid && !address.startsWith('169.254.'))
    .map(({ address }) => address)
