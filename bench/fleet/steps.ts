/**
 * The steps that a fleet can go through once its Envoys are connected.
 */
import { setTimeout } from 'node:timers/promises'
import { loadProxyStateMonitor } from '#agent'
import { TRAFFIC_REPORT_INTERVAL_MS } from '#traffic'
import { eventually } from '../../test/support/eventually.ts'
import { type Fleet, type FleetPod, inParallel, numbers, serviceName } from '../../test/support/fleet/fleet.ts'
import { median } from '../support/child.ts'
import { sized } from '../support/smoke.ts'
import { differing, edit, entries, identical } from './entries.ts'
import type { Figures, Meter } from './meter.ts'
import type { RealPods } from './real-pods.ts'
import { Reports } from './reports.ts'
import { received, restart, returnProxies } from './restart.ts'
import { loseServer } from './server-loss.ts'

/** A Deployment replaces a quarter of its pods at a time. */
const ROLL_WAVES = 4
const WARM_UP_WINDOW_MS = 30
const DENY_PAUSE_MS = sized(500, 10)
const OVERLOAD_QUIET_MS = 10_000
/** Long enough for a real Envoy to apply a listener. */
const ENVOY_UPDATE_MS = 1_000
const CHECKS = 100
const CURRENT = { timeoutMs: 600_000, pollMs: 100 }

export interface Scenario {
  readonly fleet: Fleet
  readonly meter: Meter
  readonly services: number
  readonly upstreams: number | 'all'
  /** How often each small change is measured. */
  readonly rounds: number
  readonly warmUpRounds: number
  /** A change is measured for at least this long. */
  readonly windowMs: number
  readonly rollingPods: number
  /** Whether `stop` and `crash` use the own-core clock. */
  readonly hasOwnCores: boolean
  readonly hasOneReceiver: boolean
  readinessChanges: number
  denies: number
  reports?: Reports
  real?: RealPods
  /** The pods of the server that crashed last. */
  lost?: readonly FleetPod[]
}

const simulatedPods = ({ pods }: Fleet): FleetPod[] => [...pods].filter(({ envoy }) => envoy)

/** Returns the median CPU time of a change, less that of an idle server, and the mean number of recomputations. */
async function costOf(scenario: Scenario, change: (round: number) => unknown): Promise<Figures> {
  const { fleet, meter, rounds, warmUpRounds, windowMs, reports } = scenario
  if (reports) reports.isPaused = true
  const pods = simulatedPods(fleet)
  const measure = async (work: () => unknown, quietMs: number) => {
    const [startMs, cpuMs, responses] = [performance.now(), meter.cpuMs, pods.map(({ envoy }) => envoy?.responses)]
    await work()
    await fleet.write()
    await meter.settle(quietMs)
    const affected = pods.filter(({ envoy }, at) => envoy?.responses !== responses[at]).length
    return { cpuMs: meter.cpuMs - cpuMs, wallMs: performance.now() - startMs, affected }
  }
  for (const round of numbers(warmUpRounds)) await measure(() => change(round), WARM_UP_WINDOW_MS)
  await meter.settle(windowMs)
  const before = await fleet.recomputations()
  const idle = []
  const changes = []
  for (const round of numbers(rounds)) {
    idle.push(await measure(() => undefined, windowMs))
    changes.push(await measure(() => change(warmUpRounds + round), windowMs))
  }
  const idleShare = median(idle.map(({ cpuMs, wallMs }) => cpuMs / wallMs))
  const counts = Object.entries(await fleet.recomputations())
    .map(([stage, count]) => [`recomputed.${stage}`, (count - (before[stage] ?? 0)) / rounds] as const)
    .filter(([, count]) => count > 0)
  if (reports) reports.isPaused = false
  return {
    changeMs: median(changes.map(({ cpuMs, wallMs }) => cpuMs - idleShare * wallMs)),
    affectedProxies: median(changes.map(({ affected }) => affected)),
    idlePercent: 100 * idleShare,
    ...Object.fromEntries(counts),
  }
}

