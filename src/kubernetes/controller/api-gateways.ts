/**
 * Gateway API controller: plans Gateways and routes, publishes the result to the servers, and updates route statuses.
 */
import { isDeepStrictEqual } from 'node:util'
import { HanseError } from '#base'
import { clientError, type HttpClient } from '#client'
import { type ConfigEntry, configEntryName as nameOf } from '#codec'
import { entryHash } from '#mesh'
import type { Informer, InformerDependencies } from '../api/informer.ts'
import type { KubeObject } from '../api/kube-api.ts'
import { kubeTime, NAMESPACES, SERVICES } from '../api/resources.ts'
import { namingOf } from '../definitions/naming.ts'
import { kubernetesError } from '../errors.ts'
import { type BackendService, trimBackendService } from '../gateway-api/backends.ts'
import { entryKey, GATEWAY_API_META } from '../gateway-api/entries.ts'
import { REFERENCE_GRANTS, type ReferenceGrant } from '../gateway-api/objects.ts'
import { HTTP_ROUTES, type Route, TCP_ROUTES } from '../gateway-api/route-objects.ts'
import { planRoutes, type RoutePlan } from '../gateway-api/route-plan.ts'
import { routeStatus } from '../gateway-api/route-status.ts'
import { isNamespaceAllowed } from '../injection/pod-options.ts'
import type { ServiceNamespaces } from '../registration/pod-registrations.ts'
import {
  type EntryDatacenters,
  isManagedByThisCluster,
  readStoredEntries,
  removeEntry,
  writeEntry,
} from './config-entries.ts'
import { type DiscoveredInformer, GatewayApiInformers } from './gateway-api-informers.ts'
import { GatewayWorkloads } from './gateway-workloads.ts'
import type { ControllerSettings, EdgeGateway } from './settings.ts'

/**
 * Config entry kinds in the order in which they are written, so that an entry is written after the entries that it
 * references.
 */
const ENTRY_KINDS = ['file-system-certificate', 'api-gateway', 'http-route', 'tcp-route'] as const
const NO_LABELS = {}

const keyOf = (entry: ConfigEntry): string => entryKey(entry.Kind, nameOf(entry))

export class ApiGateways {
  readonly #settings: ControllerSettings
  readonly #dependencies: InformerDependencies
  readonly #onChange: () => void
  readonly #informers: GatewayApiInformers
  readonly #gateways: GatewayWorkloads
  readonly #httpRoutes: DiscoveredInformer<Route>
  readonly #tcpRoutes: DiscoveredInformer<Route>
  readonly #grants: DiscoveredInformer<ReferenceGrant>
  readonly #namespaces: Informer<KubeObject>
  readonly #backends: Informer<BackendService>
  #routes: readonly RoutePlan[] | undefined
  #entries: readonly ConfigEntry[] = []
  /**
   * Config entries that this controller does not own. `#foreignEntries` is the set last read from the servers, and
   * `#plannedForeignEntries` is the set that the current plan was computed with.
   */
  #foreignEntries: ReadonlySet<string> = new Set()
  #plannedForeignEntries = this.#foreignEntries
  /** The config entries that this controller wrote, as last read from the Hanse servers. */
  #ownEntries: ReadonlySet<string> = new Set()

  constructor(settings: ControllerSettings, dependencies: InformerDependencies, onChange: () => void) {
    this.#settings = settings
    this.#dependencies = dependencies
    this.#onChange = onChange
    const informers = new GatewayApiInformers(dependencies, onChange)
    this.#informers = informers
    this.#gateways = new GatewayWorkloads(settings, dependencies, informers)
    this.#httpRoutes = informers.discover(HTTP_ROUTES)
    this.#tcpRoutes = informers.discover(TCP_ROUTES, { versions: ['v1', 'v1alpha2'] })
    this.#grants = informers.discover(REFERENCE_GRANTS, { versions: ['v1', 'v1beta1'] })
    this.#namespaces = informers.watch({ resource: NAMESPACES })
    this.#backends = informers.watch({ resource: SERVICES, trim: trimBackendService })
  }

  /** The gateways that should exist. */
  get wanted(): readonly EdgeGateway[] {
    return this.#gateways.wanted
  }

  /**
   * Recomputes the plan from the current Kubernetes objects.
   *
   * @param podNamespaces - the namespaces whose pods are registered as each service
   * @returns whether the set of gateways has changed
   */
  async read(podNamespaces: ServiceNamespaces = new Map()): Promise<boolean> {
    await this.#informers.sync()
    const before = this.#routes && this.wanted
    const shared = {
      grants: this.#grants.all,
      labelsOf: (namespace: string) => this.#namespaces.get(namespace)?.metadata.labels ?? NO_LABELS,
      foreignEntries: this.#foreignEntries,
    }
    const gateways = this.#gateways.plan(shared)
    const { routes, entries } = planRoutes(gateways.parents, {
      ...shared,
      datacenter: this.#settings.datacenter,
      httpRoutes: this.#httpRoutes.all,
      tcpRoutes: this.#tcpRoutes.all,
      services: this.#backends.all.filter(({ metadata }) =>
        isNamespaceAllowed(metadata.namespace ?? '', this.#settings.injection),
      ),
      podNamespaces,
      naming: namingOf(this.#settings),
    })
    this.#routes = routes
    this.#entries = [...gateways.entries, ...entries]
    this.#plannedForeignEntries = this.#foreignEntries
    return !isDeepStrictEqual(before, this.wanted)
  }

  /** Reconciles the gateway workloads with the plan. */
  run(): Promise<void> {
    return this.#gateways.run(this.#ownEntries)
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
    const wanted = new Map(this.#entries.map((entry) => [keyOf(entry), entry]))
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
    const now = kubeTime(clock.wallMs())
    const failures: unknown[] = []
    await this.#gateways.updateStatus().catch((error: unknown) => failures.push(error))
    for (const plan of this.#routes ?? []) {
      const parents = routeStatus(plan, now)
      const { resource } = plan.kind === 'HTTPRoute' ? this.#httpRoutes : this.#tcpRoutes
      if (parents === undefined || resource === undefined) continue
      const { name, namespace = '' } = plan.route.metadata
      const object = { metadata: { name, namespace }, status: { parents } }
      await api.apply(resource, object, 'status').catch((error: unknown) => failures.push(error))
    }
    if (failures.length > 0) throw failures[0]
  }
}
