/**
 * Publishes the cluster's ServiceExports to the Hanse servers and updates their status. Also writes the ServiceImports
 * and their EndpointSlices. Runs on the leader.
 */
import { HanseError, MINUTE_MS, type Timer } from '#base'
import { type HttpClient, watchApiResource, watchWithRetry } from '#client'
import type { MultiClusterServices, ServiceImport, VirtualIpFamilies } from '#codec'
import { datacenterToClusterId, IPV4_VIRTUAL_IPS, serviceExportId, serviceImportIps } from '#mesh'
import { OptionalCrdInformer } from '../api/discovered-informer.ts'
import { Informer, type InformerDependencies } from '../api/informer.ts'
import type { KubeObject, KubeResourceType } from '../api/kube-api.ts'
import { formatKubeTimestamp, NAMESPACES, SERVICES } from '../api/resources.ts'
import { RECORD_APIS } from '../record-apis.ts'
import { ENDPOINT_SLICES, namespacedNameOf, SERVICE_NAME_LABEL } from '../registration/trimmed-objects.ts'
import {
  createExportConditionBuilder,
  EXPORT_CONDITION_TYPES,
  planServiceExports,
  type ServiceExportPlan,
} from './export-plan.ts'
import { diffServiceExports, writeServiceExports } from './export-writes.ts'
import { buildImportEndpointSlices, buildServiceImport, buildServiceImportStatus } from './import-objects.ts'
import { KubeObjectWriter, runAllWrites } from './object-writer.ts'
import {
  type EndpointSliceObject,
  type ExportableService,
  endpointSliceServiceKey,
  IMPORTED_BY_LABEL,
  MCS_API_VERSIONS,
  mergeStatusConditions,
  type ObjectWithConditions,
  SERVICE_EXPORTS,
  SERVICE_IMPORTS,
  type ServiceExportObject,
  trimExportableService,
  trimSliceToReadyEndpoints,
} from './objects.ts'

/** Minimum interval between publishing endpoint-only changes, because each change is sent to every datacenter. */
export const ENDPOINT_PUBLISH_INTERVAL_MS = 2_000
const RETRY = { minMs: 200, maxMs: 2_000 }
/** How long the controller writes one IP per import after the CRD has rejected two. The CRD may then be newer. */
const SINGLE_IP_MS = 10 * MINUTE_MS

/** The CRD of mcs-api v0.1.0 limits `spec.ips` to one item. */
const isTooManyIps = (error: unknown): boolean =>
  error instanceof HanseError && error.facts['statusCode'] === 422 && /\bspec\.ips: Too many/.test(error.message)

export interface MultiClusterOptions {
  readonly datacenter: string
  readonly isInMesh: (namespace: string) => boolean
  /** Returns a client of this datacenter's servers, waiting until ACL login works. */
  readonly client: () => Promise<HttpClient>
  /** Called when the exports may have to be reconciled. */
  readonly onExportChange: () => void
  readonly onImportChange: () => void
}

export class MultiClusterController {
  readonly #options: MultiClusterOptions
  readonly #dependencies: InformerDependencies
  readonly #owner: string
  readonly #writer: KubeObjectWriter
  readonly #exports: OptionalCrdInformer<ServiceExportObject>
  readonly #imports: OptionalCrdInformer<ObjectWithConditions>
  readonly #services: Informer<ExportableService>
  readonly #slices: Informer<EndpointSliceObject>
  readonly #ownSlices: Informer<KubeObject>
  readonly #namespaces: Informer<KubeObject>
  /**
   * The exports and imports stored on the servers; undefined before the first response and while the watch is failing.
   */
  #servers: MultiClusterServices | undefined
  #serverError: unknown
  #writtenMs = Number.NEGATIVE_INFINITY
  #delayed: Timer | undefined
  #singleIpUntilMs = Number.NEGATIVE_INFINITY
  /** ServiceImports that Hanse did not create and has already warned about, so that each warning is logged once. */
  #foreign: ReadonlySet<string> = new Set()