function unready(scenario: Scenario): Promise<Figures> {
  const pods = simulatedPods(scenario.fleet)
  return costOf(scenario, () => {
    const round = scenario.readinessChanges++
    const pod = pods[round % pods.length]
    if (pod) scenario.fleet.workloads.putPod(pod, Math.floor(round / pods.length) % 2 === 1)
  })
}

/** Adds a Service with one pod. Without allow-all, nobody may call it. */
const service = (scenario: Scenario) =>
  costOf(scenario, (round) => {
    scenario.fleet.putService(scenario.services + round)
    scenario.fleet.addPod(scenario.services + round)
  })

/** Adds a pod to an existing Service. */
const pod = (scenario: Scenario) => costOf(scenario, (round) => scenario.fleet.addPod(round % scenario.services))

/** Adds pods one at a time, and measures what each costs the callers until they can dial its IP. */
async function podIp({ fleet, meter, real, rounds, services }: Scenario): Promise<Figures> {
  if (real === undefined) throw new Error('the step "pod-ip" needs --real')
  const callers = simulatedPods(fleet)
  const costs = []
  for (const round of numbers(rounds)) {
    const [bytes, envoyMs, startMs] = [fleet.totals.bytes, real.configCpuMs, performance.now()]
    const { ip } = fleet.addPod(round % services)
    await fleet.write()
    await received(callers, ['listeners', 'extensionConfigs'], ip)
    const dialableS = (performance.now() - startMs) / 1_000
    await meter.settle(ENVOY_UPDATE_MS)
    const wallMs = performance.now() - startMs
    costs.push({ bytes: fleet.totals.bytes - bytes, envoyMs: real.configCpuMs - envoyMs, wallMs, dialableS })
  }
  const idleMs: number[] = []
  for (const _ of numbers(sized(TRAFFIC_REPORT_INTERVAL_MS / 1_000, 1))) {
    const beforeMs = real.configCpuMs
    await setTimeout(1_000)
    idleMs.push(real.configCpuMs - beforeMs)
  }
  // Envoy flushes its statistics once in each interval, so only a whole interval is sure to include that.
  const idleDuring = (wallMs: number) =>
    Math.floor(wallMs / TRAFFIC_REPORT_INTERVAL_MS) * idleMs.reduce((a, b) => a + b) +
    ((wallMs % TRAFFIC_REPORT_INTERVAL_MS) / 1_000) * median(idleMs)
  return {
    proxyKb: median(costs.map(({ bytes }) => bytes / callers.length / 1_000)),
    envoyMs: median(costs.map(({ envoyMs, wallMs }) => envoyMs - idleDuring(wallMs))),
    dialableS: median(costs.map(({ dialableS }) => dialableS)),
  }
}

/** Adds a pod that no Service selects. */
const client = (scenario: Scenario) => costOf(scenario, (round) => scenario.fleet.addPod(20_000 + round))

/** Writes the intentions of a service that does not exist. */
const intention = (scenario: Scenario) =>
  costOf(scenario, (round) => scenario.fleet.setIntentions(serviceName(30_000 + round), [serviceName(40_000)]))

const login = (scenario: Scenario) =>
  costOf(scenario, () =>
    inParallel(simulatedPods(scenario.fleet).slice(0, 1), (each) => scenario.fleet.login({ ...each })),
  )

