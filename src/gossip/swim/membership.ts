/**
 * SWIM's membership state machine: applies alive, suspect and dead messages, and decides which to accept and
 * rebroadcast.
 *
 * Incarnation numbers order the claims about a node. Only the node itself increments its incarnation number, which it
 * does to refute a claim. No I/O: timers are scheduled on the runtime, and effects go through the broadcast queue and
 * the delegate.
 *
 * Source: SWIM (Das et al., 2002) §4.2; docs/protocol/gossip.md §8.
 */
import { bytesToIp, ipToBytes } from '#base'
import { internBytes } from './intern-bytes.ts'
import {
  Alive,
  Dead,
  encodeMessage,
  LOCAL_PROTOCOL_VERSIONS,
  NODE_STATES,
  PROTOCOL_VERSIONS_LENGTH,
  type PushNodeState,
  Suspect,
  SWIM_MESSAGE_TYPE,
} from './messages.ts'
import { isDeadOrLeft, MAX_NODES_PER_POOL, type NodeRecord } from './node-table.ts'
import { Suspicion, suspicionLimits } from './suspicion.ts'
import type { AnnouncedNode, SwimContext } from './swim-context.ts'

const MAX_INCARNATION = 0xffff_ffff
const EMPTY = Buffer.alloc(0)

export class SwimMembership {
  leaving = false
  readonly #context: SwimContext
  #incarnation = 0
  readonly #sendToAll: (message: Buffer) => void

  constructor(context: SwimContext, sendToAll: (message: Buffer) => void) {
    this.#context = context
    this.#sendToAll = sendToAll
  }

  get local(): NodeRecord | undefined {
    return this.#context.nodes.get(this.#context.name)
  }

  /** Broadcasts this node as alive, at startup and whenever its meta changes. */
  announce(meta: Buffer): void {
    const { name, address, port } = this.#context
    this.#incarnation++
    const claim = { name, address, port, meta, versions: LOCAL_PROTOCOL_VERSIONS, incarnation: this.#incarnation }
    const me = this.#alive(claim, true)
    if (me) this.#broadcastAlive(me)
    this.announceDirectly()
  }

  /**
   * Sends this node's alive message directly to the other nodes, if WAN restrictions stop some nodes from relaying it.
   */
  announceDirectly(): void {
    if (this.#context.restrictions.needsDirectDelivery) this.announceToAll()
  }

  announceToAll(): void {
    const me = this.local
    if (me) this.#sendToAll(this.aliveMessage(me))
  }

  /** Removes the matching nodes locally, without broadcasting the removal. */
  removeWhere(isRemoved: (node: NodeRecord) => boolean): void {
    for (const node of this.#context.nodes.all().filter(isRemoved)) {
      this.#clearSuspicion(node)
      this.#setState(node, 'left')
    }
    this.#context.nodes.removeWhere(isRemoved)
  }

  /** Handles an alive message from another node. @param rebroadcast - whether to rebroadcast the message */
  alive(message: Alive, rebroadcast = true): void {
    const address = bytesToIp(message.Addr ?? EMPTY)
    if (address === undefined || !this.#context.restrictions.acceptsClaimAbout(message.Node)) return
    const claim: AnnouncedNode = {
      name: message.Node,
      address,
      port: message.Port,
      meta: message.Meta ?? EMPTY,
      versions: message.Vsn ?? EMPTY,
      incarnation: message.Incarnation,
    }
    const node = this.#alive(claim, false)
    if (node && rebroadcast) this.#broadcastAlive(node)
  }

  /** Applies an alive claim to the node table. @returns the node if the claim was accepted */
  #alive(claim: AnnouncedNode, ours: boolean): NodeRecord | undefined {
    const { name, runtime, delegate } = this.#context
    const aboutUs = claim.name === name
    if (this.leaving && aboutUs) return undefined
    if (!validVersions(claim.versions)) return undefined
    const known = this.#context.nodes.get(claim.name)
    // Fast path: skip the admission check if nothing has changed, as in most alive messages.
    const isOther = known?.address !== claim.address || !known.meta.equals(claim.meta)
    if (!ours && isOther && delegate.rejectAlive(claim) !== undefined) return undefined
    const node = known ?? this.#addUnknown(claim)
    if (!node) return undefined
    const moved = node.address !== claim.address || node.port !== claim.port
    const free = moved && this.#mayMove(node)
    if (moved && !free && !delegate.sameNode(node, claim)) {
      runtime.log('debug', 'conflicting address for node', { node: node.name, address: claim.address })
      delegate.conflict(node, claim)
      return undefined
    }
    if (!aboutUs && !free && claim.incarnation <= node.incarnation) return undefined
    if (aboutUs && claim.incarnation < node.incarnation) return undefined
    this.#clearSuspicion(node)
    if (aboutUs && !ours) {
      const same = !moved && claim.meta.equals(node.meta) && claim.versions.equals(node.versions)
      if (claim.incarnation !== node.incarnation || !same) this.#refute(node, claim.incarnation)
      return undefined
    }
    this.#becomeAlive(node, claim)
    return node
  }

  #becomeAlive(node: NodeRecord, claim: AnnouncedNode): void {
    const { delegate } = this.#context
    const wasGone = isDeadOrLeft(node)
    const moved = node.address !== claim.address || node.port !== claim.port
    const changed = moved || !node.meta.equals(claim.meta)
    node.address = claim.address
    node.port = claim.port
    node.meta = internBytes(claim.meta)
    node.versions = internBytes(claim.versions)
    node.incarnation = claim.incarnation
    this.#setState(node, 'alive')
    if (wasGone) delegate.joined(node)
    else if (changed) delegate.updated(node)
  }

  #addUnknown(claim: AnnouncedNode): NodeRecord | undefined {
    const { nodes, runtime } = this.#context
    if (nodes.size >= MAX_NODES_PER_POOL || claim.name === '') return undefined
    const node: NodeRecord = {
      name: claim.name,
      address: claim.address,
      port: claim.port,
      meta: EMPTY,
      versions: EMPTY,
      incarnation: 0,
      state: 'dead',
      stateChangedMs: runtime.nowMs,
      suspicion: undefined,
    }
    nodes.add(node)
    return node
  }

