/**
 * The federation components that gossip needs in order to start: the gateway locator, the reachability tracker, the
 * dialer and the WAN gossip transport.
 *
 * They are created before the rest of federation, because the WAN router depends on gossip's member list.
 */
import type { Clock, Logger, Metrics, Random } from '#base'
import { withPrimaryDatacenterGetter } from '#endpoints'
import { type DialerDependencies, RemoteDialer } from '../gateways/dialer.ts'
import { GatewayLocator } from '../gateways/gateway-locator.ts'
import { ReachabilityTracker } from '../gateways/reachability.ts'
import { FederationActivation } from './activation.ts'
import { RemovedDatacenterBlocker } from './datacenter-gate.ts'
import { DirectServers, type DirectTlsSettings } from './direct-servers.ts'
import { MeshGatewayGossipTunnel } from './wan-carrier.ts'

export interface WanLinkOptions {
  readonly datacenter: string
  readonly primaryDatacenter: string
  readonly domain: string
  /** `primary_gateways`, parsed. */
  readonly primaryGateways: readonly { readonly host: string; readonly port: number }[]
  /** `federation.outbound_only`. */
  readonly outboundOnly?: boolean
  /** Set if servers dial each other without mesh gateways. */
  readonly direct?: {
    readonly tls: () => DirectTlsSettings
    /** Whether the configuration asks for a federation, such as with an invitation file. */
    readonly isConfigured: boolean
  }
}

export interface WanLinkDependencies extends Pick<DialerDependencies, 'identity' | 'admit'> {
  readonly clock: Clock
  readonly random: Random
  readonly log: Logger
  readonly metrics: Metrics
}

/** The federation components that exist before gossip starts. */
export interface WanLink {
  readonly locator: GatewayLocator
  readonly reachability: ReachabilityTracker
  readonly gate: RemovedDatacenterBlocker
  readonly dialer: RemoteDialer
  readonly carrier: MeshGatewayGossipTunnel
  readonly activation: FederationActivation
  /** Undefined if servers reach each other through mesh gateways. */
  readonly direct: DirectServers | undefined
}

/** Creates the components, which are idle until used. */
export function createWanLink(options: WanLinkOptions, dependencies: WanLinkDependencies): WanLink {
  const { datacenter, primaryGateways } = options
  const locator = new GatewayLocator(withPrimaryDatacenterGetter(options, { datacenter, configured: primaryGateways }))
  const reachability = new ReachabilityTracker(dependencies.clock)
  const gate = new RemovedDatacenterBlocker(dependencies.clock)
  const direct = options.direct && new DirectServers(options.direct.tls)
  const activation = new FederationActivation(options.direct?.isConfigured ?? true)
  const dialer = new RemoteDialer(options, { ...dependencies, locator, reachability, gate, direct })
  const carrier = new MeshGatewayGossipTunnel({ ...dependencies, dialer })
  return { locator, reachability, gate, dialer, carrier, activation, direct }
}
