/**
 * The steps in which one of three servers stops or crashes, and stays away until the others serve all its proxies.
 */
import { setTimeout } from 'node:timers/promises'
import { eventually } from '../../test/support/eventually.ts'
import { REAL_TIME } from '../../test/support/fleet/envoy-clock.ts'
import type { Fleet, FleetPod } from '../../test/support/fleet/fleet.ts'
import { median } from '../support/child.ts'
import { mainThreadOf } from '../support/process-use.ts'
import type { Figures } from './meter.ts'
import { OwnCoreClock } from './own-core-clock.ts'
import { type DenyScenario, receivedDeny, writeDeny } from './restart.ts'

const DENY_INTERVAL_MS = 500
/** A prime, so that the denies do not follow the order in which the proxies connected, and perhaps leave. */
const DENY_STRIDE = 37
const WAIT = { timeoutMs: 600_000, pollMs: 100 }
/** For the other servers to see a restarted server as alive. */
const REJOIN_MS = 3_000

/** The server settings of `--one-receiver`. The first server is full with one proxy, so no server counts on its room. */
export const ONE_RECEIVER = {
  settings: { performance: { rebalance_proxies: false } },
  firstServerSettings: { limits: { xds_max_streams: 1 } },
}

interface Scenario extends DenyScenario {
  readonly hasOwnCores: boolean
  readonly hasOneReceiver: boolean
  /** The number of denies so far. */
  denies: number
}

/** Makes the first pod connect to the first server, and all others to the last. */
export function pinToLastServer({ pods, grpcPorts }: Fleet): void {
  for (const [at, pod] of [...pods].entries()) pod.grpcPort = grpcPorts.at(at === 0 ? 0 : -1)
}

/** A third of the attempts go to the lost server, but never two in a row, because Envoy tries addresses in turn. */
function portsAfterLoss({ envoy }: FleetPod, lost: number, receivers: readonly number[]): () => number {
  let dialsLost = false
  return () => {
    dialsLost = !dialsLost && Math.random() < 1 / 3
    if (!dialsLost) return receivers[Math.floor(Math.random() * receivers.length)] ?? lost
    // A stopping server may take the proxy back, which ends a gap.
    envoy?.forgetLeafs()
    return lost
  }
}

/** Denies callers of these services in turn until `over` settles. @returns the time of each write, and from it until the deny has arrived */
async function denyUntil(scenario: Scenario, services: readonly number[], over: Promise<unknown>) {
  const { clock } = scenario.fleet
  const deny = async (number: number) => {
    const [service = 0, marker] = [services[(number * DENY_STRIDE) % services.length], `deny${number}x`]
    const startMs = clock.nowMs()
    await writeDeny(scenario, service, marker)
    const writtenMs = clock.nowMs()
    await receivedDeny(scenario.fleet, service, marker)
    return { writeMs: writtenMs - startMs, denyMs: clock.nowMs() - writtenMs }
  }
  const denies: ReturnType<typeof deny>[] = []
  let cancel: () => void = () => undefined
  const next = () => {
    denies.push(deny(scenario.denies++))
    cancel = clock.after(DENY_INTERVAL_MS, next)
  }
  next()
  await over.finally(() => cancel())
  return Promise.all(denies)
}

/** Sends a signal to the server with the most proxies. The first server is exempt, because it takes the writes. */
export async function loseServer(scenario: Scenario, signal: 'SIGTERM' | 'SIGKILL'): Promise<Figures> {
  const { fleet, hasOwnCores, hasOneReceiver } = scenario
  const [victim] = fleet.grpcPorts
    .map((port, at) => ({
      port,
      server: fleet.servers[at]?.server,
      pods: [...fleet.pods].filter(({ envoy }) => envoy?.stream?.port === port),
    }))
    .slice(1)
    .sort((a, b) => b.pods.length - a.pods.length)
  if (fleet.servers.length < 3 || !victim?.server || victim.pods.length === 0)
    throw new Error('the steps "stop" and "crash" need --servers 3, and proxies on the second or third server')
  const { port, server, pods } = victim
  const receivers = fleet.grpcPorts.slice(hasOneReceiver ? 1 : 0).filter((each) => each !== port)
  for (const pod of pods) pod.grpcPort = portsAfterLoss(pod, port, receivers)
  const envoys = pods.flatMap(({ envoy }) => envoy ?? [])
  for (const envoy of envoys) envoy.gapMs = 0
  const threads = () => fleet.servers.flatMap(({ server }) => (server?.running && mainThreadOf(server.pid)) || [])
  const model = hasOwnCores ? new OwnCoreClock(threads) : undefined
  const clock = model ?? REAL_TIME
  fleet.clock = clock
  model?.start()
  try {
    const startMs = clock.nowMs()
    // Program.stop() would kill a server that takes longer than ten seconds.
    process.kill(server.pid, signal)
    const areServed = () => envoys.every(({ servingPort = port }) => servingPort !== port)
    const served = eventually('the other servers serve all proxies', areServed, WAIT).then(() => clock.nowMs())
    const denies = await denyUntil(scenario, [...new Set(pods.map(({ service }) => service))], served)
    await eventually('the server has exited', () => !server.running, WAIT)
    const { code } = await server.ended
    if (signal === 'SIGTERM' && code !== 0)
      throw new Error(`the server exited with status ${code}:\n${server.output.slice(-2_000)}`)
    const gaps = envoys.map(({ gapMs }) => gapMs / 1_000)
    return {
      lostProxies: envoys.length,
      medianGapS: median(gaps),
      longestGapS: Math.max(...gaps),
      denies: denies.length,
      denyS: Math.max(...denies.map(({ denyMs }) => denyMs)) / 1_000,
      writeS: Math.max(...denies.map(({ writeMs }) => writeMs)) / 1_000,
      servedS: ((await served) - startMs) / 1_000,
      connectTimeouts: fleet.totals.closed.get('connect timeout') ?? 0,
    }
  } finally {
    fleet.clock = REAL_TIME
    model?.stop()
    for (const pod of pods) pod.grpcPort = hasOneReceiver ? receivers[0] : undefined
  }
}

/** Starts the servers that have exited, and waits until they are ready. */
export async function restartLostServers({ servers }: Fleet): Promise<void> {
  for (const each of servers.filter(({ server }) => !server?.running)) {
    each.startServer()
    await eventually('the restarted server is ready', () => each.client.expect('GET', '/v1/internal/ready'), WAIT)
    await setTimeout(REJOIN_MS)
  }
}
