/**
 * What the parts of a tunnel agent share, and what the agent reports.
 */
import type { Clock, HostPort, Logger, Metrics, Random } from '#base'
import type { ServiceAddress } from '#codec'
import type { TunnelConfig } from '#mesh'
import type { DialOptions, TlsIdentity } from '#net'
import type { NameCache } from './name-cache.ts'

/** The dependencies of a tunnel agent. */
export interface TunnelDependencies {
  readonly clock: Clock
  readonly random: Random
  readonly log: Logger
  readonly metrics: Metrics
  /** Returns further options, such as an HTTP proxy, for an outbound-only datacenter's dial to another datacenter. */
  readonly wanDialOptions?: (to: HostPort) => Partial<DialOptions>
  /** Replaces MAX_STREAMS at a hub. */
  readonly maxStreams?: number
}

/** The agent replaces the mutable fields, so read them again after each await. */
export interface TunnelContext extends TunnelDependencies {
  /** Aborted when the agent closes. */
  readonly signal: AbortSignal
  readonly names: NameCache
  config: TunnelConfig
  /** Keeps its identity while the certificates are unchanged. */
  identity: TlsIdentity | undefined
  /** Whether the gateway is healthy, and is not shutting down. */
  isServing: boolean
}

/** One open tunnel. */
export interface TunnelStatus {
  /** The datacenter at the other end. */
  readonly Datacenter: string
  readonly Streams: number
  readonly RoundTripMs: number
  /** False if the gateway at the other end is starting or terminating. */
  readonly IsServing: boolean
  /** Why new connections fail; empty if they work. It may contain text from another datacenter. */
  readonly Error: string
}

/** The reason why a tunnel is missing. `Error` may contain text from another datacenter. */
export interface TunnelFailure {
  readonly Datacenter: string
  readonly Error: string
}

/** What an agent observes. */
export interface TunnelAgentStatus {
  readonly Tunnels: readonly TunnelStatus[]
  readonly Failures: readonly TunnelFailure[]
  /** The datacenters with WAN addresses whose last connection went through a hub instead. */
  readonly Relayed: readonly string[]
  /** Why the agent works with an old config or old DNS answers; empty if it does not. */
  readonly Error: string
}

/** Shorter than the timeout of any NAT. It also reveals a forgotten flow before most calls would use it. */
export const WAN_KEEPALIVE_MS = 5_000
const DIAL_TIMEOUT_MS = 5_000

/** Returns the options for a dial within the agent's datacenter. */
export const lanDial = ({ clock, signal, names }: TunnelContext, { Address, Port }: ServiceAddress): DialOptions => ({
  ...{ host: Address, port: Port, allowHalfOpen: true },
  ...{ timeoutMs: DIAL_TIMEOUT_MS, clock, signal, lookup: names.lookup },
})

/** Returns the options for a dial to another datacenter. */
export function wanDial(context: TunnelContext, address: ServiceAddress): DialOptions {
  const options = lanDial(context, address)
  return { ...options, ...(context.config.Role === 'outbound' && context.wanDialOptions?.(options)) }
}

/** Counts and logs a connection that the agent closes instead of forwarding it. @param reason - a constant */
export function countRefusal({ metrics, log }: TunnelDependencies, reason: string, detail = ''): void {
  metrics.count('hanse.tunnel.connections_refused', 1, { reason })
  log.debug('refused a connection', { reason, detail })
}