  /** Whether a node at a different address may take over this node record's name. */
  #mayMove(node: NodeRecord): boolean {
    const { timing, runtime } = this.#context
    if (node.state === 'left') return true
    const reclaimMs = timing.deadNodeReclaimMs
    return node.state === 'dead' && reclaimMs > 0 && runtime.nowMs - node.stateChangedMs > reclaimMs
  }

  suspect(message: Suspect): void {
    const { nodes, name, runtime, timing, queue } = this.#context
    const node = nodes.get(message.Node)
    // The accuser has missed the refutation, as when the path to it came up later. No ack would end its suspicion.
    if (node?.name === name && message.Incarnation < node.incarnation && !this.leaving) this.#broadcastAlive(node)
    if (!node || message.Incarnation < node.incarnation || !this.#context.restrictions.acceptsClaimAbout(node.name))
      return
    const broadcast = () =>
      queue.add({ name: node.name, message: encodeMessage(SWIM_MESSAGE_TYPE.suspect, Suspect, { ...message }) })
    if (node.suspicion) {
      if (!node.suspicion.rule.confirm(message.From)) return
      broadcast()
      node.suspicion.deadline.cancel()
      node.suspicion.deadline = this.#scheduleDeath(node, node.suspicion.rule)
      return
    }
    if (node.state !== 'alive') return
    if (node.name === name) {
      // Log at info level, because other nodes routinely suspect a newly started server until they can reach it.
      runtime.log('info', 'refuting a suspect message', { from: message.From })
      this.#refute(node, message.Incarnation)
      return
    }
    broadcast()
    runtime.count('consul.memberlist.msg.suspect')
    node.incarnation = message.Incarnation
    this.#setState(node, 'suspect')
    const rule = new Suspicion(suspicionLimits(timing, nodes.size), message.From, runtime.nowMs)
    node.suspicion = { rule, deadline: this.#scheduleDeath(node, rule) }
  }

  #scheduleDeath(node: NodeRecord, rule: Suspicion) {
    const { runtime, name } = this.#context
    return runtime.deadlines.schedule(rule.dueMs, () => {
      if (node.state !== 'suspect' || node.suspicion?.rule !== rule) return
      runtime.log('info', 'marking node as failed, suspect timeout reached', { node: node.name })
      this.dead({ Incarnation: node.incarnation, Node: node.name, From: name })
    })
  }

  /**
   * Handles a dead message, which reports a failure or a graceful leave.
   * @param onSent - called when the broadcast of this node's leave has reached its transmit limit
   */
  dead(message: Dead, onSent?: () => void): void {
    const { nodes, name, queue, runtime, delegate } = this.#context
    const node = nodes.get(message.Node)
    if (!node || message.Incarnation < node.incarnation || !this.#context.restrictions.acceptsClaimAbout(node.name))
      return
    this.#clearSuspicion(node)
    if (isDeadOrLeft(node)) return
    if (node.name === name && !this.leaving) {
      runtime.log('warn', 'refuting a dead message', { from: message.From })
      this.#refute(node, message.Incarnation)
      return
    }
    queue.add({ name: node.name, message: encodeMessage(SWIM_MESSAGE_TYPE.dead, Dead, { ...message }), onDone: onSent })
    node.incarnation = message.Incarnation
    this.#setState(node, message.Node === message.From ? 'left' : 'dead')
    if (node.state === 'dead') runtime.count('consul.memberlist.msg.dead')
    delegate.gone(node)
  }

  /**
   * Merges the node states of a push/pull. A node that the peer reports as dead is only marked as suspect, since the
   * peer's state may be stale.
   *
   * @param rebroadcast - whether to rebroadcast alive nodes
   */
  mergeStates(entries: readonly PushNodeState[], rebroadcast: boolean): void {
    for (const entry of entries) {
      const { Name: Node, Incarnation } = entry
      const state = NODE_STATES[entry.State]
      if (state === 'alive') this.alive({ ...entry, Node }, rebroadcast)
      else if (state === 'left') this.dead({ Incarnation, Node, From: Node })
      else if (state !== undefined) this.suspect({ Incarnation, Node, From: this.#context.name })
    }
  }

  /** All node states in push/pull format. */
  states(): PushNodeState[] {
    return this.#context.nodes.all().map((node) => ({
      Name: node.name,
      Addr: ipToBytes(node.address) ?? EMPTY,
      Port: node.port,
      Meta: node.meta.length === 0 ? null : node.meta,
      Incarnation: node.incarnation,
      State: NODE_STATES.indexOf(node.state),
      Vsn: node.versions,
    }))
  }

  /** Encodes the alive message for a node. */
  aliveMessage(node: NodeRecord): Buffer {
    return encodeMessage(SWIM_MESSAGE_TYPE.alive, Alive, {
      Incarnation: node.incarnation,
      Node: node.name,
      Addr: ipToBytes(node.address) ?? EMPTY,
      Port: node.port,
      Meta: node.meta.length === 0 ? null : node.meta,
      Vsn: node.versions,
    })
  }

  /** Refutes a claim by broadcasting an alive message with a higher incarnation. */
  #refute(me: NodeRecord, accusedIncarnation: number): void {
    this.#incarnation = Math.min(Math.max(this.#incarnation, accusedIncarnation) + 1, MAX_INCARNATION)
    me.incarnation = this.#incarnation
    this.#context.awareness.apply(1)
    this.#broadcastAlive(me)
    this.announceDirectly()
  }

  #broadcastAlive(node: NodeRecord): void {
    this.#context.queue.add({ name: node.name, message: this.aliveMessage(node) })
  }

  #clearSuspicion(node: NodeRecord): void {
    node.suspicion?.deadline.cancel()
    node.suspicion = undefined
  }

  #setState(node: NodeRecord, state: NodeRecord['state']): void {
    if (node.state === state) return
    node.state = state
    node.stateChangedMs = this.#context.runtime.nowMs
  }
}

function validVersions(versions: Buffer): boolean {
  if (versions.length < PROTOCOL_VERSIONS_LENGTH) return false
  const [min = 0, max = 0] = versions
  return min > 0 && max > 0 && min <= max
}
