/**
 * Detects Consul client agents, which hold certificates that no server tracks.
 */
import type { GossipPool } from '#gossip'

/** Whether the LAN pool has a client agent that has not left. */
export const hasClientAgents = (lan: GossipPool): boolean =>
  lan.members().some(({ tags, status }) => tags.role === 'node' && status !== 'left')
