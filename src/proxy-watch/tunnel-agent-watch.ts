/**
 * Watches the inputs of the tunnel agent beside a mesh gateway, and builds its config. Like a sidecar, an agent learns
 * the addresses of all mesh gateways, whatever its token may read.
 */
import { canonicalHost, formatHostPort } from '#base'
import { ServiceConfigResponse } from '#codec'
import {
  advertisedAddress,
  buildMeshGatewayConfig,
  buildTunnelRoutes,
  meshError,
  type ProxyConfig,
  type TunnelConfig,
  tunnelRoleOf,
} from '#mesh'
import type { ReadTx, ServiceInstance } from '#state'
import { readTunnelTopology } from './datacenter-gateways.ts'
import { LeafCertWatch } from './leaf-watch.ts'
import type { WatchFactory } from './watch-factory.ts'
import type { StateWatch } from './watches.ts'

/** Short, because a new secondary's CA may need the agent to reach the primary. */
const LEAF_WAIT_MS = 250

/** Finds the gateway with a tunnel role at a LAN address. @throws UNKNOWN_TUNNEL_GATEWAY */
export function findTunnelGateway(tx: ReadTx, name: string, address = ''): ServiceInstance {
  const matching = tx.services.ofKind('mesh-gateway').filter(({ node, service }) => {
    const { Address, Port } = advertisedAddress(service, 'lan', node.Address)
    const spellings = [Address, canonicalHost(Address)].map((host) => formatHostPort(host, Port || service.Port))
    return service.Service === name && tunnelRoleOf(service) && spellings.includes(address)
  })
  // A new pod may have the address of one that is still registered.
  const [newest] = matching.sort((a, b) => b.service.CreateIndex - a.service.CreateIndex)
  if (!newest) throw meshError('UNKNOWN_TUNNEL_GATEWAY', { service: name, address })
  return newest
}

/** The watches for one tunnel agent, whose token must have `service:write` on the gateway's service. */
export class TunnelAgentWatch {
  readonly #factory: WatchFactory
  readonly #leafs: LeafCertWatch
  readonly #stored: StateWatch<Omit<TunnelConfig, 'Leaf' | 'IssuerPolicy'>>

  constructor(factory: WatchFactory) {
    this.#factory = factory
    this.#leafs = new LeafCertWatch(factory)
    this.#stored = factory.stateWatch()
  }

  /** Returns a gateway config that has `Tunnel` instead of routes. */
  async build({ node, service }: ServiceInstance): Promise<ProxyConfig> {
    const { here, dependencies } = this.#factory
    const Leaf = (await this.#leafs.getWithTimeout(service.Service, LEAF_WAIT_MS)) ?? null
    const stored = this.#stored.get([node, service], (tx) => {
      const own = { Node: node, Service: service, Checks: tx.checks.forInstance(node.Node, service.ID) }
      return {
        ...buildTunnelRoutes(own, here, readTunnelTopology(dependencies.state, tx, here.datacenter, Infinity)),
        Roots: (tx.caRoots()?.Roots ?? []).map(({ RootCert }) => RootCert),
      }
    })
    const noRoutes = { trustDomain: '', defaults: ServiceConfigResponse.of(), servers: [], services: [], gateways: {} }
    const gateway = buildMeshGatewayConfig({ ...here, ...noRoutes, proxy: service, node })
    return { ...gateway, Tunnel: { ...stored, Leaf, IssuerPolicy: null } }
  }

  end(): void {
    this.#leafs.end()
    this.#stored.end()
  }
}
