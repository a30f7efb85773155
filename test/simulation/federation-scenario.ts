/**
 * A few datacenters with seeded fault injection: packet loss, partitioned datacenters, gateways that stop and move, and
 * server restarts. After the faults stop, every server must see all others and know all gateways.
 */
import assert from 'node:assert/strict'
import { type Random, seededRandom } from '#base'
import { FederationNetwork, PRIMARY, type SimDatacenter } from './federation-network.ts'

const MAX_DATACENTERS = 7
const MAX_SERVERS = 3
const FAULTS = 8
const MAX_FAULT_MS = 20_000
const SETTLED_MS = 240_000
const CALM_MS = 20_000
/** Shorter than the defaults of a minute or two, so that a seed runs quickly. */
const TIMING = { probeIntervalMs: 1_000, probeTimeoutMs: 500, pushPullIntervalMs: 10_000, reconnectIntervalMs: 5_000 }

export class FederationScenario {
  readonly #network: FederationNetwork
  readonly #random: Random
  readonly #log: (text: string) => void
  /** Whose gateways have moved since the federation last converged. */
  #moved: 'nobody' | 'primary' | 'secondaries' = 'nobody'

  /** @param log - receives a line for each action on the federation */
  constructor(seed: number, log: (text: string) => void) {
    this.#random = seededRandom(seed)
    const lossShare = this.#random.float() < 0.5 ? 0 : this.#random.float() * 0.1
    this.#network = new FederationNetwork({ seed, lossShare, timing: TIMING })
    this.#log = (text) => log(`${(this.#network.pool.clock.nowMs() / 1000).toFixed(1).padStart(6)} s  ${text}`)
    this.#log(`${Math.round(lossShare * 100)} % of all datagrams are lost`)
  }

  /** @throws AssertionError that describes the violated expectation */
  async run(): Promise<void> {
    const count = 2 + this.#random.int(MAX_DATACENTERS - 1)
    for (let index = 1; index <= count; index++) {
      const { name, servers } = this.#network.add(`dc${index}`, 1 + this.#random.int(MAX_SERVERS))
      this.#log(`${name} starts with ${servers.length} servers`)
    }
    await this.#settle('after the start')
    for (let fault = 0; fault < FAULTS; fault++) {
      this.#hurt()
      await this.#network.run(this.#random.int(MAX_FAULT_MS))
      if (this.#network.isWhole && this.#network.missing().length === 0) this.#moved = 'nobody'
    }
    this.#heal()
    await this.#settle('after the faults')
    await this.#network.run(CALM_MS)
    assert.deepEqual(this.#network.missing(), [], 'the federation lost servers without any fault')
    this.#network.stop()
  }

  #hurt(): void {
    const network = this.#network
    const all = [...network.datacenters.values()]
    const datacenter = all[this.#random.int(all.length)]!
    const { name, servers } = datacenter
    const node = servers[this.#random.int(servers.length)]!
    const chance = this.#random.float()
    if (chance < 0.2) {
      this.#log(`${name} is cut off`)
      network.cutOff.add(name)
    } else if (chance < 0.35) {
      this.#log('no datacenter is cut off')
      network.cutOff.clear()
    } else if (chance < 0.5 && node.alive) {
      this.#log(`${node.name} is killed`)
      network.kill(node)
    } else if (chance < 0.7) {
      this.#log(`${node.name} restarts`)
      network.restart(node)
    } else this.#move(datacenter)
  }

  /**
   * If the primary and a secondary both move before either learns the other's new address, they stay disconnected until
   * an operator reconfigures them. The scenario avoids that case.
   */
  #move(datacenter: SimDatacenter): void {
    const who = datacenter.name === PRIMARY ? 'primary' : 'secondaries'
    if (this.#moved !== 'nobody' && this.#moved !== who) return
    this.#moved = who
    this.#network.moveGateway(datacenter)
    this.#log(`the gateway of ${datacenter.name} moves to ${datacenter.gateway}`)
  }

  #heal(): void {
    this.#log('faults stop')
    this.#network.cutOff.clear()
    for (const { servers } of this.#network.datacenters.values()) {
      for (const node of servers) if (!node.alive) this.#network.restart(node)
    }
  }

  async #settle(when: string): Promise<void> {
    await this.#network.runUntil(() => this.#network.missing().length === 0, SETTLED_MS)
    assert.deepEqual(this.#network.missing(), [], `${when}, servers or gateways are not known`)
    this.#log(`converged ${when}`)
  }
}
