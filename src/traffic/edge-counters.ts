/**
 * The traffic counters of one edge (a source and destination service) over a period, and their binary encoding.
 */
import type { TrafficEdgeCounters } from '#codec'
import { type VarintReader, VarintWriter } from './packing.ts'
import { LatencySketch } from './sketch.ts'
import { StatusCounts } from './statuses.ts'

/** The source and destination services that identify an edge in the traffic graph. */
export type EdgeServicePair = Pick<
  TrafficEdgeCounters,
  'Source' | 'SourceDatacenter' | 'Destination' | 'DestinationDatacenter'
>

/** The counter fields that the calling service's proxy reports. */
export const CALLER_COUNTER_FIELDS = [
  'OpenConnections',
  'Requests',
  'Errors',
  'Connections',
  'FailedConnections',
  'BytesSent',
  'BytesReceived',
  'DeniedAtCaller',
  'ProtocolErrors',
] as const
/** The counter fields that the destination service's proxy reports. */
export const CALLEE_COUNTER_FIELDS = ['DeniedAtCallee', 'DeniedRequests'] as const
/** The names of all counter fields of a `TrafficEdgeCounters`, in the order in which they are packed. */
export const COUNTER_FIELDS = [...CALLER_COUNTER_FIELDS, ...CALLEE_COUNTER_FIELDS] as const

/** The numeric counter fields of a `TrafficEdgeCounters`, as a mutable record. */
export type CounterValues = { -readonly [Name in (typeof COUNTER_FIELDS)[number]]: TrafficEdgeCounters[Name] }

/** The index of each counter in `TrafficAccumulator.counts`. */
export const COUNTER_INDEX_BY_FIELD = Object.fromEntries(
  COUNTER_FIELDS.map((name, at) => [name, at]),
) as Readonly<CounterValues>

/** The mask bit of a record that lists its statuses. Without it, every request got a 200, which then takes no space. */
const LISTS_STATUSES = 1 << COUNTER_FIELDS.length
const scratch = new VarintWriter()

/** A reusable accumulator for traffic counters and a latency histogram. */
export class TrafficAccumulator {
  readonly counts = new Float64Array(COUNTER_FIELDS.length)
  readonly latency = new LatencySketch()
  readonly statuses = new StatusCounts()

  clear(): void {
    // `fill()` is a call into V8's runtime, which takes longer than this loop.
    for (let at = 0; at < this.counts.length; at++) this.counts[at] = 0
    this.latency.clear()
    this.statuses.clear()
  }

  get isEmpty(): boolean {
    for (let at = 0; at < this.counts.length; at++) if (this.counts[at] !== 0) return false
    return this.latency.count === 0 && this.statuses.size === 0
  }

  /** Returns the record that servers exchange. */
  toCounters(ends: EdgeServicePair, Step: number): TrafficEdgeCounters {
    const { Source, SourceDatacenter, Destination, DestinationDatacenter } = ends
    scratch.length = 0
    this.latency.pack(scratch)
    const Latency = scratch.length === 0 ? null : Buffer.from(scratch.bytes.subarray(0, scratch.length))
    const Statuses = this.statuses.toBytes(scratch)
    const counts = {} as CounterValues
    for (const name of COUNTER_FIELDS)
      counts[name] = Math.min(this.counts[COUNTER_INDEX_BY_FIELD[name]] ?? 0, Number.MAX_SAFE_INTEGER)
    return { Source, SourceDatacenter, Destination, DestinationDatacenter, Step, ...counts, Latency, Statuses }
  }

  /**
   * Encodes this accumulator in four parts: a bit mask of the non-zero counters, their values, the statuses, and the
   * latency histogram.
   */
  pack(packer: VarintWriter): void {
    const { counts } = this
    const requests = counts[COUNTER_INDEX_BY_FIELD.Requests] ?? 0
    let mask = this.statuses.isOnly(200, requests) ? 0 : LISTS_STATUSES
    for (let at = 0; at < counts.length; at++) if (counts[at] !== 0) mask |= 1 << at
    packer.uint(mask)
    for (let at = 0; at < counts.length; at++) if (counts[at] !== 0) packer.uint(counts[at] ?? 0)
    if (mask & LISTS_STATUSES) this.statuses.pack(packer, requests)
    this.latency.pack(packer)
  }

  /**
   * Decodes a packed record up to the byte offset `end`, and adds its counters to this accumulator. `OpenConnections`
   * is a gauge, so it is replaced instead of added; records must therefore be unpacked in time order.
   */
  unpack(unpacker: VarintReader, end: number): void {
    const { counts } = this
    counts[COUNTER_INDEX_BY_FIELD.OpenConnections] = 0
    const earlierRequests = counts[COUNTER_INDEX_BY_FIELD.Requests] ?? 0
    const bits = unpacker.uint()
    for (let mask = bits & ~LISTS_STATUSES, at = 0; mask !== 0; mask >>= 1, at++) {
      if (mask & 1) counts[at] = (counts[at] ?? 0) + unpacker.uint()
    }
    const requests = (counts[COUNTER_INDEX_BY_FIELD.Requests] ?? 0) - earlierRequests
    if (bits & LISTS_STATUSES) this.statuses.unpack(unpacker, requests)
    else this.statuses.add(200, requests)
    this.latency.unpack(unpacker, end)
  }
}
