/**
 * Gateway API controller: creates the workloads for Gateways, translates Gateways and routes to config entries, and
 * updates their status.
 */
import { isDeepStrictEqual } from 'node:util'
import { HanseError } from '#base'
import { clientError, type HttpClient } from '#client'
import { type ConfigEntry, configEntryName as nameOf } from '#codec'
import { entryHash } from '#mesh'
import { Informer, type InformerDependencies } from '../api/informer.ts'
import type { KubeObject, Resource } from '../api/kube-api.ts'
import {
  DEPLOYMENTS,
  EXCLUDE_HELM_SECRETS,
  isReady,
  kubeTime,
  NAMESPACES,
  PODS,
  type Pod,
  ROLES,
  SECRETS,
  SERVICE_ACCOUNTS,
  SERVICES,
  type Secret,
  type Service,
  secretValue,
} from '../api/resources.ts'
import { namingOf } from '../definitions/naming.ts'
import { kubernetesError } from '../errors.ts'
import { type BackendService, trimBackendService } from '../gateway-api/backends.ts'
import {
  GATEWAY_CLASSES,
  GATEWAYS,
  type Gateway,
  type GatewayClass,
  HTTP_ROUTES,
  REFERENCE_GRANTS,
  type ReferenceGrant,
  type Route,
  TCP_ROUTES,
} from '../gateway-api/objects.ts'
import {
  acceptedCondition,
  entryKey,
  GATEWAY_API_META,
  type GatewayApiPlan,
  type GatewayPlan,
  planGateways,
} from '../gateway-api/plan.ts'
import {
  addressesOf,
  CONTROLLER_NAME,
  gatewayStatus,
  routeStatus,
  withTransitionTimes,
} from '../gateway-api/statuses.ts'
import { CONTENT_HASH_ANNOTATION, isWorkloadOf, portsOf, workloadsOf } from '../gateway-api/workloads.ts'
import { isNamespaceAllowed } from '../injection/pod-options.ts'
import type { ServiceNamespaces } from '../registration/pod-registrations.ts'
import {
  type EntryDatacenters,
  isManagedByThisCluster,
  readStoredEntries,
  removeEntry,
  writeEntry,
} from './config-entries.ts'
import type { ControllerSettings, EdgeGateway } from './settings.ts'

const KIND = 'api-gateway'
/**
 * Config entry kinds in the order in which they are written, so that an entry is written after the entries that it
 * references.
 */
const ENTRY_KINDS = ['file-system-certificate', KIND, 'http-route', 'tcp-route'] as const
/** Page size for listing Secrets. It is small, because a Secret can be up to 1 MiB. */
const SECRETS_PAGE_SIZE = 20
const NO_LABELS = {}

const keyOf = (entry: ConfigEntry): string => entryKey(entry.Kind, nameOf(entry))

export class ApiGateways {
  readonly #settings: ControllerSettings
  readonly #dependencies: InformerDependencies
  readonly #onChange: () => void
  readonly #classes: Informer<GatewayClass>
  readonly #gateways: Informer<Gateway>
  readonly #httpRoutes: Informer<Route>
  /** Undefined while the TCPRoute CRD is not installed. */
  #tcpRoutes: Informer<Route> | undefined
  readonly #grants: Informer<ReferenceGrant>
  readonly #namespaces: Informer<KubeObject>
  readonly #certificates: Informer<Secret>
  /**
   * Informers for the Kubernetes resources that make up a gateway workload. The informers watch the Helm release's
   * whole namespace, so that objects with other owners are detected and not overwritten.
   */
  readonly #workloads: readonly { readonly resource: Resource; readonly cache: Informer<KubeObject> }[]
  readonly #services: Informer<Service>
  readonly #deployments: Informer<KubeObject>
  /** Informer for the Kubernetes Services in all namespaces, which routes may use as backends. */
  readonly #backends: Informer<BackendService>
  readonly #pods: Informer<Pod>
  #plan: GatewayApiPlan | undefined
  /**
   * Config entries that this controller does not own. `#foreignEntries` is the set last read from the servers, and
   * `#plannedForeignEntries` is the set that the current plan was computed with.
   */
  #foreignEntries: ReadonlySet<string> = new Set()
  #plannedForeignEntries = this.#foreignEntries
  /** The config entries that this controller wrote, as last read from the Hanse servers. */
  #ownEntries: ReadonlySet<string> = new Set()
  /** UID of the Role that owns the generated workloads. */
  #owner: string | undefined

