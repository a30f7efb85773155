/**
 * Applies events under load. The load never pauses, so a late effect of one step fails a later one.
 */
import assert from 'node:assert/strict'
import { setTimeout as delay } from 'node:timers/promises'
import { errorMessageOf, type Random } from '#base'
import { eventually } from '../support/eventually.ts'
import { Caller } from './callers.ts'
import { type Federation, GATEWAYS_WAIT } from './federation.ts'
import { CONTEXTS, ECHO_REPLICAS, intentions, NAMESPACES } from './manifests.ts'
import type { MeshEvent } from './mesh-event.ts'
import { type Outage, Outcome, timeOf } from './outcome.ts'
import { HANG_MS } from './pods/protocol.ts'
import { drainsBetween, type Proxies, readProxies, rejectionsBetween } from './proxies.ts'

/** How long the load runs after a step has settled. No event signals that nothing will fail. */
const OBSERVE_MS = 3_000
/** Includes the controller's sync and the replication to the secondary. */
const DENY_MS = 10_000

/** A federation under load. */
export class Experiment {
  readonly #federation: Federation
  readonly #callers: readonly Caller[]
  readonly #guest: Caller
  #proxies: Proxies

  private constructor(federation: Federation, callers: readonly Caller[], guest: Caller) {
    this.#federation = federation
    this.#callers = callers
    this.#guest = guest
    this.#proxies = readProxies(federation)
  }

  /** Waits until all routes work, and starts the load. */
  static async start(federation: Federation): Promise<Experiment> {
    const callers: Caller[] = []
    for (const context of CONTEXTS) {
      for (const namespace of NAMESPACES) callers.push(await Caller.of(federation, context, namespace, 'caller'))
    }
    const guest = await Caller.of(federation, 'dc1', 'mesh', 'guest')
    await Promise.all(callers.map((caller) => caller.untilServed()))
    for (const caller of callers) {
      await caller.send('report')
      await caller.send('load', caller.routes)
    }
    return new Experiment(federation, callers, guest)
  }

