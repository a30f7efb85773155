/**
 * A seeded in-memory network of gossip pool cores, with datagram delay and loss, streams, partitions and killed nodes.
 *
 * Time advances only from event to event, and runs with the same seed are identical.
 */
import { errorMessageOf, ManualClock, type Random, seededRandom, type Timer } from '#base'
import {
  type GossipTiming,
  gossipTiming,
  type Keyring,
  type Member,
  type PacketFramingOptions,
  PoolCore,
  type PoolEffect,
  type StreamMessage,
  StreamReader,
} from '#gossip'

export interface SimulationOptions {
  readonly seed: number
  readonly lossShare?: number
  readonly timing?: Partial<GossipTiming>
  readonly keyring?: () => Keyring
  /** For a WAN pool: resolves a destination to the node that receives the message. */
  readonly route?: (from: SimNode, to: Destination) => SimNode | undefined
  readonly tags?: (name: string) => Readonly<Record<string, string>>
}

export type Destination = (PoolEffect & { kind: 'send' })['to']
type PoolInput = Parameters<PoolCore['step']>[0]

export interface SimNode {
  readonly name: string
  readonly address: string
  readonly layers: PacketFramingOptions
  core: PoolCore
  alive: boolean
  /** All events that the core emitted, as "type name". */
  readonly events: string[]
  wake: { readonly atMs: number; readonly timer: Timer } | undefined
  /** Extra delay for everything that the node sends and receives, to simulate an overloaded node or network. */
  slowMs: number
  /** Speed of the node's clock relative to simulated time. */
  clockRate: number
}

const PORT = 8301
const MIN_DELAY_MS = 0.2
const MAX_DELAY_MS = 2
/** Keeps a node with a skewed clock from being woken repeatedly just before its deadline. */
const ROUNDING_MS = 0.001

export class GossipNetwork {
  readonly clock = new ManualClock()
  readonly nodes = new Map<string, SimNode>()
  readonly random: Random
  datagrams = 0
  datagramBytes = 0
  streamBytes = 0
  readonly #byAddress = new Map<string, SimNode>()
  readonly #options: SimulationOptions
  #sides: ((node: SimNode) => number) | undefined

  constructor(options: SimulationOptions) {
    this.#options = options
    this.random = seededRandom(options.seed)
  }

  add(name: string): SimNode {
    const index = this.nodes.size + 1
    const address = `10.0.${index >> 8}.${index & 255}`
    const layers = { label: '', keyring: this.#options.keyring?.() }
    const core = this.#core(name, address, layers, this.clock.nowMs())
    const node: SimNode = {
      name,
      address,
      layers,
      core,
      alive: true,
      events: [],
      wake: undefined,
      slowMs: 0,
      clockRate: 1,
    }
    this.nodes.set(name, node)
    this.#byAddress.set(address, node)
    this.#step(node, (core, now) => core.step({ kind: 'tick' }, now))
    return node
  }

  #core(name: string, address: string, layers: PacketFramingOptions, nowMs: number): PoolCore {
    const { timing, route, tags = () => ({ dc: 'dc1', role: 'node', id: name }) } = this.#options
    const pool = route ? 'wan' : 'lan'
    return new PoolCore(
      {
        name,
        address,
        port: PORT,
        timing: gossipTiming(pool, timing),
        layers,
        identity: { pool, localName: name, datacenter: 'dc1', nodeId: name },
        tags: tags(name),
        streamPingAllowed: () => pool === 'lan',
      },
      { random: seededRandom(this.random.int(2 ** 31)), nowMs },
    )
  }

  /** Simulates a crash: the node stops without leaving. */
  kill(name: string): void {
    this.get(name).alive = false
  }

  /** Restarts a node with the same name and address, but no state. */
  restart(name: string): SimNode {
    const node = this.get(name)
    node.core = this.#core(name, node.address, node.layers, this.#nowMs(node))
    node.alive = true
    this.#step(node, (core, now) => core.step({ kind: 'tick' }, now))
    return node
  }

  get(name: string): SimNode {
    const node = this.nodes.get(name)
    if (!node) throw new Error(`no node ${name}`)
    return node
  }

  living(): SimNode[] {
    return [...this.nodes.values()].filter((node) => node.alive)
  }

  /** Nodes can reach only nodes on the same side. Pass undefined to heal the partition. */
  partition(sides: ((node: SimNode) => number) | undefined): void {
    this.#sides = sides
  }

  /** Runs a request on a node and applies its effects. */
  act(name: string, request: (core: PoolCore) => void): void {
    this.#step(this.get(name), (core, now) => core.act(now, request))
  }

  join(name: string, target: string): void {
    const { address } = this.get(target)
    this.act(name, (core) => core.join([{ name: '', address, port: PORT }], false, () => {}))
  }

  run(ms: number): void {
    this.clock.advance(ms)
  }

