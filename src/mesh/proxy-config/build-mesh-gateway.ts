/**
 * Builds a mesh gateway's proxy config from the local servers, sidecars and subsets, and the gateways of other
 * datacenters.
 *
 * Pure, like build-sidecar.ts. A gateway knows the individual servers and services of its own datacenter, but only the
 * gateways of other datacenters.
 *
 * Source: docs/protocol/federation.md §6, §7.
 */

import type { CheckServiceNode, Node, NodeService, ServiceConfigResponse } from '#codec'
import { carriesServers, gatewaysToDial, nextHopOfGateway } from '../datacenter-route.ts'
import { deepFreeze } from '../entries/deep-freeze.ts'
import { declaresInstanceRouting, instanceSniWildcard } from '../instance-routing.ts'
import { sidecarServesNamedPort } from '../named-ports.ts'
import { sniForEndpointSelector } from '../names.ts'
import { mergeOpaqueConfigs, msgpackToJsonObject } from '../opaque-config.ts'
import { TunnelTopology } from '../tunnel-topology.ts'
import { tunnelAgentAddress, tunnelRoleOf } from '../tunnels.ts'
import { resolveAccessLogSettings } from './build-sidecar.ts'
import { instancesToEndpoints, withTerminatingFallback } from './endpoints.ts'
import { gatewayBindAddresses } from './gateway-binds.ts'
import { selectInstancesByPodHostName } from './pods.ts'
import type {
  MeshGatewayProxyConfig,
  MeshGatewayServiceTarget,
  RemoteDatacenterGateways,
  SlowStartSettings,
} from './types.ts'
import { readOpaqueNumber } from './upstreams.ts'

/** The mesh endpoints of a service or subset: sidecars and connect-native instances. */
export interface MeshGatewayServiceInputs {
  readonly datacenter: string
  readonly trustDomain: string
  readonly service: string
  /** Empty for the service as a whole. */
  readonly subset: string
  /** The host name of a single pod; empty for all instances. */
  readonly host: string
  /** The name of a port; empty for the service as a whole. */
  readonly port: string
  readonly onlyPassing: boolean
  readonly instances: readonly CheckServiceNode[]
  readonly slowStart?: SlowStartSettings | null
}

/** Inputs to a mesh gateway's proxy config. */
export interface MeshGatewayInputs {
  readonly datacenter: string
  /** The DNS domain in the TLS server names of the Hanse servers. */
  readonly domain: string
  /** Empty until the datacenter's CA is initialized. */
  readonly trustDomain: string
  /** The gateway's service registration. Until the gateway is registered, only the service name is set. */
  readonly proxy: NodeService
  readonly node: Node
  /** The merged proxy-defaults and service-defaults. */
  readonly defaults: Pick<ServiceConfigResponse, 'ProxyConfig' | 'AccessLogs'>
  readonly servers: readonly CheckServiceNode[]
  /** The results of buildMeshGatewayService(). Ignored until the datacenter's CA is initialized. */
  readonly services: readonly MeshGatewayServiceTarget[]
  /** The mesh gateways of every datacenter, including the local one, by datacenter name. */
  readonly gateways: Readonly<Record<string, readonly CheckServiceNode[] | null>>
  /** The routes to services that peers export. */
  readonly relays?: readonly MeshGatewayServiceTarget[]
  /** The primary datacenter, which is the preferred hub. */
  readonly primary?: string
  /** Former primaries that were replaced as lost. */
  readonly lost?: readonly string[]
}

/** Builds a mesh gateway's frozen proxy config. */
export function buildMeshGatewayConfig(inputs: MeshGatewayInputs): MeshGatewayProxyConfig {
  const { datacenter, domain, trustDomain, proxy, node, servers, services, gateways } = inputs
  const config = mergeOpaqueConfigs(inputs.defaults.ProxyConfig, proxy.Proxy.Config)
  const Config = msgpackToJsonObject(config)
  const topology = new TunnelTopology({
    primary: inputs.primary ?? '',
    lost: inputs.lost,
    datacenters: () => Object.keys(gateways),
    gateways: (name) => gateways[name] ?? [],
  })
  const agent = { ...tunnelAgentAddress(proxy), Healthy: true, Weight: 1 }
  return deepFreeze({
    Kind: 'mesh-gateway',
    ProxyID: proxy.ID,
    Service: proxy.Service,
    Datacenter: datacenter,
    Domain: domain,
    TrustDomain: trustDomain,
    Address: proxy.Address,
    Port: proxy.Port,
    Binds: gatewayBindAddresses(proxy, node.Address, Config),
    ExposesServers: carriesServers(proxy),
    RoutesInstances: declaresInstanceRouting(proxy),
    ...(tunnelRoleOf(proxy) === 'accept' && { AcceptsTunnelsAt: agent }),
    ConnectTimeoutMs: readOpaqueNumber(config, 'connect_timeout_ms'),
    AccessLogs: resolveAccessLogSettings(inputs),
    Config,
    Servers: servers.flatMap(({ Node, Service }) => {
      if (!Node || !Service) return []
      return [{ Node: Node.Node, Address: Service.Address || Node.Address, Port: Service.Port }]
    }),
    Services: trustDomain === '' ? [] : inputs.relays?.length ? [...services, ...inputs.relays] : services,
    RevokedDatacenters: [],
    OtherDatacenters: Object.keys(gateways).flatMap((Name): RemoteDatacenterGateways[] => {
      if (Name === datacenter) return []
      const next = nextHopOfGateway(proxy, datacenter, Name, topology)
      if (next === 'agent') return [{ Name, Gateways: [agent], ServerGateways: [agent] }]
      const instances = gatewaysToDial(next, topology)
      const forServers = instances.filter(({ Service }) => carriesServers(Service))
      const Gateways = instancesToEndpoints(instances, next.side, false)
      return [{ Name, Gateways, ServerGateways: instancesToEndpoints(forServers, next.side, false) }]
    }),
  })
}

/** Builds a mesh gateway's frozen config for one service, subset or pod, on one port. */
export function buildMeshGatewayService(of: MeshGatewayServiceInputs): MeshGatewayServiceTarget {
  const instances = of.host === '' ? of.instances : selectInstancesByPodHostName(of.instances, of.host)
  const SNI = sniForEndpointSelector(of.trustDomain, of)
  const target = {
    SNI,
    InstanceSNI:
      instanceSniWildcard({ SNI, Service: of.service, ServiceSubset: of.subset, Datacenter: of.datacenter }) ?? '',
    Endpoints: instancesToEndpoints(
      instances.filter(({ Service }) => sidecarServesNamedPort(Service, of.port)),
      'plain',
      of.onlyPassing,
    ),
    SlowStart: of.slowStart ?? null,
  }
  return deepFreeze(withTerminatingFallback([target])[0]!)
}
