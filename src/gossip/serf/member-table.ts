/**
 * Serf's member table. It combines SWIM's membership events with join and leave intents to distinguish a graceful leave
 * from a failure, and reaps members that left or failed long ago.
 *
 * Source: docs/protocol/gossip.md §11.
 */
import { ipToBytes, NS_PER_MS, parseDuration } from '#base'
import type { Member, MemberEventType, MemberStatus } from '../api.ts'
import type { NodeRecord } from '../swim/node-table.ts'
import { frameUserMessage } from '../swim/packet-sender.ts'
import type { SerfContext } from './serf-context.ts'
import {
  decodeTagsCached,
  encodeSerfMessage,
  SERF_MESSAGE_TYPE,
  SerfJoin,
  SerfLeave,
  type SerfMemberRecord,
} from './serf-messages.ts'

const STATUSES: readonly MemberStatus[] = ['none', 'alive', 'leaving', 'left', 'failed']

interface SerfMember {
  readonly name: string
  address: string
  port: number
  tags: Readonly<Record<string, string>>
  versions: Buffer
  status: MemberStatus
  statusLTime: number
  /** When the member left or failed, on the monotonic clock. */
  goneMs: number
  /** When the member started leaving, on the monotonic clock. */
  leavingMs: number
}

interface BufferedIntent {
  readonly kind: 'join' | 'leave'
  readonly ltime: number
  readonly atMs: number
}

/** Maximum number of buffered intents for unknown nodes. */
export const MAX_BUFFERED_INTENTS = 4096
/**
 * How long a member that still acks probes may stay in status `leaving`. This is more than twice as long as a leave
 * takes.
 */
export const LEAVING_STATUS_TIMEOUT_MS = 30_000
/**
 * The member tag that overrides the reconnect timeout: how long the member may be gone before it is reaped. The value
 * is a Go duration.
 */
const RECONNECT_TIMEOUT_TAG = 'rc_tm'

export class MemberTable {
  readonly #context: SerfContext
  readonly #members = new Map<string, SerfMember>()
  /** Index of left and failed members, so that periodic tasks do not scan all members. */
  readonly #gone = new Set<SerfMember>()
  /** Maps a lower-case node ID to the name of the member that last advertised that ID. */
  readonly #byId = new Map<string, string>()
  readonly #intents = new Map<string, BufferedIntent>()
  readonly #changed = new Set<string>()

  constructor(context: SerfContext) {
    this.#context = context
  }

  get(name: string): Member | undefined {
    const member = this.#members.get(name)
    return member && toMember(member)
  }

  tagsOf(name: string): Readonly<Record<string, string>> | undefined {
    return this.#members.get(name)?.tags
  }

  statusOf(name: string): MemberStatus | undefined {
    return this.#members.get(name)?.status
  }

  /**
   * Returns the name of the member that has the given lower-case node ID. Ignores members that have left, and the
   * member named `except`.
   */
  holderOfId(nodeId: string, except: string): string | undefined {
    const holder = this.#members.get(this.#byId.get(nodeId) ?? '')
    return holder && holder.name !== except && holder.status !== 'left' ? holder.name : undefined
  }

