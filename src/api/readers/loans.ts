/**
 * The main thread's list of the answers that readers may give, each until something that it was made from changes.
 */
import { type Loan, MAX_LOANS, type Marks } from './marks.ts'

/** Bytes of all answers that are lent; beyond it the oldest ends. */
const MAX_LENT_BYTES = 64 * 1024 * 1024

export interface Lendable {
  /** Tells loans apart: one that is lent is lent again under the same slot. */
  readonly answer: object
  readonly bytes: number
  /** Calls back once the answer may not be given any more. @returns cancels */
  readonly onOutdated: (callback: () => void) => () => void
  /** Gets how often readers gave it, from time to time. */
  readonly used: (times: number) => void
}

interface Lent extends Pick<Lendable, 'bytes' | 'used'> {
  readonly loan: Loan
  readonly unwatch: () => void
}

export class Loans {
  readonly #marks: Marks
  readonly #free: number[] = []
  /** The first slot that was never taken. */
  #next = 0
  /** In the order in which they were lent. */
  readonly #lent = new Map<object, Lent>()
  #bytes = 0
  #uses = 0

  constructor(marks: Marks) {
    this.#marks = marks
  }

  get size(): number {
    return this.#lent.size
  }

  /** How many answers readers have given, as far as it was counted. */
  get uses(): number {
    return this.#uses
  }

  lend({ answer, bytes, onOutdated, used }: Lendable): Loan {
    const known = this.#lent.get(answer)
    if (known !== undefined) return known.loan
    while (this.#lent.size === MAX_LOANS || (this.#lent.size > 0 && this.#bytes + bytes > MAX_LENT_BYTES)) {
      const [oldest] = this.#lent.keys()
      if (oldest !== undefined) this.#end(oldest)
    }
    const loan = this.#marks.of(this.#free.pop() ?? this.#next++)
    this.#lent.set(answer, { loan, bytes, used, unwatch: onOutdated(() => this.#end(answer)) })
    this.#bytes += bytes
    return loan
  }

  /** Ends all, because who may have which answer has changed. */
  endAll(): void {
    for (const answer of [...this.#lent.keys()]) this.#end(answer)
  }

  countUses(): void {
    for (const lent of this.#lent.values()) this.#count(lent)
  }

  #end(answer: object): void {
    const lent = this.#lent.get(answer)
    if (lent === undefined) return
    this.#lent.delete(answer)
    this.#marks.end(lent.loan)
    this.#free.push(lent.loan.slot)
    this.#bytes -= lent.bytes
    lent.unwatch()
    this.#count(lent)
  }

  #count({ loan, used }: Lent): void {
    const times = this.#marks.takeUses(loan)
    this.#uses += times
    if (times > 0) used(times)
  }
}
