/**
 * Stores the last hour of traffic counters, packed into one byte array per time slot.
 *
 * A row is one time series, such as the traffic between two services. A slot contains one record for each row that had
 * traffic, sorted by row ID. Each record consists of the difference from the previous row ID, a length and a packed
 * `TrafficAccumulator`. Idle rows use no space. As slots age, they are merged into slots that cover longer periods.
 */

import { TrafficAccumulator } from './edge-counters.ts'
import { VarintReader, VarintWriter } from './packing.ts'
import { floorToTimeSlot, RETENTION_MARGIN_MS, RETENTION_TIERS } from './windows.ts'

/** One time series in the history, such as the traffic between two services. */
export interface HistoryRow {
  /** The row's ID: a positive integer that is never reused. */
  readonly id: number
}

/** The callbacks that the history uses to list its rows and to report their memory use. */
export interface HistoryRowRegistry<R extends HistoryRow> {
  /** Returns all rows that have records, sorted by ID. */
  all(): Iterable<R>
  /**
   * Called when a row's records grow or shrink by `bytes`. The sum of all `bytes` reported for a row is 0 exactly when
   * the row has no records left.
   */
  resized(row: R, bytes: number): void
}

interface Slot {
  readonly startMs: number
  readonly bytes: Uint8Array<ArrayBuffer>
}

/**
 * Maximum size of the buffer for the current second. Above this size, the buffer is compacted into a slot without
 * waiting for the second to end.
 */
const MAX_LOG_BYTES = 1 << 20
/** The usual size of a record's ID and length, with room to spare. */
const RECORD_HEADER_BYTES = 4
const FINEST_MS = RETENTION_TIERS[0].slotMs
/**
 * Downsampling 100,000 rows at once would delay the server's other work, so each report does `rowsPerStep` of them.
 * What is left after `maxMs` is done at once.
 */
const DOWNSAMPLING = { rowsPerStep: 32, maxMs: 10 * FINEST_MS }

class Cursor extends VarintReader {
  #id = 0
  #end = 0

