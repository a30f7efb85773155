/**
 * An in-memory federation: the servers' WAN pool, whose messages pass through the mesh gateways that each server
 * selects, and the federation states that secondaries replicate from the primary. Joining, gateway selection and
 * replication use the production code.
 *
 * Publishing a datacenter's gateways to the primary needs the state store and has its own tests. Here it is simulated
 * once a second.
 */
import { Metrics, type Random, seededRandom, silentLogger } from '#base'
import { CheckServiceNode, FederationState, Node, NodeService } from '#codec'
import {
  buildServerGossipTags,
  diffFederationStates,
  GatewayLocator,
  ReachabilityTracker,
  type RecordsFromPrimary,
  Replicator,
  WanFloodJoiner,
  WanJoiner,
  WanRejoiner,
} from '#federation'
import type { GossipTiming, Member } from '#gossip'
import { type Destination, GossipNetwork, type SimNode } from './gossip-network.ts'

export const PRIMARY = 'dc1'
const GATEWAY_PORT = 443
const WAN_PORT = 8302
const MAX_GATEWAYS_TRIED = 4
const TELL_MS = 1_000
/** Simulated time between yields to pending promises. */
const STEP_MS = 100
const LOST_CALL_MS = 1_000

export interface SimDatacenter {
  readonly name: string
  readonly servers: readonly SimNode[]
  /** The gateway's current address, or undefined while it is down. */
  gateway: string | undefined
  /** The address of the primary's gateway when this datacenter was set up. */
  readonly configured: string | undefined
  /** The federation states in its store. In a secondary, these are replicated. */
  states: Map<string, FederationState>
  index: number
}

/** A running server's state apart from its pool member. It is recreated on restart. */
interface Running {
  readonly locator: GatewayLocator
  readonly reachability: ReachabilityTracker
  readonly rejoin: WanRejoiner
  /** The gateway address that the primary last pushed to this server. */
  pushed: string | undefined
  stop(): void
}

export interface FederationOptions {
  readonly seed: number
  readonly lossShare?: number
  readonly timing?: Partial<GossipTiming>
}

export class FederationNetwork {
  readonly pool: GossipNetwork
  readonly datacenters = new Map<string, SimDatacenter>()
  readonly random: Random
  readonly #running = new Map<SimNode, Running>()
  readonly #gateways = new Map<string, SimDatacenter>()
  readonly #lists = new Map<SimNode, { readonly events: number; readonly members: readonly Member[] }>()
  readonly #replicators: Replicator<FederationState>[] = []
  readonly #waiting = new Set<() => void>()
  /** Datacenters that are unreachable from outside. */
  readonly cutOff = new Set<string>()
  /** Number of states replicated to secondaries. */
  copied = 0
  #addresses = 0

