/**
 * Starts the leader's reconcile tasks and holds their shared context: settings, server clients, Secrets and ACL
 * readiness.
 */
import { messageOf } from '#base'
import type { HttpClient } from '#client'
import type { ListQuery } from '../api/kube-api.ts'
import type { ObjectCacheDependencies } from '../api/object-cache.ts'
import { secretNames } from '../api/object-names.ts'
import { PODS, type Pod, SERVICES } from '../api/resources.ts'
import { deleteLeftTokens } from '../injection/pod-tokens.ts'
import { tellProblem } from './events.ts'
import { Latch } from './latch.ts'
import { type Duty, Reconciler } from './reconciler.ts'
import type { Secrets } from './secrets.ts'
import { Servers } from './servers.ts'
import { type ControllerSettings, isSecondary } from './settings.ts'

const LEFT_TOKENS_MS = 10 * 60_000
/** Minimum interval between ACL reconciliations triggered by "ACL not found" errors. */
const ACCESS_AGAIN_MS = 5_000

export class Duties {
  readonly settings: ControllerSettings
  readonly dependencies: ObjectCacheDependencies
  readonly secrets: Secrets
  readonly names
  readonly servers: Servers
  /** Resolve once components can log in: in this datacenter, and in the primary too. */
  readonly accessHere: Latch
  readonly accessEverywhere: Latch
  readonly #all: Reconciler[] = []
  #onAccessLost: (() => void) | undefined
  #accessLostMs = Number.NEGATIVE_INFINITY

  constructor(settings: ControllerSettings, dependencies: ObjectCacheDependencies, secrets: Secrets) {
    this.settings = settings
    this.dependencies = dependencies
    this.secrets = secrets
    this.names = secretNames(settings)
    this.servers = new Servers(settings, this.names, secrets, dependencies.signal)
    this.accessHere = new Latch(dependencies.signal)
    this.accessEverywhere = new Latch(dependencies.signal)
  }

  get reconcilers(): readonly Reconciler[] {
    return this.#all
  }

  /** Starts a reconcile task. Its failures are reported as a Kubernetes Event on the server Service. */
  start(name: string, everyMs: number, run: Duty['run']): Reconciler {
    const { name: prefix, namespace } = this.settings
    const target = { resource: SERVICES, metadata: { name: `${prefix}-server`, namespace } }
    // Serialize the writes, so that the Event shows the latest state.
    let told = Promise.resolve()
    const onProblem = (problem: unknown) => {
      told = told.then(() => tellProblem(target, name, problem, this.dependencies))
    }
    const noticing: Duty['run'] = async (signal) => {
      try {
        await run(signal)
      } catch (error) {
        if (/ACL not found/.test(messageOf(error))) this.#accessLost()
        throw error
      }
    }
    const duty = new Reconciler({ name, everyMs, run: noticing, onProblem }, this.dependencies)
    this.#all.push(duty)
    return duty
  }

  /**
   * Registers a callback for when the servers no longer recognize a token, which suggests that they lost their data.
   */
  onAccessLost(callback: () => void): void {
    this.#onAccessLost = callback
  }

  #accessLost(): void {
    const nowMs = this.dependencies.clock.nowMs()
    if (nowMs - this.#accessLostMs < ACCESS_AGAIN_MS) return
    this.#accessLostMs = nowMs
    this.#onAccessLost?.()
  }

  /** Resolves when all tasks have stopped. */
  async ended(): Promise<void> {
    await Promise.all(this.#all.map(({ done }) => done))
    await this.servers.close()
  }

  /**
   * Returns a client with this datacenter's management token: the bootstrap token in the primary, the replication token
   * in a secondary.
   */
  management(): HttpClient {
    const { bootstrapToken, replicationToken } = this.names
    return this.servers.as({ tokenIn: isSecondary(this.settings) ? replicationToken : bootstrapToken })
  }

  /**
   * Starts a task that deletes the ACL tokens left behind by pods that logged in with `method`.
   * @param namespace - the pods' namespace; by default all namespaces
   */
  forgetTokens(whose: string, method: string, query: ListQuery, namespace?: string): void {
    if (!this.settings.acls.manage) return
    const { api, clock } = this.dependencies
    const pods = async () => (await api.list<Pod>(PODS, namespace, query)).items
    this.start(`orphaned tokens of ${whose}`, LEFT_TOKENS_MS, async () => {
      await this.accessHere.promise
      await deleteLeftTokens(this.management(), method, pods, clock)
    })
  }
}
