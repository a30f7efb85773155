/**
 * Dependencies of the proxy config watcher: this server's identity, its state, and the RPC operations that can be
 * forwarded to other datacenters.
 */
import type { Clock, Logger, Metrics, Random } from '#base'
import type { IssuedCert } from '#codec'
import type { RpcEndpoints } from '#endpoints'
import type { State } from '#state'

/** The server that builds proxy configs. */
export interface ProxyWatchServer {
  readonly datacenter: string
  /** The DNS domain in the TLS server names of the Hanse servers. */
  readonly domain: string
  /** The `alt_domain` of the DNS interface. */
  readonly altDomain?: string
  /** The default node for a proxy that specifies none. */
  readonly nodeName: string
  /** Whether a connection is allowed if no intention matches. */
  readonly defaultAllow: boolean
}

/** Leaf certificates of services, issued and renewed by this server. */
export interface LeafCertSource {
  /**
   * Blocking query for a service's leaf certificate. Resolves when the certificate's index exceeds `minIndex`, or with
   * the current certificate on timeout.
   */
  get(
    service: string,
    options: {
      readonly minIndex: number
      readonly waitMs: number
      readonly signal: AbortSignal
      /** DNS SANs for an ingress gateway. Each list has its own certificate. */
      readonly hostNames?: readonly string[]
    },
  ): Promise<{ readonly certificate: IssuedCert; readonly index: number }>
}

/** Tracks which sidecars on this server's node are watching their proxy config. */
export interface SidecarPresenceTracker {
  /**
   * Called when an authorized sidecar requests its proxy config.
   *
   * @returns a function to call when the request finishes
   */
  trackRequest(proxyId: string): () => void
  /** Called when a sidecar reports that it is shutting down. Resolves when the catalog is updated. */
  markStopping(proxyId: string): Promise<void>
}

/** The sidecars of the datacenter that admit no cluster peer. */
export interface RefusingSidecars {
  /** Returns their keys. The set stays the same object until it changes. */
  refusingPeers(): ReadonlySet<string>
  /** @returns a function that removes the listener */
  onRefusingPeersChange(listener: () => void): () => void
}

/** The sources that proxy config inputs are read from. */
export interface ProxyWatchDependencies {
  readonly state: State
  readonly endpoints: RpcEndpoints
  readonly leafs: LeafCertSource
  readonly presence: SidecarPresenceTracker
  readonly sidecars: RefusingSidecars
  readonly clock: Clock
  readonly random: Random
  readonly log: Logger
  readonly metrics?: Pick<Metrics, 'count'>
}
