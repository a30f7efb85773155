/**
 * A gateway's bind addresses: its registered address, and additional addresses from its configuration.
 *
 * Source: the public reference of gateways' options (`envoy_gateway_…`).
 */
import { isIP } from 'node:net'
import { wildcardAddress } from '#base'
import type { NodeService, ServiceAddress } from '#codec'
import { furtherGatewayAddresses } from '../datacenter-route.ts'
import { withNormalizedKeys } from '../opaque-config.ts'
import type { GatewayBindAddress } from './types.ts'

/** A gateway's opaque configuration, as JSON values. */
type Config = Readonly<Record<string, unknown>>

/** Prefix of the tagged addresses that hold a service's virtual IP. A gateway cannot bind to a virtual IP. */
const VIRTUAL_IP_TAG_PREFIX = 'consul-virtual'

/**
 * The config key that makes a mesh gateway listen on its `wan` tagged address with IP_FREEBIND, which works even before
 * that address is assigned to the host.
 */
export const FREEBIND_WAN_CONFIG_KEY = 'envoy_gateway_freebind_wan_address'

/** Whether a listener of a mesh gateway is bound with IP_FREEBIND. */
export const usesIpFreebind = ({ Name }: GatewayBindAddress, config: Config): boolean =>
  Name === 'wan' && isTrue(config[FREEBIND_WAN_CONFIG_KEY])

/** Returns a gateway's deduplicated bind addresses. */
export function gatewayBindAddresses(
  proxy: NodeService,
  nodeAddress: string,
  config: Config,
): readonly GatewayBindAddress[] {
  const own = { Name: 'default', Address: proxy.Address || wildcardAddress(nodeAddress), Port: proxy.Port }
  // A dual-stack load balancer forwards to the pod's IP of the client's family.
  const further = proxy.Kind === 'mesh-gateway' ? furtherGatewayAddresses(proxy, 'lan') : []
  const all = [
    ...(isTrue(config['envoy_gateway_no_default_bind']) ? [] : [own, ...further.map((at) => ({ ...own, ...at }))]),
    ...(isTrue(config['envoy_gateway_bind_tagged_addresses']) ? tagged(proxy.TaggedAddresses ?? {}) : []),
    ...(proxy.Kind === 'mesh-gateway'
      ? tagged(proxy.TaggedAddresses ?? {}).filter((bind) => usesIpFreebind(bind, config))
      : []),
    ...named(config['envoy_gateway_bind_addresses']),
  ]
  // Drop host names and port 0. A listener cannot bind to either, and one invalid listener makes Envoy reject all
  // listeners.
  const possible = all.filter(({ Address, Port }) => isIP(Address) !== 0 && Port > 0)
  return [...Map.groupBy(possible, ({ Address, Port }) => `${Address} ${Port}`).values()].flatMap(
    ([first]) => first ?? [],
  )
}

const isTrue = (value: unknown) => value === true || value === 'true'

const tagged = (addresses: Readonly<Record<string, ServiceAddress>>): GatewayBindAddress[] =>
  Object.entries(addresses)
    .filter(([Name]) => !Name.startsWith(VIRTUAL_IP_TAG_PREFIX))
    .map(([Name, { Address, Port }]) => ({ Name, Address, Port }))
    .sort((a, b) => (a.Name < b.Name ? -1 : 1))

const named = (configured: unknown): GatewayBindAddress[] =>
  typeof configured !== 'object' || configured === null
    ? []
    : Object.entries(configured).map(([Name, place]) => {
        const { address, port } = withNormalizedKeys(place)
        return { Name, Address: String(address ?? ''), Port: Number(port) || 0 }
      })
