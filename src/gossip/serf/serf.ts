/**
 * The Serf layer of one pool: handles SWIM's membership events, decodes user messages and push/pull state, and decides
 * which nodes may join.
 *
 * No I/O. Members, events, queries and coordinates each have their own file; this one wires them together.
 *
 * Source: docs/protocol/gossip.md §10, §11, §15.
 */
import { bytesToIp, type CidrMatcher, formatHostPort } from '#base'
import { decode } from '#codec'
import { formatAliveSnapshotLine, formatNotAliveSnapshotLine } from '../pool/known-members.ts'
import { ConfigMismatchReporter } from '../pool/mismatches.ts'
import type { PoolCoreRuntime } from '../pool/runtime.ts'
import { retransmitLimit } from '../pool/timing.ts'
import { BroadcastQueue } from '../swim/broadcast-queue.ts'
import type { PushNodeState } from '../swim/messages.ts'
import type { NodeRecord } from '../swim/node-table.ts'
import { Swim } from '../swim/swim.ts'
import type { AnnouncedNode, SwimDelegate, SwimOptions } from '../swim/swim-context.ts'
import type { WanRestrictions } from '../wan/restrictions.ts'
import { CoordinateClient, isValidCoordinate } from './coordinates.ts'
import { handleKeyQuery, isKeyOperation } from './key-queries.ts'
import { LamportClock } from './lamport.ts'
import { MemberTable } from './member-table.ts'
import { findMergeRejection, type MergeCandidate, type MergeRejection, type PoolIdentity } from './merge-check.ts'
import { SerfQueryManager } from './queries.ts'
import type { SerfContext, SerfState } from './serf-context.ts'
import {
  decodeAckPayload,
  decodeTagsCached,
  encodeAckPayload,
  encodeSerfMessage,
  SERF_MESSAGE_TYPE,
  SerfJoin,
  SerfLeave,
  SerfMemberRecord,
  SerfPushPull,
  SerfQuery,
  SerfQueryResponse,
  SerfUserEvent,
} from './serf-messages.ts'
import { UserEventManager } from './user-events.ts'

const NO_BYTES = Buffer.alloc(0)
const LEFT_STATE = 3
/**
 * The Serf message types that are accepted from a datacenter in `WanRestrictions.limited`. Each concerns a single node,
 * so the receiver can check that the node belongs to the sender's datacenter.
 */
const SELF_DESCRIBING_MESSAGES: ReadonlySet<number | undefined> = new Set([
  SERF_MESSAGE_TYPE.leave,
  SERF_MESSAGE_TYPE.join,
  SERF_MESSAGE_TYPE.queryResponse,
])

export interface SerfOptions extends SwimOptions {
  readonly identity: PoolIdentity
  /**
   * Whether a member can be pinged over TCP. Returns false for members in other datacenters that are reachable only
   * through mesh gateways.
   */
  readonly streamPingAllowed: (name: string) => boolean
  /** The networks that members' addresses must be in. If absent, all addresses are allowed. */
  readonly allowed?: CidrMatcher | undefined
}

export class Serf implements SwimDelegate {
  readonly swim: Swim
  readonly context: SerfContext
  readonly members: MemberTable
  readonly events: UserEventManager
  readonly queries: SerfQueryManager
  readonly coordinates: CoordinateClient
  readonly mismatches: ConfigMismatchReporter
  state: SerfState = 'alive'
  tags: Readonly<Record<string, string>> = {}
  readonly #options: SerfOptions
  readonly #runtime: PoolCoreRuntime
  #ackPayload: Buffer | undefined