/** Starts the traffic reports, which continue during the later steps. */
async function reports(scenario: Scenario): Promise<Figures> {
  const started = scenario.reports ?? new Reports(scenario.fleet, scenario.services, Infinity)
  scenario.reports = started
  const expected = started.sent + sized(2, 1) * simulatedPods(scenario.fleet).length
  await eventually('every Envoy has reported twice', () => started.sent >= expected, CURRENT)
  const [startMs, cpuMs, before] = [performance.now(), scenario.meter.cpuMs, started.sent]
  await setTimeout(sized(TRAFFIC_REPORT_INTERVAL_MS, 200))
  const [wallMs, usedMs, sent] = [performance.now() - startMs, scenario.meter.cpuMs - cpuMs, started.sent - before]
  // An Envoy whose last report is still waiting for the server sends no new one.
  const due = (simulatedPods(scenario.fleet).length * wallMs) / TRAFFIC_REPORT_INTERVAL_MS
  return {
    streams: started.streams,
    reportMs: usedMs / sent,
    cpuPercent: (100 * usedMs) / wallMs,
    sentPercent: (100 * sent) / due,
  }
}

/** Connects the pods that `--connected` has left out. */
async function rest({ fleet, reports }: Scenario): Promise<Figures> {
  if (reports) reports.isPaused = true
  await fleet.connect([...fleet.pods].filter(({ token, envoy }) => token && !envoy))
  if (reports) reports.isPaused = false
  return { proxies: simulatedPods(fleet).length }
}

/** Starts all remaining Envoys at once, and waits until the server admits no more. Refused Envoys keep retrying. */
async function overload({ fleet, meter }: Scenario): Promise<Figures> {
  for (const each of fleet.pods) each.envoy ??= fleet.startEnvoy(each, each.token ?? (await fleet.login(each)))
  const ready = () => simulatedPods(fleet).filter(({ envoy }) => envoy?.isReady).length
  // On a busy machine, handshakes can time out for a while although the server has room.
  const isFull = () => [...fleet.totals.closed.keys()].some((reason) => /memory limit|its capacity/.test(reason))
  for (
    let before = -1;
    ready() < fleet.pods.size && (ready() > before || !isFull());
    await setTimeout(OVERLOAD_QUIET_MS)
  ) {
    before = ready()
    process.stderr.write(`  ${before} proxies, ${Math.round(meter.memoryMib)} MiB\n`)
  }
  return { proxies: ready(), refused: fleet.pods.size - ready() }
}

/** Replaces admitted pods at once, on a server that may refuse the new ones. */
async function replace(scenario: Scenario): Promise<Figures> {
  const { fleet, rollingPods } = scenario
  const admitted = simulatedPods(fleet).filter(({ envoy }) => envoy?.isReady)
  await inParallel(admitted.slice(-rollingPods), (each) => {
    fleet.addPod(each.service)
    return fleet.deletePod(each)
  })
  await fleet.write()
  return overload(scenario)
}

/** Replaces pods in waves, as fast as the new pods' Envoys become ready. */
async function roll({ fleet, rollingPods }: Scenario): Promise<Figures> {
  const old = simulatedPods(fleet).slice(-rollingPods)
  while (old.length > 0) {
    const wave = old.splice(0, Math.ceil(rollingPods / ROLL_WAVES))
    const added = wave.map((each) => fleet.addPod(each.service, false))
    await fleet.write()
    await fleet.connect(added)
    for (const each of added) fleet.workloads.putPod(each, true)
    for (const each of wave) fleet.workloads.putPod(each, false)
    await fleet.write()
    await inParallel(wave, (each) => fleet.deletePod(each))
    await fleet.write()
  }
  return { rollingPods }
}

