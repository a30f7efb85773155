/**
 * Runs the shop under load, and judges each step of its story. The load never pauses between steps.
 */
import assert from 'node:assert/strict'
import { setTimeout as delay } from 'node:timers/promises'
import { errorMessageOf } from '#base'
import { eventually } from '../../support/eventually.ts'
import { Caller } from '../callers.ts'
import type { Federation } from '../federation.ts'
import { CONTEXTS, type Context } from '../manifests.ts'
import { describe, timeOf } from '../outcome.ts'
import { type CallKind, HANG_MS, METRICS_PORT, type Path } from '../pods/protocol.ts'
import { drainsBetween, type IsRemovable, type Proxies, readProxies, rejectionsBetween } from '../proxies.ts'
import { namespaceOf, OUTSIDE, orders, SHOP, services, stock, visitor, web } from './manifests.ts'

const CALLS_PER_SECOND = 10
/** Enough calls to reach every pod that gets a fair share. */
const SAMPLE_CALLS = 20
/** How long the load runs after a step has settled. No event signals that nothing will fail. */
const OBSERVE_MS = 2_000
const SETTLE_MS = 120_000
/** How long to wait for the effect of a change. */
export const WAIT = { timeoutMs: HANG_MS, pollMs: 1_000 }

const say = (text: string) => process.stdout.write(`${timeOf(Date.now())} ${text}\n`)
const pathTo = (host: string, kind: CallKind): Path => ({ name: host, host, port: 80, calls: [kind], connections: [] })

/** Deletes the shop and the visitor, also those of an earlier run. */
export function removeShop({ clusters }: Federation): void {
  const remove = (context: Context) => `(
    kubectl --context ${context} --namespace ${SHOP} delete deployments,replicasets,pods --all --grace-period 1
    kubectl --context ${context} delete namespace ${SHOP} ${OUTSIDE} --ignore-not-found --timeout 120s)`
  clusters.sh(`${remove('dc1')} & ${remove('dc2')} && wait $!`)
}

/** The running application. */
export class Shop {
  readonly federation: Federation
  /** The broken promises. The story passes if there are none. */
  readonly problems: string[] = []
  readonly #visitor: Caller
  readonly #front: Path
  #proxies: Proxies = new Map()

  private constructor(federation: Federation, caller: Caller, address: string) {
    this.federation = federation
    this.#visitor = caller
    this.#front = { ...pathTo(address, 'POST'), name: 'LoadBalancer', connections: ['WebSocket'] }
  }