  constructor(options: SerfOptions, dependencies: { runtime: PoolCoreRuntime }) {
    this.#options = options
    this.#runtime = dependencies.runtime
    this.swim = new Swim(options, { runtime: dependencies.runtime, delegate: this })
    const spread = () => this.swim.spread()
    this.context = {
      pool: options.identity.pool,
      name: options.name,
      timing: options.timing,
      runtime: dependencies.runtime,
      swim: this.swim,
      clock: new LamportClock(),
      eventClock: new LamportClock(),
      queryClock: new LamportClock(),
      intents: new BroadcastQueue(spread),
      events: new BroadcastQueue(spread),
      queries: new BroadcastQueue(spread),
      state: () => this.state,
    }
    this.members = new MemberTable(this.context)
    this.events = new UserEventManager(this.context)
    this.queries = new SerfQueryManager(this.context, {
      tags: () => this.tags,
      handleInternal: (name, payload, fits) => this.#handleInternal(name, payload, fits),
    })
    this.coordinates = new CoordinateClient(dependencies.runtime.random)
    this.mismatches = new ConfigMismatchReporter(dependencies.runtime)
  }

  // SWIM membership events.

  joined(node: NodeRecord): void {
    this.members.nodeJoined(node)
    this.#runtime.emit({ kind: 'record', line: formatAliveSnapshotLine(node.name, node.address, node.port) })
  }

  gone(node: NodeRecord): void {
    this.members.nodeGone(node)
    this.coordinates.forget(node.name)
    if (node.name !== this.context.name)
      this.#runtime.emit({ kind: 'record', line: formatNotAliveSnapshotLine(node.name) })
  }

  updated(node: NodeRecord): void {
    this.members.nodeUpdated(node)
    this.#runtime.emit({ kind: 'record', line: formatAliveSnapshotLine(node.name, node.address, node.port) })
  }

  // Pool admission.

  /** Applies new restrictions, and removes the nodes that they exclude. */
  restrict(wanted: WanRestrictions): void {
    const { restrictions } = this.swim.context
    restrictions.set(wanted)
    this.swim.membership.removeWhere(({ name, meta }) => restrictions.excludes(name, decodeTagsCached(meta)['dc']))
    this.members.removeWhere((name, tags) => {
      if (!restrictions.excludes(name, tags['dc'])) return false
      this.coordinates.forget(name)
      this.#runtime.emit({ kind: 'record', line: formatNotAliveSnapshotLine(name) })
      return true
    })
  }

  rejectAlive(claim: AnnouncedNode): string | undefined {
    const node = checkedNode(claim.name, claim.address, claim.port, claim.meta)
    if (node.name === this.context.name) {
      this.#checkOwnName(node, claim.incarnation)
      return undefined
    }
    if (!this.swim.context.restrictions.acceptsClaimAbout(node.name, node.tags['dc'] ?? ''))
      return 'restricted datacenter'
    return this.#report(this.#checkAllowedNetworks(claim, node) ?? this.#checkMerge([node]))
  }

