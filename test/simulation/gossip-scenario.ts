/**
 * A small gossip pool with seeded fault injection: packet loss, partitions, slow members, clock skew, restarts, members
 * that leave and rejoin, and key rotation. After the faults stop, the pool must converge and stay converged.
 */
import assert from 'node:assert/strict'
import { seededRandom } from '#base'
import { gossipKeyFromBytes, Keyring } from '#gossip'
import { GossipNetwork, type SimNode } from './gossip-network.ts'

const MIN_MEMBERS = 5
const MAX_MEMBERS = 30
const FAULTS = 8
const MAX_FAULT_MS = 10_000
const JOIN_RETRY_MS = 1_000
/** A member that is still alone this long after joining retries, like a server with `retry_join`. */
const JOIN_LASTS_MS = 30_000
/** Time allowed for the pool to converge after the faults stop. */
const SETTLED_MS = 90_000
const CALM_MS = 10_000
/**
 * Suspect and leave messages from before the faults stopped circulate for a while, and can still affect a member that
 * all others have seen alive.
 */
const OLD_NEWS_MS = 30_000
/** Number of members that relay each query response, as operators configure on lossy networks. */
const RELAY_FACTOR = 5
/** Shorter than the defaults of a minute or two, so that a seed runs quickly. */
const TIMING = { pushPullIntervalMs: 10_000, reconnectIntervalMs: 3_000 }

const isAlone = ({ name, core }: SimNode): boolean =>
  core.members().every((member) => member.name === name || member.status !== 'alive')

export class GossipScenario {
  readonly #network: GossipNetwork
  readonly #random
  readonly #log: (text: string) => void
  readonly #keyring: boolean
  /**
   * Cores that have joined and are not leaving. Without this, two new nodes could join only each other and form a
   * separate pool.
   */
  readonly #inPool = new WeakSet<SimNode['core']>()
  readonly #leaving = new WeakSet<SimNode['core']>()

  /** @param log - receives a line for each action on the pool */
  constructor(seed: number, log: (text: string) => void) {
    this.#random = seededRandom(seed)
    this.#keyring = this.#random.float() < 0.3
    const lossShare = this.#random.float() < 0.5 ? 0 : this.#random.float() * 0.15
    const keyring = () => new Keyring([gossipKeyFromBytes(Buffer.alloc(16, 1))])
    this.#network = new GossipNetwork({ seed, lossShare, timing: TIMING, ...(this.#keyring && { keyring }) })
    this.#log = (text) => log(`${(this.#network.clock.nowMs() / 1000).toFixed(1).padStart(6)} s  ${text}`)
    this.#log(`${Math.round(lossShare * 100)} % of all datagrams are lost`)
  }

