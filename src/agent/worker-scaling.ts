/**
 * Autoscales the worker threads that serve cached reads. Starts workers under sustained read load, within CPU and
 * memory limits, and stops idle workers.
 */
import type { DnsServer, HttpServer, WorkerPool } from '#api'
import {
  type Clock,
  CPU_CORE_COUNT,
  cgroupLimits,
  createEventLoopUsageSampler,
  type Logger,
  residentMemoryBytes,
} from '#base'

/**
 * Upper limit for automatic scaling. With more workers, the main thread would have no time left for the requests that
 * the workers cannot serve.
 */
const MAX_AUTOMATIC_WORKERS = 15
export const WORKER_SCALING_INTERVAL_MS = 5_000
/** Workers stop after this long without load. */
export const WORKER_IDLE_TIMEOUT_MS = 30_000
/** Resident memory of one worker under load. An empty Node worker thread uses 7 to 10 MiB. */
export const WORKER_MEMORY_BYTES = 12 * 1024 * 1024
/** Memory budget of all worker threads together, as a fraction of the memory that the server uses without them. */
const WORKER_MEMORY_FRACTION = 0.5
/** No worker is started if memory use would exceed this fraction of the cgroup's memory limit. */
const CGROUP_LIMIT_FRACTION = 0.75

/**
 * Default thresholds. Workers start when the main thread's utilization reaches `busyShare` and the cached reads per
 * second reach `startPerS`.
 */
const AUTOMATIC_THRESHOLDS = { busyShare: 0.6, startPerS: 1_000, stopPerS: 500 }
/**
 * Thresholds that apply if `performance.reader_threads` is set. They are low, so that any sustained load starts
 * workers.
 */
const CONFIGURED_THRESHOLDS = { busyShare: 0, startPerS: 100, stopPerS: 10 }

/** The process's resource usage and limits. */
export interface ProcessResources {
  cores(): number
  memoryLimitBytes(): number
  residentBytes(): number | undefined
  /** Utilization of the main thread since the last call. */
  busyShare(): number
}

const usableCores = (): number => Math.min(CPU_CORE_COUNT, Math.floor(cgroupLimits().cores))

const ownResources = (): ProcessResources => ({
  cores: usableCores,
  memoryLimitBytes: () => cgroupLimits().memoryBytes,
  residentBytes: residentMemoryBytes,
  busyShare: createEventLoopUsageSampler(),
})

interface ScalingOptions {
  readonly clock: Clock
  readonly log: Logger
  readonly http: Pick<HttpServer, 'cachedResponseCount'>
  readonly dns: Pick<DnsServer, 'answeredAtOnce'>
  readonly resources?: ProcessResources
}

type ScalablePool = Pick<WorkerPool, 'start' | 'stop' | 'count' | 'threads' | 'servedCount' | 'sharedBytes'>

/** Whether worker threads can ever be used on this host. @param wanted - `performance.reader_threads` */
export function canUseWorkerThreads(wanted: number | undefined): boolean {
  return process.platform === 'linux' && (wanted ?? usableCores() - 1) > 0
}

/** Starts the configured workers, then scales them with the load. @returns a function that stops the autoscaling */
export async function startWorkerScaling(
  readers: ScalablePool,
  wanted: number | undefined,
  { clock, log, http, dns, resources = ownResources() }: ScalingOptions,
): Promise<() => void> {
  const thresholds = wanted === undefined ? AUTOMATIC_THRESHOLDS : CONFIGURED_THRESHOLDS
  const budget = new MemoryBudget(readers, resources)
  const grow = async () => {
    const most = wanted ?? Math.min(resources.cores() - 1, MAX_AUTOMATIC_WORKERS)
    const before = readers.count
    const more = Math.min(most - before, budget.moreThreads())
    if (more > 0) await readers.start(more)
    budget.noteThreads()
    if (readers.count > before) log.info('started worker threads', { running: readers.count, most })
  }
  if (wanted !== undefined) {
    await grow()
    if (readers.count < wanted) log.info('more worker threads will start under load, as memory allows', { wanted })
  }
  const answered = () => http.cachedResponseCount + dns.answeredAtOnce + readers.servedCount
  let before = answered()
  let idleMs = 0
  let growing: Promise<void> | undefined
  const looking = clock.every(WORKER_SCALING_INTERVAL_MS, () => {
    const answers = answered() - before
    before += answers
    const perS = (answers * 1_000) / WORKER_SCALING_INTERVAL_MS
    const isBusy = resources.busyShare() >= thresholds.busyShare
    idleMs = perS < thresholds.stopPerS ? idleMs + WORKER_SCALING_INTERVAL_MS : 0
    if (growing !== undefined) return
    budget.noteThreads()
    if (idleMs >= WORKER_IDLE_TIMEOUT_MS && readers.count > 0) {
      log.info('stopping idle worker threads', { running: readers.count })
      readers.stop()
    } else if (isBusy && perS >= thresholds.startPerS) {
      growing = grow().finally(() => {
        growing = undefined
      })
    }
  })
  return () => looking.cancel()
}

/**
 * Limits the number of worker threads by their memory use. Total memory must stay within 1.5 times what the server uses
 * without workers, and below the cgroup's memory limit.
 */
class MemoryBudget {
  readonly #readers: ScalablePool
  readonly #resources: ProcessResources
  readonly #startBytes: number
  /**
   * The number of worker threads whose memory may still be resident, including threads that have exited. The allocator
   * may retain an exited thread's memory for reuse. That memory must count as worker memory, not as part of the
   * baseline from which the budget is computed.
   */
  #peakThreads = 0

  constructor(readers: ScalablePool, resources: ProcessResources) {
    this.#readers = readers
    this.#resources = resources
    this.#startBytes = resources.residentBytes() ?? 0
  }

  /**
   * Returns how many more threads fit in the memory budget. Threads that are still draining count against the budget.
   */
  moreThreads(): number {
    const { threads, sharedBytes } = this.#readers
    const resident = this.#resources.residentBytes()
    if (resident === undefined) return 0
    const ownBytes = Math.max(this.#startBytes, resident - this.#peakThreads * WORKER_MEMORY_BYTES - sharedBytes)
    const byShare = ownBytes * WORKER_MEMORY_FRACTION - threads * WORKER_MEMORY_BYTES - sharedBytes
    const byLimit = this.#resources.memoryLimitBytes() * CGROUP_LIMIT_FRACTION - resident
    return Math.floor(Math.min(byShare, byLimit) / WORKER_MEMORY_BYTES)
  }

  noteThreads(): void {
    const grownBytes = (this.#resources.residentBytes() ?? Number.POSITIVE_INFINITY) - this.#startBytes
    const notReturned = Math.min(this.#peakThreads, Math.ceil(grownBytes / WORKER_MEMORY_BYTES))
    this.#peakThreads = Math.max(notReturned, this.#readers.threads)
  }
}
