/**
 * Each server's CPU time during a step, and how long it waited for a CPU. Long waits mean that the step's seconds
 * measure the machine rather than the server.
 */
import type { Fleet } from '../../test/support/fleet/fleet.ts'
import type { Program } from '../../test/support/programs.ts'
import { type MainThread, mainThreadOf } from '../support/process-use.ts'

/** Counts from its construction. A server that exits counts until the last sample() before that. */
export class ServerUse {
  readonly #fleet: Fleet
  readonly #first = new Map<Program, MainThread>()
  readonly #last = new Map<Program, { readonly index: number; readonly use: MainThread }>()

  constructor(fleet: Fleet) {
    this.#fleet = fleet
    this.sample()
    for (const [server, { use }] of this.#last) this.#first.set(server, use)
  }

  sample(): void {
    for (const [index, { server }] of this.#fleet.servers.entries()) {
      const use = server?.running ? mainThreadOf(server.pid) : undefined
      if (server && use) this.#last.set(server, { index, use })
    }
  }

  /** Returns `server1.cpuS` for all threads, `server1.mainCpuS` and `server1.mainWaitS` for the main thread, and so on. */
  figures(): Readonly<Record<string, number>> {
    this.sample()
    const figures: Record<string, number> = {}
    for (const [server, { index, use }] of this.#last) {
      const fields = { cpuS: 'processCpuMs', mainCpuS: 'cpuMs', mainWaitS: 'waitMs' } as const
      for (const [figure, field] of Object.entries(fields)) {
        const name = `server${index + 1}.${figure}`
        figures[name] = (figures[name] ?? 0) + (use[field] - (this.#first.get(server)?.[field] ?? 0)) / 1_000
      }
    }
    return figures
  }
}
