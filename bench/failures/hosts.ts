/**
 * The network namespaces of the benchmark `failures`, with or without a sidecar, and the packet rules between them.
 */
import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import { SIDECAR_PORTS } from '#base'
import { eventually } from '../../test/support/eventually.ts'
import type { Fleet, FleetPod } from '../../test/support/fleet/fleet.ts'
import type { Program, Programs } from '../../test/support/programs.ts'
import { connectNamespace, initializePod, insideOf, linkOf } from '../fleet/real-pods.ts'
import type { Fault } from './application.ts'
import { KINDS } from './kinds.ts'

function nft(input: string, inside: readonly string[] = []): void {
  const [program = '', ...words] = [...inside, 'nft', '-f', '-']
  execFileSync(program, words, { input: `${input}\n` })
}

/** Drops all packets to and from an address, in the namespace that has it. @returns the repair */
export function silence(ip: string, inside: readonly string[] = []): () => void {
  const chain = (hook: string, match: string) =>
    `chain ${hook} { type filter hook ${hook} priority -400; ip ${match} ${ip} drop; };`
  nft(`table ip silence { ${chain('prerouting', 'daddr')} ${chain('postrouting', 'saddr')} }`, inside)
  return () => nft('delete table ip silence', inside)
}

/** Stands in for kube-proxy: sends each new connection to a random target, or with `inc` to the next of its port. */
export function kubeProxy(clusterIp: string, targets: readonly Host[], choice: 'random' | 'inc'): void {
  const map = targets.map(({ ip }, at) => `${at} : ${ip}`).join(', ')
  const rules = KINDS.map(
    ({ port }) =>
      `ip daddr ${clusterIp} tcp dport ${port} dnat to numgen ${choice} mod ${targets.length} map { ${map} };`,
  )
  nft(`table ip services\ndelete table ip services
    table ip services { chain prerouting { type nat hook prerouting priority -100; ${rules.join(' ')} }; }`)
}

/** Waits until a pod's Envoy passes its readiness probe. */
export const untilReady = (ip: string): Promise<number> =>
  eventually(`the Envoy at ${ip} is ready`, async () => (await fetch(`http://${ip}:${SIDECAR_PORTS.ready}/ready`)).ok, {
    pollMs: 100,
  })

/** A network namespace that outlasts its programs, as a pod's does. */
export class Host {
  readonly ip: string
  readonly inside: readonly string[]
  readonly #programs: Programs
  readonly #owner: Program
  #application: Program | undefined
  #isFaulty = false
  #envoy: Program | undefined
  #startEnvoy: (() => Program) | undefined

  private constructor(programs: Programs, ip: string, owner: Program) {
    this.#programs = programs
    this.#owner = owner
    this.ip = ip
    this.inside = insideOf(owner)
  }

  static async start(programs: Programs, ip: string): Promise<Host> {
    const pause = programs.start('pause', ['unshare', '--net', 'sh', '-c', 'echo started; exec cat'])
    await pause.says('started')
    connectNamespace(pause, ip)
    return new Host(programs, ip, pause)
  }

  /** Starts a registered pod with its sidecar, but without an application. */
  static async startPod(fleet: Fleet, pod: FleetPod, hanse: string): Promise<Host> {
    const host = await Host.start(fleet.bed.programs, pod.ip)
    host.#startEnvoy = await initializePod(fleet, pod, hanse, host.inside)
    await host.restartEnvoy()
    return host
  }

  async killEnvoy(): Promise<void> {
    await this.#envoy?.stop('SIGKILL')
  }

  async restartEnvoy(): Promise<void> {
    await this.killEnvoy()
    this.#envoy = this.#startEnvoy?.()
    await untilReady(this.ip)
  }

  /** Starts a script of this directory. */
  run(script: string, ...words: readonly string[]): Program {
    const node = [process.execPath, ...process.execArgv, join(import.meta.dirname, script)]
    return this.#programs.start(`${script} at ${this.ip}`, [...this.inside, ...node, ...words])
  }

  /** Starts the application, unless it runs and has no fault. */
  async serve(arrivalsFile: string): Promise<void> {
    if (this.#application?.running && !this.#isFaulty) return
    await this.crash()
    this.#isFaulty = false
    this.#application = this.run('application.ts', this.ip, arrivalsFile)
    await this.#application.says('listening')
  }

  async crash(): Promise<void> {
    await this.#application?.stop('SIGKILL')
  }

  async apply(fault: Fault): Promise<void> {
    this.#isFaulty = true
    this.#application?.write(`${fault}\n`)
    await this.#application?.says('applied')
  }

  /** Shuts the application down. It finishes its calls even if the next one has started. */
  async shutDown(): Promise<void> {
    await this.apply('shut-down')
    this.#application = undefined
  }

  /** Stops a process from running, while the kernel keeps acknowledging its packets. @returns the repair */
  pause(which: 'application' | 'envoy'): () => void {
    const { pid } = (which === 'envoy' ? this.#envoy : this.#application)!
    process.kill(pid, 'SIGSTOP')
    return () => void process.kill(pid, 'SIGCONT')
  }

  /** Limits the link to the node in both directions, with a queue of 200 ms. */
  limitLink(megabits: number): void {
    const limit = `root tbf rate ${megabits}mbit burst 8k latency 200ms`
    const inside = this.inside.join(' ')
    const script = `tc qdisc add dev ${linkOf(this.#owner)} ${limit}; ${inside} tc qdisc add dev eth0 ${limit}`
    execFileSync('sh', ['-ec', script])
  }

  /** Kills the programs, which removes the namespace and its address. */
  async remove(): Promise<void> {
    await Promise.all([this.crash(), this.killEnvoy(), this.#owner.stop('SIGKILL')])
  }
}
