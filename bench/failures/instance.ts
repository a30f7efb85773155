/**
 * A pod in a sequence of the benchmark `failures`. It performs its steps in turn, and records its outages for the oracle.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Fleet, FleetPod } from '../../test/support/fleet/fleet.ts'
import { type Host, silence } from './hosts.ts'
import type { Outage } from './oracle.ts'
import type { FaultName, Step } from './sequence.ts'
import type { World } from './world.ts'

/** How long a pod that is being removed keeps running while it is unready. */
const TERMINATION_MS = 7_000
const NEVER = Number.POSITIVE_INFINITY

type Repair = () => unknown

/** One pod, from its registration to its removal. */
export class Instance {
  readonly outages: Outage[] = []
  readonly #world: World
  readonly #fleet: Fleet
  readonly #pod: FleetPod
  readonly #megabits: number | undefined
  #host!: Host
  #lastStep: Promise<void> = Promise.resolve()

  /** Creates an unready pod, which the step `add` starts. */
  constructor(world: World, fleet: Fleet, service: number, megabits: number | undefined) {
    this.#world = world
    this.#fleet = fleet
    this.#pod = fleet.addPod(service, false)
    this.#megabits = megabits
  }

  get ip(): string {
    return this.#pod.ip
  }

  /** Performs a step once the previous one has ended. */
  perform(step: Step): Promise<void> {
    this.#lastStep = this.#lastStep.then(() => {
      if ('forMs' in step) return this.#fail(step)
      return step.action === 'add' ? this.#start() : this.#remove()
    })
    return this.#lastStep
  }

  async #start(): Promise<void> {
    await this.#world.write()
    this.#host = await this.#world.startPod(this.#fleet, this.#pod)
    if (this.#megabits) this.#host.limitLink(this.#megabits)
    await this.#serve()
    const repairMs = Date.now()
    await this.#setReady(true)
    this.outages.push({ instance: this.ip, effect: 'unready', fromMs: 0, appliedMs: 0, repairMs, untilMs: Date.now() })
  }

  async #remove(): Promise<void> {
    await this.#inject('unready')
    await sleep(TERMINATION_MS)
    const deregister = () => this.#fleet.deletePod(this.#pod).then(() => this.#world.write())
    const endCrash = await this.#begin('crash', () => this.#host.remove().then(() => deregister))
    await endCrash()
  }

  async #fail({ action, forMs, noticedAfterMs }: Extract<Step, { forMs: number }>): Promise<void> {
    const repairs = [await this.#inject(action)]
    if (noticedAfterMs !== undefined) {
      await sleep(noticedAfterMs)
      repairs.push(await this.#inject('unready'))
    }
    await sleep(forMs - (noticedAfterMs ?? 0))
    for (const repair of repairs) await repair()
  }

  #inject(fault: FaultName): Promise<Repair> {
    const host = this.#host
    const serve = () => this.#serve()
    switch (fault) {
      case 'restart':
        return this.#begin('shutdown', () => host.shutDown().then(() => serve))
      case 'crash':
        return this.#begin('crash', () => host.crash().then(() => serve))
      case 'sidecar-crash':
        return this.#begin('crash', () => host.killEnvoy().then(() => () => host.restartEnvoy()))
      case 'pause':
        return this.#begin('pause', async () => host.pause('application'))
      case 'sidecar-pause':
        return this.#begin('silence', async () => host.pause('envoy'))
      case 'silence':
        return this.#begin('silence', async () => silence(host.ip, host.inside))
      case 'unready':
        return this.#begin('unready', () => this.#setReady(false).then(() => () => this.#setReady(true)))
    }
  }

  /** Begins an outage, which lasts until the returned function has run the repair that `inject` returns. */
  async #begin(effect: Outage['effect'], inject: () => Promise<Repair>): Promise<Repair> {
    const fromMs = Date.now()
    const repair = await inject()
    const outage = { instance: this.ip, effect, fromMs, appliedMs: Date.now(), repairMs: NEVER, untilMs: NEVER }
    this.outages.push(outage)
    return async () => {
      outage.repairMs = Date.now()
      await repair()
      outage.untilMs = Date.now()
    }
  }

  #serve(): Promise<void> {
    return this.#host.serve(this.#world.arrivalsFile)
  }

  #setReady(isReady: boolean): Promise<void> {
    this.#fleet.workloads.putPod(this.#pod, isReady)
    return this.#world.write()
  }
}
