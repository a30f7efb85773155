/**
 * Registers injected pods in the catalog and publishes the cluster's Services. Runs on the leader.
 */

import { errorMessageOf, raceWithAbort, resolveNaming, sleep } from '#base'
import type { HttpClient } from '#client'
import type { InformerDependencies } from '../api/informer.ts'
import { isRefusal } from '../api/rejections.ts'
import { PODS, SERVICES } from '../api/resources.ts'
import { kubernetesError } from '../errors.ts'
import type { InjectionSettings } from '../injection/injection-settings.ts'
import { DesiredCatalogModel, type NamespacesByServiceName } from './cluster-model.ts'
import { areAllRefusals } from './concurrent-writes.ts'
import { restrictingServicesOf } from './earlier-identities.ts'
import { EndpointHandover } from './endpoint-handover.ts'
import { InheritedPods } from './inherited-pods.ts'
import { LoginPermissions } from './login-permissions.ts'
import { NodeInstanceReader } from './node-instances.ts'
import type { NodeLocalityCache } from './node-localities.ts'
import { DEFAULT_REGISTRATION_SETTINGS, type PodRegistrationSettings } from './pod-authorization.ts'
import { PodCatalogCache } from './pod-catalog.ts'
import { buildPodRegistrations } from './pod-instances.ts'
import { publishedPlanOf } from './published-plan.ts'
import { extractRecordLimitMessage, ServiceRecordSync } from './record-catalog.ts'
import { RegistrationEventReporter } from './registration-events.ts'
import { RegistrationInformers } from './registration-informers.ts'
import { isServiceIgnored } from './service-index.ts'
import { findAcknowledgedEndpoints } from './sidecar-acks.ts'
import type { MeshPod } from './trimmed-objects.ts'

export type { NamespacesByServiceName }

/** Catalog resync interval, to detect external writes and data lost by the servers. */
export const CATALOG_RESYNC_MS = 30_000
/** The interval between runs while pods are joining or leaving a Service. */
const HANDOVER_POLL_MS = 200

/**
 * Registers a Helm release's injected pods in the catalog. Each pod is registered only under the service names that the
 * pod is authorized to use.
 */
export class PodRegistrationReconciler {
  readonly #settings: InjectionSettings
  readonly #release: PodRegistrationSettings
  readonly #dependencies: InformerDependencies
  readonly #onChange: () => void
  readonly #model: DesiredCatalogModel
  readonly #informers: RegistrationInformers
  readonly #catalog: PodCatalogCache
  readonly #records = new ServiceRecordSync()
  readonly #handover = new EndpointHandover()
  #isAskingSidecars = false
  #isRunScheduled = false
  readonly #podEvents: RegistrationEventReporter
  readonly #serviceEvents: RegistrationEventReporter
  /** The pods (by UID) and Services (by `namespace/name`) that may still have to be written to the servers. */
  readonly #pendingPods = new Set<string>()
  readonly #pendingServices = new Set<string>()
  /** Undefined without zone-aware routing. */
  readonly #nodes: NodeLocalityCache | undefined
  readonly #relabeledNodes = new Set<string>()
  /** Undefined without ACLs. */
  #permissions: LoginPermissions | undefined
  #readMs: number | undefined
  #isPlanned = false
  /** The error from reading the KubernetesService records. If set, the next run retries the read. */
  #recordsError: unknown
  readonly #written = { pods: false, records: false }

  constructor(
    settings: InjectionSettings,
    dependencies: InformerDependencies,
    onChange: () => void,
    release = DEFAULT_REGISTRATION_SETTINGS,
    nodes?: NodeLocalityCache,
    informers = new RegistrationInformers(settings, release.login !== undefined, dependencies),
  ) {
    this.#nodes = nodes
    nodes?.onChange((node) => {
      this.#relabeledNodes.add(node)
      onChange()
    })
    this.#settings = settings
    this.#release = release
    this.#dependencies = dependencies
    this.#onChange = onChange
    this.#catalog = new PodCatalogCache(
      release.name,
      new InheritedPods(
        () => informers.pods.all,
        (uid) => this.#model.planOf(uid)?.pod,
      ),
      new NodeInstanceReader(settings.cluster, dependencies),
    )
    this.#podEvents = new RegistrationEventReporter(PODS, dependencies)
    this.#serviceEvents = new RegistrationEventReporter(SERVICES, dependencies)
    this.#model = new DesiredCatalogModel(settings, release)
    this.#informers = informers
    informers.subscribe(this.#model, onChange, dependencies.signal)
  }

  /**
   * For each service, the namespaces that its pods run in. A service without pods retains its last known namespaces.
   * Undefined until the pods have been processed.
   */
  get namespaces(): NamespacesByServiceName | undefined {
    return this.#isPlanned ? this.#model.namespaces : undefined
  }

  /** Whether the last run has written everything, except what the servers refused and an Event reports. */
  get hasWrittenAll(): boolean {
    return this.#written.pods && this.#written.records
  }