  /** Advances time in steps until `condition` holds. Returns false if it does not hold within `limitMs`. */
  runUntil(condition: () => boolean, limitMs: number): boolean {
    for (let passedMs = 0; passedMs < limitMs; passedMs += 200) {
      if (condition()) return true
      this.run(200)
    }
    return condition()
  }

  /** Whether every live node sees every node with the expected status. */
  agree(wanted: (name: string) => Member['status'] | undefined): boolean {
    return this.living().every((node) => {
      const seen = new Map(node.core.members().map((member) => [member.name, member.status]))
      return [...this.nodes.keys()].every((name) => seen.get(name) === wanted(name))
    })
  }

  /** The node's monotonic time, which has an arbitrary origin. */
  #nowMs(node: SimNode): number {
    return this.clock.nowMs() * node.clockRate
  }

  #step(node: SimNode, run: (core: PoolCore, nowMs: number) => readonly PoolEffect[]): void {
    if (!node.alive) return
    for (const effect of run(node.core, this.#nowMs(node))) this.#carryOut(node, effect)
    this.#wake(node)
  }

  #wake(node: SimNode): void {
    const dueMs = node.core.nextDueMs()
    if (dueMs === node.wake?.atMs) return
    node.wake?.timer.cancel()
    const timer = this.clock.after(dueMs / node.clockRate - this.clock.nowMs() + ROUNDING_MS, () => {
      node.wake = undefined
      this.#step(node, (core, now) => core.step({ kind: 'tick' }, now))
    })
    node.wake = { atMs: dueMs, timer }
  }

  #reach(from: SimNode, at: Destination): SimNode | undefined {
    const to = this.#options.route ? this.#options.route(from, at) : this.#byAddress.get(at.address)
    if (!to?.alive || (this.#sides && this.#sides(from) !== this.#sides(to))) return undefined
    return to
  }

  #later(task: () => void, ...ends: readonly (SimNode | undefined)[]): void {
    const slowMs = ends.reduce((sum, node) => sum + (node?.slowMs ?? 0), 0)
    this.clock.after(slowMs + MIN_DELAY_MS + this.random.float() * (MAX_DELAY_MS - MIN_DELAY_MS), task)
  }

  #carryOut(node: SimNode, effect: PoolEffect): void {
    if (effect.kind === 'event') {
      const { event } = effect
      const about = 'members' in event ? event.members.map((member) => member.name).join() : ''
      node.events.push(`${event.type} ${'name' in event ? event.name : about}`)
    } else if (effect.kind === 'send') {
      this.datagrams++
      this.datagramBytes += effect.bytes.length
      const to = this.#reach(node, effect.to)
      if (!to || this.random.float() < (this.#options.lossShare ?? 0)) return
      const { bytes } = effect
      const from = { address: node.address, port: PORT }
      this.#later(() => this.#step(to, (core, now) => core.step({ kind: 'datagram', bytes, ...from }, now)), node, to)
    } else if (effect.kind === 'exchange') this.#exchange(node, effect)
  }

  /**
   * Simulates a stream: the target core reads the request, and this core reads the response. Both are lost if the
   * process dies.
   */
  #exchange(node: SimNode, { exchange, to, bytes }: PoolEffect & { kind: 'exchange' }): void {
    const client = node.core
    const target = this.#reach(node, to)
    this.streamBytes += bytes.length
    const end = (input: PoolInput) => {
      if (node.core === client) this.#step(node, (core, now) => core.step(input, now))
    }
    const fail = () => end({ kind: 'failed', exchange, error: 'connect: no route to host' })
    this.#later(
      () => {
        if (!target || this.#reach(node, to) !== target) return fail()
        const answer = this.#request(target, node.address, bytes)
        this.streamBytes += answer?.length ?? 0
        this.#later(
          () => {
            if (this.#reach(node, to) !== target) return fail()
            const read = answer ? readStream(answer, node.layers, 'responder') : { error: 'EOF' }
            if ('message' in read) end({ kind: 'answered', exchange, message: read.message })
            else end({ kind: 'failed', exchange, error: read.error })
          },
          node,
          target,
        )
      },
      node,
      target,
    )
  }

  #request(target: SimNode, address: string, bytes: Buffer): Buffer | undefined {
    let answer: Buffer | undefined
    this.#step(target, (core, now) => {
      const read = readStream(bytes, target.layers, 'initiator')
      const request: PoolInput =
        'message' in read
          ? { kind: 'request', stream: 1, address, message: read.message }
          : { kind: 'badRequest', stream: 1, address, ...read }
      return core.step(request, now).filter((effect) => {
        if (effect.kind !== 'answer') return true
        answer = effect.bytes
        return false
      })
    })
    return answer
  }
}

function readStream(
  bytes: Buffer,
  layers: PacketFramingOptions,
  writer: 'initiator' | 'responder',
): { message: StreamMessage } | { error: string } {
  try {
    const message = new StreamReader(layers, writer).push(bytes)
    return message ? { message } : { error: 'EOF' }
  } catch (thrown) {
    return { error: errorMessageOf(thrown) }
  }
}
