/**
 * Measures the memory of the soak's processes, and the size of the store.
 */
import { cpSync, mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { DatabaseSync } from 'node:sqlite'
import { embeddedStorePath } from '../../src/agent/store/data-kinds.ts'
import type { Fleet } from '../../test/support/fleet/fleet.ts'
import type { Program } from '../../test/support/programs.ts'
import { Inspector } from '../fleet/inspector.ts'
import type { RealPod } from './real-pod.ts'

const kibOf = (bytes: number) => Math.round(bytes / 1_024)

export class Sampler {
  readonly #fleet: Fleet
  readonly #real: RealPod
  readonly #inspectors = new Map<string, Inspector>()

  constructor(fleet: Fleet, real: RealPod) {
    this.#fleet = fleet
    this.#real = real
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
    const records = this.#records()
    return {
      ...figures,
      storeKib: kibOf(records.reduce((sum, { bytes }) => sum + Number(bytes), 0)),
      envoyKib: kibOf(Number(JSON.parse(await this.#real.admin('/memory')).allocated)),
      records: records.length,
      envoyStatistics: (await this.#real.admin('/stats')).split('\n').length,
    }
  }

  #records() {
    // The server has an exclusive lock on its database.
    const { root } = this.#fleet.bed
    const copy = join(root, 'store-copy')
    rmSync(copy, { recursive: true, force: true })
    cpSync(embeddedStorePath(join(root, 'dc1', 'data')), copy, { recursive: true })
    using store = new DatabaseSync(join(copy, 'store.db'))
    return store.prepare('SELECT key, length(key) + length(value) AS bytes FROM records').all()
  }

  /** Saves the heaps, the store's keys, and Envoy's statistics and configuration. */
  async saveSnapshots(folder: string): Promise<void> {
    mkdirSync(folder, { recursive: true, mode: 0o700 })
    for (const [name, inspector] of this.#inspectors)
      await inspector.saveHeapSnapshot(join(folder, `${name}.heapsnapshot`))
    const keys = this.#records().map(
      ({ key, bytes }) => `${bytes} ${JSON.stringify(String(Buffer.from(key as Uint8Array)))}\n`,
    )
    writeFileSync(join(folder, 'store.txt'), keys.join(''))
    writeFileSync(join(folder, 'envoy-stats.txt'), await this.#real.admin('/stats'))
    writeFileSync(join(folder, 'envoy-config.json'), await this.#real.admin('/config_dump'))
  }
}
