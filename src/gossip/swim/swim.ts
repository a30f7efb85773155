/**
 * The SWIM layer of one pool: dispatches incoming messages, and runs the probe, gossip and push/pull loops. No I/O;
 * Serf plugs in as a SwimDelegate.
 *
 * Source: SWIM (Das et al., 2002); docs/protocol/gossip.md §2, §3, §8.
 */

import type { GossipDestination } from '../pool/effects.ts'
import { StreamExchangeTracker } from '../pool/exchanges.ts'
import type { PoolCoreRuntime } from '../pool/runtime.ts'
import { WanGossipFilter } from '../wan/restrictions.ts'
import { forEachPacketMessage } from '../wire/packet.ts'
import { LocalHealthScore } from './awareness.ts'
import { BroadcastQueue } from './broadcast-queue.ts'
import { SwimMembership } from './membership.ts'
import {
  AckResp,
  Alive,
  Dead,
  decodeMessage,
  encodeMessage,
  IndirectPing,
  NackResp,
  Ping,
  Suspect,
  SWIM_MESSAGE_TYPE,
} from './messages.ts'
import { NodeTable } from './node-table.ts'
import { PacketSender } from './packet-sender.ts'
import { Prober } from './probe.ts'
import { PushPullSync } from './push-pull.ts'
import type { SwimContext, SwimDelegate, SwimOptions } from './swim-context.ts'

export class Swim {
  readonly context: SwimContext
  readonly exchanges: StreamExchangeTracker
  readonly membership: SwimMembership
  readonly pushPull: PushPullSync
  readonly sender: PacketSender
  readonly #prober: Prober
  #spreading = false

  constructor(options: SwimOptions, dependencies: { runtime: PoolCoreRuntime; delegate: SwimDelegate }) {
    const { runtime, delegate } = dependencies
    this.context = {
      ...options,
      runtime,
      delegate,
      nodes: new NodeTable(runtime.random),
      queue: new BroadcastQueue(() => this.spread()),
      awareness: new LocalHealthScore(options.timing.awarenessMaxMultiplier),
      restrictions: new WanGossipFilter(options.name),
    }
    this.exchanges = new StreamExchangeTracker(runtime)
    this.membership = new SwimMembership(this.context, (message) => this.sender.sendToAll(message))
    this.sender = new PacketSender(this.context)
    this.pushPull = new PushPullSync(this.context, this)
    this.#prober = new Prober(this.context, this)
  }

  start(meta: Buffer): void {
    this.membership.announce(meta)
    this.#prober.start()
    this.pushPull.start()
  }

  /** Starts the gossip loop because a broadcast is queued. The loop runs every interval until the queues are empty. */
  spread(): void {
    const { runtime, timing } = this.context
    // Jitter, so that nodes that receive a message together do not all send at once.
    this.#gossipAfter(runtime.random.float() * timing.gossipIntervalMs)
  }

  #gossipAfter(delayMs: number): void {
    if (this.#spreading) return
    this.#spreading = true
    this.context.runtime.after(delayMs, () => this.#gossip())
  }

  #gossip(): void {
    this.#spreading = false
    const { nodes, name, runtime, timing } = this.context
    const freshMs = runtime.nowMs - timing.gossipToTheDeadMs
    const targets = nodes.pick(timing.gossipNodes, (node) => {
      if (node.name === name || node.state === 'left') return false
      return node.state !== 'dead' || node.stateChangedMs > freshMs
    })
    // Decide whether the gossip loop continues. The loop stops if this node is alone, because a later join restarts the
    // loop. The loop continues if the random pick found no target although other nodes exist, which can happen in a
    // small pool.
    const isMore = targets.length > 0 ? targets.every((node) => this.sender.gossipTo(node)) : nodes.liveCount() > 1
    if (isMore) this.#gossipAfter(timing.gossipIntervalMs)
  }

  /**
   * Handles a decrypted packet.
   *
   * @throws HanseError GOSSIP_PACKET, MSGPACK_… for invalid data; the packet's earlier messages have already been
   *   applied
   */
  receive(packet: Buffer, from: GossipDestination): void {
    forEachPacketMessage(packet, (type, body) => this.#message(type, body, from))
  }

  #message(type: number, body: Buffer, from: GossipDestination): void {
    switch (type) {
      case SWIM_MESSAGE_TYPE.ping:
        this.#prober.handlePing(decodeMessage(Ping, body), from)
        return
      case SWIM_MESSAGE_TYPE.indirectPing:
        this.#prober.relayPing(decodeMessage(IndirectPing, body), from)
        return
      case SWIM_MESSAGE_TYPE.ackResp:
        this.#prober.ack(decodeMessage(AckResp, body))
        return
      case SWIM_MESSAGE_TYPE.nackResp:
        this.#prober.nack(decodeMessage(NackResp, body))
        return
      case SWIM_MESSAGE_TYPE.alive:
        this.membership.alive(decodeMessage(Alive, body))
        return
      case SWIM_MESSAGE_TYPE.suspect:
        this.membership.suspect(decodeMessage(Suspect, body))
        return
      case SWIM_MESSAGE_TYPE.dead:
        this.membership.dead(decodeMessage(Dead, body))
        return
      case SWIM_MESSAGE_TYPE.user:
        this.context.delegate.userMessage(body)
        return
      default:
        this.context.runtime.log('debug', 'ignored a message of unknown type', { type, from: from.address })
    }
  }

  /**
   * Announces a graceful leave.
   *
   * @param done - called when the broadcast has finished or timed out
   */
  leave(done: () => void): void {
    const { name, runtime, timing, nodes } = this.context
    const me = this.membership.local
    this.membership.leaving = true
    let isDone = false
    const once = () => {
      if (isDone) return
      isDone = true
      // Call `done` in a later step, because the leave broadcast may finish while a packet is being filled.
      runtime.after(0, done)
    }
    if (me) {
      const goodbye = { Incarnation: me.incarnation, Node: name, From: name }
      this.membership.dead(goodbye, once)
      this.sender.sendToAll(encodeMessage(SWIM_MESSAGE_TYPE.dead, Dead, goodbye))
    }
    if (nodes.liveCount() === 0) once()
    else runtime.after(timing.leaveBroadcastMs, once)
  }
}
