/**
 * SWIM's node table, with the shuffled probe order and random node selection.
 */
import { type DeadlineHandle, type Random, shuffled } from '#base'
import type { NodeState } from './messages.ts'
import type { Suspicion } from './suspicion.ts'

/** SWIM's record of one node. `suspicion` is set while the node is suspect. */
export interface NodeRecord {
  readonly name: string
  address: string
  port: number
  meta: Buffer
  /**
   * The node's six protocol version bytes (see `LOCAL_PROTOCOL_VERSIONS` in messages.ts). Empty until an alive message
   * has been received.
   */
  versions: Buffer
  incarnation: number
  state: NodeState
  stateChangedMs: number
  suspicion: { readonly rule: Suspicion; deadline: DeadlineHandle } | undefined
}

/** Maximum number of nodes per pool. Further nodes are ignored. */
export const MAX_NODES_PER_POOL = 50_000

/** Whether a node is dead or has left. Such a node stays in the table for a while. */
export const isDeadOrLeft = (node: NodeRecord): boolean => node.state === 'dead' || node.state === 'left'

export class NodeTable {
  readonly #byName = new Map<string, NodeRecord>()
  #order: NodeRecord[] = []
  #probeIndex = 0
  readonly #random: Random

  constructor(random: Random) {
    this.#random = random
  }

  get size(): number {
    return this.#byName.size
  }

  get(name: string): NodeRecord | undefined {
    return this.#byName.get(name)
  }

  all(): readonly NodeRecord[] {
    return this.#order
  }

  /** Returns the number of alive and suspect nodes. */
  liveCount(): number {
    let count = 0
    for (const node of this.#order) if (!isDeadOrLeft(node)) count++
    return count
  }

  /** Adds a node at a random position in the probe order. */
  add(node: NodeRecord): void {
    this.#byName.set(node.name, node)
    const at = this.#random.int(this.#order.length + 1)
    this.#order.push(node)
    const last = this.#order.length - 1
    const held = this.#order[at]!
    this.#order[at] = node
    this.#order[last] = held
  }

  /**
   * Picks up to `count` distinct random nodes that pass `accept`. The number of random draws is limited to three times
   * the table size, so fewer nodes may be returned.
   */
  pick(count: number, accept: (node: NodeRecord) => boolean): NodeRecord[] {
    const picked: NodeRecord[] = []
    const total = this.#order.length
    for (let draw = 0; draw < 3 * total && picked.length < count; draw++) {
      const node = this.#order[this.#random.int(total)]!
      if (!picked.includes(node) && accept(node)) picked.push(node)
    }
    return picked
  }

  /**
   * Returns the next node in the probe order that passes `accept`. After a full round, `onWrap` runs and the order is
   * reshuffled.
   */
  nextToProbe(accept: (node: NodeRecord) => boolean, onWrap: () => void): NodeRecord | undefined {
    for (let checked = 0; checked <= this.#order.length;) {
      if (this.#probeIndex >= this.#order.length) {
        onWrap()
        this.#order = shuffled(this.#order, this.#random)
        this.#probeIndex = 0
        checked++
        if (this.#order.length === 0) return undefined
      }
      const node = this.#order[this.#probeIndex++]!
      checked++
      if (accept(node)) return node
    }
    return undefined
  }

  removeWhere(gone: (node: NodeRecord) => boolean): void {
    this.#order = this.#order.filter((node) => {
      if (!gone(node)) return true
      this.#byName.delete(node.name)
      return false
    })
  }
}
