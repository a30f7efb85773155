/**
 * The sums of one edge over a period, and their packed form.
 */
import type { EdgeTally } from '#codec'
import type { Packer, Unpacker } from './packing.ts'
import { LatencySketch } from './sketch.ts'

/** The two ends of an edge. */
export type EdgeEnds = Pick<EdgeTally, 'Source' | 'SourceDatacenter' | 'Destination' | 'DestinationDatacenter'>

/** The counts that only the caller's proxy knows. */
export const CALLER_COUNTS = [
  'OpenConnections',
  'Requests',
  'Errors',
  'Connections',
  'FailedConnections',
  'BytesSent',
  'BytesReceived',
  'DeniedAtCaller',
] as const
/** The counts that only the callee's proxy knows. */
export const CALLEE_COUNTS = ['DeniedAtCallee', 'DeniedRequests'] as const
/** All counts of an `EdgeTally`, in the order in which they are packed. */
export const COUNTS = [...CALLER_COUNTS, ...CALLEE_COUNTS] as const

/** The counts of an `EdgeTally`. */
export type Counts = { -readonly [Name in (typeof COUNTS)[number]]: EdgeTally[Name] }

/** The position of each count in `Tally.counts`. */
export const AT = Object.fromEntries(COUNTS.map((name, at) => [name, at])) as Readonly<Counts>

/** A reusable accumulator. */
export class Tally {
  readonly counts = new Float64Array(COUNTS.length)
  readonly latency = new LatencySketch()

  clear(): void {
    this.counts.fill(0)
    this.latency.clear()
  }

  get isEmpty(): boolean {
    return this.latency.count === 0 && this.counts.every((count) => count === 0)
  }

  /** Writes a bit mask of the counts that are not zero, those counts, and the sketch. */
  pack(packer: Packer): void {
    const { counts } = this
    let mask = 0
    for (let at = 0; at < counts.length; at++) if (counts[at] !== 0) mask |= 1 << at
    packer.uint(mask)
    for (let at = 0; at < counts.length; at++) if (counts[at] !== 0) packer.uint(counts[at] ?? 0)
    this.latency.pack(packer)
  }

  /** Adds the packed tally of a later period, which ends at the offset `end`. Its `OpenConnections` replaces this one's. */
  unpack(unpacker: Unpacker, end: number): void {
    const { counts } = this
    counts[AT.OpenConnections] = 0
    for (let mask = unpacker.uint(), at = 0; mask !== 0; mask >>= 1, at++) {
      if (mask & 1) counts[at] = (counts[at] ?? 0) + unpacker.uint()
    }
    this.latency.unpack(unpacker, end)
  }
}