  all(): readonly Member[] {
    return [...this.#members.values()].map(toMember)
  }

  count(status?: MemberStatus): number {
    if (status === undefined) return this.#members.size
    let count = 0
    for (const member of this.#members.values()) if (member.status === status) count++
    return count
  }

  names(status: 'left' | 'failed'): string[] {
    return [...this.#gone].filter((member) => member.status === status).map((member) => member.name)
  }

  #setStatus(member: SerfMember, status: MemberStatus): void {
    member.status = status
    if (status === 'leaving') member.leavingMs = this.#context.runtime.nowMs
    if (status === 'left' || status === 'failed') this.#gone.add(member)
    else this.#gone.delete(member)
  }

  statusLTimes(): Record<string, number> {
    const times: Record<string, number> = Object.create(null)
    for (const member of this.#members.values()) times[member.name] = member.statusLTime
    return times
  }

  /** Returns the members that have changed or been removed since the last call. */
  drainChanges(): { changed: Member[]; removed: string[] } | undefined {
    if (this.#changed.size === 0) return undefined
    const changed: Member[] = []
    const removed: string[] = []
    for (const name of this.#changed) {
      const member = this.#members.get(name)
      if (member) changed.push(toMember(member))
      else removed.push(name)
    }
    this.#changed.clear()
    return { changed, removed }
  }

  nodeJoined(node: NodeRecord): void {
    const known = this.#members.get(node.name)
    const member = known ?? this.#newMember(node)
    this.#setStatus(member, 'alive')
    member.goneMs = 0
    if (!known) this.#applyBuffered(member)
    this.#updateFrom(member, node)
    this.#members.set(node.name, member)
    this.#context.runtime.count('consul.serf.member.join')
    this.#context.runtime.log('info', 'EventMemberJoin', { member: node.name, address: node.address })
    this.#announce('member-join', member)
  }

  #newMember(node: NodeRecord): SerfMember {
    const { name, address, port, versions } = node
    return { name, address, port, versions, tags: {}, status: 'none', statusLTime: 0, goneMs: 0, leavingMs: 0 }
  }

  #applyBuffered(member: SerfMember): void {
    const intent = this.#intents.get(member.name)
    if (!intent) return
    member.statusLTime = intent.ltime
    if (intent.kind === 'leave') this.#setStatus(member, 'leaving')
  }

  #updateFrom(member: SerfMember, node: NodeRecord): void {
    member.address = node.address
    member.port = node.port
    member.versions = node.versions
    this.#forgetId(member)
    member.tags = decodeTagsCached(node.meta)
    const id = member.tags['id']?.toLowerCase()
    if (id !== undefined && id !== '') this.#byId.set(id, member.name)
  }

  #forgetId(member: SerfMember): void {
    const id = member.tags['id']?.toLowerCase() ?? ''
    if (this.#byId.get(id) === member.name) this.#byId.delete(id)
  }

  nodeGone(node: NodeRecord): void {
    const member = this.#members.get(node.name)
    if (!member) return
    const isGraceful = member.status === 'leaving' || node.state === 'left'
    if (member.status !== 'leaving' && member.status !== 'alive') return
    this.#setStatus(member, isGraceful ? 'left' : 'failed')
    member.goneMs = this.#context.runtime.nowMs
    this.#context.runtime.count(isGraceful ? 'consul.serf.member.left' : 'consul.serf.member.failed')
    this.#context.runtime.log('info', isGraceful ? 'EventMemberLeave' : 'EventMemberFailed', { member: node.name })
    this.#announce(isGraceful ? 'member-leave' : 'member-failed', member)
  }

  /**
   * Handles a probe ack. If the member has had status `leaving` for longer than a leave takes, resets the status to
   * `alive`.
   *
   * Such a member sent its leave intent before a restart, and the intent arrived late. If the member's new join intent
   * has no higher Lamport time than that leave intent, no message would ever correct the status.
   */
  nodeAcked(node: NodeRecord): void {
    const member = this.#members.get(node.name)
    if (member?.status !== 'leaving' || this.#context.runtime.nowMs - member.leavingMs < LEAVING_STATUS_TIMEOUT_MS)
      return
    this.#setStatus(member, 'alive')
    this.#changed.add(member.name)
  }

  nodeUpdated(node: NodeRecord): void {
    const member = this.#members.get(node.name)
    if (!member) return
    this.#updateFrom(member, node)
    this.#context.runtime.count('consul.serf.member.update')
    this.#announce('member-update', member)
  }

  /** Applies a leave intent. @returns whether the intent is new and should be rebroadcast */
  leaveIntent(message: SerfLeave): boolean {
    const { clock, name, runtime, swim } = this.#context
    if (!swim.context.restrictions.acceptsClaimAbout(message.Node)) return false
    clock.witness(message.LTime)
    const member = this.#members.get(message.Node)
    if (!member) return this.#buffer(message.Node, 'leave', message.LTime)
    if (message.LTime <= member.statusLTime) return false
    if (message.Node === name && this.#context.state() === 'alive') {
      runtime.log('debug', 'refuting an older leave intent')
      this.broadcastJoin()
      return false
    }
    member.statusLTime = message.LTime
    const wasAlive = member.status === 'alive'
    if (wasAlive) {
      this.#setStatus(member, 'leaving')
      this.#changed.add(member.name)
    } else if (member.status === 'failed') {
      this.#setStatus(member, 'left')
      runtime.log('info', 'EventMemberLeave (forced)', { member: member.name })
      this.#announce('member-leave', member)
    }
    if (message.Prune) this.#prune(member)
    return true
  }

  #prune(member: SerfMember): void {
    if (member.status !== 'leaving') {
      this.#erase(member)
      return
    }
    const { timing, runtime } = this.#context
    runtime.after(timing.leaveBroadcastMs + timing.leavePropagateDelayMs, () => {
      if (this.#members.get(member.name) === member && member.status !== 'alive') this.#erase(member)
    })
  }

  /** Applies a join intent. @returns whether the intent is new and should be rebroadcast */
  joinIntent(message: SerfJoin): boolean {
    if (!this.#context.swim.context.restrictions.acceptsClaimAbout(message.Node)) return false
    this.#context.clock.witness(message.LTime)
    const member = this.#members.get(message.Node)
    if (!member) return this.#buffer(message.Node, 'join', message.LTime)
    if (message.LTime <= member.statusLTime) return false
    member.statusLTime = message.LTime
    if (member.status === 'leaving') {
      this.#setStatus(member, 'alive')
      this.#changed.add(member.name)
    }
    return true
  }

  #buffer(node: string, kind: BufferedIntent['kind'], ltime: number): boolean {
    const known = this.#intents.get(node)
    if (known && known.ltime >= ltime) return false
    if (!known && this.#intents.size >= MAX_BUFFERED_INTENTS) return false
    this.#intents.set(node, { kind, ltime, atMs: this.#context.runtime.nowMs })
    return true
  }

  /** Broadcasts a join intent for this node. */
  broadcastJoin(): void {
    const { clock, name, intents } = this.#context
    const message = { LTime: clock.time, Node: name }
    clock.witness(message.LTime)
    this.joinIntent(message)
    intents.add({ message: encodeSerfMessage(SERF_MESSAGE_TYPE.join, SerfJoin, message) })
  }

  /**
   * Broadcasts a leave intent for this node or, on force-leave, for another node. The intent is also sent directly to
   * all live members. A member that missed the intent would see a failure instead of a leave, and a member that missed
   * a prune would retain the pruned node indefinitely.
   */
  broadcastLeave(node: string, prune: boolean, onSent?: () => void): void {
    const { clock, intents, swim } = this.#context
    const intent = { LTime: clock.increment(), Node: node, Prune: prune }
    this.leaveIntent(intent)
    const message = encodeSerfMessage(SERF_MESSAGE_TYPE.leave, SerfLeave, intent)
    intents.add({ message, onDone: onSent })
    swim.sender.sendToAll(frameUserMessage(message))
  }

  /**
   * Removes members that have been `left` or `failed` for longer than their timeout. Also removes buffered intents that
   * have expired.
   */
  reap(): void {
    const { runtime, timing, name } = this.#context
    for (const member of this.#gone) {
      if (member.name === name) continue
      const timeoutMs = member.status === 'failed' ? timing.reconnectTimeoutMs : timing.tombstoneTimeoutMs
      const own = parseDuration(member.tags[RECONNECT_TIMEOUT_TAG] ?? '')
      if (runtime.nowMs - member.goneMs > (own === undefined ? timeoutMs : own / NS_PER_MS)) this.#erase(member)
    }
    for (const [node, intent] of this.#intents) {
      if (runtime.nowMs - intent.atMs > timing.recentIntentMs) this.#intents.delete(node)
    }
  }

  /** Removes the matching members locally, without broadcasting the removal. */
  removeWhere(isRemoved: (name: string, tags: Member['tags']) => boolean): void {
    for (const member of [...this.#members.values()]) if (isRemoved(member.name, member.tags)) this.#erase(member)
  }

  #erase(member: SerfMember): void {
    this.#members.delete(member.name)
    this.#gone.delete(member)
    this.#forgetId(member)
    this.#context.runtime.log('info', 'EventMemberReap', { member: member.name })
    this.#announce('member-reap', member)
  }

  #announce(type: MemberEventType, member: SerfMember): void {
    this.#changed.add(member.name)
    this.#context.runtime.emit({ kind: 'event', event: { type, members: [toMember(member)] } })
  }

  /** Returns a member in the format of a conflict query response. */
  record(name: string): SerfMemberRecord | undefined {
    const member = this.get(name)
    if (!member) return undefined
    return {
      Name: member.name,
      Addr: ipToBytes(member.address) ?? null,
      Port: member.port,
      Tags: member.tags,
      Status: STATUSES.indexOf(member.status),
      ProtocolMin: member.protocolMin,
      ProtocolMax: member.protocolMax,
      ProtocolCur: member.protocolCur,
      DelegateMin: member.delegateMin,
      DelegateMax: member.delegateMax,
      DelegateCur: member.delegateCur,
    }
  }
}

function toMember({ name, address, port, tags, status, versions }: SerfMember): Member {
  return {
    name,
    address,
    port,
    tags,
    status,
    protocolMin: versions[0] ?? 0,
    protocolMax: versions[1] ?? 0,
    protocolCur: versions[2] ?? 0,
    delegateMin: versions[3] ?? 0,
    delegateMax: versions[4] ?? 0,
    delegateCur: versions[5] ?? 0,
  }
}