  /** Returns the desired records of the Service `<namespace>/<name>`. Complete once `namespaces` is defined. */
  readonly recordsOf = (key: string) => this.#model.outcomeOf(key).records

  /** Whether the servers have the record and the endpoints of the Service `<namespace>/<name>`. */
  readonly isPublished = (key: string): boolean =>
    this.#model.isPlanned(key) && !this.#pendingServices.has(key) && !this.#handover.hasJoiningPods(key)

  /** Returns the EndpointSlices of the Service `<namespace>/<name>`, and whether calls to it bypass the mesh. */
  readonly endpointsOf = (key: string) => {
    const { services, isServedOutside } = this.#model
    const service = services.get(key)
    const isOutside = service !== undefined && (isServiceIgnored(service) || isServedOutside(service))
    return { isOutside, slices: services.slicesOf(key) }
  }

  /** The cached injected pods, trimmed. The cache may lag behind the cluster. */
  async pods(): Promise<readonly MeshPod[]> {
    await raceWithAbort(this.#informers.pods.ready, this.#dependencies.signal)
    return this.#informers.pods.all
  }

  /**
   * Reconciles the catalog with the pods and Services.
   * @throws POD_REFUSED, after all other pods have been written; errors from reaching the servers
   */
  async reconcile(client: HttpClient): Promise<void> {
    this.#written.records = false
    await raceWithAbort(Promise.all([this.#informers.ready, this.#nodes?.ready]), this.#dependencies.signal)
    await this.#read(client)
    // The stored records say which port of each Service is its main port.
    const needsRecords = !this.#isPlanned && resolveNaming(this.#settings).hasQualifiedNames
    if (needsRecords && this.#recordsError !== undefined) throw this.#recordsError
    this.#plan()
    try {
      await this.#writeFirstRecords(client)
      // Write the pods before the other records, because a record may refer to their named ports.
      const refused = await this.#writePods(client)
      if (this.#recordsError !== undefined) throw this.#recordsError
      await this.#writeRecords(client)
      if (this.#model.dropUnusedPorts()) this.#onChange()
      if (refused !== undefined) throw refused
    } finally {
      this.#continueHandover(client)
      await Promise.all([this.#podEvents.report(), this.#serviceEvents.report()])
    }
  }

  /** Works in the background, so that a server that does not respond delays neither other pods nor the timeouts. */
  #continueHandover(client: HttpClient): void {
    const { clock, log, signal } = this.#dependencies
    const { waiting, isIdle } = this.#handover
    if (isIdle || this.#isRunScheduled) return
    this.#isRunScheduled = true
    const runAgain = () => {
      this.#isRunScheduled = false
      this.#onChange()
    }
    sleep(clock, HANDOVER_POLL_MS, signal).then(runAgain, () => undefined)
    if (waiting.length === 0 || this.#isAskingSidecars) return
    this.#isAskingSidecars = true
    void findAcknowledgedEndpoints(client, waiting, this.#catalog.instanceOf)
      .then((found) => {
        for (const endpoint of found) this.#handover.acknowledge(endpoint)
        if (found.length > 0) this.#onChange()
      })
      .catch((error: unknown) => log.debug('failed to read the state of sidecars', { error: errorMessageOf(error) }))
      .finally(() => {
        this.#isAskingSidecars = false
      })
  }

  /**
   * Writes the records of Services that have none yet. Callers that saw an instance first would build filter chains
   * without its ports and protocols, and drain them a moment later. #writeRecords() reports any rejection.
   */
  async #writeFirstRecords(client: HttpClient): Promise<void> {
    if (this.#pendingPods.size === 0) return
    const isFirst = (key: string) =>
      this.#records.recordsOf(key).length === 0 && this.recordsOf(key).every((each) => each.AppliesToVirtualIPs)
    await this.#records.write(
      client,
      new Set([...this.#pendingServices].filter(isFirst)),
      this.#recordsWithoutAddresses,
    )
  }

  readonly #recordsWithoutAddresses = (key: string) =>
    this.recordsOf(key).map((record) => ({ ...record, ClusterIPs: null, ExternalIPs: null, NodePorts: null }))

  /** Whether sidecars must leave a Service's addresses to kube-proxy a moment longer, because they have no endpoint. */
  #awaitsFirstEndpoints(key: string): boolean {
    return (
      this.#handover.awaitsFirstEndpoint(key) &&
      !this.#records.recordsOf(key).some(({ ClusterIPs }) => ClusterIPs?.length)
    )
  }

  async #read(client: HttpClient): Promise<void> {
    const { clock, log } = this.#dependencies
    const { login } = this.#release
    const nowMs = clock.nowMs()
    const isDue = this.#readMs === undefined || nowMs - this.#readMs >= CATALOG_RESYNC_MS
    if (isDue || this.#recordsError !== undefined) await this.#readRecords(client)
    if (!isDue) return
    try {
      this.#permissions = login && (await LoginPermissions.read(login, this.#permissions))
    } catch (error) {
      if (this.#permissions === undefined) throw error
      log.warn('failed to read the ACL binding rules for pod logins; using the rules that were last read', {
        error: errorMessageOf(error),
      })
    }
    for (const uid of await this.#catalog.read(client)) this.#pendingPods.add(uid)
    this.#readMs = nowMs
    this.#model.pruneAccounts()
    this.#podEvents.renew()
    this.#serviceEvents.renew()
  }

  /**
   * Reads the KubernetesService records from the servers. Never throws, because pods can be registered without records.
   */
  async #readRecords(client: HttpClient): Promise<void> {
    try {
      const wasKnown = this.#records.isKnown
      this.#model.touchServices(await this.#records.read(client))
      if (!wasKnown) this.#model.onFirstRecords()
      this.#recordsError = undefined
    } catch (error) {
      this.#recordsError = error
    }
  }

  #plan(): void {
    const model = this.#model
    const { pods, services } = model.update({
      rights: this.#permissions,
      flatNamesOf: this.#catalog.flatNamesOf,
      recordsOf: this.#records.recordsOf,
    })
    this.#isPlanned = true
    const nowMs = this.#dependencies.clock.nowMs()
    for (const uid of pods) {
      this.#pendingPods.add(uid)
      this.#handover.observe(uid, model.planOf(uid), nowMs, (plan) => {
        const names = this.#catalog.publishedNamesOf(uid)
        return names && publishedPlanOf(plan, names, { settings: this.#settings, services: model.services })
      })
    }
    this.#handover.advance(nowMs, this.#pendingPods, (key) => model.isPlanned(key))
    for (const { metadata, spec } of this.#relabeledNodes.size > 0 ? this.#informers.pods.all : []) {
      if (this.#relabeledNodes.has(spec.nodeName ?? '')) this.#pendingPods.add(metadata.uid ?? '')
    }
    this.#relabeledNodes.clear()
    for (const key of services) {
      this.#pendingServices.add(key)
      this.#serviceEvents.set(key, model.services.get(key)?.metadata, model.outcomeOf(key).problem)
    }
  }

  /**
   * Writes the records of all pending Services.
   * @throws the first rejection, after all other Services have been written
   */
  async #writeRecords(client: HttpClient): Promise<void> {
    const model = this.#model
    const pending = this.#pendingServices
    const keys = [...pending]
    const early = new Set(keys.filter((key) => this.#awaitsFirstEndpoints(key)))
    const report = (key: string, error?: Error) =>
      this.#serviceEvents.set(key, model.services.get(key)?.metadata, error ?? model.outcomeOf(key).problem)
    try {
      const rejections = await this.#records.write(client, pending, (key) =>
        early.has(key) ? this.#recordsWithoutAddresses(key) : this.recordsOf(key),
      )
      this.#written.records = rejections.every(({ error }) => isRefusal(error))
      for (const { item: key, error } of rejections) {
        const reason = extractRecordLimitMessage(error)
        if (reason !== undefined) report(key, kubernetesError('SERVICE_RECORD_LIMIT', { reason }))
      }
      if (rejections[0] !== undefined) throw rejections[0].error
    } finally {
      for (const key of keys) if (!pending.has(key)) report(key)
      for (const key of early) pending.add(key)
    }
  }

  /** Writes all pending pods to the catalog. @returns POD_REFUSED for the first pod that the servers rejected */
  async #writePods(client: HttpClient): Promise<Error | undefined> {
    const model = this.#model
    const { isShared, isServedOutside } = model
    const localityOf = (node: string) => this.#nodes?.of(node)
    const context = { settings: this.#settings, idOf: this.#catalog.ids.idOf, isShared, isServedOutside, localityOf }
    const pending = this.#pendingPods
    const uids = [...pending]
    const report = (uid: string, error?: Error) =>
      this.#podEvents.set(uid, model.planOf(uid)?.pod.metadata, error ?? model.planOf(uid)?.warning)
    try {
      const rejections = await this.#catalog.write(
        client,
        pending,
        (uid) => model.planOf(uid) === undefined,
        (uid) => {
          const plan = model.planOf(uid)
          return plan ? buildPodRegistrations(this.#handover.adjust(plan), context) : []
        },
        (uid) => restrictingServicesOf(model.planOf(uid)),
      )
      this.#written.pods = areAllRefusals(rejections)
      const errors = rejections.map(({ item: uid, error }) => {
        const refused = kubernetesError('POD_REFUSED', {
          id: model.planOf(uid)?.pod.metadata.name ?? uid,
          reason: errorMessageOf(error),
        })
        report(uid, refused)
        return refused
      })
      return errors[0]
    } finally {
      for (const uid of uids) if (!pending.has(uid)) report(uid)
    }
  }
}
