/**
 * Queue of broadcasts to piggyback on packets, each retransmitted a limited number of times.
 *
 * Priority: fewest transmits first, then the largest message that fits, then the newest. A node that joins a large pool
 * has thousands of queued broadcasts, so there is one sorted list per transmit count, with the next item at its end.
 * The cost of filling a packet is then independent of the queue length.
 *
 * Source: SWIM (Das et al., 2002) §4.1; docs/protocol/gossip.md §9.
 */

export interface Broadcast {
  readonly message: Buffer
  /** Queuing a newer broadcast with the same name invalidates this broadcast. */
  readonly name?: string
  /** Called once, when the broadcast reaches its transmit limit or is dropped. */
  readonly onDone?: () => void
}

interface Queued extends Broadcast {
  readonly id: number
  readonly transmits: number
}

/** Hard limit on the queue length; the most transmitted broadcasts are evicted first. */
export const MAX_QUEUED_BROADCASTS = 16_384

export class BroadcastQueue {
  /**
   * The queued broadcasts, in one list per transmit count. Each list is sorted by message length and then by age,
   * newest last.
   */
  readonly #lists: Queued[][] = []
  readonly #named = new Map<string, Queued>()
  readonly #onAdded: () => void
  #nextId = 0
  #length = 0

  /** Creates an empty queue. @param onAdded - called whenever a broadcast is queued */
  constructor(onAdded: () => void = () => {}) {
    this.#onAdded = onAdded
  }

  get length(): number {
    return this.#length
  }

  add(broadcast: Broadcast): void {
    if (broadcast.name !== undefined) this.cancel(broadcast.name)
    this.#insert({ ...broadcast, id: this.#nextId++, transmits: 0 })
    this.prune(MAX_QUEUED_BROADCASTS)
    this.#onAdded()
  }

  /**
   * Takes the messages that fit into `budgetBytes`.
   *
   * @param overheadBytes - framing overhead per message
   * @param transmitLimit - a message is dequeued after this many transmits
   */
  take(
    overheadBytes: number,
    budgetBytes: number,
    transmitLimit: number,
    maxMessages = Number.POSITIVE_INFINITY,
  ): Buffer[] {
    if (this.#length === 0) return []
    const picked: Queued[] = []
    let freeBytes = budgetBytes
    for (const list of this.#lists) {
      while (freeBytes > overheadBytes && picked.length < maxMessages) {
        const item = list[upperBound(list, freeBytes - overheadBytes) - 1]
        if (!item) break
        freeBytes -= item.message.length + overheadBytes
        picked.push(item)
        this.#remove(item)
      }
    }
    for (const item of picked) {
      if (item.transmits + 1 >= transmitLimit) item.onDone?.()
      else this.#insert({ ...item, transmits: item.transmits + 1 })
    }
    return picked.map((item) => item.message)
  }

  /** Drops the broadcast with this name, if it is still queued. */
  cancel(name: string): void {
    const queued = this.#named.get(name)
    if (queued) this.#drop(queued)
  }

  /** Shrinks the queue to `keep` items, dropping the most transmitted first. */
  prune(keep: number): void {
    for (let transmits = this.#lists.length - 1; this.#length > keep && transmits >= 0; transmits--) {
      const list = this.#lists[transmits]!
      for (const item of list.slice(0, this.#length - keep)) this.#drop(item)
    }
  }

  #drop(item: Queued): void {
    this.#remove(item)
    item.onDone?.()
  }

  #insert(item: Queued): void {
    while (this.#lists.length <= item.transmits) this.#lists.push([])
    const list = this.#lists[item.transmits]!
    list.splice(upperBound(list, item.message.length, item.id), 0, item)
    this.#length++
    if (item.name !== undefined) this.#named.set(item.name, item)
  }

  #remove(item: Queued): void {
    const list = this.#lists[item.transmits]!
    const index = upperBound(list, item.message.length, item.id) - 1
    if (list[index] === item) {
      list.splice(index, 1)
      this.#length--
    }
    if (item.name !== undefined && this.#named.get(item.name) === item) this.#named.delete(item.name)
  }
}

/** Binary search for the position after the last item whose (length, ID) is at most (`bytes`, `id`). */
function upperBound(list: readonly Queued[], bytes: number, id = Number.POSITIVE_INFINITY): number {
  let low = 0
  let high = list.length
  while (low < high) {
    const middle = (low + high) >> 1
    const { message, id: other } = list[middle]!
    if (message.length < bytes || (message.length === bytes && other <= id)) low = middle + 1
    else high = middle
  }
  return low
}
