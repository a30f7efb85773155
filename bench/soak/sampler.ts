/**
 * Measures the memory of the soak's processes, and the size of the store.
 */
import { cpSync, mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { DatabaseSync } from 'node:sqlite'
import { STORE_META_PREFIX } from '#store'
import type { Fleet } from '../../test/support/fleet/fleet.ts'
import type { Program } from '../../test/support/programs.ts'
import { Inspector } from '../fleet/inspector.ts'
import type { RealPod } from './real-pod.ts'

const kibOf = (bytes: number) => Math.round(bytes / 1_024)
const sizeOf = (records: readonly { bytes: number }[]) => kibOf(records.reduce((sum, { bytes }) => sum + bytes, 0))

export class Sampler {
  readonly #fleet: Fleet
  readonly #pods: readonly (readonly [name: string, pod: RealPod])[]
  readonly #inspectors = new Map<string, Inspector>()

  constructor(fleet: Fleet, pods: Readonly<Record<string, RealPod>>) {
    this.#fleet = fleet
    this.#pods = Object.entries(pods)
  }

  async attach(name: string, program: Program): Promise<void> {
    this.#inspectors.set(name, await Inspector.attach(program))
  }

  async sample(): Promise<Readonly<Record<string, number>>> {
    const figures: Record<string, number> = {}
    for (const [name, inspector] of this.#inspectors) {
      const { heap, buffers } = await inspector.liveBytes()
      figures[`${name}Kib`] = kibOf(heap + buffers)
    }
    for (const [name, pod] of this.#pods) {
      figures[`${name}Kib`] = kibOf(Number(JSON.parse(await pod.admin('/memory')).allocated))
      figures[`${name}Clusters`] = Number(/active_clusters: (\d+)/.exec(await pod.admin('/stats'))?.[1])
    }
    const records = this.#records()
    const recordsKib = sizeOf(records.filter(({ key }) => !key.startsWith(STORE_META_PREFIX)))
    return { ...figures, storeKib: sizeOf(records), recordsKib }
  }

  #records() {
    // The server has an exclusive lock on its database.
    const { root } = this.#fleet.bed
    const copy = join(root, 'store-copy')
    rmSync(copy, { recursive: true, force: true })
    cpSync(join(root, 'dc1', 'data', 'store'), copy, { recursive: true })
    using store = new DatabaseSync(join(copy, 'store.db'))
    const rows = store.prepare('SELECT key, length(key) + length(value) AS bytes FROM records').all()
    return rows.map(({ key, bytes }) => ({ key: String(Buffer.from(key as Uint8Array)), bytes: Number(bytes) }))
  }

  /** Saves the heaps, the store's keys, and Envoy's statistics and configuration. */
  async saveSnapshots(folder: string): Promise<void> {
    mkdirSync(folder, { recursive: true, mode: 0o700 })
    for (const [name, inspector] of this.#inspectors)
      await inspector.saveHeapSnapshot(join(folder, `${name}.heapsnapshot`))
    const keys = this.#records().map(({ key, bytes }) => `${bytes} ${JSON.stringify(key)}\n`)
    writeFileSync(join(folder, 'store.txt'), keys.join(''))
    for (const [name, pod] of this.#pods) {
      writeFileSync(join(folder, `${name}-stats.txt`), await pod.admin('/stats'))
      writeFileSync(join(folder, `${name}-config.json`), await pod.admin('/config_dump'))
    }
  }
}
