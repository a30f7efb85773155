/**
 * The shared response cache: the main thread's index of the responses that worker threads may serve until they are
 * invalidated.
 */
import { type Loan, MAX_LOANS, type Marks } from './marks.ts'
import { SharedBodies } from './shared-bodies.ts'

const NO_BODY = Buffer.alloc(0)
/** Lower bound of the eviction budget, in body bytes, for making room for a new body. */
const EVICTION_BYTES = 64 * 1024

export interface Lendable {
  /** Identity key. Publishing the same response again reuses its slot. */
  readonly answer: object
  /** Stored in shared memory for the lifetime of the entry. */
  readonly body?: Buffer
  /** Calls back when the response is invalidated. @returns a function that cancels the subscription */
  readonly onOutdated: (callback: () => void) => () => void
  /** Called periodically with the number of times that worker threads served the response. */
  readonly used: (times: number) => void
}

/** An entry's handle and the offset of its body in shared memory. */
export interface StoredLoan {
  readonly loan: Loan
  readonly offset: number
}

interface Lent extends StoredLoan, Pick<Lendable, 'used'> {
  readonly body: Buffer
  readonly unwatch: () => void
}

export class Loans {
  readonly #marks: Marks
  readonly #isPinned: (loan: Loan) => boolean
  readonly bodies: SharedBodies
  readonly #free: number[] = []
  /** The first slot that has never been used. */
  #next = 0
  /** In insertion order. */
  readonly #lent = new Map<object, Lent>()
  /** Invalidated entries whose body a worker is still sending. They keep their slot and their memory. */
  readonly #pinned: Lent[] = []
  #uses = 0

  /** @param isPinned - returns whether any worker is sending the entry's body */
  constructor(marks: Marks, isPinned: (loan: Loan) => boolean, bodies = new SharedBodies()) {
    this.#marks = marks
    this.#isPinned = isPinned
    this.bodies = bodies
  }

  get size(): number {
    return this.#lent.size
  }

  /** The number of responses that workers have served, as of the last count. */
  get uses(): number {
    return this.#uses
  }

  /**
   * Publishes a response, evicting the oldest entries if needed. @returns undefined if there is still no room; the main
   * thread then serves it
   */
  lend({ answer, body = NO_BODY, onOutdated, used }: Lendable): StoredLoan | undefined {
    const known = this.#lent.get(answer)
    if (known !== undefined) return known
    if (this.#isFull) this.#endOldest()
    const offset = this.#isFull ? undefined : this.#store(body)
    if (offset === undefined) return undefined
    const loan = this.#marks.of(this.#free.pop() ?? this.#next++)
    const lent = { loan, offset, body, used, unwatch: onOutdated(() => this.#end(answer)) }
    this.#lent.set(answer, lent)
    return lent
  }

  /** Invalidates all entries, for a change that affects which client may get which response. */
  endAll(): void {
    for (const answer of [...this.#lent.keys()]) this.#end(answer)
  }

  countUses(): void {
    for (const lent of this.#lent.values()) this.#count(lent)
  }

  /** Frees the invalidated entries that workers have finished sending. */
  reclaim(): void {
    for (const lent of this.#pinned.splice(0)) this.#release(lent)
  }

  get #isFull(): boolean {
    return this.#free.length === 0 && this.#next === MAX_LOANS
  }

  #store(body: Buffer): number | undefined {
    // Eviction is bounded, or a large body that never fits between pinned bodies would empty the cache on every
    // request.
    let evictable = Math.max(EVICTION_BYTES, 2 * body.length)
    for (;;) {
      const offset = this.bodies.acquire(body)
      if (offset !== undefined || evictable <= 0 || this.#lent.size === 0) return offset
      evictable -= this.#endOldest()
    }
  }

  /** @returns the length of the evicted body */
  #endOldest(): number {
    const [oldest] = this.#lent
    if (oldest !== undefined) this.#end(oldest[0])
    return oldest?.[1].body.length ?? 0
  }

  #end(answer: object): void {
    const lent = this.#lent.get(answer)
    if (lent === undefined) return
    this.#lent.delete(answer)
    this.#marks.end(lent.loan)
    lent.unwatch()
    this.#count(lent)
    this.#release(lent)
  }

  /** Call only after the generation has changed: see `Pins`. */
  #release(lent: Lent): void {
    if (this.#isPinned(lent.loan)) {
      this.#pinned.push(lent)
      return
    }
    this.#free.push(lent.loan.slot)
    this.bodies.release(lent.body)
  }

  #count({ loan, used }: Lent): void {
    const times = this.#marks.takeUses(loan)
    this.#uses += times
    if (times > 0) used(times)
  }
}
