/**
 * The settings and server components that the parts of the federation share.
 */

import type { Clock, Logger, Metrics, Random } from '#base'
import type { CertificateExpiry } from '#ca'
import type { Gossip, GossipPool } from '#gossip'
import type { State } from '#state'
import type { FederationProblem, TrafficRunway } from './status/status.ts'
import type { WanJoinSettings } from './wan/configured-join.ts'
import type { LocalServerRpcClient } from './wan/local-servers.ts'
import type { WanLink } from './wan/wan-link.ts'

export interface FederationOptions {
  readonly datacenter: string
  /** Changes with a promotion, so read it on each use. */
  readonly primaryDatacenter: string
  readonly nodeName: string
  readonly domain: string
  /** Whether ACLs are enabled in this datacenter. */
  readonly acls: boolean
  /** The addresses at which to join a federation without gateways. */
  readonly join?: WanJoinSettings
}

export interface FederationDependencies {
  readonly link: WanLink
  readonly lan: GossipPool
  readonly wan: GossipPool | undefined
  readonly restrictWan: Gossip['restrictWan']
  readonly calls: LocalServerRpcClient
  readonly state: State
  /** Returns the certificates to report in the federation status, earliest expiry first. */
  readonly certificates: () => readonly CertificateExpiry[]
  /** Returns the problems of the server's other components, for the federation status. */
  readonly serverProblems?: () => readonly FederationProblem[]
  /** Updates the part of `serverProblems` that comes from the datacenter's other servers. */
  readonly refreshServerProblems?: () => Promise<void>
  readonly runway: () => Promise<TrafficRunway | null>
  readonly clock: Clock
  readonly random: Random
  readonly log: Logger
  readonly metrics: Metrics
}

export const isPrimary = ({ datacenter, primaryDatacenter }: FederationOptions): boolean =>
  datacenter === primaryDatacenter
