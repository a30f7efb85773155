/**
 * Sends SWIM packets and piggybacks broadcasts in their remaining space.
 *
 * Source: docs/protocol/gossip.md §2 (who gets a CRC), §9 (budgets).
 */

import type { GossipDestination } from '../pool/effects.ts'
import { retransmitLimit } from '../pool/timing.ts'
import {
  COMPOUND_HEADER_BYTES,
  COMPOUND_PART_OVERHEAD_BYTES,
  encodeCompoundMessage,
  framingOverheadBytes,
  MAX_COMPOUND_PARTS,
  UDP_BUFFER_BYTES,
  wrapPacket,
} from '../wire/packet.ts'
import { SWIM_MESSAGE_TYPE } from './messages.ts'
import { isDeadOrLeft, type NodeRecord } from './node-table.ts'
import type { SwimContext } from './swim-context.ts'

const USER_HEADER_BYTES = 1

/**
 * Maximum number of members to which `sendToAll()` sends a message directly, one packet each. In a larger pool, the
 * other members get the message through gossip. The limit does not apply if WAN restrictions prevent that.
 */
export const MAX_DIRECT_RECIPIENTS = 64

/** Frames a user message for a packet. */
export function frameUserMessage(bytes: Uint8Array): Buffer {
  const out = Buffer.allocUnsafe(USER_HEADER_BYTES + bytes.length)
  out[0] = SWIM_MESSAGE_TYPE.user
  out.set(bytes, USER_HEADER_BYTES)
  return out
}

export class PacketSender {
  readonly #context: SwimContext

  constructor(context: SwimContext) {
    this.#context = context
  }

  /** Sends a message without piggybacking. Set `crc` only if the recipient is in the node table. */
  send(to: GossipDestination, message: Buffer, options: { crc: boolean } = { crc: false }): void {
    const { layers, runtime } = this.#context
    runtime.emit({ kind: 'send', to, bytes: wrapPacket(message, layers, runtime.random, options) })
  }

  /** Sends a probe or an ack, with broadcasts piggybacked. */
  sendWithBroadcasts(to: GossipDestination, message: Buffer): void {
    const budget = this.#budgetBytes() - message.length - COMPOUND_PART_OVERHEAD_BYTES
    const extra = this.#takeBroadcasts(budget, MAX_COMPOUND_PARTS - 1)
    this.send(to, extra.length === 0 ? message : encodeCompoundMessage([message, ...extra]))
  }

  /** Sends a packet with only broadcasts. Returns false if there are none. */
  gossipTo(node: NodeRecord): boolean {
    const messages = this.#takeBroadcasts(this.#budgetBytes(), MAX_COMPOUND_PARTS)
    const [first] = messages
    if (!first) return false
    this.send(node, messages.length === 1 ? first : encodeCompoundMessage(messages), { crc: true })
    return true
  }

  /**
   * Sends a message directly to every live member, up to MAX_DIRECT_RECIPIENTS.
   *
   * Used for a node's final message. A broadcast alone is not reliable enough: a broadcast goes to only a few random
   * nodes, some of which may be dead, and a node that has left cannot retransmit.
   */
  sendToAll(message: Buffer): void {
    const { nodes, name, restrictions } = this.#context
    const limit = restrictions.needsDirectDelivery ? nodes.size : MAX_DIRECT_RECIPIENTS
    const others = nodes.all().filter((node) => node.name !== name && !isDeadOrLeft(node))
    for (const node of others.slice(0, limit)) this.send(node, message, { crc: true })
  }

  #budgetBytes(): number {
    return UDP_BUFFER_BYTES - COMPOUND_HEADER_BYTES - framingOverheadBytes(this.#context.layers)
  }

  #takeBroadcasts(budgetBytes: number, maxMessages: number): Buffer[] {
    const { queue, nodes, timing, delegate } = this.#context
    const limit = retransmitLimit(timing.retransmitMult, nodes.size)
    const own = queue.take(COMPOUND_PART_OVERHEAD_BYTES, budgetBytes, limit, maxMessages)
    const used = own.reduce((sum, message) => sum + message.length + COMPOUND_PART_OVERHEAD_BYTES, 0)
    const overhead = COMPOUND_PART_OVERHEAD_BYTES + USER_HEADER_BYTES
    const users = delegate.takeBroadcasts(overhead, budgetBytes - used, maxMessages - own.length)
    return users.length === 0 ? own : [...own, ...users.map(frameUserMessage)]
  }
}
