/**
 * The leader's lease at its servers (docs/decisions/0044-controller-leases.md). Each renewal reports the state of the
 * watches, and fetches the requests of `-wait`. With external servers, the controller writes only while it holds the lease.
 */
import { setMaxListeners } from 'node:events'
import { errorMessageOf, MINUTE_MS, SECOND_MS } from '#base'
import { CONTROLLER_RENEWAL_RESOURCE, clientError, type HttpClient } from '#client'
import { ControllerGrant, ControllerRenewal, type ControllerTerm, type KubernetesCluster } from '#codec'
import { CONTROLLER_LEASE } from '#mesh'
import { kubernetesError } from '../errors.ts'
import { CatchUp } from './catch-up.ts'
import { Latch } from './latch.ts'
import type { LeaderTasks } from './leader-tasks.ts'
import type { Reconciler } from './reconciler.ts'
import { hasExternalServers } from './settings.ts'

const RENEW_INTERVAL_MS = SECOND_MS
const RENEW_TIMEOUT_MS = 5 * SECOND_MS
const RELEASE_TIMEOUT_MS = SECOND_MS
/** Leaves time for writes in flight before a copy of the cluster can take over. */
const VALIDITY_MS = CONTROLLER_LEASE.expiryMs - 15 * SECOND_MS
/** The servers log each denied request. */
const DENIED_PAUSE_MS = 10 * MINUTE_MS

/** Who asks for the lease. */
export interface LeaseHolder {
  readonly claim: KubernetesCluster
  readonly pod: string
  /** Returns the terms that the Kubernetes Lease is known to have. */
  readonly terms: () => readonly ControllerTerm[]
}

const shortened = (text: string) => text.slice(0, CONTROLLER_LEASE.maxText)

export class ServerLease {
  readonly acquired: Latch
  readonly #tasks: LeaderTasks
  readonly #holder: LeaseHolder
  readonly #task: Reconciler
  /** The client of the last granted renewal. */
  #client: HttpClient | undefined
  #validUntilMs = Number.NEGATIVE_INFINITY
  #pausedUntilMs = Number.NEGATIVE_INFINITY
  #refusal: Error | undefined
  #usesLogin: boolean
  #canLogIn = false
  #caughtUp = ''
  #running: { readonly catchUp: CatchUp; readonly stop: AbortController } | undefined

  constructor(tasks: LeaderTasks, holder: LeaseHolder) {
    this.#tasks = tasks
    this.#holder = holder
    this.acquired = new Latch(tasks.dependencies.signal)
    const isExternal = hasExternalServers(tasks.settings)
    this.#usesLogin = !isExternal
    if (isExternal) tasks.servers.fence = () => this.#fence()
    const allowLogin = () => {
      this.#canLogIn = true
    }
    tasks.localAclReady.promise.then(allowLogin, () => undefined)
    this.#task = tasks.start('the lease at the servers', RENEW_INTERVAL_MS, async () => {
      if (!isExternal) await tasks.localAclReady.promise
      await this.#renew()
    })
  }

  /** Lets the next leader take over at once. Call it after the tasks have stopped. Never rejects. */
  async release(): Promise<void> {
    const body = ControllerRenewal.toJson({ ...this.#renewal(), Releases: true })
    await this.#client
      ?.send('PUT', CONTROLLER_RENEWAL_RESOURCE, { body, signal: AbortSignal.timeout(RELEASE_TIMEOUT_MS) })
      .catch((error: unknown) =>
        this.#tasks.dependencies.log.debug('failed to release the lease', { error: errorMessageOf(error) }),
      )
  }

  #fence(): Error | undefined {
    if (this.#tasks.dependencies.clock.nowMs() < this.#validUntilMs) return this.#refusal
    return this.#refusal ?? kubernetesError('SERVERS_NOT_READY', { reason: "the controller's lease was not renewed" })
  }

  async #renew(): Promise<void> {
    const { settings, dependencies } = this.#tasks
    const sentMs = dependencies.clock.nowMs()
    if (sentMs < this.#pausedUntilMs) return
    const { IsGranted, Rival, CatchUp: request } = await this.#send()
    const conflict = { cluster: settings.cluster, pod: Rival }
    if (!IsGranted) {
      this.#validUntilMs = Number.NEGATIVE_INFINITY
      this.#caughtUp = ''
      this.#follow('')
      this.#refusal = Rival === '' ? undefined : kubernetesError('CLUSTER_IS_COPY', conflict)
      throw this.#refusal ?? kubernetesError('SERVERS_NOT_READY', { reason: 'the previous leader still has the lease' })
    }
    this.#refusal = undefined
    this.#validUntilMs = sentMs + VALIDITY_MS
    this.acquired.resolve()
    this.#follow(request)
    if (Rival !== '') throw kubernetesError('CLUSTER_HAS_COPY', conflict)
  }

  async #send(): Promise<ControllerGrant> {
    const { settings, servers, dependencies } = this.#tasks
    const body = ControllerRenewal.toJson(this.#renewal())
    try {
      const client = this.#usesLogin ? servers.as('local') : this.#tasks.management()
      const grant = await client.send('PUT', CONTROLLER_RENEWAL_RESOURCE, { body, timeoutMs: RENEW_TIMEOUT_MS })
      if (grant.IsGranted) this.#client = client
      return grant
    } catch (error) {
      // Logins need the ACL setup, which needs the lease. Afterwards, the loss of one credential must not stop all writes.
      if (hasExternalServers(settings)) this.#usesLogin = this.#canLogIn && !this.#usesLogin
      else if (!settings.acls.manage && clientError.is(error, 'API_STATUS') && error.facts['statusCode'] === 403) {
        // A release that manages its own ACLs need not grant `operator:write`.
        this.#pausedUntilMs = dependencies.clock.nowMs() + DENIED_PAUSE_MS
        return ControllerGrant.of({ IsGranted: true })
      }
      throw error
    }
  }

  #renewal(): ControllerRenewal {
    const { claim, pod, terms } = this.#holder
    const { ageMs = 0, failures = [] } = this.#tasks.dependencies.watches ?? {}
    return ControllerRenewal.of({
      // A controller of 0.6.0 may store none, so the servers still ask.
      StoresResources: true,
      Cluster: claim,
      Pod: pod,
      Terms: terms(),
      WatchAgeMs: ageMs,
      FailingWatches: failures
        .slice(0, CONTROLLER_LEASE.maxItems)
        .map((each) => ({ ...each, Error: shortened(each.Error) })),
      CaughtUp: this.#caughtUp,
      Obstacle: shortened(this.#running?.catchUp.obstacle ?? ''),
    })
  }

  /** Runs one barrier at a time, for as long as a client waits. */
  #follow(request: string): void {
    const { publishers, dependencies } = this.#tasks
    if (request === '') this.#running?.stop.abort()
    // The tasks start only after the first grant.
    if (request === '' || this.#running || publishers.length === 0) return
    const stop = new AbortController()
    const signal = AbortSignal.any([dependencies.signal, stop.signal])
    setMaxListeners(0, signal)
    const catchUp = new CatchUp(publishers, { ...dependencies, signal })
    this.#running = { catchUp, stop }
    const end = () => {
      this.#running = undefined
      if (signal.aborted) return
      this.#caughtUp = request
      this.#task.trigger()
    }
    catchUp.done.then(end, () => {
      stop.abort()
      end()
    })
  }
}