  constructor(settings: ControllerSettings, dependencies: InformerDependencies, onChange: () => void) {
    this.#settings = settings
    this.#dependencies = dependencies
    this.#onChange = onChange
    const { namespace, release } = settings
    const all = <T extends KubeObject>(resource: Resource) => new Informer<T>({ resource, onChange }, dependencies)
    const local = <T extends KubeObject>(resource: Resource) =>
      new Informer<T>({ resource, namespace, onChange }, dependencies)
    this.#classes = all(GATEWAY_CLASSES)
    this.#gateways = all(GATEWAYS)
    this.#httpRoutes = all(HTTP_ROUTES)
    this.#grants = all(REFERENCE_GRANTS)
    this.#namespaces = all(NAMESPACES)
    this.#backends = new Informer({ resource: SERVICES, trim: trimBackendService, onChange }, dependencies)
    this.#services = local(SERVICES)
    this.#deployments = local(DEPLOYMENTS)
    // List the ServiceAccount first, since pods cannot start without their ServiceAccount.
    this.#workloads = [
      { resource: SERVICE_ACCOUNTS, cache: local(SERVICE_ACCOUNTS) },
      { resource: SERVICES, cache: this.#services },
      { resource: DEPLOYMENTS, cache: this.#deployments },
    ]
    const labelSelector = `component=${KIND},release=${release}`
    this.#pods = new Informer({ resource: PODS, namespace, labelSelector, onChange }, dependencies)
    const filter = (secret: Secret) => ['tls.crt', 'tls.key'].every((key) => secretValue(secret, key) !== undefined)
    const which = { namespace, fieldSelector: EXCLUDE_HELM_SECRETS, pageSize: SECRETS_PAGE_SIZE, filter }
    this.#certificates = new Informer<Secret>({ resource: SECRETS, ...which, onChange }, dependencies)
  }

  /** The gateways that should exist. */
  get wanted(): readonly EdgeGateway[] {
    return this.#deployable().map((plan) => ({ kind: KIND, name: plan.name, ports: portsOf(plan) }))
  }

  /**
   * Recomputes the plan from the current Kubernetes objects.
   *
   * @param podNamespaces - the namespaces whose pods are registered as each service
   * @returns whether the set of gateways has changed
   */
  async read(podNamespaces: ServiceNamespaces = new Map()): Promise<boolean> {
    const followed = [this.#classes, this.#gateways, this.#httpRoutes, this.#grants, this.#namespaces, this.#backends]
    const own = [this.#certificates, this.#pods, ...this.#workloads.map(({ cache }) => cache)]
    await Promise.all([...followed, ...own].map(({ ready }) => ready))
    await this.#findTcpRoutes()
    const before = this.#plan && this.wanted
    this.#plan = planGateways({
      datacenter: this.#settings.datacenter,
      namespace: this.#settings.namespace,
      gateways: this.#gateways.all.filter(
        ({ spec, metadata }) =>
          spec.gatewayClassName === this.#settings.apiGateways.className && metadata.deletionTimestamp === undefined,
      ),
      httpRoutes: this.#httpRoutes.all,
      tcpRoutes: this.#tcpRoutes?.all ?? [],
      grants: this.#grants.all,
      services: this.#backends.all.filter(({ metadata }) =>
        isNamespaceAllowed(metadata.namespace ?? '', this.#settings.injection),
      ),
      podNamespaces,
      naming: namingOf(this.#settings),
      foreignEntries: this.#foreignEntries,
      isRunning: (name) => this.#isRunning(name),
      addressesOf: (name) =>
        addressesOf(this.#services.get(`${this.#settings.name}-${name}`)).map(({ value }) => value),
      labelsOf: (namespace) => this.#namespaces.get(namespace)?.metadata.labels ?? NO_LABELS,
      hasCertificate: (secret) => this.#certificates.get(secret) !== undefined,
      rejectionReason: (gateway) => this.#rejectionReason(gateway),
    })
    this.#plannedForeignEntries = this.#foreignEntries
    return !isDeepStrictEqual(before, this.wanted)
  }

  #isRunning(name: string): boolean {
    const deployment = this.#deployments.get(`${this.#settings.name}-${name}`)
    return deployment !== undefined && isWorkloadOf(this.#settings.release, deployment)
  }

  /**
   * Reconciles the gateway workloads with the plan. A failure for one gateway does not stop the others.
   *
   * @param waitsForEntries - start a gateway only after write() has stored its config entry; before that, the gateway
   *   could load an entry of the same name that someone else wrote
   * @throws the first failure
   */
  async run(waitsForEntries = false): Promise<void> {
    const { api } = this.#dependencies
    const { name: prefix, namespace, release } = this.#settings
    const owner = await this.#ownerReference()
    const failures: unknown[] = []
    const there = this.#deployable()
    for (const plan of there) {
      if (waitsForEntries && !this.#isRunning(plan.name) && !this.#ownEntries.has(entryKey(KIND, plan.name))) continue
      await this.#applyWorkloads(plan, owner).catch((error: unknown) => failures.push(error))
    }
    const namesOf = (plans: readonly GatewayPlan[]) => new Set(plans.map(({ name }) => `${prefix}-${name}`))
    for (const { resource, cache } of this.#workloads.toReversed()) {
      // Retain the Service of a Gateway that is not accepted: deleting a LoadBalancer Service would permanently lose
      // its external address.
      const names = namesOf(resource === SERVICES ? (this.#plan?.gateways ?? []) : there)
      for (const object of cache.all) {
        const { name, deletionTimestamp } = object.metadata
        if (!isWorkloadOf(release, object) || names.has(name) || deletionTimestamp) continue
        await api.remove(resource, name, namespace).catch((error: unknown) => failures.push(error))
      }
    }
    if (failures.length > 0) throw failures[0]
  }

  async #applyWorkloads(plan: GatewayPlan, owner: object): Promise<void> {
    const { api } = this.#dependencies
    const { namespace, release, apiGateways } = this.#settings
    const objects = workloadsOf(apiGateways.manifests, plan, owner)
    for (const { resource, cache } of this.#workloads) {
      const object = objects.find(({ kind }) => kind === resource.kind)
      if (object === undefined) continue
      const there = cache.get(object.metadata.name, namespace)
      // Another owner created an object with this name after the plan was computed. Leave that object unchanged; the
      // next plan will reject the Gateway.
      if (there !== undefined && !isWorkloadOf(release, there)) return
      if (resource === SERVICE_ACCOUNTS) {
        // A ServiceAccount has no fields to update.
        if (there === undefined) await api.create(resource, object)
      } else if (
        there?.metadata.annotations?.[CONTENT_HASH_ANNOTATION] !==
        object.metadata.annotations?.[CONTENT_HASH_ANNOTATION]
      ) {
        await api.apply(resource, object)
      }
    }
  }

  /**
   * Writes the planned config entries and deletes obsolete ones. An entry that the servers reject does not stop the
   * others.
   *
   * @throws the first error, after trying all entries; ENTRY_TAKEN if an entry has another owner
   */
  async write(client: HttpClient, place: EntryDatacenters): Promise<void> {
    const isMadeHere = (entry: ConfigEntry) =>
      isManagedByThisCluster(entry, place) && entry.Meta?.[GATEWAY_API_META] !== undefined
    const held = new Map<string, ConfigEntry>()
    for (const entryKind of ENTRY_KINDS) {
      const found = await readStoredEntries({ entryKind }, place, client)
      if (found instanceof HanseError) throw found
      for (const entry of found.values()) held.set(keyOf(entry), entry)
    }
    const foreign = new Set([...held].flatMap(([key, entry]) => (isMadeHere(entry) ? [] : [key])))
    this.#foreignEntries = foreign
    // The set of config entries with other owners has changed, so recompute the plan first. A stale plan could bind
    // routes to another owner's gateway.
    if (!isDeepStrictEqual(foreign, this.#plannedForeignEntries)) return this.#onChange()
    const own = new Set([...held.keys()].filter((key) => !foreign.has(key)))
    const wanted = new Map((this.#plan?.entries ?? []).map((entry) => [keyOf(entry), entry]))
    const failures: unknown[] = []
    const note = (error: unknown) => {
      if (error instanceof HanseError && !clientError.is(error, 'API_STATUS')) throw error
      failures.push(error)
    }
    for (const [key, entry] of wanted) {
      const there = held.get(key)
      if (foreign.has(key)) failures.push(kubernetesError('ENTRY_TAKEN', { entry: key }))
      else if (there === undefined || entryHash(there) !== entryHash(entry)) {
        await writeEntry(entry, there, place, client).then(() => own.add(key), note)
      }
    }
    if (!isDeepStrictEqual(own, this.#ownEntries)) this.#onChange()
    this.#ownEntries = own
    // Delete in reverse order, so that an entry outlives the entries that reference it.
    for (const [key, entry] of [...held].reverse()) {
      if (!foreign.has(key) && !wanted.has(key)) await removeEntry(entry, place, client).catch(note)
    }
    if (failures.length > 0) throw failures[0]
  }

  /** Updates the status of all GatewayClasses, Gateways and routes. */
  async updateStatus(): Promise<void> {
    const { api, clock } = this.#dependencies
    const { name: prefix } = this.#settings
    const now = kubeTime(clock.wallMs())
    const failures: unknown[] = []
    const writeStatus = (resource: Resource, metadata: KubeObject['metadata'], status: object) =>
      api
        .apply<KubeObject & { readonly status: object }>(resource, { metadata, status }, 'status')
        .catch((error: unknown) => {
          if (!kubernetesError.is(error, 'KUBE_STATUS')) throw error
          failures.push(error)
        })
    const updateIfChanged = (
      resource: Resource,
      { metadata, status: before = {} }: Gateway | GatewayClass,
      status: object,
    ) => {
      const { name, namespace } = metadata
      const isCurrent = Object.entries(status).every(([key, value]) =>
        isDeepStrictEqual((before as Readonly<Record<string, unknown>>)[key] ?? [], value),
      )
      if (isCurrent) return
      const target = { name, ...(namespace === undefined ? {} : { namespace }) }
      return writeStatus(resource, target, status)
    }
    for (const each of this.#classes.all.filter(({ spec }) => spec.controllerName === CONTROLLER_NAME)) {
      const { conditions } = (each.status ?? {}) as { readonly conditions?: Parameters<typeof withTransitionTimes>[1] }
      const moment = { now, generation: each.metadata.generation ?? 0 }
      await updateIfChanged(GATEWAY_CLASSES, each, {
        conditions: withTransitionTimes([acceptedCondition()], conditions, moment),
      })
    }
    for (const plan of this.#plan?.gateways ?? []) {
      const { gateway, name } = plan
      const hasReadyPod = this.#pods.all.some((pod) => pod.metadata.labels?.['gateway'] === name && isReady(pod))
      const moment = { now, generation: gateway.metadata.generation ?? 0 }
      await updateIfChanged(GATEWAYS, gateway, {
        ...gatewayStatus(plan, this.#services.get(`${prefix}-${name}`), hasReadyPod, moment),
      })
    }
    for (const plan of this.#plan?.routes ?? []) {
      const parents = routeStatus(plan, now)
      if (parents === undefined) continue
      const { name, namespace = '' } = plan.route.metadata
      const resource = plan.kind === 'HTTPRoute' ? HTTP_ROUTES : TCP_ROUTES
      await writeStatus(resource, { name, namespace }, { parents })
    }
    if (failures.length > 0) throw failures[0]
  }

  /**
   * The gateways that can be deployed. Gateways without ports are left out, because Kubernetes rejects a Service
   * without ports.
   */
  #deployable(): readonly GatewayPlan[] {
    return (this.#plan?.gateways ?? []).filter((plan) => plan.problem === undefined && portsOf(plan).length > 0)
  }

  /**
   * Returns the reason to reject a Gateway, if any. A gateway's service identity is its name, so a Gateway is only
   * allowed in namespaces that may join the mesh. The name must also fit a Service name: at most 63 lower-case letters,
   * digits and hyphens.
   */
  #rejectionReason({ metadata: { name, namespace = '' } }: Gateway): string | undefined {
    const { name: prefix, namespace: own, release, apiGateways, injection } = this.#settings
    if (namespace !== own && !isNamespaceAllowed(namespace, injection)) {
      return `namespace "${namespace}" is excluded from the mesh by connectInject.k8sAllowNamespaces or k8sDenyNamespaces`
    }
    if (apiGateways.taken.includes(name)) return `the name "${name}" is already in use in the datacenter`
    for (const { resource, cache } of this.#workloads) {
      const there = cache.get(`${prefix}-${name}`, own)
      if (there !== undefined && !isWorkloadOf(release, there)) {
        return `${resource.kind} "${own}/${there.metadata.name}" already exists and was not created for a Gateway`
      }
    }
    const maxLength = 62 - prefix.length
    if (/^[a-z0-9-]+$/.test(name) && name.length <= maxLength) return undefined
    return `the name must be at most ${maxLength} lower-case letters, digits and hyphens`
  }

  /**
   * Returns an owner reference to the chart's API gateway Role, so that Kubernetes garbage-collects the workloads when
   * API gateways are disabled or the release is uninstalled.
   */
  async #ownerReference(): Promise<object> {
    const { name: prefix, namespace } = this.#settings
    const name = `${prefix}-${KIND}`
    this.#owner ??= (await this.#dependencies.api.get(ROLES, name, namespace))?.metadata.uid
    return { apiVersion: 'rbac.authorization.k8s.io/v1', kind: 'Role', name, uid: this.#owner ?? '' }
  }

  async #findTcpRoutes(): Promise<void> {
    if (this.#tcpRoutes !== undefined) return
    try {
      await this.#dependencies.api.list<Route>(TCP_ROUTES, undefined, { pageSize: 1 })
    } catch (error) {
      if (error instanceof HanseError && error.facts['statusCode'] === 404) return
      throw error
    }
    this.#tcpRoutes = new Informer<Route>({ resource: TCP_ROUTES, onChange: this.#onChange }, this.#dependencies)
    await this.#tcpRoutes.ready
  }
}