  /**
   * Adds a row's record to `tally`. Returns the record's size in bytes, or 0 if the slot has no record for the row.
   * Must be called in ascending order of row ID.
   */
  addTo(tally: TrafficAccumulator, id: number): number {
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
  readonly #packer: VarintWriter
  readonly #record = new VarintWriter()
  #id = 0

  constructor(expectedBytes?: number) {
    this.#packer = new VarintWriter(expectedBytes)
  }

  /** Appends a row's record, and returns the record's size in bytes. */
  write(id: number, tally: TrafficAccumulator): number {
    this.#record.length = 0
    tally.pack(this.#record)
    this.copy(id, this.#record, 0, this.#record.length)
    return this.#record.length
  }

  /** Appends a row's record from counters that are already packed. */
  copy(id: number, packed: VarintWriter, start: number, end: number): void {
    this.#packer.uint(id - this.#id)
    this.#packer.uint(end - start)
    this.#packer.append(packed, start, end)
    this.#id = id
  }

  finish(startMs: number): Slot {
    return { startMs, bytes: this.#packer.finish() }
  }
}

/** An in-memory time series store for traffic counters, which downsamples data as it ages. */
export class TrafficHistory<R extends HistoryRow> {
  readonly #rows: HistoryRowRegistry<R>
  /** One list of time slots for each resolution in `RETENTION_TIERS`, with the oldest slot first. */
  readonly #tiers: Slot[][] = RETENTION_TIERS.map(() => [])
  readonly #tally = new TrafficAccumulator()
  /**
   * The packed counters received in the current second, in arrival order. `#loggedRows`, `#loggedIds` and `#loggedEnds`
   * hold each entry's row, its ID and the end offset. The arrays are reused, because an object that lives for a second is
   * promoted to V8's old generation and is then not freed for minutes.
   */
  readonly #log = new VarintWriter()
  readonly #loggedRows: (R | undefined)[] = []
  readonly #loggedIds: number[] = []
  readonly #loggedEnds: number[] = []
  #logged = 0
  #currentMs = 0
  /** The remaining steps of the downsampling, and the last second in which none were left. */
  #steps: Iterator<void> | undefined
  #caughtUpMs = 0

  constructor(rows: HistoryRowRegistry<R>) {
    this.#rows = rows
  }

  /** Adds counters to a row's data for the current second. */
  add(row: R, tally: TrafficAccumulator): void {
    const start = this.#log.length
    tally.pack(this.#log)
    this.#loggedRows[this.#logged] = row
    this.#loggedIds[this.#logged] = row.id
    this.#loggedEnds[this.#logged++] = this.#log.length
    this.#rows.resized(row, this.#log.length - start)
    if (this.#log.length > MAX_LOG_BYTES) this.#closeSlot()
  }

  /**
   * Advances the history to `nowMs`, downsampling old slots and dropping expired slots. Returns whether a new second
   * has started.
   */
  advance(nowMs: number): boolean {
    const currentMs = floorToTimeSlot(nowMs, FINEST_MS)
    // Slots must stay in time order even if the clock goes backwards. After a small jump, stay in the current slot
    // until the clock catches up. After a large jump, discard the whole history.
    const isSetBack = currentMs < this.#currentMs - RETENTION_MARGIN_MS
    const isNewSecond = currentMs > this.#currentMs || isSetBack
    if (isNewSecond) this.#startSecond(currentMs, isSetBack)
    this.#step()
    return isNewSecond
  }

  #startSecond(currentMs: number, isSetBack: boolean): void {
    this.#closeSlot()
    this.#currentMs = currentMs
    const isOverdue = isSetBack || currentMs - this.#caughtUpMs > DOWNSAMPLING.maxMs
    while (isOverdue && this.#steps) this.#step()
    this.#steps ??= this.#downsample(currentMs, isSetBack)
    while (isOverdue && this.#steps) this.#step()
  }

  #step(): void {
    if (!this.#steps?.next().done) return
    this.#steps = undefined
    this.#caughtUpMs = this.#currentMs
  }

  *#downsample(nowMs: number, discardsAll: boolean): Generator<void> {
    for (const [tier, { slotMs, ageMs }] of RETENTION_TIERS.entries()) {
      const slots = this.#tiers[tier] ?? []
      const coarser = this.#tiers[tier + 1]
      const groupMs = RETENTION_TIERS[tier + 1]?.slotMs ?? slotMs
      if (discardsAll) yield* this.#merge(slots, slots.length)
      for (let oldest = slots[0]; oldest !== undefined; oldest = slots[0]) {
        const startMs = floorToTimeSlot(oldest.startMs, groupMs)
        if (startMs + groupMs > nowMs - ageMs - RETENTION_MARGIN_MS) break
        const count = slots.findLastIndex((slot) => slot.startMs < startMs + groupMs) + 1
        const writer = coarser && new SlotWriter()
        yield* this.#merge(slots, count, writer)
        if (writer) coarser.push(writer.finish(startMs))
      }
    }
  }

  #closeSlot(): void {
    if (this.#logged === 0) return
    const ids = this.#loggedIds
    const writer = new SlotWriter(this.#log.length + RECORD_HEADER_BYTES * this.#logged)
    // The sort is stable, so each row's entries stay in arrival order.
    const order = ids
      .slice(0, this.#logged)
      .map((_, at) => at)
      .sort((a, b) => ids[a]! - ids[b]!)
    for (let next = 0; next < order.length;) next = this.#writeLoggedRow(writer, order, next)
    this.#tiers[0]?.push(writer.finish(this.#currentMs))
    this.#loggedRows.fill(undefined, 0, this.#logged)
    this.#logged = 0
    this.#log.length = 0
  }

  /** Writes the record of the row whose entries start at `order[first]`, and returns where the next row's start. */
  #writeLoggedRow(writer: SlotWriter, order: readonly number[], first: number): number {
    const entry = order[first]!
    const id = this.#loggedIds[entry]!
    let end = first + 1
    while (end < order.length && this.#loggedIds[order[end]!] === id) end++
    if (end === first + 1) {
      writer.copy(id, this.#log, this.#loggedStart(entry), this.#loggedEnds[entry]!)
      return end
    }
    const log = new VarintReader(this.#log.bytes)
    this.#tally.clear()
    let before = 0
    for (let next = first; next < end; next++) {
      const at = order[next]!
      log.at = this.#loggedStart(at)
      before += this.#loggedEnds[at]! - log.at
      this.#tally.unpack(log, this.#loggedEnds[at]!)
    }
    this.#rows.resized(this.#loggedRows[entry]!, writer.write(id, this.#tally) - before)
    return end
  }

  #loggedStart(entry: number): number {
    return entry === 0 ? 0 : this.#loggedEnds[entry - 1]!
  }

  /**
   * Merges the oldest `count` slots into `writer`, or discards them if no writer is given. Queries read them until the
   * last step.
   */
  *#merge(slots: Slot[], count: number, writer?: SlotWriter): Generator<void> {
    const cursors = slots.slice(0, count).map(({ bytes }) => new Cursor(bytes))
    let rows = 0
    for (const row of this.#rows.all()) {
      if (++rows % DOWNSAMPLING.rowsPerStep === 0) yield
      const before = this.#sum(cursors, row)
      if (before > 0) this.#rows.resized(row, (writer?.write(row.id, this.#tally) ?? 0) - before)
    }
    // Detach the buffers to free their memory now. The garbage collector would wait until tens of megabytes of old
    // slots had piled up.
    for (const { bytes } of slots.splice(0, count)) bytes.buffer.transfer(0)
  }

  #sum(cursors: readonly Cursor[], row: R): number {
    this.#tally.clear()
    let size = 0
    for (const cursor of cursors) size += cursor.addTo(this.#tally, row.id)
    return size
  }

  /**
   * Returns each row's totals per query interval (step). A slot belongs to the interval in which it starts. The current
   * second is excluded.
   *
   * @param bounds - the ascending boundaries of the steps
   * @param rows - the rows to read, sorted by ID
   * @returns the totals of each row and step that had traffic; the accumulator is reused, so it is valid only until the
   *   next iteration
   */
  *read(bounds: readonly number[], rows: Iterable<R>): Generator<[row: R, step: number, tally: TrafficAccumulator]> {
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