  constructor({ seed, ...options }: FederationOptions) {
    this.random = seededRandom(seed)
    this.pool = new GossipNetwork({ seed, ...options, tags: tagsOf, route: (from, to) => this.#route(from, to) })
  }

  /** Adds a datacenter with a running gateway. Its servers start joining the primary. */
  add(name: string, servers: number): SimDatacenter {
    const nodes = Array.from({ length: servers }, (_, index) => this.pool.add(`s${index + 1}.${name}`))
    const configured = this.datacenters.get(PRIMARY)?.gateway
    const datacenter = { name, servers: nodes, configured, gateway: undefined, states: new Map(), index: 1 }
    this.datacenters.set(name, datacenter)
    this.moveGateway(datacenter)
    for (const node of nodes) this.#start(node, datacenter)
    this.pool.clock.every(TELL_MS, () => this.#tell(datacenter))
    if (name !== PRIMARY) this.#copy(datacenter)
    return datacenter
  }

  /** Restarts the gateway at an address that no other datacenter knows yet. */
  moveGateway(datacenter: SimDatacenter): void {
    this.stopGateway(datacenter)
    const address = `198.51.${this.#addresses >> 8}.${this.#addresses++ & 255}`
    datacenter.gateway = address
    this.#gateways.set(address, datacenter)
    for (const node of datacenter.servers)
      this.#running.get(node)?.locator.setOwn([gatewayAt(datacenter.name, address)])
  }

  stopGateway(datacenter: SimDatacenter): void {
    this.#gateways.delete(datacenter.gateway ?? '')
    datacenter.gateway = undefined
  }

  kill(node: SimNode): void {
    this.pool.kill(node.name)
    this.#running.get(node)?.stop()
    this.#running.delete(node)
  }

  restart(node: SimNode): void {
    const datacenter = this.datacenters.get(datacenterOf(node.name))
    this.#running.get(node)?.stop()
    this.pool.restart(node.name)
    if (datacenter) this.#start(node, datacenter)
  }

  /** Stops all background tasks other than the pool. */
  stop(): void {
    for (const running of this.#running.values()) running.stop()
    for (const replicator of this.#replicators) replicator.stop()
  }

  async run(ms: number): Promise<void> {
    for (let passedMs = 0; passedMs < ms; passedMs += STEP_MS) {
      this.pool.run(STEP_MS)
      await new Promise((resolve) => setImmediate(resolve))
    }
  }

  async runUntil(condition: () => boolean, limitMs: number): Promise<boolean> {
    for (let passedMs = 0; passedMs < limitMs && !condition(); passedMs += 1_000) await this.run(1_000)
    return condition()
  }

  /** Whether all servers are running and no datacenter is cut off. */
  get isWhole(): boolean {
    return this.cutOff.size === 0 && this.pool.living().length === this.pool.nodes.size
  }

  /** One line for each live server that is missing a live server or a current gateway address. */
  missing(): string[] {
    const living = this.pool.living()
    const primary = this.datacenters.get(PRIMARY)
    return living.flatMap((node) => {
      const alive = new Set(node.core.members().flatMap(({ name, status }) => (status === 'alive' ? [name] : [])))
      const lost = living.filter(({ name }) => !alive.has(name)).map(({ name }) => name)
      const own = this.datacenters.get(datacenterOf(node.name))
      const stale = [...this.datacenters.values()].filter(({ name, gateway }) => {
        const known = own?.states.get(name)?.MeshGateways?.[0]?.Service?.Address
        return gateway !== undefined && primary !== undefined && known !== gateway
      })
      const states = stale.map(({ name }) => `gateway of ${name}`)
      return lost.length + states.length === 0 ? [] : [`${node.name} misses ${[...lost, ...states].join(', ')}`]
    })
  }

  #start(node: SimNode, datacenter: SimDatacenter): void {
    const { clock } = this.pool
    const { name } = datacenter
    const configured = datacenter.configured === undefined ? [] : [{ host: datacenter.configured, port: GATEWAY_PORT }]
    const locator = new GatewayLocator({ datacenter: name, primaryDatacenter: PRIMARY, configured })
    locator.setStates([...datacenter.states.values()])
    locator.setOwn(datacenter.gateway === undefined ? [] : [gatewayAt(name, datacenter.gateway)])
    const { core } = node
    const wan = {
      members: () => this.#members(node),
      join: async ([target = '']: readonly string[]) => {
        const { promise, resolve } = Promise.withResolvers<{ joined: number; errors: readonly string[] }>()
        const to = { name: target.split('/')[0] ?? '', address: '192.0.2.2', port: 8302 }
        if (node.core === core && node.alive) this.pool.act(node.name, (client) => client.join([to], true, resolve))
        else resolve({ joined: 0, errors: ['stopped'] })
        return promise
      },
    }
    const dependencies = { wan, clock, random: this.random, log: silentLogger }
    const rejoin = new WanRejoiner(dependencies)
    const flood = new WanFloodJoiner(name, { ...dependencies, lan: this.#lan(node, datacenter) })
    flood.start()
    const joined = () => this.#members(node).some(({ tags, status }) => tags.dc === PRIMARY && status === 'alive')
    const wanJoin = new WanJoiner(PRIMARY, { ...dependencies, joined })
    if (name !== PRIMARY) wanJoin.start()
    this.#running.set(node, {
      locator,
      reachability: new ReachabilityTracker(clock),
      rejoin,
      pushed: undefined,
      stop: () => {
        flood.stop()
        rejoin.stop()
        wanJoin.stop()
      },
    })
    this.#follow(datacenter)
  }

  /** The datacenter's LAN pool, in which all live servers know each other. */
  #lan(node: SimNode, { servers }: SimDatacenter): ConstructorParameters<typeof WanFloodJoiner>[1]['lan'] {
    const short = (name: string) => name.slice(0, name.indexOf('.'))
    const members = () =>
      servers.flatMap(({ name, address, alive, core }) => {
        const member = alive ? core.members().find((known) => known.name === name) : undefined
        return member ? [{ ...member, name: short(name), address }] : []
      })
    return { localName: short(node.name), members, on: () => () => {} }
  }

  /** Returns the same array until a member changes, as the production code does. */
  #members(node: SimNode): readonly Member[] {
    const known = this.#lists.get(node)
    if (known?.events === node.events.length) return known.members
    const members = node.core.members()
    this.#lists.set(node, { events: node.events.length, members })
    return members
  }

  /** Notifies the datacenter's servers of a change in the store. */
  #follow({ name, servers, states }: SimDatacenter): void {
    const others = [...states.values()].filter(({ Datacenter }) => Datacenter !== name && Datacenter !== PRIMARY)
    for (const node of servers) {
      const running = this.#running.get(node)
      running?.locator.setStates([...states.values()])
      running?.rejoin.setDatacenters(others.map(({ Datacenter }) => Datacenter))
    }
  }

  /** Returns the node that receives a server's message, or undefined if no gateway routes to it. */
  #route(from: SimNode, to: Destination): SimNode | undefined {
    const here = datacenterOf(from.name)
    const there = datacenterOf(to.name)
    const servers = this.datacenters.get(there)?.servers.filter(({ alive }) => alive) ?? []
    const target = to.name.startsWith('*.')
      ? servers[this.random.int(Math.max(1, servers.length))]
      : servers.find(({ name }) => name === to.name)
    if (here === there) return target
    const running = this.#running.get(from)
    if (!running || this.cutOff.has(here) || this.cutOff.has(there)) return undefined
    const { locator, reachability } = running
    const outcomeOf = (address: string) => reachability.route(there, address)
    for (const { host, port } of locator.candidates(there, this.random, outcomeOf).slice(0, MAX_GATEWAYS_TRIED)) {
      const address = `${host}:${port}`
      if (this.#leadsTo(there, host, here, locator)) {
        reachability.gatewaySucceeded(there, address)
        return target
      }
      reachability.gatewayFailed(there, address, new Error('no route'))
    }
    return undefined
  }

