/**
 * A latency sketch: a histogram whose buckets grow by 8 %, so that a percentile is within 4 % of the true value from
 * 10 µs to 55 minutes. Sketches merge without loss, in any order, which percentiles themselves do not.
 */
import { type Packer, Unpacker } from './packing.ts'

const BUCKETS = 256
const GROWTH = 1.08
const LOWEST_MS = 0.01
const BUCKETS_PER_LOG = 1 / Math.log(GROWTH)

/** The size of the largest packed sketch. */
export const MAX_SKETCH_BYTES = BUCKETS * 10

const bucketOf = (ms: number): number =>
  ms > LOWEST_MS ? Math.min(BUCKETS - 1, Math.round(Math.log(ms / LOWEST_MS) * BUCKETS_PER_LOG)) : 0
const msOf = (bucket: number): number => LOWEST_MS * GROWTH ** bucket

/** Counts latencies in 2 kB. Keep one and `clear` it; store the packed form, which has a byte or two per used bucket. */
export class LatencySketch {
  readonly #counts = new Float64Array(BUCKETS)
  #first = BUCKETS
  #last = -1
  /** The number of latencies. */
  count = 0

  /** @param count - a whole number */
  add(ms: number, count = 1): void {
    this.#addTo(bucketOf(ms), count)
  }

  #addTo(bucket: number, count: number): void {
    if (!(count > 0)) return
    this.#counts[bucket] = (this.#counts[bucket] ?? 0) + count
    this.count += count
    if (bucket < this.#first) this.#first = bucket
    if (bucket > this.#last) this.#last = bucket
  }

  clear(): void {
    if (this.count > 0) this.#counts.fill(0, this.#first, this.#last + 1)
    this.#first = BUCKETS
    this.#last = -1
    this.count = 0
  }

  /** Returns the used buckets in ascending order, as the `Latency` of a `TrafficSample`. */
  points(): { Ms: number; Count: number }[] {
    const points = []
    for (let bucket = this.#first; bucket <= this.#last; bucket++) {
      const count = this.#counts[bucket] ?? 0
      if (count > 0) points.push({ Ms: msOf(bucket), Count: count })
    }
    return points
  }

  /** Returns the latency that `share` (0 to 1) of the requests did not exceed, or null if the sketch is empty. */
  quantile(share: number): number | null {
    if (this.count === 0) return null
    let missing = Math.max(1, Math.ceil(share * this.count - 1e-9))
    let bucket = this.#first
    for (; bucket < this.#last; bucket++) {
      missing -= this.#counts[bucket] ?? 0
      if (missing <= 0) break
    }
    return Number(msOf(bucket).toPrecision(4))
  }

  /** Writes each used bucket as twice its count, plus one if the number of empty buckets before it follows. */
  pack(packer: Packer): void {
    for (let bucket = this.#first, next = 0; bucket <= this.#last; bucket++) {
      const count = Math.min(this.#counts[bucket] ?? 0, 2 ** 51)
      if (count === 0) continue
      packer.uint(count * 2 + (bucket === next ? 0 : 1))
      if (bucket !== next) packer.uint(bucket - next)
      next = bucket + 1
    }
  }

  /** Adds the packed sketch that ends at the offset `end`. Buckets beyond the last one are ignored. */
  unpack(unpacker: Unpacker, end: number): void {
    for (let bucket = 0; unpacker.at < end; bucket++) {
      const value = unpacker.uint()
      if (value & 1) bucket += unpacker.uint()
      if (bucket >= BUCKETS) break
      this.#addTo(bucket, Math.floor(value / 2))
    }
    unpacker.at = end
  }

  /** Adds a packed sketch. */
  merge(packed: Uint8Array | null): void {
    if (packed !== null) this.unpack(new Unpacker(packed), packed.length)
  }
}