  /**
   * Rejects a node whose address is outside the allowed CIDRs. The check applies to each node separately, not to a
   * whole push/pull. Otherwise one disallowed member would block a join with every node that knows that member.
   */
  #checkAllowedNetworks({ address }: AnnouncedNode, node: MergeCandidate): MergeRejection | undefined {
    const { allowed, identity } = this.#options
    if (allowed === undefined || allowed(address)) return undefined
    const setting = `serf_${identity.pool}_allowed_cidrs`
    const reason = `Member '${node.name}' has address ${address}, which is not in ${setting}`
    return { kind: 'address-not-allowed', node, reason }
  }

  rejectMerge(nodes: readonly PushNodeState[]): string | undefined {
    const checked = nodes
      .filter((node) => node.State !== LEFT_STATE && node.Name !== this.context.name)
      .map(({ Name, Addr, Port, Meta }) => checkedNode(Name, bytesToIp(Addr ?? NO_BYTES) ?? '', Port, Meta ?? NO_BYTES))
    return this.#report(this.#checkMerge(checked))
  }

  #checkMerge(nodes: readonly MergeCandidate[]): MergeRejection | undefined {
    return findMergeRejection(this.#options.identity, nodes, (id, except) => this.members.holderOfId(id, except))
  }

  #report(rejection: MergeRejection | undefined): string | undefined {
    if (!rejection) return undefined
    const { kind, node, reason } = rejection
    this.mismatches.report({ kind, node: node.name, address: node.address, detail: reason })
    return reason
  }

  /**
   * Reports a conflict over this node's name only if the claims to the name repeat. After a restart, stale gossip may
   * claim this node's name briefly, whereas a conflicting node continues to claim the name.
   */
  #checkOwnName(node: MergeCandidate, incarnation: number): void {
    const me = this.swim.membership.local
    const id = node.tags['id']
    const { nodeId } = this.#options.identity
    if (!me || id === undefined || id.toLowerCase() === nodeId.toLowerCase() || incarnation < me.incarnation) return
    if (this.mismatches.recordNameClaim()) this.#reportName(node)
  }

  /**
   * Whether a claim from a new address comes from the same node after a restart. Hanse decides this by comparing node
   * IDs. Consul instead waits until the old address has been dead for 30 s.
   *
   * A node that repeatedly claims this node's name counts as a different node even if it has the same ID. Two nodes
   * have the same ID when a data directory is copied.
   */
  sameNode(existing: NodeRecord, claim: AnnouncedNode): boolean {
    const id = decodeTagsCached(existing.meta)['id']
    if (id === undefined || id === '' || decodeTagsCached(claim.meta)['id'] !== id) return false
    if (claim.name !== this.context.name || claim.incarnation < existing.incarnation) return true
    return !this.mismatches.recordNameClaim()
  }

  conflict({ address, port }: NodeRecord, claim: AnnouncedNode): void {
    this.#reportName(checkedNode(claim.name, claim.address, claim.port, claim.meta), formatHostPort(address, port))
  }

  /**
   * Reports that two nodes have the same name.
   * @param holder - "ip:port" of the node that keeps the contested name; undefined if this node keeps it
   */
  #reportName(node: MergeCandidate, holder?: string): void {
    const wan = this.context.pool === 'wan'
    const outcome = `the node at ${holder ?? 'this address'} keeps the name, and the node at ${node.address} is rejected`
    const detail = wan
      ? `Another server is named '${node.name}': either two datacenters have the same name, or two servers in one datacenter do`
      : `Another node is named '${node.name}': ${outcome}`
    const kind = wan ? 'datacenter-name' : 'node-id'
    this.mismatches.report({ kind, node: node.name, address: node.address, detail })
  }

  streamPingAllowed(node: NodeRecord): boolean {
    return this.#options.streamPingAllowed(node.name)
  }

  // Serf messages, which are carried in user messages.

  userMessage(bytes: Buffer): void {
    const body = bytes.subarray(1)
    const { intents, events, queries } = this.context
    const { restrictions } = this.swim.context
    if (restrictions.isSenderLimited && !SELF_DESCRIBING_MESSAGES.has(bytes[0])) {
      this.#runtime.count('hanse.gossip.dropped')
      return
    }
    switch (bytes[0]) {
      case SERF_MESSAGE_TYPE.leave:
        if (this.members.leaveIntent(decode(SerfLeave, body))) intents.add({ message: Buffer.from(bytes) })
        return
      case SERF_MESSAGE_TYPE.join:
        if (this.members.joinIntent(decode(SerfJoin, body))) intents.add({ message: Buffer.from(bytes) })
        return
      case SERF_MESSAGE_TYPE.userEvent:
        if (this.events.receive(decode(SerfUserEvent, body))) events.add({ message: Buffer.from(bytes) })
        return
      case SERF_MESSAGE_TYPE.query:
        if (this.queries.receive(decode(SerfQuery, body))) queries.add({ message: Buffer.from(bytes) })
        return
      case SERF_MESSAGE_TYPE.queryResponse: {
        const response = decode(SerfQueryResponse, body)
        if (restrictions.acceptsClaimAbout(response.From)) this.queries.response(response)
        return
      }
      case SERF_MESSAGE_TYPE.relay:
        this.queries.relayed(body)
        return
      default:
        this.#runtime.log('debug', 'ignored a serf message of unknown type', { type: bytes[0] })
    }
  }

  takeBroadcasts(overheadBytes: number, budgetBytes: number, maxMessages: number): Buffer[] {
    const limit = retransmitLimit(this.context.timing.retransmitMult, this.swim.context.nodes.size)
    const taken: Buffer[] = []
    let free = budgetBytes
    for (const queue of [this.context.intents, this.context.queries, this.context.events]) {
      for (const message of queue.take(overheadBytes, free, limit, maxMessages - taken.length)) {
        taken.push(message)
        free -= message.length + overheadBytes
      }
    }
    return taken
  }

  localState(): Buffer {
    return encodeSerfMessage(SERF_MESSAGE_TYPE.pushPull, SerfPushPull, {
      LTime: this.context.clock.time,
      StatusLTimes: this.members.statusLTimes(),
      LeftMembers: this.members.names('left'),
      EventLTime: this.context.eventClock.time,
      Events: this.events.buffered(),
      QueryLTime: this.context.queryClock.time,
    })
  }

  mergeState(bytes: Buffer, ignoreOldEvents: boolean): void {
    if (bytes[0] !== SERF_MESSAGE_TYPE.pushPull) return
    const state = decode(SerfPushPull, bytes.subarray(1))
    const { clock, eventClock, queryClock } = this.context
    if (state.LTime > 0) clock.witness(state.LTime - 1)
    if (state.EventLTime > 0) eventClock.witness(state.EventLTime - 1)
    if (state.QueryLTime > 0) queryClock.witness(state.QueryLTime - 1)
    const left = new Set(state.LeftMembers ?? [])
    const times = state.StatusLTimes ?? {}
    // The peer's list of left members is used only to move failed members to `left`. The status of live members is
    // determined by SWIM alone, because the list may predate a member's rejoin, regardless of the Lamport times in the
    // list. If the list names this node, the entry is processed so that this node refutes the leave.
    for (const Node of left) {
      if (Node !== this.context.name && this.members.statusOf(Node) !== 'failed') continue
      this.members.leaveIntent({ LTime: (times[Node] ?? 0) + 1, Node, Prune: false })
    }
    for (const [Node, LTime] of Object.entries(times)) if (!left.has(Node)) this.members.joinIntent({ LTime, Node })
    if (ignoreOldEvents) this.events.minTime = Math.max(this.events.minTime, state.EventLTime)
    if (!this.swim.context.restrictions.isSenderLimited) this.events.replay(state.Events ?? [])
  }

  #handleInternal(name: string, payload: Buffer, fits: (answer: Buffer) => boolean): Buffer | undefined {
    if (isKeyOperation(name)) {
      const keyring = this.#options.layers.keyring
      const onChange = () => {
        const keysBase64 = keyring?.keys.map((key) => key.base64) ?? []
        this.#runtime.emit({ kind: 'saveKeyring', keysBase64 })
      }
      return handleKeyQuery(name, payload, keyring, { fits, onChange })
    }
    if (name !== 'conflict') return undefined
    const queriedName = payload.toString('utf8')
    // Do not respond to a conflict query about this node's own name. The other nodes vote on that conflict.
    if (queriedName === this.context.name) return undefined
    const record = this.members.record(queriedName)
    if (!record) return Buffer.from([SERF_MESSAGE_TYPE.conflictResponse, 0xc0])
    return encodeSerfMessage(SERF_MESSAGE_TYPE.conflictResponse, SerfMemberRecord, record)
  }

  // Coordinates.

  ackPayload(): Buffer {
    this.#ackPayload ??= encodeAckPayload(this.coordinates.coordinate)
    return this.#ackPayload
  }

  pingDone(node: NodeRecord, rttMs: number, payload: Buffer): void {
    this.members.nodeAcked(node)
    const coordinate = decodeAckPayload(payload)
    if (!coordinate || !isValidCoordinate(coordinate)) return
    if (!this.coordinates.update(node.name, coordinate, rttMs / 1000)) return
    this.#ackPayload = undefined
    this.#runtime.emit({ kind: 'coordinate', node: node.name, coordinate })
    this.#runtime.emit({ kind: 'coordinate', node: this.context.name, coordinate: this.coordinates.coordinate })
  }
}

function checkedNode(name: string, address: string, port: number, meta: Buffer): MergeCandidate {
  return { name, address: formatHostPort(address, port), tags: decodeTagsCached(meta) }
}