/** Denies and allows the real pods' calls again and again while other pods roll, and returns the slowest deny. */
async function deny(scenario: Scenario): Promise<Figures> {
  const { real } = scenario
  if (real === undefined) throw new Error('the step "deny" needs --real')
  const figures = { denies: 0, refusedS: 0, closedS: 0 }
  let isRolling = true
  const denyRepeatedly = async () => {
    for (await setTimeout(DENY_PAUSE_MS); isRolling; await setTimeout(DENY_PAUSE_MS)) {
      const { refusedMs, closedMs } = await real.deny()
      figures.denies++
      figures.refusedS = Math.max(figures.refusedS, refusedMs / 1_000)
      figures.closedS = Math.max(figures.closedS, closedMs / 1_000)
      await real.allow()
    }
  }
  const startMs = performance.now()
  await Promise.all([roll(scenario).finally(() => (isRolling = false)), denyRepeatedly()])
  if (figures.denies === 0) throw new Error('the rollout ended before the first deny; increase --rolling')
  const rolloutS = (performance.now() - startMs) / 1_000
  // Otherwise a paced update would fall into the other fleet's turn.
  const pods = simulatedPods(scenario.fleet)
  await received(pods, ['listeners', 'extensionConfigs'], pods.at(-1)?.ip ?? '')
  await scenario.meter.settle()
  return { ...figures, rolloutS }
}

/** Runs right after crash(). It ends only after the deferred traffic reports, which count towards the peak memory. */
async function afterCrash(scenario: Scenario): Promise<Figures> {
  const figures = await restart(scenario, scenario.lost ?? [])
  if (scenario.reports) await setTimeout(sized(TRAFFIC_REPORT_INTERVAL_MS, 0))
  if (scenario.reports) scenario.reports.isPaused = true
  await returnProxies(scenario.fleet, scenario.lost ?? [])
  await scenario.meter.settle()
  return figures
}

/**
 * Runs `hanse connect status`, and measures the server's periodic check of the proxies against all its other work.
 * A request for acknowledgements does the same work as that check, and a little more.
 */
async function status({ fleet, meter, rounds }: Scenario): Promise<Figures> {
  const { client, ports } = fleet.datacenter
  const env = { CONSUL_HTTP_ADDR: `127.0.0.1:${ports.http}`, CONSUL_HTTP_TOKEN: fleet.token }
  const secondsOf = async (words: readonly string[], pattern: RegExp) => {
    const times = []
    for (const _ of numbers(rounds)) {
      const startMs = performance.now()
      const { code, output } = await fleet.bed.programs.hanse(words, env)
      if (code !== 0 || !pattern.test(output))
        throw new Error(`hanse ${words.join(' ')} failed:\n${output.slice(-2_000)}`)
      times.push((performance.now() - startMs) / 1_000)
    }
    return median(times)
  }
  const cpuOf = async (work: () => Promise<unknown>) => {
    const [startMs, cpuMs] = [performance.now(), meter.cpuMs]
    await work()
    return { cpuMs: meter.cpuMs - cpuMs, wallMs: performance.now() - startMs }
  }
  const statusS = await secondsOf(['connect', 'status'], / current /)
  const membersS = await secondsOf(['members'], /alive/)
  const { PROXY_CHECK_INTERVAL_MS } = await loadProxyStateMonitor()
  const steady = await cpuOf(() => setTimeout(sized(2 * PROXY_CHECK_INTERVAL_MS, 1_000)))
  const checks = await cpuOf(async () => {
    for (const _ of numbers(CHECKS)) await client.json('GET', '/v1/internal/proxies/acknowledgements')
  })
  const steadyShare = steady.cpuMs / steady.wallMs
  const checkMs = (checks.cpuMs - steadyShare * checks.wallMs) / CHECKS
  return {
    statusS,
    membersS,
    checkMs,
    checkPercent: (100 * checkMs) / PROXY_CHECK_INTERVAL_MS,
    steadyPercent: 100 * steadyShare,
  }
}

export const STEPS: Readonly<Record<string, (scenario: Scenario) => Promise<Figures>>> = {
  unready,
  service,
  pod,
  'pod-ip': podIp,
  client,
  intention,
  login,
  reports,
  rest,
  overload,
  replace,
  roll,
  deny,
  restart: afterCrash,
  upgrade: afterCrash,
  stop: (scenario) => loseServer(scenario, 'SIGTERM'),
  crash: (scenario) => loseServer(scenario, 'SIGKILL'),
  status,
  entries,
  edit,
  identical,
  differing,
}
