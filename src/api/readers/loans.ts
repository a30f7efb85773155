/**
 * The main thread's list of the answers that readers may give, each until something that it was made from changes.
 */
import { type Loan, MAX_LOANS, type Marks } from './marks.ts'
import { SharedBodies } from './shared-bodies.ts'

const NO_BODY = Buffer.alloc(0)
/** Least bytes of bodies that may be evicted to make room for a new one. */
const EVICTION_BYTES = 64 * 1024

export interface Lendable {
  /** Tells loans apart: one that is lent is lent again under the same slot. */
  readonly answer: object
  /** Stored in shared memory for the duration of the loan. */
  readonly body?: Buffer
  /** Calls back once the answer may not be given any more. @returns cancels */
  readonly onOutdated: (callback: () => void) => () => void
  /** Gets how often readers gave it, from time to time. */
  readonly used: (times: number) => void
}

/** A loan and the offset of its body in shared memory. */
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
  /** The first slot that was never taken. */
  #next = 0
  /** In the order in which they were lent. */
  readonly #lent = new Map<object, Lent>()
  /** Ended loans whose body a reader is still sending. They keep their slot and their memory. */
  readonly #pinned: Lent[] = []
  #uses = 0

  /** @param isPinned - whether any reader is sending the loan's body */
  constructor(marks: Marks, isPinned: (loan: Loan) => boolean, bodies = new SharedBodies()) {
    this.#marks = marks
    this.#isPinned = isPinned
    this.bodies = bodies
  }

  get size(): number {
    return this.#lent.size
  }

  /** How many answers readers have given, as far as it was counted. */
  get uses(): number {
    return this.#uses
  }

  /** Evicts the oldest loans if needed. @returns undefined if there is no room even then; the main thread serves the answer */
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

  /** Ends all, because who may have which answer has changed. */
  endAll(): void {
    for (const answer of [...this.#lent.keys()]) this.#end(answer)
  }

  countUses(): void {
    for (const lent of this.#lent.values()) this.#count(lent)
  }

  /** Frees the ended loans that readers have finished sending. */
  reclaim(): void {
    for (const lent of this.#pinned.splice(0)) this.#release(lent)
  }

  get #isFull(): boolean {
    return this.#free.length === 0 && this.#next === MAX_LOANS
  }

  #store(body: Buffer): number | undefined {
    // Bounded, or a large body that never fits between pinned ones would empty the cache with every request.
    let evictable = Math.max(EVICTION_BYTES, 2 * body.length)
    for (;;) {
      const offset = this.bodies.acquire(body)
      if (offset !== undefined || evictable <= 0 || this.#lent.size === 0) return offset
      evictable -= this.#endOldest()
    }
  }

  /** @returns the length of its body */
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

  /** Only after the mark has changed: see `Pins`. */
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
