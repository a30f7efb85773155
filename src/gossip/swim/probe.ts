/**
 * SWIM's failure detector. In each interval, the detector pings one node. If no ack arrives, the detector tries
 * indirect pings and a TCP ping, and then marks the node as suspect.
 *
 * The detector also acks pings and relays indirect pings. No I/O: acks arrive as messages, and timeouts are runtime
 * deadlines.
 *
 * Source: SWIM (Das et al., 2002) §3.1; Lifeguard, LHA-Probe (arXiv:1707.00788); docs/protocol/gossip.md §8.
 */
import { bytesToIp, type DeadlineHandle, ipToBytes } from '#base'
import type { GossipDestination } from '../pool/effects.ts'
import type { StreamExchangeTracker } from '../pool/exchanges.ts'
import { encodeCompoundMessage } from '../wire/packet.ts'
import { wrapStreamMessage } from '../wire/stream.ts'
import type { SwimMembership } from './membership.ts'
import { AckResp, encodeMessage, IndirectPing, NackResp, Ping, Suspect, SWIM_MESSAGE_TYPE } from './messages.ts'
import { isDeadOrLeft, type NodeRecord } from './node-table.ts'
import type { PacketSender } from './packet-sender.ts'
import type { SwimContext } from './swim-context.ts'

const NO_BYTES = Buffer.alloc(0)
const MAX_SEQ = 0xffff_ffff
/**
 * The first memberlist protocol version that supports TCP pings. `NACK_VERSION` is the first version that supports
 * nacks.
 */
const STREAM_PING_VERSION = 3
const NACK_VERSION = 4
/** Maximum number of pings awaiting an ack; further indirect pings are ignored. */
export const MAX_PENDING_PINGS = 4096

interface AckHandler {
  onAck(payload: Buffer): void
  onNack(): void
  expiry: DeadlineHandle
}

interface Probe {
  readonly node: NodeRecord
  readonly seqNo: number
  readonly sentMs: number
  readonly endMs: number
  expectedNacks: number
  nacks: number
  streamAcked: boolean
  over: boolean
  /** The timeouts that fire if no ack arrives. */
  deadlines: readonly DeadlineHandle[]
}

export class Prober {
  readonly #context: SwimContext
  readonly #sender: PacketSender
  readonly #membership: SwimMembership
  readonly #exchanges: StreamExchangeTracker
  readonly #waiting = new Map<number, AckHandler>()
  #seqNo = 0
  #probing = false

  constructor(
    context: SwimContext,
    dependencies: { sender: PacketSender; membership: SwimMembership; exchanges: StreamExchangeTracker },
  ) {
    this.#context = context
    this.#sender = dependencies.sender
    this.#membership = dependencies.membership
    this.#exchanges = dependencies.exchanges
  }

