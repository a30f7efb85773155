/**
 * The step after a server was killed and started again: how long changes wait while the proxies reconnect.
 */
import { setTimeout } from 'node:timers/promises'
import { eventually } from '../../test/support/eventually.ts'
import { type Fleet, type FleetPod, inParallel, numbers, serviceName } from '../../test/support/fleet/fleet.ts'
import type { Kind } from '../../test/support/fleet/resource-pool.ts'
import type { Figures } from './meter.ts'

const DENIES = 5
/** Whether one pod's connection fits into the listen queue is a matter of luck. */
const NEW_PODS = 5
const WAIT = { timeoutMs: 600_000, pollMs: 100 }
/** By then, the proxies have begun to reconnect. */
const CHANGES_AFTER_MS = 1_000
/** A survey of the proxies costs the server as much as several reconnects, so it waits for fewer responses than this. */
const QUIET_RESPONSES = 10
const SURVEY_MS = 500

/** The fleet, and who may call whom in it. */
export interface DenyScenario {
  readonly fleet: Fleet
  readonly services: number
  readonly upstreams: number | 'all'
}

const podsOf = ({ pods }: Fleet, services: readonly number[]) =>
  [...pods].filter(({ service, envoy }) => envoy && services.includes(service))

const callersOf = ({ services, upstreams }: DenyScenario, service: number) =>
  numbers(upstreams === 'all' ? services - 1 : upstreams).map((at) => (service + services - at - 1) % services)

/** Waits until each pod's Envoy has received a resource that contains a text. */
export async function received(pods: readonly FleetPod[], kinds: readonly Kind[], text: string): Promise<void> {
  for (const { name, envoy } of pods) {
    const hasIt = (kind: Kind) => envoy?.resources(kind).some(({ bytes }) => bytes.includes(text))
    await eventually(`${name} has received "${text}"`, () => kinds.some(hasIt), WAIT)
  }
}

/** Denies a service's first caller. The same write names two callers that do not exist, after `marker`, by which it is recognized. */
export async function writeDeny(scenario: DenyScenario, service: number, marker: string): Promise<void> {
  const { fleet, upstreams } = scenario
  const [denied = '', ...others] = callersOf(scenario, service).map(serviceName)
  const allowed = upstreams === 'all' ? [] : [...others, `team0_${marker}`]
  const write = () => fleet.setIntentions(serviceName(service), allowed, [denied, `team1_${marker}`])
  await eventually('the deny is written', write, WAIT)
}

/** Waits until all of a service's proxies have the deny with this marker. */
export const receivedDeny = (fleet: Fleet, service: number, marker: string): Promise<void> =>
  received(podsOf(fleet, [service]), ['listeners', 'extensionConfigs', 'routes'], marker)

async function deny(scenario: DenyScenario, service: number): Promise<void> {
  const marker = `marker${scenario.fleet.pods.size}`
  await writeDeny(scenario, service, marker)
  await receivedDeny(scenario.fleet, service, marker)
}

async function allCurrent({ totals, datacenter, pods }: Fleet): Promise<void> {
  const areCurrent = async () => {
    const { responses } = totals
    await setTimeout(SURVEY_MS)
    if (totals.responses - responses >= QUIET_RESPONSES) return false
    const reply = await datacenter.client.json('GET', '/v1/internal/proxies/acknowledgements')
    const { Pending, Acknowledged } = reply as { Pending: number; Acknowledged: number }
    return Pending === 0 && Acknowledged >= [...pods].filter(({ envoy }) => envoy).length
  }
  await eventually('the servers report every proxy as current', areCurrent, { ...WAIT, pollMs: 0 })
}

/** The changes concern proxies that have lost their server. `currentS` counts from the crash, the others from the writes. */
export async function restart(scenario: DenyScenario, lost: readonly FleetPod[]): Promise<Figures> {
  const { fleet } = scenario
  const crashMs = performance.now()
  await eventually('a server accepts writes', () => fleet.put('/v1/kv/restarted', { crashMs }), WAIT)
  await setTimeout(CHANGES_AFTER_MS)
  const services = [...new Set(lost.map(({ service }) => service))]
  const [grown = 0, ...denying] = numbers(DENIES + 1).flatMap(
    (at) => services[(fleet.pods.size + Math.floor((at * services.length) / (DENIES + 1))) % services.length] ?? [],
  )
  const startMs = performance.now()
  const secondsUntil = (done: Promise<unknown>) => done.then(() => (performance.now() - startMs) / 1_000)
  const pod = fleet.addPod(grown)
  const newPods = [pod, ...numbers(NEW_PODS - 1).map(() => fleet.addPod(grown))]
  const registered = fleet.write()
  const startPod = async (pod: FleetPod) => {
    await registered
    await eventually('the pod has logged in', () => fleet.login(pod), WAIT)
    pod.envoy = fleet.startEnvoy(pod, pod.token ?? '')
    await eventually('the new pod is ready', () => pod.envoy?.isReady, WAIT)
  }
  // An earlier run may have denied the first caller.
  const [denyS, newPodS, endpointS] = await Promise.all([
    secondsUntil(Promise.all(denying.map((service) => deny(scenario, service)))),
    secondsUntil(Promise.all(newPods.map(startPod))),
    secondsUntil(received(podsOf(fleet, callersOf(scenario, grown).slice(1)), ['endpoints'], pod.ip)),
  ])
  for (const { name, envoy } of lost) await eventually(`${name} has reconnected`, () => envoy?.isReady, WAIT)
  await allCurrent(fleet)
  const currentS = (performance.now() - crashMs) / 1_000
  const connectTimeouts = fleet.totals.closed.get('connect timeout') ?? 0
  return { lostProxies: lost.length, denyS, newPodS, endpointS, currentS, connectTimeouts }
}

/** Kills the last server, and starts `program` in its place. @returns the pods that were connected to it */
export async function crash(fleet: Fleet, program: string): Promise<readonly FleetPod[]> {
  const [victim, port] = [fleet.servers.at(-1), fleet.grpcPorts.at(-1)]
  const lost = [...fleet.pods].filter(({ envoy }) => envoy?.stream?.port === port)
  await victim?.server?.stop('SIGKILL')
  victim?.startServer(program)
  return lost
}

/** Moves pods back to the server that crashed. The balancer would take minutes, and disturb the next measurement. */
export function returnProxies({ grpcPorts }: Fleet, pods: readonly FleetPod[]): Promise<void> {
  return inParallel(pods, async (pod) => {
    const { envoy } = pod
    if (!envoy || envoy.stream?.port === grpcPorts.at(-1)) return
    pod.grpcPort = grpcPorts.at(-1)
    envoy.interrupt()
    await eventually(`${pod.name} has returned`, () => envoy.isReady, WAIT)
    pod.grpcPort = undefined
  })
}
