/**
 * Measures what a step costs the fleet's server: CPU time, memory, xDS bytes and recomputations.
 */
import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout } from 'node:timers/promises'
import type { Fleet } from '../../test/support/fleet/fleet.ts'
import type { Program } from '../../test/support/programs.ts'
import { memoryOf, readProcessFile } from '../support/process-use.ts'
import { Inspector } from './inspector.ts'
import { ServerUse } from './server-use.ts'

export const MIB = 2 ** 20
const MEMORY_POLL_MS = 100
/** A server that runs for less than this share of the time is idle. */
const IDLE_SHARE = 0.1
const QUIET_MS = 300
const MAX_SETTLE_MS = 120_000

/** The named results of a step. */
export type Figures = Readonly<Record<string, number>>

export class Meter {
  readonly #fleet: Fleet
  readonly #profiles: string | undefined
  readonly #isInspected: boolean
  readonly #inspectors = new Map<Program, Promise<Inspector>>()

  /**
   * @param isInspected - whether the server has an inspector port. Each step then ends with a garbage collection.
   * @param profiles - the directory for a CPU profile of each step
   */
  constructor(fleet: Fleet, isInspected = false, profiles?: string) {
    this.#isInspected = isInspected
    this.#fleet = fleet
    this.#profiles = profiles
  }

  get server(): Program {
    const { server } = this.#fleet.datacenter
    if (!server?.running) throw new Error(`the server has exited:\n${server?.output.slice(-2_000)}`)
    return server
  }

  /** Undefined unless the server has an inspector port. */
  async inspector(): Promise<Inspector | undefined> {
    const { server } = this
    if (this.#isInspected && !this.#inspectors.has(server)) this.#inspectors.set(server, Inspector.attach(server))
    return this.#inspectors.get(server)
  }

  /** The anonymous resident memory of the largest server. */
  get memoryMib(): number {
    const sizes = this.#fleet.servers.map(({ server }) => {
      const status = server?.running ? readProcessFile(server.pid, 'status') : ''
      return Number(/^RssAnon:\s+(\d+)/m.exec(status)?.[1] ?? 0) / 1_024
    })
    return Math.max(...sizes)
  }

  /** The anonymous memory of the largest server, together with its etcd member. */
  get #containerMib(): number {
    return Math.max(...this.#fleet.servers.map(({ server }) => (server?.running ? memoryOf(server.pid) : 0))) / MIB
  }

  /** The CPU time of the server's threads, except the profiler's. Clock ticks would be too coarse for one change. */
  get cpuMs(): number {
    const threads = readdirSync(`/proc/${this.server.pid}/task`)
    return threads
      .filter((thread) => !this.#read(thread, 'comm').includes('Prof'))
      .reduce((sum, thread) => sum + this.#cpuMsOf(thread), 0)
  }

  #cpuMsOf(thread: string): number {
    return Number(this.#read(thread, 'schedstat').split(' ')[0]) / 1e6
  }

  #read(thread: string, file: string): string {
    return readProcessFile(this.server.pid, `task/${thread}/${file}`)
  }

  /** Waits for `minMs`, and further until the server's main thread is idle and sends nothing. */
  async settle(minMs = QUIET_MS): Promise<void> {
    const { totals } = this.#fleet
    const quietMs = Math.min(minMs, QUIET_MS)
    await setTimeout(minMs - quietMs)
    const busyMs = () => this.#cpuMsOf(String(this.server.pid))
    for (let waitedMs = 0; waitedMs < MAX_SETTLE_MS; waitedMs += quietMs) {
      const [beforeMs, responses] = [busyMs(), totals.responses]
      await setTimeout(quietMs)
      if (busyMs() - beforeMs < IDLE_SHARE * quietMs && totals.responses === responses) return
    }
    throw new Error('the server does not become idle')
  }

  /** Runs a step, and adds its total cost to the figures that it returns. */
  async measure(name: string, step: () => Promise<Figures | undefined>): Promise<Figures> {
    const { totals } = this.#fleet
    const inspector = await this.inspector()
    if (this.#profiles) await inspector?.startProfile()
    const [cpuMs, bytes, startMs] = [this.cpuMs, totals.bytes, performance.now()]
    let peakMib = this.memoryMib
    const use = new ServerUse(this.#fleet)
    const poll = setInterval(() => {
      use.sample()
      if (this.#fleet.datacenter.server?.running) peakMib = Math.max(peakMib, this.memoryMib)
    }, MEMORY_POLL_MS)
    const own = await step().finally(() => clearInterval(poll))
    const figures = {
      ...own,
      wallS: (performance.now() - startMs) / 1_000,
      cpuS: (this.cpuMs - cpuMs) / 1_000,
      xdsMib: (totals.bytes - bytes) / MIB,
      memoryMib: this.memoryMib,
      peakMib,
      ...(this.#fleet.servers.length > 1 && { containerMib: this.#containerMib }),
      ...use.figures(),
    }
    if (inspector === undefined) return figures
    if (this.#profiles) await inspector.saveProfile(join(this.#profiles, name))
    const { heap, buffers } = await inspector.liveBytes()
    return { ...figures, liveHeapMib: heap / MIB, liveBuffersMib: buffers / MIB }
  }
}
