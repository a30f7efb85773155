/**
 * Dual-stack sidecars (`dual_stack` in the proxy's `Config`): the listeners that receive redirected connections accept
 * both IP families.
 *
 * Dual-stack mode is opt-in because Envoy rejects a listener if any of the listener's addresses cannot be bound, as
 * happens on a host without IPv6.
 */
import { isIPv6 } from 'node:net'
import type { SidecarConfig } from '#mesh'
import type { Listener } from './kinds.ts'
import { buildEnvoyAddress } from './values.ts'

/** Whether the sidecar accepts redirected connections of both IP families. */
export const isDualStack = ({ Config }: Pick<SidecarConfig, 'Config'>): boolean =>
  String(Config['dual_stack']) === 'true'

/**
 * Also binds the listener in the other IP family: to the loopback address for a loopback listener, otherwise to the
 * wildcard address.
 */
export function withDualStack(config: Pick<SidecarConfig, 'Config'>, listener: Listener): Listener {
  const { address = '', port_value: Port = 0 } = listener.address?.socket_address ?? {}
  if (!isDualStack(config) || address === '') return listener
  const [loopback, all] = isIPv6(address) ? ['127.0.0.1', '0.0.0.0'] : ['::1', '::']
  const Address = address === '::1' || address.startsWith('127.') ? loopback : all
  return { ...listener, additional_addresses: [{ address: buildEnvoyAddress({ Address, Port }) }] }
}