  constructor(options: MultiClusterOptions, dependencies: InformerDependencies) {
    this.#options = options
    this.#dependencies = dependencies
    this.#owner = datacenterToClusterId(options.datacenter)
    this.#writer = new KubeObjectWriter(dependencies.api)
    const { onExportChange, onImportChange: onChange, isInMesh } = options
    const versions = MCS_API_VERSIONS
    this.#exports = new OptionalCrdInformer(
      { resource: SERVICE_EXPORTS, versions, onChange: onExportChange },
      dependencies,
    )
    this.#imports = new OptionalCrdInformer({ resource: SERVICE_IMPORTS, versions, onChange }, dependencies)
    // Reconcile only when an exported Service changes, since most Services are not exported.
    const exported = (serviceKey: (object: KubeObject) => string) => ({
      filter: ({ metadata }: KubeObject) => isInMesh(metadata.namespace ?? ''),
      onChange: () => {},
      onObject: (...objects: (KubeObject | undefined)[]) => {
        const keys = objects.flatMap((object) => (object ? [serviceKey(object).split('/')] : []))
        if (keys.some(([namespace, name = '']) => this.#exports.get(name, namespace))) onExportChange()
      },
    })
    this.#services = new Informer(
      { resource: SERVICES, trim: trimExportableService, ...exported(namespacedNameOf) },
      dependencies,
    )
    this.#slices = new Informer(
      {
        resource: ENDPOINT_SLICES,
        labelSelector: SERVICE_NAME_LABEL,
        trim: trimSliceToReadyEndpoints,
        ...exported(endpointSliceServiceKey),
      },
      dependencies,
    )
    const labelSelector = `${IMPORTED_BY_LABEL}=${this.#owner}`
    this.#ownSlices = new Informer({ resource: ENDPOINT_SLICES, labelSelector, onChange }, dependencies)
    this.#namespaces = new Informer<KubeObject>(
      {
        resource: NAMESPACES,
        filter: ({ metadata }) => isInMesh(metadata.name) && metadata.deletionTimestamp === undefined,
        trim: ({ metadata }) => ({ metadata: { name: metadata.name } }),
        onChange,
      },
      dependencies,
    )
    void this.#watchServers()
  }

  async #watchServers(): Promise<void> {
    const { client, onExportChange, onImportChange } = this.#options
    const dependencies = this.#dependencies
    const update = (servers: MultiClusterServices | undefined, error?: unknown) => {
      this.#servers = servers
      this.#serverError = error
      onExportChange()
      onImportChange()
    }
    async function* open() {
      yield* watchApiResource(await client(), RECORD_APIS.multiClusterServices, {}, dependencies)
    }
    await watchWithRetry(open, {
      ...dependencies,
      retry: RETRY,
      onValue: update,
      onFailure: (error) => update(undefined, error),
    })
    this.#delayed?.cancel()
  }

  /**
   * Publishes the exports and writes their statuses.
   * @throws the first error from the servers or Kubernetes, after attempting all other writes
   */
  async reconcileExports(): Promise<void> {
    await Promise.all([this.#exports.ready, this.#services.ready, this.#slices.ready])
    const objects = this.#exports.all
    const slices = Map.groupBy(objects.length === 0 ? [] : this.#slices.all, endpointSliceServiceKey)
    const plans = planServiceExports(objects, {
      isInMesh: this.#options.isInMesh,
      serviceOf: (key) => this.#services.get(key.slice(key.indexOf('/') + 1), key.slice(0, key.indexOf('/'))),
      slicesOf: (key) => slices.get(key) ?? [],
    })
    await runAllWrites([() => this.#publish(plans), () => this.#writeStatuses(plans)])
  }

  /** Until then, reconcileExports() publishes nothing. */
  get hasReadServers(): boolean {
    return this.#servers !== undefined
  }

  async #publish(plans: readonly ServiceExportPlan[]): Promise<void> {
    if (this.#serverError !== undefined) throw this.#serverError
    if (this.#servers === undefined) return
    const { clock } = this.#dependencies
    const changes = diffServiceExports(
      this.#servers,
      plans.flatMap(({ record }) => record ?? []),
    )
    if (!changes.isUrgent && changes.puts.length === 0) return
    const waitMs = this.#writtenMs + ENDPOINT_PUBLISH_INTERVAL_MS - clock.nowMs()
    this.#delayed?.cancel()
    if (!changes.isUrgent && waitMs > 0) {
      this.#delayed = clock.after(waitMs, this.#options.onExportChange)
      return
    }
    await writeServiceExports(await this.#options.client(), changes)
    this.#writtenMs = clock.nowMs()
  }

  async #writeStatuses(plans: readonly ServiceExportPlan[]): Promise<void> {
    const { resource } = this.#exports
    if (resource === undefined) return
    const conditionsOf = createExportConditionBuilder(this.#servers)
    const now = formatKubeTimestamp(this.#dependencies.clock.wallMs())
    await runAllWrites(
      plans.map((plan) => () => {
        const conditions = mergeStatusConditions(plan.object, EXPORT_CONDITION_TYPES, conditionsOf(plan), now)
        return this.#writer.putStatus(resource, plan.object, { conditions })
      }),
    )
  }

  /**
   * Writes the ServiceImports and their EndpointSlices.
   * @throws the first Kubernetes API error, after attempting all other writes
   */
  async reconcileImports(): Promise<void> {
    await Promise.all([this.#imports.ready, this.#ownSlices.ready, this.#namespaces.ready])
    const { resource } = this.#imports
    // Change nothing while the servers are unreachable or have lost their data: a missing export then does not mean
    // that the export was withdrawn.
    if (resource === undefined || !this.#servers?.Enabled) return
    const live = new Map(this.#imports.all.map((object) => [namespacedNameOf(object), object]))
    const isOwn = ({ metadata }: KubeObject) => metadata.labels?.[IMPORTED_BY_LABEL] === this.#owner
    const { wanted = [], foreign = [] } = Object.groupBy(
      (this.#servers.Imports ?? []).filter(({ Namespace }) => this.#namespaces.get(Namespace)),
      (merged) => {
        const object = live.get(serviceExportId(merged))
        return object === undefined || isOwn(object) ? 'wanted' : 'foreign'
      },
    )
    this.#reportForeign(foreign.map(serviceExportId))
    const families = this.#servers.VirtualIpFamilies ?? IPV4_VIRTUAL_IPS
    const write = (merged: ServiceImport) => () =>
      this.#writeImport(resource, merged, families, live.get(serviceExportId(merged)))
    if (this.#servers.AwaitsReplication) {
      // The existing objects may describe exports of other clusters that the servers do not know yet.
      const missing = wanted.filter((merged) => !live.has(serviceExportId(merged)))
      return await runAllWrites(missing.map(write))
    }
    const slices = wanted.flatMap((merged) => buildImportEndpointSlices(merged, this.#owner, { resource, uid: '' }))
    await runAllWrites([
      ...wanted.map(write),
      ...this.#writer.deletions(resource, [...live.values()].filter(isOwn), new Set(wanted.map(serviceExportId))),
      ...this.#writer.deletions(ENDPOINT_SLICES, this.#ownSlices.all, new Set(slices.map(namespacedNameOf))),
    ])
  }

  async #writeImport(
    resource: KubeResourceType,
    merged: ServiceImport,
    families: VirtualIpFamilies,
    cached: ObjectWithConditions | undefined,
  ): Promise<void> {
    const writer = this.#writer
    if (cached?.metadata.deletionTimestamp !== undefined) return
    const object = await this.#putImport(resource, merged, serviceImportIps(merged, families), cached)
    if (object === undefined) return
    const now = formatKubeTimestamp(this.#dependencies.clock.wallMs())
    await runAllWrites([
      () => writer.putStatus(resource, object, buildServiceImportStatus(merged, families, object, now)),
      ...buildImportEndpointSlices(merged, this.#owner, { resource, uid: object.metadata.uid ?? '' }).map(
        (slice) => () => writer.put(ENDPOINT_SLICES, slice, this.#ownSlices.get(slice.metadata.name, merged.Namespace)),
      ),
    ])
  }

  /** Writes a ServiceImport, with only its primary IP if the installed CRD allows no more. */
  async #putImport(
    resource: KubeResourceType,
    merged: ServiceImport,
    ips: readonly string[],
    cached: ObjectWithConditions | undefined,
  ): Promise<ObjectWithConditions | undefined> {
    const { clock, log } = this.#dependencies
    const put = (listed: readonly string[]) =>
      this.#writer.put(resource, buildServiceImport(merged, listed, this.#owner, cached), cached)
    if (clock.nowMs() >= this.#singleIpUntilMs) {
      try {
        return await put(ips)
      } catch (error) {
        if (!isTooManyIps(error)) throw error
        this.#singleIpUntilMs = clock.nowMs() + SINGLE_IP_MS
        log.warn('dual-stack ServiceImports list only their primary IP, because the installed CRD allows only one', {
          remedy: 'upgrade the CRDs of mcs-api; DNS returns both IPs in the meantime',
        })
      }
    }
    return await put(ips.slice(0, 1))
  }

  #reportForeign(keys: readonly string[]): void {
    for (const serviceImport of keys.filter((key) => !this.#foreign.has(key))) {
      const remedy = 'delete the ServiceImport, so that the controller can recreate and manage it'
      this.#dependencies.log.warn('skipped updating a ServiceImport, because Hanse did not create it', {
        serviceImport,
        remedy,
      })
    }
    this.#foreign = new Set(keys)
  }
}