  /** Deploys the shop in `dc1`, outside the mesh, and starts the load. */
  static async start(federation: Federation): Promise<Shop> {
    say('Deploying the shop')
    for (const context of CONTEXTS) federation.apply(context, ...namespaceOf(SHOP), ...services)
    federation.apply('dc1', web, orders('v1'), stock, ...visitor)
    await federation.settle()
    const caller = new Caller('dc1', await federation.addressOf('dc1', OUTSIDE, 'visitor'), [])
    const shop = new Shop(federation, caller, await federation.addressOf('dc1', SHOP, 'web'))
    await eventually(
      'the shop responds',
      async () => assert.deepEqual((await caller.send('probe', [shop.#front])).failed, []),
      WAIT,
    )
    const scrapes = { ...pathTo(SHOP, 'GET'), name: 'scrape', port: METRICS_PORT, isScrape: true }
    await caller.send('load', [scrapes, ...Array(CALLS_PER_SECOND).fill(shop.#front)])
    return shop
  }

  /** Makes a change, and prints the calls that it failed. @throws if the change cannot be completed */
  async step(title: string, change: () => unknown, isRemovable: IsRemovable = () => false): Promise<void> {
    say(title)
    try {
      await change()
      await this.settle()
      await delay(OBSERVE_MS)
      const before = this.#proxies
      this.#proxies = readProxies(this.federation)
      this.#report(...rejectionsBetween(before, this.#proxies), ...drainsBetween(before, this.#proxies, isRemovable))
    } catch (error) {
      say(`cannot complete the step: ${errorMessageOf(error)}\n${this.#diagnostics()}`)
      throw error
    } finally {
      const { calls, failed, closed } = await this.#visitor.send('report')
      say(`  ${failed.length} of ${Object.values(calls).reduce((sum, count) => sum + count, 0)} calls failed`)
      this.#report(...describe('failed', failed), ...describe('closed', closed))
    }
  }

  /** Checks something that later steps do not depend on, so that a failure does not end the story. */
  async expect(what: string, check: () => unknown): Promise<void> {
    try {
      await check()
    } catch (error) {
      this.#report(`expected that ${what}: ${errorMessageOf(error)}`)
    }
  }

  /** Waits until rollouts are complete and custom resources are synced. */
  settle(): Promise<void> {
    return this.federation.settle(SETTLE_MS)
  }

  /** Runs kubectl in the shop's namespace. */
  kubectl(context: Context, command: string): string {
    return this.federation.kubectl(context, `--namespace ${SHOP} ${command}`)
  }

  /** Lists the shop's pods whose names start with `prefix`, as of the last `settle()`. */
  pods(context: Context, prefix: string): string[] {
    const pods = this.federation.pods.filter((pod) => pod.context === context && pod.namespace === SHOP)
    return pods.map(({ name }) => name).filter((name) => name.startsWith(prefix))
  }

  /** Waits until a tier's calls reach all of these pods, and no others. */
  async untilServedBy(tier: 'orders' | 'stock', pods: readonly string[]): Promise<void> {
    assert.notEqual(pods.length, 0)
    const attempt = async () => {
      const { served, failed } = await this.#visitor.send('probe', Array(SAMPLE_CALLS).fill(this.#front))
      this.#report(...new Set(failed))
      const reached = served.flatMap((line) => line.split('_')).filter((pod) => pod.startsWith(tier))
      assert.deepEqual(new Set(reached), new Set(pods))
    }
    await eventually(`calls reach ${pods.join(' and ')}`, attempt, WAIT)
  }

  /** Opens a stream through all tiers. Until `releaseStream()`, a step that closes it fails. */
  async holdStream(): Promise<void> {
    await this.#visitor.send('hold', this.#front, ['any'])
    assert.notDeepEqual(await this.#visitor.send('held'), [])
  }

  /** Closes the stream, before one of its pods stops. */
  async releaseStream(): Promise<void> {
    await this.#visitor.send('release')
  }

  /** Makes one call on a new connection, which the load does not count. @param from - `visitor`, or a Deployment of the shop */
  canCall(from: string, to: 'web' | 'orders' | 'stock'): boolean {
    const kind = to === 'stock' ? 'gRPC' : 'GET'
    const args = JSON.stringify([pathTo(`${to}.${SHOP}`, kind), kind])
    const script = `require("/programs/clients.ts").call(...${args}).then(() => true, () => false).then(console.log).then(process.exit)`
    const pod = `--namespace ${from === 'visitor' ? OUTSIDE : SHOP} deployment/${from} --container main`
    return JSON.parse(this.federation.kubectl('dc1', `exec ${pod} -- node --eval '${script}'`))
  }

  /** Stops the load. */
  async stop(): Promise<void> {
    await this.#visitor.send('load', [])
  }

  #report(...problems: readonly string[]): void {
    for (const problem of problems) say(`  PROBLEM ${problem}`)
    this.problems.push(...problems)
  }

  #diagnostics(): string {
    const commands = CONTEXTS.flatMap((context) => [
      `kubectl --context ${context} --namespace ${SHOP} get pods,serviceintentions,serviceresolvers --output wide`,
      `kubectl --context ${context} --namespace ${SHOP} events --types Warning | tail -n 10`,
      `kubectl --context ${context} --namespace consul logs --selector component=controller --tail 10`,
      `hanse k8s check -context ${context}`,
    ])
    return this.federation.clusters.sh(`exec 2>&1; set -x; ${commands.join('; ')}; true`)
  }
}
