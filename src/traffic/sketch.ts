/**
 * A latency sketch: a histogram whose buckets grow by 8 %, so that a percentile is within 4 % of the true value from
 * 10 µs to 55 minutes. Unlike percentiles, sketches can be merged in any order without losing accuracy.
 */
import { VarintReader, type VarintWriter } from './packing.ts'

const BUCKETS = 256
const GROWTH = 1.08
const LOWEST_MS = 0.01
const BUCKETS_PER_LOG = 1 / Math.log(GROWTH)

/** The size of the largest packed sketch. */
export const MAX_SKETCH_BYTES = BUCKETS * 10

const bucketOf = (ms: number): number =>
  ms > LOWEST_MS ? Math.min(BUCKETS - 1, Math.round(Math.log(ms / LOWEST_MS) * BUCKETS_PER_LOG)) : 0
const msOf = (bucket: number): number => LOWEST_MS * GROWTH ** bucket

/**
 * A latency histogram. Each instance takes 2 kB, so reuse one instance with `clear()`, and store only the output of
 * `pack()`, which takes one or two bytes per non-empty bucket.
 */
export class LatencySketch {
  readonly #counts = new Float64Array(BUCKETS)
  /** One bit for each non-empty bucket. A report fills only a few buckets, which lie far apart. */
  readonly #used = new Int32Array(BUCKETS / 32)
  /** The number of recorded values. */
  count = 0

  /** Records a latency `count` times. `count` must be an integer. */
  add(ms: number, count = 1): void {
    this.#addTo(bucketOf(ms), count)
  }

  #addTo(bucket: number, count: number): void {
    if (!(count > 0)) return
    const bits = this.#used[bucket >> 5]!
    // An unused bucket may still hold a count from before `clear()`.
    this.#counts[bucket] = (bits & (1 << (bucket & 31)) ? this.#counts[bucket]! : 0) + count
    this.#used[bucket >> 5] = bits | (1 << (bucket & 31))
    this.count += count
  }

  /** Returns the first non-empty bucket at or above `from`, or `BUCKETS`. */
  #nextUsed(from: number): number {
    for (let bucket = from; bucket < BUCKETS; bucket = (bucket | 31) + 1) {
      const bits = this.#used[bucket >> 5]! >> (bucket & 31)
      if (bits !== 0) return bucket + 31 - Math.clz32(bits & -bits)
    }
    return BUCKETS
  }

  clear(): void {
    for (let word = 0; word < this.#used.length; word++) this.#used[word] = 0
    this.count = 0
  }

  /** Returns the used buckets in ascending order, as the `Latency` of a `TrafficSample`. */
  points(): { Ms: number; Count: number }[] {
    const points = []
    for (let bucket = this.#nextUsed(0); bucket < BUCKETS; bucket = this.#nextUsed(bucket + 1))
      points.push({ Ms: msOf(bucket), Count: this.#counts[bucket]! })
    return points
  }

  /** Returns the latency that `share` (0 to 1) of the requests did not exceed, or null if the sketch is empty. */
  quantile(share: number): number | null {
    if (this.count === 0) return null
    let missing = Math.max(1, Math.ceil(share * this.count - 1e-9))
    let bucket = 0
    for (let next = this.#nextUsed(0); next < BUCKETS && missing > 0; next = this.#nextUsed(next + 1)) {
      bucket = next
      missing -= this.#counts[bucket]!
    }
    return Number(msOf(bucket).toPrecision(4))
  }

  /**
   * Encodes the non-empty buckets as varints. Each varint is the bucket's count shifted left by one bit. If the low bit
   * is set, a second varint gives the number of empty buckets skipped before this bucket.
   */
  pack(packer: VarintWriter): void {
    for (let bucket = this.#nextUsed(0), next = 0; bucket < BUCKETS; bucket = this.#nextUsed(next)) {
      const count = this.#counts[bucket]!
      packer.uint(Math.min(count, 2 ** 51) * 2 + (bucket === next ? 0 : 1))
      if (bucket !== next) packer.uint(bucket - next)
      next = bucket + 1
    }
  }

  /**
   * Decodes a packed sketch up to the byte offset `end`, and merges it into this sketch. Out-of-range buckets are
   * ignored.
   */
  unpack(unpacker: VarintReader, end: number): void {
    for (let bucket = 0; unpacker.at < end; bucket++) {
      const value = unpacker.uint()
      if (value & 1) bucket += unpacker.uint()
      if (bucket >= BUCKETS) break
      this.#addTo(bucket, Math.floor(value / 2))
    }
    unpacker.at = end
  }

  /** Merges a packed sketch into this sketch. */
  merge(packed: Uint8Array | null): void {
    if (packed !== null) this.unpack(new VarintReader(packed), packed.length)
  }
}