  /** A local gateway forwards to the remote gateways that the local servers know. */
  #leadsTo(there: string, host: string, here: string, locator: GatewayLocator): boolean {
    const at = this.#gateways.get(host)?.name
    if (at !== here) return at === there
    return locator.of(there).some((gateway) => this.#gateways.get(gateway.host)?.name === there)
  }

  /** The datacenter's live leader, and whether it can reach the primary. */
  #leader({ servers }: SimDatacenter): { leader: SimNode; reaches: boolean } | undefined {
    const leader = servers.find(({ alive }) => alive)
    if (!leader) return undefined
    const to = { name: `*.${PRIMARY}`, address: '', port: 0 }
    return { leader, reaches: this.#route(leader, to) !== undefined }
  }

  #tell(datacenter: SimDatacenter): void {
    const primary = this.datacenters.get(PRIMARY)
    const { name, gateway } = datacenter
    if (!primary || gateway === undefined) return
    if (datacenter === primary) this.#push(primary)
    if (primary.states.get(name)?.MeshGateways?.[0]?.Service?.Address === gateway) return
    if (!this.#leader(datacenter)?.reaches) return
    const ModifyIndex = ++primary.index
    const state = FederationState.of({ Datacenter: name, MeshGateways: [gatewayAt(name, gateway)] })
    primary.states.set(name, { ...state, ModifyIndex })
    this.#follow(primary)
    for (const wake of this.#waiting) wake()
  }

  /** The primary pushes its current gateway address to every secondary server until that server has received it. */
  #push(primary: SimDatacenter): void {
    const from = primary.servers.find(({ alive }) => alive)
    const { gateway } = primary
    if (!from || gateway === undefined) return
    for (const [node, running] of this.#running) {
      if (running.pushed === gateway || primary.servers.includes(node)) continue
      if (this.#route(from, { name: node.name, address: '', port: 0 }) !== node) continue
      running.locator.setPushed([gatewayAt(PRIMARY, gateway)])
      running.pushed = gateway
    }
  }

  #copy(datacenter: SimDatacenter): void {
    const { clock } = this.pool
    const replicator = new Replicator<FederationState>(
      {
        name: 'federation-state',
        list: (minIndex, { signal }) => this.#list(datacenter, minIndex, signal),
        local: () => [...datacenter.states.values()],
        keyOf: () => '',
        compare: diffFederationStates,
        apply: async ({ deletions, upserts }) => {
          for (const { Datacenter } of deletions) datacenter.states.delete(Datacenter)
          for (const state of upserts) {
            datacenter.states.set(state.Datacenter, { ...state, PrimaryModifyIndex: state.ModifyIndex })
          }
          this.copied += upserts.length
          this.#follow(datacenter)
        },
      },
      {
        clock,
        random: this.random,
        log: silentLogger,
        metrics: new Metrics(),
        confirmPrimary: async () => {},
        term: { begin: async () => 1, end: () => {} },
        onRound: (error) => {
          for (const node of datacenter.servers) {
            const locator = this.#running.get(node)?.locator
            if (error === undefined) locator?.replicationSucceeded()
            else locator?.replicationFailed()
          }
        },
      },
    )
    this.#replicators.push(replicator)
    replicator.start()
  }

