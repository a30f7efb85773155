/**
 * State shared by the components of the Serf layer: Lamport clocks, broadcast queues and the underlying SWIM.
 */
import type { GossipPoolName } from '../api.ts'
import type { PoolCoreRuntime } from '../pool/runtime.ts'
import type { GossipTiming } from '../pool/timing.ts'
import type { BroadcastQueue } from '../swim/broadcast-queue.ts'
import type { Swim } from '../swim/swim.ts'
import type { LamportClock } from './lamport.ts'

/** This node's own state in the pool; `left` is final. */
export type SerfState = 'alive' | 'leaving' | 'left'

export interface SerfContext {
  readonly pool: GossipPoolName
  readonly name: string
  readonly timing: GossipTiming
  readonly runtime: PoolCoreRuntime
  readonly swim: Swim
  readonly clock: LamportClock
  readonly eventClock: LamportClock
  readonly queryClock: LamportClock
  readonly intents: BroadcastQueue
  readonly events: BroadcastQueue
  readonly queries: BroadcastQueue
  state(): SerfState
}
