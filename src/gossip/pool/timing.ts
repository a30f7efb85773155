/**
 * Gossip intervals and timeouts: memberlist's three profiles, with Consul's adjustments.
 *
 * Every value can be overridden (`gossip_lan`, `gossip_wan`, tests).
 *
 * Source: docs/protocol/gossip.md §7.
 */
import { DAY_MS, HOUR_MS, MINUTE_MS } from '#base'

/** The memberlist profiles: for a single network, for links between datacenters, and for a single host. */
export type TimingProfile = 'lan' | 'wan' | 'local'

/** A pool's intervals, timeouts and multipliers. */
export interface GossipTiming {
  readonly tcpTimeoutMs: number
  readonly indirectChecks: number
  readonly retransmitMult: number
  readonly suspicionMult: number
  readonly suspicionMaxTimeoutMult: number
  readonly pushPullIntervalMs: number
  readonly probeIntervalMs: number
  readonly probeTimeoutMs: number
  readonly gossipIntervalMs: number
  readonly gossipNodes: number
  readonly gossipToTheDeadMs: number
  readonly awarenessMaxMultiplier: number
  /** Time after which a dead node's name can be reclaimed from another address; 0 means never. */
  readonly deadNodeReclaimMs: number
  /** Maximum wait for a leave broadcast to finish its retransmissions. */
  readonly leaveBroadcastMs: number
  /** Delay after the leave broadcast, so that it propagates before shutdown. */
  readonly leavePropagateDelayMs: number
  readonly reconnectIntervalMs: number
  readonly reconnectTimeoutMs: number
  readonly tombstoneTimeoutMs: number
  readonly reapIntervalMs: number
  /** How long a join or leave intent for an unknown node is buffered. */
  readonly recentIntentMs: number
}

const COMMON = {
  suspicionMaxTimeoutMult: 6,
  awarenessMaxMultiplier: 8,
  deadNodeReclaimMs: 30_000,
  leaveBroadcastMs: 5_000,
  leavePropagateDelayMs: 3_000,
  reconnectIntervalMs: 30_000,
  reconnectTimeoutMs: 72 * HOUR_MS,
  tombstoneTimeoutMs: DAY_MS,
  reapIntervalMs: 15_000,
  recentIntentMs: 5 * MINUTE_MS,
} as const

export const GOSSIP_TIMING_PROFILES: Readonly<Record<TimingProfile, GossipTiming>> = {
  lan: {
    ...COMMON,
    tcpTimeoutMs: 10_000,
    indirectChecks: 3,
    retransmitMult: 4,
    suspicionMult: 4,
    pushPullIntervalMs: 30_000,
    probeIntervalMs: 1_000,
    probeTimeoutMs: 500,
    gossipIntervalMs: 200,
    gossipNodes: 3,
    gossipToTheDeadMs: 30_000,
  },
  // Consul gossips to 3 nodes in the WAN pool, as in the LAN pool, although memberlist's WAN profile uses 4.
  wan: {
    ...COMMON,
    tcpTimeoutMs: 30_000,
    indirectChecks: 3,
    retransmitMult: 4,
    suspicionMult: 6,
    pushPullIntervalMs: 60_000,
    probeIntervalMs: 5_000,
    probeTimeoutMs: 3_000,
    gossipIntervalMs: 500,
    gossipNodes: 3,
    gossipToTheDeadMs: 60_000,
  },
  local: {
    ...COMMON,
    tcpTimeoutMs: 1_000,
    indirectChecks: 1,
    retransmitMult: 2,
    suspicionMult: 3,
    pushPullIntervalMs: 15_000,
    probeIntervalMs: 1_000,
    probeTimeoutMs: 200,
    gossipIntervalMs: 100,
    gossipNodes: 3,
    gossipToTheDeadMs: 15_000,
    leavePropagateDelayMs: 1_000,
  },
}

/** Returns a timing profile with overrides applied. Undefined overrides are ignored. */
export function gossipTiming(profile: TimingProfile, overrides: Partial<GossipTiming> = {}): GossipTiming {
  const given = Object.entries(overrides).filter(([, value]) => value !== undefined)
  return { ...GOSSIP_TIMING_PROFILES[profile], ...Object.fromEntries(given) }
}

const PUSH_PULL_SCALE_THRESHOLD = 32

/** Multiplier for the push/pull interval, which grows by one for each doubling of the pool above 32 nodes. */
export function pushPullIntervalMultiplier(nodes: number): number {
  if (nodes <= PUSH_PULL_SCALE_THRESHOLD) return 1
  return Math.ceil(Math.log2(nodes) - Math.log2(PUSH_PULL_SCALE_THRESHOLD)) + 1
}

/** How many times a broadcast is sent before it is dropped from the queue. */
export function retransmitLimit(mult: number, nodes: number): number {
  return mult * Math.ceil(Math.log10(nodes + 1))
}
