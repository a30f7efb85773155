/**
 * Counts responses by status. HTTP status codes (100 to 599) and gRPC failure codes (1 to 16) share one number range.
 */
import { VarintReader, type VarintWriter } from './packing.ts'

/** The names of the gRPC statuses from code 1. `OK` is not counted, because such a call already counts as HTTP 200. */
const GRPC_NAMES = (
  'CANCELLED UNKNOWN INVALID_ARGUMENT DEADLINE_EXCEEDED NOT_FOUND ALREADY_EXISTS PERMISSION_DENIED RESOURCE_EXHAUSTED ' +
  'FAILED_PRECONDITION ABORTED OUT_OF_RANGE UNIMPLEMENTED INTERNAL UNAVAILABLE DATA_LOSS UNAUTHENTICATED'
).split(' ')

/** Maximum number of different statuses in one record. Responses with further statuses count only as requests. */
export const MAX_STATUSES = 32
/** The size of the largest packed record. */
export const MAX_STATUS_BYTES = 1 + MAX_STATUSES * 10

/** Whether a code is a gRPC failure. */
export const isGrpcStatus = (code: number): boolean => code >= 1 && code <= GRPC_NAMES.length
/** Whether responses with this code are counted. */
export const isCountedStatus = (code: number): boolean => isGrpcStatus(code) || (code >= 100 && code < 600)

/** A reusable count of responses for each status. It allocates nothing, because it is filled for every sample. */
export class StatusCounts {
  readonly #codes = new Uint16Array(MAX_STATUSES)
  readonly #counts = new Float64Array(MAX_STATUSES)
  size = 0

  clear(): void {
    this.size = 0
  }

  add(code: number, count: number): void {
    if (!(count > 0) || !isCountedStatus(code)) return
    let at = 0
    while (at < this.size && this.#codes[at] !== code) at++
    if (at === MAX_STATUSES) return
    if (at === this.size) {
      this.#codes[this.size++] = code
      this.#counts[at] = 0
    }
    this.#counts[at] = Math.min(this.#counts[at]! + count, Number.MAX_SAFE_INTEGER)
  }

  /** Whether there are exactly `count` responses, all with this code. */
  isOnly(code: number, count: number): boolean {
    return count === 0 ? this.size === 0 : this.size === 1 && this.#codes[0] === code && this.#counts[0] === count
  }

  /**
   * Writes the number of listed statuses shifted left by one bit, and then each code and count. The low bit means that
   * all other `requests` got a 200, which is then not listed.
   */
  pack(packer: VarintWriter, requests = 0): void {
    let responses = 0
    let ok = -1
    for (let at = 0; at < this.size; at++) {
      if (this.#codes[at] === 200) ok = at
      if (!isGrpcStatus(this.#codes[at]!)) responses += this.#counts[at]!
    }
    const implied = responses === requests ? ok : -1
    packer.uint(this.size * 2 - (implied < 0 ? 0 : 1))
    for (let at = 0; at < this.size; at++) {
      if (at === implied) continue
      packer.uint(this.#codes[at]!)
      packer.uint(this.#counts[at]!)
    }
  }

  /** Adds packed counts, which may be malformed if they come from another datacenter. */
  unpack(unpacker: VarintReader, requests = 0): void {
    const header = Math.min(unpacker.uint(), 2 * MAX_STATUSES)
    let others = requests
    for (let left = header >> 1; left > 0; left--) {
      const code = unpacker.uint()
      const count = unpacker.uint()
      this.add(code, count)
      if (!isGrpcStatus(code)) others -= count
    }
    if (header & 1) this.add(200, others)
  }

  merge(packed: Uint8Array | null): void {
    if (packed !== null) this.unpack(new VarintReader(packed))
  }

  /** The `Statuses` of a `TrafficEdgeCounters`. */
  toBytes(packer: VarintWriter): Buffer | null {
    if (this.size === 0) return null
    packer.length = 0
    this.pack(packer)
    return Buffer.from(packer.bytes.subarray(0, packer.length))
  }

  /**
   * The `Statuses` of a `TrafficStats`, with sorted keys. Only JSON.parse() makes such an object sparse. For an assigned
   * key 503, V8 allocates an array of 6 kB, which every later step scans.
   */
  byName(): Record<string, number> | null {
    if (this.size === 0) return null
    const entries: string[] = []
    for (let at = 0; at < this.size; at++) {
      const code = this.#codes[at]!
      entries.push(`"${GRPC_NAMES[code - 1] ?? code}":${this.#counts[at]}`)
    }
    return JSON.parse(`{${entries.sort().join()}}`)
  }
}
