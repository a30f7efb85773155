/**
 * The last hour of tallies, packed into one byte array per time slot.
 *
 * A slot has one record for each row that was active in it, in the order of the rows' IDs: the difference to the
 * previous ID, the length, and a packed `Tally`. Idle rows cost nothing. As slots age, they merge into coarser ones.
 */
import { Packer, Unpacker } from './packing.ts'
import { Tally } from './tally.ts'
import { slotStart, TIER_MARGIN_MS, TIERS } from './windows.ts'

/** What the history keeps tallies for. */
export interface Row {
  /** Positive, and never reused. */
  readonly id: number
}

/** What the history needs from the owner of the rows. */
export interface Rows<R extends Row> {
  /** Every row that has records, in the order of their IDs. */
  all(): Iterable<R>
  /** Reports a change in the size of a row's records. The sum is 0 exactly when the row has none. */
  resized(row: R, bytes: number): void
}

interface Slot {
  readonly startMs: number
  readonly bytes: Uint8Array<ArrayBuffer>
}

/** The size at which the current second's records are merged early. */
const MAX_LOG_BYTES = 1 << 20
const FINEST_MS = TIERS[0].slotMs

class Cursor extends Unpacker {
  #id = 0
  #end = 0

  /** Adds the record of a row to `tally`, and returns its size, or 0. IDs must ascend from call to call. */
  addTo(tally: Tally, id: number): number {
    while (this.#id < id) {
      if (this.#end >= this.bytes.length) return 0
      this.at = this.#end
      this.#id += this.uint()
      const length = this.uint()
      this.#end = this.at + length
    }
    if (this.#id !== id) return 0
    const size = this.#end - this.at
    tally.unpack(this, this.#end)
    return size
  }
}

class SlotWriter {
  readonly #packer = new Packer()
  readonly #record = new Packer()
  #id = 0

  /** Returns the size of the record. */
  write(id: number, tally: Tally): number {
    this.#record.length = 0
    tally.pack(this.#record)
    this.#packer.uint(id - this.#id)
    this.#packer.uint(this.#record.length)
    this.#packer.append(this.#record)
    this.#id = id
    return this.#record.length
  }

  finish(startMs: number): Slot {
    return { startMs, bytes: this.#packer.copy() }
  }
}

/** Keeps tallies by row and time. */
export class History<R extends Row> {
  readonly #rows: Rows<R>
  /** The slots of each of `TIERS`, oldest first. */
  readonly #tiers: Slot[][] = TIERS.map(() => [])
  readonly #tally = new Tally()
  /**
   * The tallies of the current second in the order of their arrival, with the row and the end offset of each. The
   * arrays are reused: whatever lives for a second reaches V8's old generation, and stays there for minutes.
   */
  readonly #log = new Packer()
  readonly #loggedRows: (R | undefined)[] = []
  readonly #loggedEnds: number[] = []
  #logged = 0
  #currentMs = 0

  constructor(rows: Rows<R>) {
    this.#rows = rows
  }

  /** Adds a tally to the current second. */
  add(row: R, tally: Tally): void {
    const start = this.#log.length
    tally.pack(this.#log)
    this.#loggedRows[this.#logged] = row
    this.#loggedEnds[this.#logged++] = this.#log.length
    this.#rows.resized(row, this.#log.length - start)
    if (this.#log.length > MAX_LOG_BYTES) this.#closeSlot()
  }

  /** Moves on to the second of `nowMs`, and merges or drops the slots that are due. Returns whether time has moved. */
  advance(nowMs: number): boolean {
    const currentMs = slotStart(nowMs, FINEST_MS)
    // Slots stay in order: the history waits out a small step back of the clock, and starts again after a large one.
    const isSetBack = currentMs < this.#currentMs - TIER_MARGIN_MS
    if (currentMs <= this.#currentMs && !isSetBack) return false
    this.#closeSlot()
    this.#currentMs = currentMs
    TIERS.forEach(({ slotMs, ageMs }, tier) => {
      const slots = this.#tiers[tier] ?? []
      const coarser = this.#tiers[tier + 1]
      const groupMs = TIERS[tier + 1]?.slotMs ?? slotMs
      if (isSetBack) this.#merge(slots.splice(0))
      for (let oldest = slots[0]; oldest !== undefined; oldest = slots[0]) {
        const startMs = slotStart(oldest.startMs, groupMs)
        if (startMs + groupMs > nowMs - ageMs - TIER_MARGIN_MS) break
        const count = slots.findLastIndex((slot) => slot.startMs < startMs + groupMs) + 1
        const writer = coarser && new SlotWriter()
        this.#merge(slots.splice(0, count), writer)
        if (writer) coarser.push(writer.finish(startMs))
      }
    })
    return true
  }

  #closeSlot(): void {
    if (this.#logged === 0) return
    const [rows, ends] = [this.#loggedRows, this.#loggedEnds]
    const writer = new SlotWriter()
    const log = new Unpacker(this.#log.bytes)
    // The sort is stable, so each row's tallies stay in order.
    const order = Array.from({ length: this.#logged }, (_, at) => at).sort((a, b) => rows[a]!.id - rows[b]!.id)
    for (let next = 0; next < order.length; ) {
      const row = rows[order[next]!]!
      this.#tally.clear()
      let before = 0
      for (; next < order.length && rows[order[next]!] === row; next++) {
        const at = order[next]!
        log.at = at === 0 ? 0 : ends[at - 1]!
        before += ends[at]! - log.at
        this.#tally.unpack(log, ends[at]!)
      }
      this.#rows.resized(row, writer.write(row.id, this.#tally) - before)
    }
    this.#tiers[0]?.push(writer.finish(this.#currentMs))
    rows.fill(undefined, 0, this.#logged)
    this.#logged = 0
    this.#log.length = 0
  }

  /** Merges slots into `writer`, or drops them if there is none. */
  #merge(slots: readonly Slot[], writer?: SlotWriter): void {
    const cursors = slots.map(({ bytes }) => new Cursor(bytes))
    for (const row of this.#rows.all()) {
      const before = this.#sum(cursors, row)
      if (before > 0) this.#rows.resized(row, (writer?.write(row.id, this.#tally) ?? 0) - before)
    }
    // This frees the memory now. V8 would wait until tens of megabytes of old slots had piled up.
    for (const { bytes } of slots) bytes.buffer.transfer(0)
  }

  #sum(cursors: readonly Cursor[], row: R): number {
    this.#tally.clear()
    let size = 0
    for (const cursor of cursors) size += cursor.addTo(this.#tally, row.id)
    return size
  }

  /**
   * Sums the slots that start in each step, without the current second.
   *
   * @param bounds - the ascending boundaries of the steps
   * @param rows - in the order of their IDs
   * @returns each row and step with traffic; the tally is valid until the next one is requested
   */
  *read(bounds: readonly number[], rows: Iterable<R>): Generator<[row: R, step: number, tally: Tally]> {
    const slots = this.#tiers.toReversed().flat()
    const steps = bounds
      .slice(1)
      .map((endMs, step) =>
        slots
          .filter(({ startMs }) => startMs >= (bounds[step] ?? endMs) && startMs < endMs)
          .map(({ bytes }) => new Cursor(bytes)),
      )
    for (const row of rows) {
      for (const [step, cursors] of steps.entries()) {
        if (this.#sum(cursors, row) > 0 && !this.#tally.isEmpty) yield [row, step, this.#tally]
      }
    }
  }
}
