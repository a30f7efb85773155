/**
 * Plays sequences of the benchmark `failures`. They mostly wait, so all run at once, each with a Service of its own.
 * They share the calling sidecar, the API gateway and the mesh gateways.
 */
import { writeFileSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { clusterIpOf, numbers } from '../../test/support/fleet/fleet.ts'
import { Instance } from './instance.ts'
import type { Kind } from './kinds.ts'
import type { Call, Flow } from './load.ts'
import { judge, type Outage, SETTLE_MS, type Verdict } from './oracle.ts'
import { type RunningLoad, readArrivals, startLoad } from './play.ts'
import { ENTRIES, type Sequence, type SpecialCall } from './sequence.ts'
import type { World } from './world.ts'

/** Longer than a pause and a transfer on a slow link together, behind which a call may wait. */
const TIMEOUT_MS = 60_000
/** To save CPU, the calls have their full rate only for this long after each step, and otherwise a fraction of it. */
const BUSY_MS = 8_000
const QUIET_SHARE = 1 / 4
const CLIENTS = 2
const FIRST_EDGE_PORT = 10_000
const CONCURRENT_STARTS = 3

type Entry = SpecialCall['entry']

/** The load during the sequences. */
export interface SequenceOptions {
  readonly seconds: number
  /** Calls per second in each flow, after a step. */
  readonly rate: number
}

/** A call with its verdict. */
export interface JudgedCall extends Call {
  readonly entry: Entry
  readonly receivers: readonly string[]
  readonly verdict: Verdict
}

/** What happened in one sequence. */
export interface History {
  readonly sequence: Sequence
  readonly startMs: number
  /** The address of each instance, by its number. */
  readonly addresses: readonly string[]
  readonly outages: readonly Outage[]
  readonly calls: readonly JudgedCall[]
}

/** A sequence's Service, and its instances so far. */
class Service {
  readonly sequence: Sequence
  readonly instances: Instance[] = []
  readonly number: number
  readonly #createInstance: () => Instance

  constructor(world: World, sequence: Sequence, { number, fleet }: Awaited<ReturnType<World['addService']>>) {
    this.sequence = sequence
    this.number = number
    this.#createInstance = () => new Instance(world, fleet, number, sequence.megabits)
  }

  instance(number: number): Instance {
    this.instances[number] ??= this.#createInstance()
    return this.instances[number]
  }

  flowId(entry: Entry, kind: Kind): string {
    return `${this.sequence.name}/${entry}/${kind.name}`
  }

  edgePort(kind: Kind): number {
    return FIRST_EDGE_PORT + 10 * this.number + this.sequence.kinds.indexOf(kind)
  }
}

async function startServices(world: World, sequences: readonly Sequence[]): Promise<Service[]> {
  const services: Service[] = []
  for (const sequence of sequences)
    services.push(new Service(world, sequence, await world.addService(sequence.target, sequence.kinds)))
  const queue = services
    .flatMap((service) => numbers(service.sequence.instances).map((number) => service.instance(number)))
    .values()
  await Promise.all(
    numbers(CONCURRENT_STARTS).map(async () => {
      for (const instance of queue) await instance.perform({ atMs: 0, instance: 0, action: 'add' })
    }),
  )
  await world.routeEdge(
    services.flatMap((service) =>
      service.sequence.kinds.map((kind) => ({ port: service.edgePort(kind), service: service.number, kind })),
    ),
  )
  return services
}

function flowsOf(world: World, service: Service, entry: Entry): Flow[] {
  const isEdge = entry === 'gateway'
  return service.sequence.kinds.map((kind) => ({
    id: service.flowId(entry, kind),
    host: isEdge ? world.addressOf('gateway') : clusterIpOf(service.number),
    kind: isEdge ? { ...kind, port: service.edgePort(kind) } : kind,
    instances: service.instances.map(({ ip }) => ip),
  }))
}

/** Returns the calls that raise each flow's rate after the steps. */
function busyCalls({ steps, kinds }: Sequence, { seconds, rate }: SequenceOptions): SpecialCall[] {
  const gapMs = 1_000 / rate / (1 - QUIET_SHARE)
  const flows = ENTRIES.flatMap((entry) => kinds.map((kind) => ({ entry, kind, options: {} })))
  return numbers(Math.floor((seconds * 1_000 * flows.length) / gapMs))
    .map((at) => ({ ...flows[at % flows.length]!, atMs: (at * gapMs) / flows.length }))
    .filter(({ atMs }) => steps.some((step) => step.atMs <= atMs && atMs < step.atMs + BUSY_MS))
}

async function playSteps(
  service: Service,
  loads: Readonly<Record<Entry, RunningLoad>>,
  options: SequenceOptions,
): Promise<void> {
  const { steps, specialCalls } = service.sequence
  const calls = [...specialCalls, ...busyCalls(service.sequence, options)]
  await Promise.all([
    ...steps.map((step) => sleep(step.atMs).then(() => service.instance(step.instance).perform(step))),
    ...calls.map(({ atMs, entry, kind, options: body }) =>
      sleep(atMs).then(() => loads[entry].call({ flow: service.flowId(entry, kind), ...body })),
    ),
  ])
}

/** Plays the sequences, and judges their calls. The pods keep running. */
export async function playSequences(
  world: World,
  sequences: readonly Sequence[],
  options: SequenceOptions,
): Promise<History[]> {
  writeFileSync(world.arrivalsFile, '')
  const services = await startServices(world, sequences)
  // The oracle excuses every failure until the instances have settled.
  const settled = sleep(SETTLE_MS - 1_000)
  const start = (entry: Entry) => {
    const flows = services.flatMap((service) => flowsOf(world, service, entry))
    const host = entry === 'sidecar' ? world.caller : world.outsider
    return startLoad(world, host, { flows, rate: options.rate * QUIET_SHARE, clients: CLIENTS, timeoutMs: TIMEOUT_MS })
  }
  const [sidecar, gateway] = await Promise.all([start('sidecar'), start('gateway'), settled])
  const startMs = Date.now()
  await Promise.all([
    sleep(options.seconds * 1_000),
    ...services.map((service) => playSteps(service, { sidecar, gateway }, options)),
  ])
  const byFlow = Map.groupBy((await Promise.all([sidecar.stop(), gateway.stop()])).flat(), ({ flow }) => flow)
  const receiversOf = readArrivals(world)
  return services.map((service) => {
    const { sequence, instances } = service
    const outages = instances.flatMap((instance) => instance.outages)
    const judgeFlow = (entry: Entry, kind: Kind) =>
      (byFlow.get(service.flowId(entry, kind)) ?? []).map((call): JudgedCall => {
        const observed = { ...call, entry, receivers: receiversOf(call) }
        const version = kind.appProtocol === 'http' ? 'http1' : 'http2'
        return { ...observed, verdict: judge({ ...observed, version, isSafe: kind.protocol === 'get' }, outages) }
      })
    const calls = ENTRIES.flatMap((entry) => sequence.kinds.flatMap((kind) => judgeFlow(entry, kind)))
    return { sequence, startMs, addresses: instances.map(({ ip }) => ip), outages, calls }
  })
}
