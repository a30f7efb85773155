/**
 * Broadcasts that wait to be piggybacked on packets, each sent a limited number of times.
 *
 * Picking order: fewest transmits first; among those the largest message that still fits; then the newest. Whoever joins a
 * large pool has thousands of broadcasts waiting, so there is a list for each number of transmits, with the next one at its
 * end: what a packet takes does not depend on how many wait.
 *
 * Source: SWIM (Das et al., 2002) §4.1; docs/protocol/gossip.md §9.
 */

export interface Broadcast {
  readonly message: Buffer
  /** A newer broadcast of the same name replaces this one. */
  readonly name?: string
  /** Called once: when it was sent often enough, or dropped. */
  readonly onDone?: () => void
}

interface Queued extends Broadcast {
  readonly id: number
  readonly transmits: number
}

/** Most broadcasts a queue holds whatever else is asked; the most transmitted ones go first. */
export const MAX_QUEUED_BROADCASTS = 16_384

export class BroadcastQueue {
  /** By the number of transmits; each sorted by length, then by age, the newest last. */
  readonly #lists: Queued[][] = []
  readonly #named = new Map<string, Queued>()
  readonly #onAdded: () => void
  #nextId = 0
  #length = 0

  /** @param onAdded - called for each message that now waits to be sent */
  constructor(onAdded: () => void = () => {}) {
    this.#onAdded = onAdded
  }

  get length(): number {
    return this.#length
  }

  add(broadcast: Broadcast): void {
    if (broadcast.name !== undefined) {
      const older = this.#named.get(broadcast.name)
      if (older) this.#drop(older)
    }
    this.#insert({ ...broadcast, id: this.#nextId++, transmits: 0 })
    this.prune(MAX_QUEUED_BROADCASTS)
    this.#onAdded()
  }

  /**
   * Takes what fits into `budgetBytes`.
   *
   * @param overheadBytes - added by each message
   * @param transmitLimit - a message that was taken this often leaves the queue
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
        const item = list[endOf(list, freeBytes - overheadBytes) - 1]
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

  /** Drops all but `keep`, beginning with those that were sent most. */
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
    list.splice(endOf(list, item.message.length, item.id), 0, item)
    this.#length++
    if (item.name !== undefined) this.#named.set(item.name, item)
  }

  #remove(item: Queued): void {
    const list = this.#lists[item.transmits]!
    const index = endOf(list, item.message.length, item.id) - 1
    if (list[index] === item) {
      list.splice(index, 1)
      this.#length--
    }
    if (item.name !== undefined && this.#named.get(item.name) === item) this.#named.delete(item.name)
  }
}

/** Where the messages of a list end that have at most this length, and with exactly this length at most this ID. */
function endOf(list: readonly Queued[], bytes: number, id = Number.POSITIVE_INFINITY): number {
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