  /** A blocking query that fails once the primary is unreachable. */
  async #list(
    datacenter: SimDatacenter,
    minIndex: number,
    signal: AbortSignal,
  ): Promise<RecordsFromPrimary<FederationState>> {
    for (;;) {
      const primary = this.datacenters.get(PRIMARY)
      if (!primary || !this.#leader(datacenter)?.reaches) throw new Error('the primary cannot be reached')
      if (primary.index > minIndex) {
        return { index: primary.index, items: [...primary.states.values()], isCurrent: true }
      }
      await new Promise<void>((resolve, reject) => {
        const end = () => {
          timer.cancel()
          this.#waiting.delete(end)
          if (signal.aborted) reject(signal.reason)
          else resolve()
        }
        const timer = this.pool.clock.after(LOST_CALL_MS, end)
        this.#waiting.add(end)
      })
    }
  }
}

function tagsOf(name: string): Record<string, string> {
  const ports = { rpcPort: 8300, grpcPort: -1, grpcTlsPort: -1 }
  const options = {
    datacenter: datacenterOf(name),
    nodeId: name,
    bootstrap: false,
    useTls: true,
    acls: false,
    ...ports,
  }
  return buildServerGossipTags(options, WAN_PORT)
}

const datacenterOf = (name: string): string => name.slice(name.indexOf('.') + 1)

function gatewayAt(datacenter: string, address: string): CheckServiceNode {
  const Meta = { 'consul-wan-federation': '1' }
  const service = { Kind: 'mesh-gateway', ID: 'gateway', Service: 'mesh-gateway', Address: address, Port: GATEWAY_PORT }
  return CheckServiceNode.of({
    Node: Node.of({ Node: 'gateway', Datacenter: datacenter }),
    Service: NodeService.of({ ...service, Meta }),
  })
}