  /** @throws AssertionError that describes the violated expectation */
  run(): void {
    const network = this.#network
    // Prefer small pools: they run faster, and a single member matters more in them.
    const size = MIN_MEMBERS + Math.floor(this.#random.float() ** 2 * (MAX_MEMBERS - MIN_MEMBERS + 1))
    for (let index = 1; index <= size; index++) {
      const node = network.add(`n${index}`)
      node.clockRate = 0.95 + this.#random.float() * 0.1
      this.#join(node)
      network.run(this.#random.int(200))
    }
    this.#log(`${size} members have started`)
    this.#settle('after the start')
    for (let fault = 0; fault < FAULTS; fault++) {
      this.#hurt()
      network.run(this.#random.int(MAX_FAULT_MS))
    }
    this.#heal()
    network.run(OLD_NEWS_MS)
    this.#settle('after the faults')
    this.#calm()
    this.#tellAll()
    if (this.#keyring) this.#rotate()
  }

  /** Retries until a pool member responds, as agents do. If no member is left, the node starts a new pool. */
  #join(node: SimNode): void {
    const others = this.#network.living().filter((other) => other !== node && this.#inPool.has(other.core))
    const target = others[this.#random.int(Math.max(1, others.length))]
    const { core } = node
    if (!node.alive || this.#leaving.has(core)) return
    if (!target) return void this.#inPool.add(core)
    const to = [{ name: '', address: target.address, port: 8301 }]
    this.#network.act(node.name, (client) =>
      client.join(to, true, ({ joined }) => {
        if (joined > 0) this.#inPool.add(core)
        this.#network.clock.after(joined > 0 ? JOIN_LASTS_MS : JOIN_RETRY_MS, () => {
          if (node.core === core && (joined === 0 || isAlone(node))) this.#join(node)
        })
      }),
    )
  }

  #hurt(): void {
    const network = this.#network
    const all = [...network.nodes.values()]
    const node = all[this.#random.int(all.length)]!
    const chance = this.#random.float()
    if (!node.alive) this.#restart(node)
    else if (chance < 0.25) {
      this.#log(`${node.name} is killed`)
      network.kill(node.name)
    } else if (chance < 0.35) {
      this.#log(`${node.name} is killed and restarts immediately`)
      network.kill(node.name)
      this.#restart(node)
    } else if (chance < 0.5) {
      this.#log(`${node.name} leaves`)
      const { core } = node
      this.#inPool.delete(core)
      this.#leaving.add(core)
      network.act(node.name, (leaving) =>
        leaving.leave(() => {
          if (node.core === core) node.alive = false
        }),
      )
    } else if (chance < 0.65) {
      node.slowMs = this.#random.int(2_000)
      this.#log(`${node.name} is slow: ${node.slowMs} ms`)
    } else if (chance < 0.9) {
      const side = new Map(all.map(({ name }) => [name, this.#random.int(2)]))
      const apart = all.filter(({ name }) => side.get(name) === 1).map(({ name }) => name)
      this.#log(`network partition: ${apart.join(' ')} are cut off`)
      network.partition(({ name }) => side.get(name) ?? 0)
    } else {
      this.#log('the partition heals')
      network.partition(undefined)
    }
  }

  #restart(node: SimNode): void {
    this.#log(`${node.name} starts`)
    this.#network.restart(node.name)
    this.#join(node)
  }

  /** Stops all faults. Some dead nodes stay dead, but at least one pool member is alive afterwards. */
  #heal(): void {
    const network = this.#network
    this.#log('faults stop')
    network.partition(undefined)
    for (const node of network.nodes.values()) {
      node.slowMs = 0
      if (!node.alive && this.#random.float() < 0.7) this.#restart(node)
    }
    if (!network.living().some(({ core }) => this.#inPool.has(core))) this.#restart(network.get('n1'))
  }

  /** Live members that another live member does not see as alive, as "observer: members". */
  #missing(): string[] {
    const living = this.#network.living()
    return living.flatMap(({ name, core }) => {
      const seen = new Map(core.members().map((member) => [member.name, member.status]))
      const wrong = living.filter((other) => seen.get(other.name) !== 'alive')
      return wrong.length === 0 ? [] : [`${name}: ${wrong.map((w) => `${w.name} ${seen.get(w.name)}`).join(', ')}`]
    })
  }

  #settle(when: string): void {
    this.#network.runUntil(() => this.#missing().length === 0, SETTLED_MS)
    assert.deepEqual(this.#missing(), [], `${when}, some live members are not seen as alive`)
    this.#log(`converged ${when}`)
  }

  #calm(): void {
    this.#network.run(CALM_MS)
    assert.deepEqual(this.#missing(), [], 'the pool lost members without any fault')
  }

  #tellAll(): void {
    const living = this.#network.living()
    const told = () => living.map(({ events }) => events.filter((event) => event === 'user deploy').length)
    this.#log(`${living[0]?.name} broadcasts a user event`)
    this.#network.act(living[0]?.name ?? '', (core) => core.userEvent('deploy', Buffer.from('v2'), true))
    this.#network.runUntil(() => told().every((times) => times > 0), SETTLED_MS)
    assert.deepEqual([...new Set(told())], [1], 'a user event reaches each member once')
  }

  /** Rotates the gossip key as an operator would: repeats each step until all members have responded. */
  #rotate(): void {
    const [client] = this.#network.living()
    const key = Buffer.alloc(32, 2)
    const steps = [
      ['install-key', key],
      ['use-key', key],
      ['remove-key', Buffer.alloc(16, 1)],
    ] as const
    for (const [operation, bytes] of steps) {
      let isDone = false
      const ask = () =>
        this.#network.act(client?.name ?? '', (core) =>
          core.keys(operation, bytes, RELAY_FACTOR, ({ numResponses, numNodes }) => {
            if (numResponses === numNodes) isDone = true
            else ask()
          }),
        )
      this.#log(operation)
      ask()
      assert.ok(
        this.#network.runUntil(() => isDone, SETTLED_MS),
        `all members respond to ${operation}`,
      )
    }
    this.#calm()
  }
}
