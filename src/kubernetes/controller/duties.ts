/**
 * What all duties of the controller that works have in common: settings, servers, secrets, and when components can log in.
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
/** How soon access control is looked at again while servers do not know our tokens. */
const ACCESS_AGAIN_MS = 5_000

export class Duties {
  readonly settings: ControllerSettings
  readonly dependencies: ObjectCacheDependencies
  readonly secrets: Secrets
  readonly names
  readonly servers: Servers
  /** These resolve when components can log in: here, and in the primary as well. */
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

  /** Starts a duty; what keeps it from being done is told by an event on the Service of the servers. */
  start(name: string, everyMs: number, run: Duty['run']): Reconciler {
    const { name: prefix, namespace } = this.settings
    const target = { resource: SERVICES, metadata: { name: `${prefix}-server`, namespace } }
    // One after the other, so that the event shows the latest state.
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

  /** Calls back when servers do not know a token that they had: they may have lost their data. */
  onAccessLost(callback: () => void): void {
    this.#onAccessLost = callback
  }

  #accessLost(): void {
    const nowMs = this.dependencies.clock.nowMs()
    if (nowMs - this.#accessLostMs < ACCESS_AGAIN_MS) return
    this.#accessLostMs = nowMs
    this.#onAccessLost?.()
  }

  /** Resolves when all duties have ended. */
  async ended(): Promise<void> {
    await Promise.all(this.#all.map(({ done }) => done))
    await this.servers.close()
  }

  /** The token that manages this datacenter: in the primary the first one, in a secondary that of the federation secret. */
  management(): HttpClient {
    const { bootstrapToken, replicationToken } = this.names
    return this.servers.as({ tokenIn: isSecondary(this.settings) ? replicationToken : bootstrapToken })
  }

  /** Deletes the tokens that pods have left which log in with a method. @param namespace - theirs; without it, any */
  forgetTokens(whose: string, method: string, query: ListQuery, namespace?: string): void {
    if (!this.settings.acls.manage) return
    const { api, clock } = this.dependencies
    const pods = async () => (await api.list<Pod>(PODS, namespace, query)).items
    this.start(`tokens that ${whose} have left`, LEFT_TOKENS_MS, async () => {
      await this.accessHere.promise
      await deleteLeftTokens(this.management(), method, pods, clock)
    })
  }
}
