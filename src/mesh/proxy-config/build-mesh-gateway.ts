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
import { frozen } from '../entries/frozen.ts'
import { servesPort } from '../named-ports.ts'
import { endpointSelectionSni } from '../names.ts'
import { plainObject } from '../opaque-config.ts'
import { accessLogsOf } from './build-sidecar.ts'
import { instanceEndpoints } from './endpoints.ts'
import { gatewayBinds } from './gateway-binds.ts'
import { podInstances } from './pods.ts'
import type { GatewayService, MeshGatewayProxyConfig } from './types.ts'
import { configNumber } from './upstreams.ts'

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
  /** The results of buildGatewayService(). Ignored until the datacenter's CA is initialized. */
  readonly services: readonly GatewayService[]
  /** The mesh gateways of every datacenter, including the local one, by datacenter name. */
  readonly gateways: Readonly<Record<string, readonly CheckServiceNode[] | null>>
}

/** Whether a gateway also carries server-to-server traffic (WAN federation). */
const carriesServers = (service: NodeService | null) => service?.Meta?.['consul-wan-federation'] === '1'

/** Builds a mesh gateway's frozen proxy config. */
export function buildMeshGatewayConfig(inputs: MeshGatewayInputs): MeshGatewayProxyConfig {
  const { datacenter, domain, trustDomain, proxy, node, servers, services, gateways } = inputs
  const config = { ...inputs.defaults.ProxyConfig, ...proxy.Proxy.Config }
  const Config = plainObject(config)
  return frozen({
    Kind: 'mesh-gateway',
    ProxyID: proxy.ID,
    Service: proxy.Service,
    Datacenter: datacenter,
    Domain: domain,
    TrustDomain: trustDomain,
    Address: proxy.Address,
    Port: proxy.Port,
    Binds: gatewayBinds(proxy, node.Address, Config),
    ExposesServers: carriesServers(proxy),
    ConnectTimeoutMs: configNumber(config, 'connect_timeout_ms'),
    AccessLogs: accessLogsOf(inputs),
    Config,
    Servers: servers.flatMap(({ Node, Service }) => {
      if (!Node || !Service) return []
      return [{ Node: Node.Node, Address: Service.Address || Node.Address, Port: Service.Port }]
    }),
    Services: trustDomain === '' ? [] : services,
    RevokedDatacenters: [],
    OtherDatacenters: Object.entries(gateways).flatMap(([Name, instances]) => {
      if (Name === datacenter) return []
      const forServers = (instances ?? []).filter(({ Service }) => carriesServers(Service))
      return [
        {
          Name,
          Gateways: instanceEndpoints(instances ?? [], 'wan', false),
          ServerGateways: instanceEndpoints(forServers, 'wan', false),
        },
      ]
    }),
  })
}

/** Builds a mesh gateway's frozen config for one service, subset or pod, on one port. */
export function buildGatewayService(of: MeshGatewayServiceInputs): GatewayService {
  const instances = of.host === '' ? of.instances : podInstances(of.instances, of.host)
  return frozen({
    SNI: endpointSelectionSni(of.trustDomain, of),
    Endpoints: instanceEndpoints(
      instances.filter(({ Service }) => servesPort(Service, of.port)),
      'plain',
      of.onlyPassing,
    ),
  })
}