  start(): void {
    this.#context.runtime.repeat(
      () => this.#context.timing.probeIntervalMs,
      () => this.#probeNext(),
    )
  }

  #probeNext(): void {
    if (this.#probing || this.#membership.leaving) return
    const { nodes, name, runtime, timing } = this.#context
    const node = nodes.nextToProbe(
      (candidate) => candidate.name !== name && !isDeadOrLeft(candidate),
      () => {
        const before = runtime.nowMs - timing.gossipToTheDeadMs
        nodes.removeWhere((old) => isDeadOrLeft(old) && old.stateChangedMs < before && old.name !== name)
      },
    )
    if (node) this.#probe(node)
  }

  #probe(node: NodeRecord): void {
    const { runtime, timing, awareness } = this.#context
    const intervalMs = awareness.scale(timing.probeIntervalMs)
    const probe: Probe = {
      node,
      seqNo: this.#nextSeqNo(),
      sentMs: runtime.nowMs,
      endMs: runtime.nowMs + intervalMs,
      expectedNacks: 0,
      nacks: 0,
      streamAcked: false,
      over: false,
      deadlines: [],
    }
    this.#probing = true
    this.#await(probe.seqNo, intervalMs, {
      onAck: (payload) => this.#acked(probe, payload),
      onNack: () => {
        probe.nacks++
      },
    })
    this.#sendPing(probe)
    probe.deadlines = [
      runtime.after(timing.probeTimeoutMs, () => this.#probeIndirectly(probe)),
      runtime.deadlines.schedule(probe.endMs, () => this.#end(probe)),
    ]
  }

  #sendPing({ node, seqNo }: Probe): void {
    const ping = encodeMessage(SWIM_MESSAGE_TYPE.ping, Ping, { SeqNo: seqNo, Node: node.name, ...this.#source() })
    if (node.state === 'alive') {
      this.#sender.sendWithBroadcasts(node, ping)
      return
    }
    const accusation = { Incarnation: node.incarnation, Node: node.name, From: this.#context.name }
    const suspect = encodeMessage(SWIM_MESSAGE_TYPE.suspect, Suspect, accusation)
    this.#sender.send(node, encodeCompoundMessage([ping, suspect]), { crc: true })
  }

  #acked(probe: Probe, payload: Buffer): void {
    if (probe.over) return
    const { runtime, delegate, timing } = this.#context
    const rttMs = runtime.nowMs - probe.sentMs
    this.#finish(probe)
    this.#context.awareness.apply(-1)
    // An ack that arrives after the probe timeout came through an indirect ping, so its RTT says nothing about the
    // direct path.
    if (rttMs <= timing.probeTimeoutMs) delegate.pingDone(probe.node, rttMs, payload)
  }

  #probeIndirectly(probe: Probe): void {
    if (probe.over) return
    const { nodes, name, timing, delegate } = this.#context
    const { node, seqNo } = probe
    const helpers = nodes.pick(
      timing.indirectChecks,
      (candidate) => candidate.name !== name && candidate !== node && candidate.state === 'alive',
    )
    for (const helper of helpers) {
      const nack = (helper.versions[1] ?? 0) >= NACK_VERSION
      if (nack) probe.expectedNacks++
      const request = {
        SeqNo: seqNo,
        Target: ipToBytes(node.address) ?? NO_BYTES,
        Port: node.port,
        Node: node.name,
        Nack: nack,
        ...this.#source(),
      }
      this.#sender.sendWithBroadcasts(helper, encodeMessage(SWIM_MESSAGE_TYPE.indirectPing, IndirectPing, request))
    }
    if ((node.versions[1] ?? 0) >= STREAM_PING_VERSION && delegate.streamPingAllowed(node)) this.#pingByStream(probe)
  }

  #pingByStream(probe: Probe): void {
    const { runtime, layers } = this.#context
    const ping = encodeMessage(SWIM_MESSAGE_TYPE.ping, Ping, {
      SeqNo: probe.seqNo,
      Node: probe.node.name,
      ...this.#source(),
    })
    const bytes = wrapStreamMessage(ping, layers, runtime.random, 'initiator')
    this.#exchanges.open(probe.node, bytes, Math.max(1, probe.endMs - runtime.nowMs), (result) => {
      if (result.message?.kind === 'ackResp' && result.message.ack.SeqNo === probe.seqNo) probe.streamAcked = true
    })
  }

  #end(probe: Probe): void {
    if (probe.over) return
    const { runtime, awareness, name } = this.#context
    this.#finish(probe)
    const { node } = probe
    if (probe.streamAcked) {
      awareness.apply(-1)
      runtime.log('warn', 'was able to connect to node over TCP but UDP probes failed, network may be misconfigured', {
        node: node.name,
      })
      return
    }
    awareness.apply(probe.expectedNacks > 0 ? Math.max(0, probe.expectedNacks - probe.nacks) : 1)
    runtime.log('info', 'suspect node has failed, no acks received', { node: node.name })
    this.#membership.suspect({ Incarnation: node.incarnation, Node: node.name, From: name })
  }

  #finish(probe: Probe): void {
    probe.over = true
    this.#probing = false
    for (const deadline of probe.deadlines) deadline.cancel()
    this.#waiting.get(probe.seqNo)?.expiry.cancel()
    this.#waiting.delete(probe.seqNo)
  }

  /**
   * Sends an ack for a ping. The ack goes to the source address named in the ping or, if the ping names none, to the
   * packet's source address.
   */
  handlePing(ping: Ping, from: GossipDestination): void {
    const { name, delegate, runtime } = this.#context
    if (ping.Node !== '' && ping.Node !== name) {
      runtime.log('debug', 'got ping for unexpected node', { node: ping.Node, from: from.address })
      return
    }
    const ack = encodeMessage(SWIM_MESSAGE_TYPE.ackResp, AckResp, { SeqNo: ping.SeqNo, Payload: delegate.ackPayload() })
    this.#sender.sendWithBroadcasts(replyTo(ping, from), ack)
  }

  /** Handles an indirect ping: pings the target on behalf of the requester. */
  relayPing(request: IndirectPing, from: GossipDestination): void {
    const { timing } = this.#context
    const address = bytesToIp(request.Target ?? NO_BYTES)
    if (address === undefined || this.#waiting.size >= MAX_PENDING_PINGS) return
    const seqNo = this.#nextSeqNo()
    const requester = replyTo(request, from)
    let acked = false
    this.#await(
      seqNo,
      timing.probeTimeoutMs,
      {
        onAck: () => {
          acked = true
          this.#sender.sendWithBroadcasts(
            requester,
            encodeMessage(SWIM_MESSAGE_TYPE.ackResp, AckResp, { SeqNo: request.SeqNo, Payload: null }),
          )
        },
        onNack: () => {},
      },
      () => {
        if (acked || !request.Nack) return
        this.#sender.sendWithBroadcasts(
          requester,
          encodeMessage(SWIM_MESSAGE_TYPE.nackResp, NackResp, { SeqNo: request.SeqNo }),
        )
      },
    )
    const ping = encodeMessage(SWIM_MESSAGE_TYPE.ping, Ping, { SeqNo: seqNo, Node: request.Node, ...this.#source() })
    this.#sender.sendWithBroadcasts({ name: request.Node, address, port: request.Port }, ping)
  }

  ack(message: AckResp): void {
    const waiting = this.#waiting.get(message.SeqNo)
    if (!waiting) return
    waiting.expiry.cancel()
    this.#waiting.delete(message.SeqNo)
    waiting.onAck(message.Payload ?? NO_BYTES)
  }

  nack(message: NackResp): void {
    this.#waiting.get(message.SeqNo)?.onNack()
  }

  #await(seqNo: number, ms: number, handlers: Omit<AckHandler, 'expiry'>, onExpiry?: () => void): void {
    const expiry = this.#context.runtime.after(ms, () => {
      this.#waiting.delete(seqNo)
      onExpiry?.()
    })
    this.#waiting.set(seqNo, { ...handlers, expiry })
  }

  #nextSeqNo(): number {
    this.#seqNo = this.#seqNo >= MAX_SEQ ? 1 : this.#seqNo + 1
    return this.#seqNo
  }

  #source() {
    const { name, address, port } = this.#context
    return { SourceAddr: ipToBytes(address) ?? NO_BYTES, SourcePort: port, SourceNode: name }
  }
}

function replyTo(message: Ping | IndirectPing, from: GossipDestination): GossipDestination {
  const address = bytesToIp(message.SourceAddr ?? NO_BYTES)
  if (address !== undefined && message.SourcePort > 0) {
    return { name: message.SourceNode, address, port: message.SourcePort }
  }
  return { ...from, name: message.SourceNode }
}
