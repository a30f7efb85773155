/**
 * Starts the leader's reconcile tasks and holds their shared context: settings, server clients, Secrets and ACL
 * readiness.
 */

import { isAclNotFound, MINUTE_MS } from '#base'
import { ACL_TOKEN_SELF_RESOURCE, type HttpClient } from '#client'
import type { KubernetesCluster } from '#codec'
import { withClusterName } from '#mesh'
import type { InformerDependencies } from '../api/informer.ts'
import { secretNames } from '../api/object-names.ts'
import { isRefusal, isRejection } from '../api/rejections.ts'
import { type Pod, SERVICES } from '../api/resources.ts'
import { deleteOrphanedTokens, deleteUnqualifiedNameTokens, podExists } from '../injection/pod-tokens.ts'
import { NodeLocalityCache } from '../registration/node-localities.ts'
import { APPLICATION_AUTH_METHOD, usesServiceAccountIdentity } from './acl/acl-objects.ts'
import { ManagementAccess } from './acl/management-access.ts'
import type { Publisher } from './catch-up.ts'
import type { LocalAndPrimaryDatacenters } from './entries/entry-copies.ts'
import { RejectedEntryWatch } from './entries/entry-watches.ts'
import { reportTaskEvent } from './events.ts'
import { PrimaryDatacenterTracker } from './federation/known-primary.ts'
import { Latch } from './latch.ts'
import { Reconciler, type ReconcileTask } from './reconciler.ts'
import type { KubeSecretStore } from './secrets/secrets.ts'
import { ServerApiClientPool } from './servers.ts'
import type { ControllerSettings } from './settings.ts'

const TOKEN_CLEANUP_INTERVAL_MS = 10 * MINUTE_MS
/** Minimum interval between ACL reconciliations triggered by "ACL not found" errors. */
const ACL_RETRY_INTERVAL_MS = 5_000

/** What an attached cluster learns about its datacenter. */
export interface Attachment {
  readonly primaryDatacenter: string
  readonly isInvited: boolean
  readonly claim: KubernetesCluster
}

export class LeaderTasks {
  readonly dependencies: InformerDependencies
  readonly secrets: KubeSecretStore
  readonly names
  readonly servers: ServerApiClientPool
  readonly managementAccess: ManagementAccess
  readonly primary: PrimaryDatacenterTracker
  /**
   * `localAclReady` resolves once components can log in to this datacenter, and `globalAclReady` once they can also log
   * in to the primary.
   */
  readonly localAclReady: Latch
  readonly globalAclReady: Latch
  /** Set only if zone-aware routing is enabled. Otherwise the controller has no RBAC permission to read Nodes. */
  readonly nodes: NodeLocalityCache | undefined
  readonly publishers: Publisher[] = []
  readonly rejectedEntries = new RejectedEntryWatch(this)
  #settings: ControllerSettings
  readonly #all: Reconciler[] = []
  readonly #onAccessLost: (() => void)[] = []
  #accessLostMs = Number.NEGATIVE_INFINITY

  constructor(settings: ControllerSettings, dependencies: InformerDependencies, secrets: KubeSecretStore) {
    this.#settings = settings
    this.dependencies = dependencies
    this.secrets = secrets
    this.names = secretNames(settings)
    this.servers = new ServerApiClientPool(settings, this.names, secrets, dependencies.signal)
    this.managementAccess = new ManagementAccess(settings, { ...dependencies, servers: this.servers, secrets })
    this.primary = new PrimaryDatacenterTracker(settings, dependencies)
    this.nodes = settings.injection.zoneAwareRouting ? new NodeLocalityCache(dependencies) : undefined
    this.localAclReady = new Latch(dependencies.signal)
    this.globalAclReady = new Latch(dependencies.signal)
  }

  get settings(): ControllerSettings {
    return this.#settings
  }

