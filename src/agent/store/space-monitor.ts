/**
 * Measures a server's disks and the size of its store, for the federation status and for gauges.
 */
import { stat, statfs } from 'node:fs/promises'
import { resolve } from 'node:path'
import { type Clock, errorMessageOf, type Logger, type Metrics, SECOND_MS, type Timer } from '#base'
import type { FederationProblem } from '#federation'
import type { StoreEngine } from '#store'
import type { RuntimeConfig } from '../config/runtime.ts'
import { etcdMemberPath } from '../etcd/record.ts'
import { embeddedStorePath } from './data-kinds.ts'
import { findDiskProblem, findStoreSizeProblem } from './space-problems.ts'

const MEASURE_INTERVAL_MS = 5 * SECOND_MS

interface Dependencies {
  readonly engine: Pick<StoreEngine, 'usage'>
  readonly clock: Clock
  readonly log: Logger
  readonly metrics: Metrics
}

type Settings = Pick<RuntimeConfig, 'nodeName' | 'dataDir' | 'store' | 'backup'>

const deviceOf = async (path: string) => (await stat(path).catch(() => undefined))?.dev

export class SpaceMonitor {
  readonly #config: Settings
  readonly #dependencies: Dependencies
  #ofDisks: readonly FederationProblem[] = []
  #ofStore: FederationProblem | undefined
  #timers: readonly Timer[] = []

  constructor(config: Settings, dependencies: Dependencies) {
    this.#config = config
    this.#dependencies = dependencies
  }

  start(): void {
    // Separately, because a store often hangs when its disk is full.
    this.#timers = [this.#repeat(() => this.#measureDisks()), this.#repeat(() => this.#measureStore())]
  }

  stop(): void {
    for (const timer of this.#timers) timer.cancel()
  }

  /** Returns the problems of the last successful measurements. */
  problems(): readonly FederationProblem[] {
    return this.#ofStore ? [...this.#ofDisks, this.#ofStore] : this.#ofDisks
  }

  #repeat(measure: () => Promise<void>): Timer {
    const { clock, log } = this.#dependencies
    let isRunning = false
    const run = () => {
      if (isRunning) return
      isRunning = true
      void measure()
        .catch((error: unknown) => log.debug('failed to measure the free space', { error: errorMessageOf(error) }))
        .finally(() => {
          isRunning = false
        })
    }
    run()
    return clock.every(MEASURE_INTERVAL_MS, run)
  }

  async #measureDisks(): Promise<void> {
    const { nodeName, dataDir, backup, store } = this.#config
    const { metrics } = this.#dependencies
    // Each can be a mount point or a link to another disk.
    const directories = dataDir === '' ? [] : [dataDir, embeddedStorePath(dataDir), etcdMemberPath(dataDir)]
    const etcdDevice = store.kind === 'own-etcd' ? await deviceOf(etcdMemberPath(dataDir)) : undefined
    const devices = new Set<number>()
    const problems: FederationProblem[] = []
    for (const path of [...directories, ...(backup?.directory ? [backup.directory] : [])].map((each) =>
      resolve(each),
    )) {
      const device = await deviceOf(path)
      if (device === undefined || devices.has(device)) continue
      devices.add(device)
      const disk = await statfs(path)
      metrics.gauge('hanse.disk.free_bytes', disk.bavail * disk.bsize, { path })
      metrics.gauge('hanse.disk.size_bytes', disk.blocks * disk.bsize, { path })
      const problem = findDiskProblem(nodeName, path, disk, device === etcdDevice)
      if (problem) problems.push(problem)
    }
    this.#ofDisks = problems
  }

  async #measureStore(): Promise<void> {
    const { engine, metrics } = this.#dependencies
    const usage = await engine.usage?.()
    if (usage === undefined) return
    metrics.gauge('hanse.store.used_bytes', usage.usedBytes)
    metrics.gauge('hanse.store.full', usage.isFull ? 1 : 0)
    if (usage.limitBytes !== undefined) metrics.gauge('hanse.store.limit_bytes', usage.limitBytes)
    this.#ofStore = findStoreSizeProblem(this.#config.store.kind, usage)
  }
}
