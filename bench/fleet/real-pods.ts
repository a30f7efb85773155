/**
 * Two real pods in the fleet, one of which calls the other's ClusterIP all the time. Each has a network namespace, the
 * real init container with its redirection rules, and a real Envoy. The fleet must have a network namespace of its own.
 */
import { execFileSync } from 'node:child_process'
import { chmodSync, copyFileSync, existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { SIDECAR_PORTS } from '#base'
import { APPLICATION_PORT } from '../../src/kubernetes/testing/workloads-fixture.ts'
import { ENVOY } from '../../test/support/envoy.ts'
import { eventually } from '../../test/support/eventually.ts'
import { clusterIpOf, type Fleet, type FleetPod, serviceName } from '../../test/support/fleet/fleet.ts'
import { POD_METHOD } from '../../test/support/pod-logins.ts'
import type { Program } from '../../test/support/programs.ts'

const [CALLER, CALLEE] = [50_000, 50_001]
const CALLEE_URL = `http://${clusterIpOf(CALLEE)}`
/** The address at which pods reach the server. */
const HOST = '10.9.0.1'
const PROXY_UID = 5_995
const APPLICATION = fileURLToPath(new URL('application.ts', import.meta.url))
const WAIT = { timeoutMs: 240_000, pollMs: 100 }
const OPEN_WAIT = { ...WAIT, timeoutMs: 5_000 }

const shell = (script: string) => execFileSync('sh', ['-ec', script])

/** Prepares the fleet's new network namespace. */
export function setUpNetwork(): void {
  shell(`ip link set lo up; ip address add ${HOST}/32 dev lo; echo 1 > /proc/sys/net/ipv4/ip_forward`)
}

/** The command prefix that enters a process's network namespace. */
export const insideOf = ({ pid }: Program): string[] => ['nsenter', `--net=/proc/${pid}/ns/net`]

/** The name of the fleet's end of the link to a process's network namespace. */
export const linkOf = ({ pid }: Program): string => `pod${pid}`

/** Gives a process's new network namespace an address, and routes it through the fleet's namespace. */
export function connectNamespace(owner: Program, ip: string): void {
  const link = linkOf(owner)
  shell(`ip link add ${link} type veth peer name eth0 netns ${owner.pid}
    ip link set ${link} up; ip route add ${ip} dev ${link} src ${HOST}
    ${insideOf(owner).join(' ')} sh -ec 'ip link set lo up; ip link set eth0 up
      ip address add ${ip}/32 dev eth0; ip route add default via ${HOST} dev eth0 onlink'`)
}

/** Starts a registered pod, and returns its containers. */
export async function startPod(
  fleet: Fleet,
  pod: FleetPod,
  hanse: string,
): Promise<Record<'application' | 'envoy', Program>> {
  const application = fleet.bed.programs.start(pod.name, [
    'unshare',
    '--net',
    process.execPath,
    APPLICATION,
    `${APPLICATION_PORT}`,
  ])
  await application.says('listening')
  connectNamespace(application, pod.ip)
  const startEnvoy = await initializePod(fleet, pod, hanse, insideOf(application))
  return { application, envoy: startEnvoy() }
}

/** Runs a registered pod's init container. @returns a function that starts the pod's Envoy */
export async function initializePod(
  fleet: Fleet,
  pod: FleetPod,
  hanse: string,
  inside: readonly string[],
): Promise<() => Program> {
  const { programs, root, ca } = fleet.bed
  const folder = join(root, pod.name)
  mkdirSync(folder)
  writeFileSync(join(folder, 'token'), fleet.reviewer.issue(pod))
  const flags = Object.entries({
    pod: `${pod.namespace}/${pod.name}`,
    'pod-uid': pod.uid,
    node: pod.node,
    namespaced: true,
    folder,
    'http-addr': `http://${HOST}:${fleet.datacenter.ports.http}`,
    'grpc-addr': `https://${HOST}:${fleet.grpcPort}`,
    method: POD_METHOD,
    'bearer-token-file': join(folder, 'token'),
    'proxy-uid': PROXY_UID,
    'exclude-inbound-port': SIDECAR_PORTS.ready,
    'syn-filter': true,
    ...Object.fromEntries(fleet.podRules.map((rule) => [rule, rule === 'preserve-caller-ip' ? pod.ip : true])),
  }).map(([name, value]) => `-${name}=${value}`)
  const env = { HANSE_CA_PEM: ca.certPem }
  const init = programs.start('init container', [...inside, hanse, 'k8s', 'pod-init', ...flags], { env })
  if ((await init.ended).code !== 0) throw new Error(`the init container failed:\n${init.output}`)
  // Envoy's user may not be able to read the checkout.
  const binary = join(root, 'pod-envoy')
  if (!existsSync(binary)) copyFileSync(ENVOY, binary)
  chmodSync(root, 0o711)
  execFileSync('chown', ['-R', `${PROXY_UID}`, folder])
  const asProxy = ['setpriv', `--reuid=${PROXY_UID}`, `--regid=${PROXY_UID}`, '--clear-groups', '--pdeathsig=KILL']
  const options = ['--concurrency', '1', '--disable-hot-restart', '--log-level', 'warning']
  const envoy = [binary, '-c', join(folder, 'envoy-bootstrap.json'), ...options]
  return () => programs.start('Envoy', [...inside, ...asProxy, ...envoy])
}

export class RealPods {
  readonly #fleet: Fleet
  readonly #caller: Program
  readonly #envoy: Program

  private constructor(fleet: Fleet, caller: Program, envoy: Program) {
    this.#envoy = envoy
    this.#fleet = fleet
    this.#caller = caller
  }

  /** Returns once a call has succeeded. @param hanse - the command that the init containers run */
  static async start(fleet: Fleet, hanse: string): Promise<RealPods> {
    for (const service of [CALLER, CALLEE]) fleet.putService(service)
    const [from, to] = [fleet.addPod(CALLER), fleet.addPod(CALLEE)]
    await fleet.write()
    // Stands in for kube-proxy. In a large mesh, a sidecar passes a denied ClusterIP through, and the call would hang.
    shell(`iptables -t nat -A PREROUTING -d ${clusterIpOf(CALLEE)} -p tcp --dport 80 \\
      -j DNAT --to-destination ${to.ip}:${APPLICATION_PORT}`)
    const [{ application: caller, envoy }] = await Promise.all([
      startPod(fleet, from, hanse),
      startPod(fleet, to, hanse),
    ])
    caller.write(`call ${CALLEE_URL}\n`)
    const pods = new RealPods(fleet, caller, envoy)
    await pods.allow()
    return pods
  }

  /** The CPU time of the main thread of the caller's Envoy, which applies xDS updates and carries no calls. */
  get configCpuMs(): number {
    return Number.parseInt(readFileSync(`/proc/${this.#envoy.pid}/schedstat`, 'latin1'), 10) / 1e6
  }

  /** Counts the calls since a wall-clock time. A closed stream counts as a failed call. */
  callsSince(sinceMs: number): { readonly calls: number; readonly failedCalls: number } {
    const failedCalls = this.timesOf('failed', sinceMs).length + this.timesOf('closed', sinceMs).length
    return { calls: this.timesOf('succeeded', sinceMs).length + failedCalls, failedCalls }
  }

  /** Returns the wall-clock times of one kind of the caller's events. */
  timesOf(event: 'succeeded' | 'failed' | 'opened' | 'closed', sinceMs: number): number[] {
    const lines = this.#caller.output.matchAll(new RegExp(`^${event} (\\d+)\n`, 'gm'))
    return [...lines].map(([, ms]) => Number(ms)).filter((ms) => ms >= sinceMs)
  }

  async #next(...event: Parameters<RealPods['timesOf']>): Promise<number> {
    await eventually(`a call has ${event[0]}`, () => this.timesOf(...event).length > 0, WAIT)
    return this.timesOf(...event)[0] ?? Number.NaN
  }

  /** Allows the calls, waits until they succeed, and opens a stream. */
  async allow(): Promise<void> {
    await this.#fleet.setIntentions(serviceName(CALLEE), [serviceName(CALLER)])
    const sinceMs = await this.#next('succeeded', Date.now())
    // A stream can still fail right after an allow, and the application does not retry it.
    const open = () => {
      this.#caller.write(`hold ${CALLEE_URL}\n`)
      return eventually('the stream has opened', () => this.timesOf('opened', sinceMs).length > 0, OPEN_WAIT)
    }
    await eventually('a stream is open', open, WAIT)
  }

  /** Denies the calls. Returns the time from the start of that write until calls fail, and until the stream closes. */
  async deny(): Promise<{ readonly refusedMs: number; readonly closedMs: number }> {
    const startMs = Date.now()
    await this.#fleet.setIntentions(serviceName(CALLEE), [], [serviceName(CALLER)])
    const closedMs = (await this.#next('closed', startMs)) - startMs
    const lastSuccessMs = this.timesOf('succeeded', startMs).at(-1) ?? startMs
    return { refusedMs: (await this.#next('failed', lastSuccessMs)) - startMs, closedMs }
  }
}
