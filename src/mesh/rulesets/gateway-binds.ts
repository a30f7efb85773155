/**
 * Where a gateway listens: at the address of its registration, and at others that its configuration names.
 *
 * Source: the public reference of gateways' options (`envoy_gateway_…`).
 */
import { isIP } from 'node:net'
import type { NodeService, ServiceAddress } from '#codec'
import { spelledAlike } from '../plain.ts'
import { allAddresses } from './build-sidecar.ts'
import type { GatewayBind } from './ruleset.ts'

/** What people wrote for a gateway, as JSON has it. */
type Config = Readonly<Record<string, unknown>>

/** The address of an instance's virtual service, which no machine has. */
const VIRTUAL = 'consul-virtual'

/** Makes a mesh gateway listen on its tagged address `wan`, with IP_FREEBIND: the host need not have the address yet. */
export const FREEBIND_WAN = 'envoy_gateway_freebind_wan_address'

/** Whether a listener of a mesh gateway is bound with IP_FREEBIND. */
export const isFreebind = ({ Name }: GatewayBind, config: Config): boolean =>
  Name === 'wan' && isSaid(config[FREEBIND_WAN])

/** The places at which a gateway listens, each once. */
export function gatewayBinds(proxy: NodeService, nodeAddress: string, config: Config): readonly GatewayBind[] {
  const own = { Name: 'default', Address: proxy.Address || allAddresses(nodeAddress), Port: proxy.Port }
  const all = [
    ...(isSaid(config['envoy_gateway_no_default_bind']) ? [] : [own]),
    ...(isSaid(config['envoy_gateway_bind_tagged_addresses']) ? tagged(proxy.TaggedAddresses ?? {}) : []),
    ...(proxy.Kind === 'mesh-gateway'
      ? tagged(proxy.TaggedAddresses ?? {}).filter((bind) => isFreebind(bind, config))
      : []),
    ...named(config['envoy_gateway_bind_addresses']),
  ]
  // A name or no port cannot be listened at, and one such listener would have Envoy refuse the others with it.
  const possible = all.filter(({ Address, Port }) => isIP(Address) !== 0 && Port > 0)
  const isAt = (one: GatewayBind) => (other: GatewayBind) => one.Address === other.Address && one.Port === other.Port
  return possible.filter((bind, index) => possible.findIndex(isAt(bind)) === index)
}

const isSaid = (value: unknown) => value === true || value === 'true'

const tagged = (addresses: Readonly<Record<string, ServiceAddress>>): GatewayBind[] =>
  Object.entries(addresses)
    .filter(([Name]) => !Name.startsWith(VIRTUAL))
    .map(([Name, { Address, Port }]) => ({ Name, Address, Port }))
    .sort((a, b) => (a.Name < b.Name ? -1 : 1))

const named = (said: unknown): GatewayBind[] =>
  typeof said !== 'object' || said === null
    ? []
    : Object.entries(said).map(([Name, place]) => {
        const { address, port } = spelledAlike(place)
        return { Name, Address: String(address ?? ''), Port: Number(port) || 0 }
      })
