/**
 * Plays one event of the benchmark `failures` under load, and counts the outcomes of each kind of call on each path.
 */
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { EJECTION_THRESHOLD, type FailureEvent } from './events.ts'
import type { Host } from './hosts.ts'
import { CALL_TIMEOUT_MS, type Kind } from './kinds.ts'
import type { Call, ExtraCall, Flow, Load } from './load.ts'
import type { Target, World } from './world.ts'

const SLOW_MS = 900
const LEAD_MS = 500

/** From the sidecar to a Service, through the API gateway, or without the mesh. */
export type Path = Target | 'gateway' | 'plain'

/** The outcomes of one kind of call on one path. */
export interface Count {
  readonly path: Path
  readonly kind: Kind
  readonly calls: number
  readonly failed: number
  /** Further failed calls, which were on their way when the fault happened, or when their instance was ejected. */
  readonly inFlight: number
  /** Calls that succeeded after about a second or more. */
  readonly slow: number
  /** Calls that applications received more than once. */
  readonly repeated: number
  /** For each failed call, its start in seconds after the fault, and its error. */
  readonly errors: readonly string[]
}

/** The load during an event. */
export interface PlayOptions extends Pick<Load, 'rate' | 'clients'> {
  readonly kinds: readonly Kind[]
  readonly seconds: number
}

/** A load generator after its warm-up. */
export interface RunningLoad {
  call(extra: ExtraCall): void
  /** Waits for the open calls, and returns all calls. */
  stop(): Promise<Call[]>
}

/** Starts a load generator, and waits for its warm-up. */
export async function startLoad(world: World, host: Host, load: Omit<Load, 'file'>): Promise<RunningLoad> {
  const file = join(world.dc1.bed.root, `calls-${host.ip}`)
  const program = host.run('load.ts', JSON.stringify({ ...load, file }))
  await program.says('calling\n')
  const stop = async () => {
    program.write('stop\n')
    if ((await program.ended).code !== 0) throw new Error(`the load generator failed:\n${program.output.slice(-2_000)}`)
    return JSON.parse(readFileSync(file, 'utf8'))
  }
  return { call: (extra) => program.write(`${JSON.stringify(extra)}\n`), stop }
}

/** Returns the applications that received each call. */
export function readArrivals({ arrivalsFile }: World): (call: Call) => readonly string[] {
  const lines = readFileSync(arrivalsFile, 'utf8').split('\n')
  const byId = Map.groupBy(lines, (line) => line.split(' ')[0])
  return ({ id }) => byId.get(id)?.map((line) => line.slice(id.length + 1)) ?? []
}

/** Returns the failed calls that had started when their instance reached the ejection threshold, but did not count for it. */
function overtakenByEjection(failures: readonly Call[], receiversOf: (call: Call) => readonly string[]): Call[] {
  const received = failures.filter((call) => receiversOf(call).length > 0).toSorted((a, b) => a.endMs - b.endMs)
  return [...Map.groupBy(received, (call) => receiversOf(call).at(-1)).values()].flatMap((calls) =>
    calls.slice(EJECTION_THRESHOLD).filter(({ startMs }) => startMs <= calls[EJECTION_THRESHOLD - 1]!.endMs),
  )
}

/** Resets the world, starts the load, injects the fault, and repairs it afterwards. */
export async function play(world: World, name: string, event: FailureEvent, options: PlayOptions): Promise<Count[]> {
  const [edgeTarget] = event.targets
  const paths: Path[] = [...event.targets, 'gateway', ...(event.hasBaseline ? (['plain'] as const) : [])]
  const kinds = options.kinds.filter(({ protocol }) => event.goal !== 'threshold' || protocol !== 'tcp')
  const flows = paths.flatMap((path) =>
    kinds.map((kind): Flow & { path: Path } => ({
      ...{ id: `${name}/${path}/${kind.name}`, path, kind, host: world.addressOf(path) },
      instances: world.pods[path === 'gateway' ? edgeTarget : path].map(({ ip }) => ip),
    })),
  )
  writeFileSync(world.arrivalsFile, '')
  await world.reset(edgeTarget)
  // Every pod without the mesh gets the same share of the pooled connections, so that the baseline is not luck.
  world.balance('inc')
  const load = { clients: options.clients, rate: options.rate * (event.rateFactor ?? 1), timeoutMs: CALL_TIMEOUT_MS }
  const isOutside = ({ path }: { path: Path }) => path === 'gateway' || path === 'plain'
  const loads = await Promise.all([
    startLoad(world, world.caller, { ...load, flows: flows.filter((flow) => !isOutside(flow)) }),
    startLoad(world, world.outsider, { ...load, flows: flows.filter(isOutside) }),
  ])
  world.balance('random')
  await sleep(LEAD_MS)
  const faultMs = Date.now()
  const repair = await event.inject(world)
  const appliedMs = Date.now()
  await sleep(options.seconds * 1_000)
  const all = (await Promise.all(loads.map(({ stop }) => stop()))).flat()
  repair?.()
  const receiversOf = readArrivals(world)
  return flows.map(({ id, path, kind }) => {
    const calls = all.filter(({ flow }) => flow === id)
    const failures = calls.filter(({ error }) => error !== undefined)
    const wasOnItsWay = ({ startMs, endMs }: Call) =>
      event.losesCallsInFlight?.(kind) && startMs <= appliedMs && endMs >= faultMs
    const inFlight =
      event.goal === 'threshold' ? overtakenByEjection(failures, receiversOf) : failures.filter(wasOnItsWay)
    const failed = failures.filter((call) => !inFlight.includes(call))
    return {
      ...{ path, kind, calls: calls.length, failed: failed.length, inFlight: inFlight.length },
      slow: calls.filter(({ error, startMs, endMs }) => error === undefined && endMs - startMs > SLOW_MS).length,
      repeated: calls.filter((call) => receiversOf(call).length > 1).length,
      errors: failed.map(({ startMs, error }) => `${((startMs - faultMs) / 1_000).toFixed(1)} s: ${error}`),
    }
  })
}
