/**
 * Lowers a server's capacity while its memory is nearly used up.
 *
 * The capacity in limits.ts is an estimate. What really fits depends on the catalog, on the proxies' upstreams, and on a
 * managed etcd in the same cgroup.
 */
import { type Clock, type MemoryUsage, SECOND_MS } from '#base'

const MIB = 1024 * 1024
/** The reserve for the streams that are starting, and for the program's own code, which is page cache. */
const BASE_RESERVE_BYTES = 24 * MIB
/** What an admitted proxy needs later: its traffic reports, and the garbage of a rollout. */
const STREAM_RESERVE_BYTES = 128 * 1024
/** The largest reserve, as a share of the limit. */
const MAX_RESERVE_SHARE = 0.2
/** Refusing so few streams would take down a small mesh and save almost nothing. */
const MIN_STREAMS = 32
/** The share of its streams to which a server shrinks, as they end, once most of the reserve is used. */
const EXHAUSTED_SHARE = 0.9
/** The ended streams between two forced collections. Each leaves about 150 KiB of buffers. */
export const STREAMS_PER_COLLECTION = 32
/** The largest share of the time that forced collections take. */
const MAX_COLLECTION_SHARE = 0.2
const SAMPLE_MS = SECOND_MS / 10

interface Dependencies {
  readonly clock: Clock
  /** Reads each limit at which the process would be killed. */
  readonly usage: () => readonly MemoryUsage[]
  readonly collect: () => void
}

/** What the memory allows now. */
export interface MemoryVerdict {
  /** Whether less than twice the reserve is free. */
  readonly isLow: boolean
  /** The number of streams that fit; infinite while the reserve is free. */
  readonly streams: number
}

/** Compares the free memory with a reserve. It reads the memory only on demand, so it costs an idle server nothing. */
export class MemoryGuard {
  readonly #dependencies: Dependencies
  #sample: { readonly atMs: number; readonly usage: readonly MemoryUsage[] } | undefined
  /** The number of streams at which the current shortage began. */
  #ceiling: number | undefined
  #endedStreams = 0
  #nextCollectionMs = Number.NEGATIVE_INFINITY

  constructor(dependencies: Dependencies) {
    this.#dependencies = dependencies
  }

  /** @param admitted - the server's current number of streams */
  check(admitted: number): MemoryVerdict {
    const reserves = this.#freeReserves(admitted)
    if (reserves >= 1) {
      this.#ceiling = undefined
      return { isLow: reserves < 2, streams: Number.POSITIVE_INFINITY }
    }
    // The allocators keep the memory of a closed stream, so a new stream can replace it although usage has not fallen.
    this.#ceiling ??= admitted
    const streams = reserves < 0.5 ? Math.floor(this.#ceiling * EXHAUSTED_SHARE) : this.#ceiling
    return { isLow: true, streams: Math.max(MIN_STREAMS, streams) }
  }

  /**
   * Whether streams may wait to start. Their connections must not take the memory that their configs will need, or the
   * server would reach its ceiling with few proxies.
   */
  hasRoomFor(admitted: number, waiting: number): boolean {
    return this.#freeReserves(admitted, BASE_RESERVE_BYTES + waiting * STREAM_RESERVE_BYTES) >= 1
  }

  /**
   * Counts a stream that has ended or was refused, and collects garbage if memory is short. Refused proxies keep
   * retrying, and V8 would let their buffers pile up beyond the reserve of a small server.
   */
  onStreamEnd(admitted: number): void {
    const { clock, collect } = this.#dependencies
    const startMs = clock.nowMs()
    if (++this.#endedStreams < STREAMS_PER_COLLECTION || startMs < this.#nextCollectionMs) return
    if (this.#freeReserves(admitted) >= 1) return
    collect()
    this.#endedStreams = 0
    this.#nextCollectionMs = startMs + (clock.nowMs() - startMs) / MAX_COLLECTION_SHARE
  }

  /** Returns the free memory under the tightest limit, as a multiple of the reserve. */
  #freeReserves(admitted: number, promisedBytes = 0): number {
    const { clock, usage } = this.#dependencies
    const atMs = clock.nowMs()
    if (!this.#sample || atMs - this.#sample.atMs >= SAMPLE_MS) this.#sample = { atMs, usage: usage() }
    const wantedBytes = BASE_RESERVE_BYTES + Math.max(admitted, this.#ceiling ?? 0) * STREAM_RESERVE_BYTES
    return Math.min(
      ...this.#sample.usage.map(
        ({ limitBytes, usedBytes }) =>
          (limitBytes - usedBytes - promisedBytes) / Math.min(wantedBytes, limitBytes * MAX_RESERVE_SHARE),
      ),
    )
  }
}