  /** Adopts the place of external servers in their federation. Call it before starting the tasks that depend on that. */
  useAttachment({ primaryDatacenter, isInvited }: Attachment): void {
    this.#settings = { ...this.#settings, hasInvitedServers: isInvited }
    this.servers.useSettings(this.#settings)
    this.primary.set(primaryDatacenter)
  }

  get reconcilers(): readonly Reconciler[] {
    return this.#all
  }

  /** Starts a reconcile task. The task's failures are reported as a Kubernetes Event on the Hanse servers' Service. */
  start(name: string, everyMs: number, run: ReconcileTask['run'], maxRetryMs?: number): Reconciler {
    return this.#start({ name, everyMs, run, maxRetryMs })
  }

  /** Starts a task that writes users' objects, and backs off while its only failures are rejections of them. */
  startSync(name: string, everyMs: number, run: ReconcileTask['run']): Reconciler {
    return this.#start({ name, everyMs, run, isRejection })
  }

  #start({ name, run, ...timing }: ReconcileTask): Reconciler {
    const { name: prefix, namespace } = this.settings
    const target = { resource: SERVICES, metadata: { name: `${prefix}-server`, namespace } }
    // Serialize the writes to the Kubernetes Event, so that the Event ends up with the task's latest state.
    let reported = Promise.resolve()
    const onProblem = (problem: unknown) => {
      reported = reported.then(() => reportTaskEvent(target, name, problem, this.dependencies))
    }
    const noticing: ReconcileTask['run'] = async (signal) => {
      try {
        await run(signal)
      } catch (error) {
        if (isAclNotFound(error)) this.#accessLost()
        throw error
      }
    }
    const task = new Reconciler({ name, ...timing, run: noticing, onProblem }, this.dependencies)
    this.#all.push(task)
    return task
  }

  /** Like `startSync()`, for a task that `-wait` follows. */
  startPublisher(
    name: string,
    everyMs: number,
    run: ReconcileTask['run'],
    isReportedOnObject: Publisher['isReportedOnObject'] = isRefusal,
    backsOff = isRejection,
  ): Reconciler {
    const task = this.#start({ name, everyMs, run, isRejection: backsOff })
    this.publishers.push({ task, isReportedOnObject })
    return task
  }

  /**
   * Registers a callback for when the Hanse servers no longer recognize one of the controller's ACL tokens. That
   * suggests that the servers have lost their data.
   */
  onAccessLost(callback: () => void): void {
    this.#onAccessLost.push(callback)
  }

  #accessLost(): void {
    const nowMs = this.dependencies.clock.nowMs()
    if (nowMs - this.#accessLostMs < ACL_RETRY_INTERVAL_MS) return
    this.#accessLostMs = nowMs
    for (const callback of this.#onAccessLost) callback()
  }

  /** Resolves when all tasks have stopped. @param last - runs before the clients log out */
  async stopped(last?: () => Promise<void> | undefined): Promise<void> {
    await Promise.all(this.#all.map(({ done }) => done))
    await last?.()
    await this.servers.close()
  }

  /**
   * Returns a client with this datacenter's management token: the bootstrap token in the primary, the local management
   * token in an invited secondary, and the replication token in any other secondary. With external servers, it is always
   * the bootstrap token. A login stands in for a lost token.
   */
  management(): HttpClient {
    return this.managementAccess.client()
  }

  /** Whether the controller can log in, which may be possible although the ACL setup fails. */
  async canLogIn(): Promise<boolean> {
    try {
      await this.servers.as('local').get(ACL_TOKEN_SELF_RESOURCE)
      return true
    } catch {
      return false
    }
  }

  /**
   * Waits until config entries can be written, then returns the client to use and the names of the local and primary
   * datacenters.
   */
  async entryWriter(): Promise<{ readonly client: HttpClient; readonly place: LocalAndPrimaryDatacenters }> {
    await this.globalAclReady.promise
    const primaryDatacenter = await this.primary.name()
    const place = { datacenter: this.settings.datacenter, primaryDatacenter }
    return { client: this.servers.as({ writingIn: primaryDatacenter }), place }
  }

  /**
   * Starts a task that deletes the ACL tokens left behind by pods that logged in with `method`.
   * @param method - without the cluster's name
   * @param pods - may come from a cache, because each deletion is confirmed with the API server
   * @param namespace - the pods' namespace; by default all namespaces
   */
  startTokenCleanup(owners: string, method: string, pods: () => Promise<readonly Pod[]>, namespace?: string): void {
    if (!this.settings.acls.manage) return
    const { api, clock } = this.dependencies
    const own = withClusterName(method, this.settings.cluster)
    this.start(`orphaned tokens of ${owners}`, TOKEN_CLEANUP_INTERVAL_MS, async () => {
      await this.localAclReady.promise
      await deleteOrphanedTokens(this.management(), own, pods, clock, (pod) => podExists(api, pod, namespace))
      if (method !== APPLICATION_AUTH_METHOD || usesServiceAccountIdentity(this.settings)) return
      await deleteUnqualifiedNameTokens(this.management(), own)
    })
  }
}
