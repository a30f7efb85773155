/**
 * gossip/: membership and failure detection for the LAN and WAN pools. SWIM, suspicion, Serf events and queries,
 * keyring and network coordinates.
 */
export type * from './api.ts'
export { gossipError } from './errors.ts'
export { startGossip } from './gossip.ts'
export { isConnectionRefused } from './pool/consul-pool.ts'
// The I/O-free protocol cores, exported for simulations and tests of whole pools.
export type { PoolCoreEffect as PoolEffect } from './pool/effects.ts'
export { keyringFilePath, storedKeyringLacksKey } from './pool/keyring-file.ts'
export { MISMATCH_REPORT_INTERVAL_MS } from './pool/mismatches.ts'
export { PoolCore } from './pool/pool-core.ts'
export { GOSSIP_TIMING_PROFILES, type GossipTiming, gossipTiming } from './pool/timing.ts'
export { startGossipOnThisThread } from './same-thread.ts'
export { type Coordinate, coordinateDistanceSeconds, isValidCoordinate } from './serf/coordinates.ts'
export { TRUSTED_CAS_TAG } from './serf/merge-check.ts'
export { gossipKeyFromBytes, Keyring, parseGossipKey } from './wire/keyring.ts'
export type { PacketFramingOptions } from './wire/packet.ts'
export { type StreamMessage, StreamReader } from './wire/stream.ts'
