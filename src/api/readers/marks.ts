/**
 * The memory that the main thread shares with readers: which of the answers that it lent them still hold.
 *
 * An answer is lent under a slot and the mark that the slot has then. Once it does not hold any more the slot gets another mark,
 * before anybody is told of the change: so no reader gives an old answer to who knows of the new one.
 */

import type { Clock } from '#base'

/** Answers that are lent at one time. */
export const MAX_LOANS = 16_384

/** A reader answers nothing from memory that was last known to be current longer ago than this: the main thread decides. */
export const MAX_AGE_MS = 2_000

/** An answer's place in the shared memory, as long as the slot has this mark. */
export interface Loan {
  readonly slot: number
  readonly mark: number
}

export class Marks {
  readonly buffer: SharedArrayBuffer
  /** When memory was last known to be current, by the wall clock. */
  readonly #current: Float64Array
  readonly #marks: Int32Array
  readonly #uses: Int32Array

  constructor(buffer = new SharedArrayBuffer(8 + 2 * 4 * MAX_LOANS)) {
    this.buffer = buffer
    this.#current = new Float64Array(buffer, 0, 1)
    this.#marks = new Int32Array(buffer, 8, MAX_LOANS)
    this.#uses = new Int32Array(buffer, 8 + 4 * MAX_LOANS, MAX_LOANS)
  }

  /** How old the data of all answers may be at most. */
  ageMs(clock: Clock): number {
    return Math.max(0, clock.wallMs() - (this.#current[0] ?? 0))
  }

  /** @param ageMs - the age at this moment: 0 where memory is always current, +∞ where no loan may be used */
  setAge(ageMs: number, clock: Clock): void {
    this.#current[0] = ageMs === 0 ? Number.POSITIVE_INFINITY : clock.wallMs() - ageMs
  }

  of(slot: number): Loan {
    return { slot, mark: Atomics.load(this.#marks, slot) }
  }

  holds({ slot, mark }: Loan): boolean {
    return Atomics.load(this.#marks, slot) === mark
  }

  end({ slot }: Loan): void {
    Atomics.add(this.#marks, slot, 1)
  }

  /** Counts an answer that a reader gave. */
  used({ slot }: Loan): void {
    Atomics.add(this.#uses, slot, 1)
  }

  /** How often an answer was given since the last time that this was asked. */
  takeUses({ slot }: Loan): number {
    return Atomics.exchange(this.#uses, slot, 0)
  }
}

/**
 * The bodies that one reader is sending, by slot. The main thread does not reuse their memory.
 *
 * The reader pins and then checks the mark; the main thread changes the mark and then checks the pins. So one of them always sees the
 * other. Each reader has its own pins, which disappear with it if it dies.
 */
export class Pins {
  readonly buffer: SharedArrayBuffer
  readonly #counts: Int32Array

  constructor(buffer = new SharedArrayBuffer(4 * MAX_LOANS)) {
    this.buffer = buffer
    this.#counts = new Int32Array(buffer)
  }

  pin({ slot }: Loan): void {
    Atomics.add(this.#counts, slot, 1)
  }

  unpin({ slot }: Loan): void {
    Atomics.sub(this.#counts, slot, 1)
  }

  has({ slot }: Loan): boolean {
    return Atomics.load(this.#counts, slot) > 0
  }
}