  /** Stops the load. */
  async stop(): Promise<void> {
    for (const caller of [...this.#callers, this.#guest]) {
      await caller.send('load', [])
      await caller.send('release')
    }
  }

  /** Applies an event, and then denies `guest`. All steps run even if one fails, to restore the installation. */
  async run(event: MeshEvent, random: Random): Promise<Outcome> {
    const outcome = new Outcome(event)
    const attempt = (what: string, work: () => Promise<unknown>) => {
      outcome.note(what)
      return work().catch((error) => outcome.problems.push(`${what}: ${errorMessageOf(error)}`))
    }
    const checkDeny = async () => {
      try {
        await this.#deny(outcome)
        outcome.note(`a deny took effect in ${outcome.denyMs?.toFixed()} ms`)
        // After the allow, the filter chains that the deny has replaced look unchanged.
        await this.#checkProxies(outcome)
      } finally {
        this.#setGuest('allow')
      }
    }
    if (event.setUp) await attempt('set up', () => this.#reconnect(event.setUp))
    await attempt('allow guest', async () => {
      this.#setGuest('allow')
      await this.#holdConnections()
      await this.#collect(outcome, [])
    })
    for (const [at, step] of event.steps.entries()) {
      await attempt(`step ${at + 1}`, () => this.#observe(outcome, () => step(this.#federation, random, checkDeny)))
      await attempt('connect to every pod', () => this.#holdConnections())
    }
    outcome.compare()
    await attempt('deny guest', () => this.#deny(outcome))
    await attempt('check the other callers', async () => {
      await this.#collect(outcome, [])
      await this.#checkProxies(outcome)
    })
    if (event.tearDown || this.#federation.pods.some(({ isWaiting }) => isWaiting))
      await attempt('tear down', () => this.#reconnect(event.tearDown))
    return outcome
  }

  /** Makes a change, and closes all connections, upon which the waiting gateways must exit. */
  async #reconnect(change: MeshEvent['setUp']): Promise<void> {
    const federation = this.#federation
    change?.(federation)
    await federation.settle()
    await delay(OBSERVE_MS)
    await Promise.all([...this.#callers, this.#guest].map((caller) => caller.send('release')))
    const haveExited = async () => {
      await federation.settle()
      assert.deepEqual(
        federation.pods.filter(({ isWaiting }) => isWaiting),
        [],
      )
    }
    await eventually('no gateway waits', haveExited, { timeoutMs: HANG_MS, pollMs: 1_000 })
    await Promise.all(this.#callers.map((caller) => caller.untilServed()))
    await Promise.all(this.#callers.map((caller) => caller.send('report')))
    this.#proxies = readProxies(federation)
  }

  async #observe(outcome: Outcome, change: () => unknown): Promise<void> {
    const { isOutage, killsContainers } = outcome.event
    const before = this.#federation.pods
    const { drained } = this.#federation
    drained.clear()
    const startMs = Date.now()
    await change()
    const outage = isOutage ? { startMs, endMs: Date.now() } : undefined
    outcome.note('applied')
    await this.#federation.settle()
    outcome.note('settled')
    if (isOutage) await this.#recover(outcome)
    await delay(OBSERVE_MS)
    const restarts = new Map(this.#federation.pods.map((pod) => [pod.uid, pod.restarts]))
    const stopped = before.filter((pod) => restarts.get(pod.uid) !== pod.restarts)
    for (const { namespace, name, node, uid } of stopped) {
      outcome.note(`${namespace}/${name} on ${node} has stopped`)
      if (restarts.has(uid) && !killsContainers) outcome.problems.push(`a container of ${name} on ${node} crashed`)
    }
    // A replaced gateway exits only after its last connection, so it excuses no closed one.
    const mayCut = stopped.filter(({ role, node }) => role !== 'mesh-gateway' || !GATEWAYS_WAIT || drained.has(node))
    await this.#collect(outcome, mayCut, outage)
    await this.#checkProxies(outcome)
  }

  /** Waits for the end of an outage. The calls that fail until then count towards it. */
  async #recover(outcome: Outcome): Promise<void> {
    await Promise.all(this.#callers.map((caller) => caller.untilServed()))
    outcome.note('all calls succeed')
  }

  async #collect(outcome: Outcome, stopped: Federation['pods'], outage?: Outage): Promise<void> {
    const reports = await Promise.all(this.#callers.map((caller) => caller.send('report')))
    const routes = this.#callers.flatMap((caller) => caller.routes)
    outcome.add(routes, reports, stopped, outage)
  }

  async #checkProxies(outcome: Outcome): Promise<void> {
    const before = this.#proxies
    const read = () => {
      this.#proxies = readProxies(this.#federation)
      for (const [pod, { isConnected }] of this.#proxies) assert.ok(isConnected, `${pod} has none`)
    }
    await eventually('every Envoy has an xDS stream', read, { timeoutMs: HANG_MS, pollMs: 1_000 })
    outcome.problems.push(...rejectionsBetween(before, this.#proxies))
    const drains = drainsBetween(before, this.#proxies, undefined, outcome.event.briefChains)
    if (drains.length === 0) return
    const unexpected = drains.filter((drain) => !outcome.event.expectedDrains?.test(drain))
    outcome.problems.push(...unexpected.map((drain) => `${timeOf(Date.now())}: ${drain}`))
    // Otherwise these connections would close during an unrelated event.
    await Promise.all(this.#callers.map((caller) => caller.send('release')))
    await this.#holdConnections(this.#callers)
  }

  async #holdConnections(callers: readonly Caller[] = [...this.#callers, this.#guest]): Promise<void> {
    await Promise.all(callers.map((caller) => caller.holdConnections(this.#federation.pods)))
  }

  #setGuest(action: 'allow' | 'deny'): void {
    this.#federation.apply('dc1', intentions('echo', { caller: 'allow', guest: action }))
  }

  async #deny(outcome: Outcome): Promise<void> {
    const guest = this.#guest
    assert.notDeepEqual(await guest.send('held'), [], 'guest has no connections')
    this.#setGuest('deny')
    const areClosed = async () => {
      const open = await guest.send('held')
      assert.ok(open.length === 0, `still open: ${open.join('; ')}`)
    }
    outcome.denyMs = await eventually("guest's connections close", areClosed, { timeoutMs: DENY_MS, pollMs: 100 })
    // A sidecar keeps its explicit upstreams after a deny, so only the destination can reject these calls.
    const explicit = guest.routes.filter(({ mode }) => mode === 'explicit')
    for (let round = 0; round < ECHO_REPLICAS.dc1; round++) {
      const { served } = await guest.send('probe', explicit)
      assert.ok(served.length === 0, `still served: ${served.join('; ')}`)
    }
  }
}
