/**
 * Drives fleets that run in processes of their own (main.ts), and compares this build's with the last release's.
 */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'
import { median } from '../support/child.ts'
import { sized } from '../support/smoke.ts'

const MAIN = fileURLToPath(new URL('main.ts', import.meta.url))
/** In a longer window, the server's periodic work and garbage collection would drown the cost of one change. */
const WINDOW = '--window=100'
const TURNS = sized(3, 1)

export interface FleetSize {
  readonly pods: number
  readonly services: number
  readonly upstreams: number | 'all'
}

/** All fleets have the same size in the smoke form. */
export const fleetSize = (pods: number, services: number, upstreams: FleetSize['upstreams']): FleetSize => ({
  pods: sized(pods, 40),
  services: sized(services, 20),
  upstreams,
})

export class FleetProcess {
  readonly label: string
  readonly #child
  readonly #exited: Promise<unknown>
  readonly #lines: AsyncIterator<string>
  readonly #release: string
  readonly #steps: Readonly<Record<string, unknown>>[] = []

  constructor(size: FleetSize, flags: readonly string[]) {
    const calls = size.upstreams === 'all' ? 'allow-all' : `${size.upstreams} upstreams each`
    this.label = `${size.pods.toLocaleString('en')} pods, ${size.services.toLocaleString('en')} Services, ${calls}`
    this.#release = flags.includes('--released') ? 'baseline' : 'this build'
    const args = [...Object.entries(size).map(([name, value]) => `--${name}=${value}`), ...flags]
    process.stdout.write(`  ${args.join(' ')}\n`)
    this.#child = spawn(process.execPath, [...process.execArgv, MAIN, WINDOW, '--stdin', ...args], {
      stdio: ['pipe', 'pipe', 'inherit'],
    })
    // run() reports a fleet that has exited.
    this.#child.stdin.on('error', () => undefined)
    this.#exited = once(this.#child, 'exit')
    this.#lines = createInterface(this.#child.stdout)[Symbol.asyncIterator]()
  }

  /** Waits until the Envoys are connected, and runs steps. Between calls, the Envoys send no traffic reports. */
  async run(...steps: readonly string[]): Promise<void> {
    if (this.#steps.length === 0) await this.#readUntil('connect')
    for (const step of steps) {
      this.#child.stdin.write(`${step}\n`)
      await this.#readUntil(step)
    }
  }

  /** Returns a figure of each time that a step has run. */
  figures(step: string, name: string): number[] {
    return this.#steps.filter((each) => each['step'] === step).map((each) => Number(each[name]))
  }

  /** Returns the median of those. */
  figure(step: string, name: string): number {
    return median(this.figures(step, name))
  }

  async stop(): Promise<void> {
    this.#child.stdin.end()
    await this.#exited
  }

  async #readUntil(step: string): Promise<void> {
    do {
      const { value, done } = await this.#lines.next()
      if (done) throw new Error(`the fleet exited before the end of the step "${step}"`)
      process.stdout.write(`    ${this.#release}: ${value}\n`)
      this.#steps.push(JSON.parse(value))
    } while (this.#steps.at(-1)?.['step'] !== step)
  }
}

/** Runs one fleet. @param words - flags and steps */
export async function runFleet(size: FleetSize, words: string): Promise<FleetProcess> {
  const { flags = [], steps = [] } = Object.groupBy(words.split(' '), (word) =>
    word.startsWith('-') ? 'flags' : 'steps',
  )
  const fleet = new FleetProcess(size, flags)
  await fleet.run(...steps).finally(() => fleet.stop())
  return fleet
}

/** The steps of a comparison. */
interface Plan {
  readonly first?: readonly string[]
  /** Each runs three times in both fleets, in turns. */
  readonly alternating: readonly string[]
  /** Only for the release's fleet, at the end. */
  readonly last?: readonly string[]
}

/** Runs a fleet of this build and one of the last release. One idles while the other is measured. */
export async function compareFleets(size: FleetSize, flags: string, plan: Plan) {
  const { first = [], alternating, last = [] } = plan
  const run = new FleetProcess(size, flags.split(' '))
  const fleets = [run]
  try {
    await run.run(...first)
    const released = new FleetProcess(size, ['--released', ...flags.split(' ')])
    fleets.push(released)
    await released.run(...first)
    for (const step of alternating)
      for (let turn = 0; turn < TURNS; turn++) for (const fleet of fleets) await fleet.run(step)
    await run.stop()
    await released.run(...last)
    return { run, released }
  } finally {
    await Promise.all(fleets.map((fleet) => fleet.stop()))
  }
}
