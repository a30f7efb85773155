/**
 * Network namespaces behind WAN links (the program in `link/`). The calling process needs network and mount namespaces
 * of its own, and becomes the internet between the links.
 *
 *     site N: 10.N.0.0/24 ── NAT 198.18.N.1, delay, loss, bandwidth ── the internet: 198.18.0.1
 *                  └──────── management network, never forwarded ──────────┘
 */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { mkdirSync, writeFileSync } from 'node:fs'
import { networkInterfaces } from 'node:os'
import { join } from 'node:path'
import { MINUTE_MS } from '#base'
import { eventually } from '../../support/eventually.ts'
import type { Program, Programs } from '../../support/programs.ts'
import { addNamespace, inside, ip, name } from '../namespaces.ts'

/** The address at which sites reach the calling process through their links. */
export const INTERNET = '198.18.0.1'
/** Linux's default. Some test machines use BBR, which hides most effects of packet loss. */
const CUBIC = 'congctl cubic'
/** The first reply waits for the Go compiler. */
const REPLY = { timeoutMs: 5 * MINUTE_MS }

/** The properties of each direction of a link. Without any, the link is perfect. */
export interface Shape {
  readonly delayMs?: number
  /** The share of packets that are lost, from 0 to 1. The sequence of losses is the same in every run. */
  readonly loss?: number
  /** Megabits per second, or 0 for no limit. */
  readonly megabits?: number
  /** A packet that would wait longer for bandwidth is dropped. The default is 50. */
  readonly queueMs?: number
  /** The NAT forgets a flow that was idle for this long, or never with 0. */
  readonly natIdleMs?: number
}

/** The MTU is fixed when a link starts. */
export type LinkOptions = Shape & { readonly mtu?: number }

/** Packets in both directions. The NAT counts those without a flow as `refused`. */
type Counters = Readonly<Record<'delivered' | 'lost' | 'overflowed' | 'refused', number>>

const ipHere = (...lines: readonly string[]) => execFileSync('ip', ['-batch', '-'], { input: `${lines.join('\n')}\n` })

let links = 0

function becomeInternet(): void {
  assert.deepEqual(Object.keys(networkInterfaces()), [], 'links need a new network namespace: use runScenario()')
  // The sites' namespaces then end with this process.
  mkdirSync('/run/netns', { recursive: true })
  execFileSync('mount', ['-t', 'tmpfs', 'tmpfs', '/run/netns'])
  ipHere(
    'link set lo up',
    `addr add ${INTERNET} dev lo`,
    'rule add pref 1 iif lo lookup main',
    'rule add pref 2 to 198.18.0.0/16 lookup main',
    'rule add pref 3 blackhole',
  )
  writeFileSync('/proc/sys/net/ipv4/ip_forward', '1')
}

/** A site's namespace and its link. Nothing can connect to the site until it has a public address. */
export class Link {
  readonly #number = ++links
  readonly #place = `site${this.#number}`
  readonly natAddress = `198.18.${this.#number}.1`
  /** The site's first private address. */
  readonly host = `10.${this.#number}.0.1`
  /** The address at which the site reaches the calling process without its link. */
  readonly managementHost = `10.${this.#number}.0.254`
  /** Runs the command that follows in the site, with the same PID. */
  readonly prefix: readonly string[] = ['ip', 'netns', 'exec', name(this.#place)]
  readonly #program: Program
  #commands = 0
  #addresses = 1

  private constructor(programs: Programs) {
    const go = ['go', '-C', join(import.meta.dirname, 'link'), 'run', '.']
    const words = [this.#place, `wan${this.#number}`, this.natAddress, String(this.#number)]
    this.#program = programs.start(`link ${this.#number}`, [...go, ...words], { env: { GOTOOLCHAIN: 'local' } })
  }

  static async start(programs: Programs, { mtu = 1_500, ...shape }: LinkOptions = {}): Promise<Link> {
    if (links === 0) becomeInternet()
    const link = new Link(programs)
    await link.shape({ queueMs: 50, ...shape })
    link.#connect(mtu)
    return link
  }

  #connect(mtu: number): void {
    const [place, wan, lan] = [this.#place, `wan${this.#number}`, `lan${this.#number}`]
    // With the default queue, the kernel would drop packets whenever the link's program waits for a CPU.
    const up = `mtu ${mtu} txqueuelen 10000 up`
    addNamespace(place)
    ipHere(
      `link set ${place} netns ${name(place)} name wan`,
      `link set ${wan} ${up}`,
      `route add 198.18.${this.#number}.0/24 dev ${wan} src ${INTERNET} ${CUBIC}`,
      `link add ${lan} type veth peer name lan netns ${name(place)}`,
      `addr add ${this.managementHost}/24 dev ${lan}`,
      `link set ${lan} up`,
    )
    ip(
      place,
      'link set lo up',
      `addr add ${this.host}/24 dev lan`,
      'link set lan up',
      `link set wan ${up}`,
      `route add default dev wan src ${this.host} ${CUBIC}`,
    )
  }

  /** Gives the site another address, and returns it. Connections to a public one cross the link, but not the NAT. */
  addAddress(kind: 'private' | 'public'): string {
    const address = `${kind === 'public' ? `198.18.${this.#number}` : `10.${this.#number}.0`}.${++this.#addresses}`
    ip(this.#place, `addr add ${address} dev lo`)
    return address
  }

  /** Runs a command in the site. @returns its output */
  run(...words: readonly string[]): string {
    return inside(this.#place, words)
  }

  /** Changes the given properties, and keeps the others. */
  async shape(shape: Shape): Promise<void> {
    await this.#send(shape)
  }

  /** Silently drops all further packets of the connections that the site has opened so far. */
  async forgetFlows(): Promise<void> {
    await this.#send({ forgetFlows: true })
  }

  counters(): Promise<Counters> {
    return this.#send({})
  }

  async #send(command: object): Promise<Counters> {
    const [program, index] = [this.#program, this.#commands++]
    const reply = () => program.output.match(/^\{.*\}$/gm)?.[index]
    program.write(`${JSON.stringify(command)}\n`)
    await eventually(`${program.name} replies`, () => reply() !== undefined || !program.running, REPLY)
    return JSON.parse(reply() ?? assert.fail(`${program.name} exited:\n${program.output}`))
  }
}
