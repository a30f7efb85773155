/**
 * State shared by the SWIM components, and the delegate interface that Serf implements.
 */

import type { PoolCoreRuntime } from '../pool/runtime.ts'
import type { GossipTiming } from '../pool/timing.ts'
import type { WanGossipFilter } from '../wan/restrictions.ts'
import type { PacketFramingOptions } from '../wire/packet.ts'
import type { LocalHealthScore } from './awareness.ts'
import type { BroadcastQueue } from './broadcast-queue.ts'
import type { PushNodeState } from './messages.ts'
import type { NodeRecord, NodeTable } from './node-table.ts'

/** A node as described by an alive message. */
export interface AnnouncedNode {
  readonly name: string
  readonly address: string
  readonly port: number
  readonly meta: Buffer
  readonly versions: Buffer
  readonly incarnation: number
}

/**
 * The interface that the layer above SWIM implements. The delegate can reject nodes, is notified of membership changes,
 * and adds its own messages to packets.
 */
export interface SwimDelegate {
  /** Returns a reason to ignore this alive message, or undefined to accept it. */
  rejectAlive(claim: AnnouncedNode): string | undefined
  /** Returns a reason to reject a whole push/pull, or undefined to accept it. */
  rejectMerge(nodes: readonly PushNodeState[]): string | undefined
  /**
   * Whether a claim from another address comes from the same node after a restart, rather than from a different node
   * with the same name.
   */
  sameNode(existing: NodeRecord, claim: AnnouncedNode): boolean
  /** Called when another address claims the name of a live node. */
  conflict(existing: NodeRecord, claim: AnnouncedNode): void
  joined(node: NodeRecord): void
  gone(node: NodeRecord): void
  updated(node: NodeRecord): void
  userMessage(bytes: Buffer): void
  /** Messages to piggyback, without their leading type byte. */
  takeBroadcasts(overheadBytes: number, budgetBytes: number, maxMessages: number): Buffer[]
  localState(): Buffer
  /** Merges a peer's Serf state from a push/pull. @param ignoreOldEvents - do not replay earlier user events */
  mergeState(bytes: Buffer, ignoreOldEvents: boolean): void
  ackPayload(): Buffer
  pingDone(node: NodeRecord, rttMs: number, payload: Buffer): void
  /** Whether a node can be pinged over TCP when UDP probes fail. */
  streamPingAllowed(node: NodeRecord): boolean
}

export interface SwimOptions {
  readonly name: string
  readonly address: string
  readonly port: number
  readonly timing: GossipTiming
  readonly layers: PacketFramingOptions
}

export interface SwimContext extends SwimOptions {
  readonly runtime: PoolCoreRuntime
  readonly nodes: NodeTable
  readonly queue: BroadcastQueue
  readonly awareness: LocalHealthScore
  readonly restrictions: WanGossipFilter
  readonly delegate: SwimDelegate
}
