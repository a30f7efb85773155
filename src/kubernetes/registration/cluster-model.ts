/**
 * A cluster's desired catalog registrations and KubernetesService records, updated incrementally. No I/O.
 *
 * The informers report changed objects, and update() replans only the pods and Services that depend on them. The cost
 * of a pod's change therefore grows with the size of its Services, and not with the size of the cluster.
 */
import { isDeepStrictEqual } from 'node:util'
import { foldCase, resolveNaming } from '#base'
import type { KubernetesService } from '#codec'
import { qualifiedName, splitQualifiedName } from '#mesh'
import type { KubeObject } from '../api/kube-api.ts'
import { kubernetesError } from '../errors.ts'
import { AnnotationReader } from '../injection/annotations.ts'
import type { InjectionSettings } from '../injection/injection-settings.ts'
import { isNamespaceAllowed } from '../injection/pod-options.ts'
import {
  belongsToOtherRelease,
  createServiceNameAuthorizer,
  type PodRegistrationSettings,
  type ServiceAccountPermissions,
} from './pod-authorization.ts'
import { serviceAccountNameOf } from './pod-names.ts'
import { type PodRegistrationPlan, planPodRegistration, shouldRegisterPod } from './pod-plan.ts'
import { endpointAddressKeys, endpointSliceServiceKey, hasSelector, ServiceIndex } from './service-index.ts'
import { EMPTY_SERVICE_RECORD_PLAN, planServiceRecords, type ServiceRecordPlan } from './service-records.ts'
import { SetMap } from './set-map.ts'
import { mainTargetOf, type PortTarget, withStablePorts } from './stable-ports.ts'
import {
  type EndpointSlice,
  type MeshPod,
  namespacedNameOf,
  podIPsOf,
  type TrimmedKubeService,
} from './trimmed-objects.ts'

/** Maps a case-folded service name to the namespaces of the service's pods. */
export type NamespacesByServiceName = ReadonlyMap<string, ReadonlySet<string>>

/** What update() needs to know about the servers. */
export interface ServerState {
  /** The ACL permissions that each ServiceAccount gets at login; undefined if ACLs are disabled. */
  readonly rights: ServiceAccountPermissions['rights'] | undefined
  /** Returns a pod's registered service names, if the pod was injected without Consul namespaces. */
  flatNamesOf(uid: string): readonly string[]
  /** Returns a Service's stored records. @param key - the Service's `namespace/name` */
  recordsOf(key: string): readonly KubernetesService[]
}

/** The pods (by UID) and the Services (by `namespace/name`) whose desired state may have changed. */
export interface ChangedPodsAndServices {
  readonly pods: ReadonlySet<string>
  readonly services: ReadonlySet<string>
}

const uidOf = ({ metadata }: MeshPod): string => metadata.uid ?? ''
const NO_ACCOUNTS: ReadonlyMap<string, KubeObject> = new Map()

/** Computes the desired registrations from a cluster's pods and Services. */
export class DesiredCatalogModel {
  readonly services = new ServiceIndex()
  readonly #settings: InjectionSettings
  readonly #release: PodRegistrationSettings
  readonly #pods = new Map<string, MeshPod>()
  /** Pod UIDs by `namespace/address`. A stopped pod may still report an address that a new pod already has. */
  readonly #podsByAddress = new SetMap<string>()
  /** Plans by pod UID. A rejected pod has a plan with no instances, and the reason in `warning`. */
  readonly #plans = new Map<string, PodRegistrationPlan>()
  readonly #plansByNamespace = new SetMap<PodRegistrationPlan>()
  readonly #members = new SetMap<PodRegistrationPlan>()
  /** For each case-folded service name, the plans of the pods that use the name, grouped by namespace. */
  readonly #holders = new Map<string, SetMap<PodRegistrationPlan>>()
  /**
   * Service names used in several namespaces. Their pods get a per-namespace named port (see
   * namespaceScopedPortName()).
   */
  readonly #shared = new Set<string>()
  readonly #noLongerShared = new Set<string>()
  readonly #outcomes = new Map<string, ServiceRecordPlan>()
  /** The targets of the Services' main ports, which their records lack. */
  readonly #mainTargets = new Map<string, PortTarget>()
  readonly #servicesByName = new SetMap<string>()
  /** ServiceAccounts by namespace and name. Includes deleted ServiceAccounts that running pods still use. */
  readonly #accounts = new Map<string, Map<string, KubeObject>>()
  readonly #deletedAccounts = new Set<KubeObject>()
  #rights: ServerState['rights']
  #namespaces: NamespacesByServiceName = new Map()
  /** The service names whose entries in `#namespaces` may be outdated. */
  readonly #staleNames = new Set<string>()

  #stalePods = new Set<string>()
  #staleServices = new Set<string>()
  /** Old and new versions of the Services and ServiceAccounts that changed since the last update. */
  #changedServices: TrimmedKubeService[] = []
  readonly #changedAccounts = new Set<string>()

  constructor(settings: InjectionSettings, release: PodRegistrationSettings) {
    this.#settings = settings
    this.#release = release
  }

  readonly onPod = (now: MeshPod | undefined, before: MeshPod | undefined): void => {
    const addressKeys = (pod: MeshPod) => podIPsOf(pod).map((address) => `${pod.metadata.namespace}/${address}`)
    if (before !== undefined) {
      this.#pods.delete(uidOf(before))
      this.#stalePods.add(uidOf(before))
      for (const key of addressKeys(before)) this.#podsByAddress.delete(key, uidOf(before))
    }
    if (now === undefined) return
    this.#pods.set(uidOf(now), now)
    this.#stalePods.add(uidOf(now))
    if (shouldRegisterPod(now)) for (const key of addressKeys(now)) this.#podsByAddress.add(key, uidOf(now))
  }

  readonly onService = (now: TrimmedKubeService | undefined, before: TrimmedKubeService | undefined): void => {
    // The index may hold a copy with the changes of withStablePorts().
    if (before !== undefined) this.services.delete(this.services.get(namespacedNameOf(before)) ?? before)
    if (now !== undefined) this.services.add(now)
    else if (before !== undefined) {
      const { namespace = '', name } = before.metadata
      this.#staleNames.add(name).add(qualifiedName(namespace, name))
    }
    for (const service of [before, now]) {
      if (service === undefined) continue
      this.#changedServices.push(service)
      this.#staleServices.add(namespacedNameOf(service))
      if (!hasSelector(service))
        for (const slice of this.services.slicesOf(namespacedNameOf(service))) this.#touchListed(slice)
    }
  }

  readonly onSlice = (now: EndpointSlice | undefined, before: EndpointSlice | undefined): void => {
    if (before !== undefined) this.services.deleteSlice(before)
    if (now !== undefined) this.services.addSlice(now)
    for (const slice of [before, now]) {
      const service = slice && this.services.get(endpointSliceServiceKey(slice))
      if (slice === undefined || service === undefined) continue
      this.#staleServices.add(namespacedNameOf(service))
      if (!hasSelector(service)) this.#touchListed(slice)
    }
  }

  readonly onAccount = (now: KubeObject | undefined, before: KubeObject | undefined): void => {
    // Remember a deleted ServiceAccount. Its running pods still have valid ACL tokens, so they may continue to use the
    // name from the account's `service-name` annotation.
    if (now === undefined) return void (before && this.#deletedAccounts.add(before))
    const { namespace = '', name } = now.metadata
    this.#accounts.set(namespace, (this.#accounts.get(namespace) ?? new Map()).set(name, now))
    this.#changedAccounts.add(namespacedNameOf(now))
  }

  #touchListed(slice: EndpointSlice): void {
    for (const key of endpointAddressKeys(slice)) {
      for (const uid of this.#podsByAddress.get(key)) this.#stalePods.add(uid)
    }
  }

  /** Returns a pod's registration plan; undefined if the pod has been deleted. */
  planOf(uid: string): PodRegistrationPlan | undefined {
    return this.#plans.get(uid)
  }

  outcomeOf(key: string): ServiceRecordPlan {
    return this.#outcomes.get(key) ?? EMPTY_SERVICE_RECORD_PLAN
  }

  /** Whether update() has seen the Service `namespace/name`. */
  isPlanned(key: string): boolean {
    return this.#outcomes.has(key)
  }

  readonly isShared = (name: string): boolean => this.#shared.has(foldCase(name))

  readonly isServedOutside = (service: TrimmedKubeService): boolean =>
    this.outcomeOf(namespacedNameOf(service)).isServedOutside

  /** Makes the next update() rebuild the records of these Services. */
  touchServices(keys: Iterable<string>): void {
    for (const key of keys) this.#staleServices.add(key)
  }

  /** Makes the next update() plan every Service again. A main port that was chosen without the records was a guess. */
  onFirstRecords(): void {
    this.#mainTargets.clear()
    this.touchServices(this.services.keys())
  }

  /**
   * Removes the per-namespace named ports from pods whose service name is no longer used in several namespaces. Call
   * this once no stored record refers to those ports.
   *
   * @returns whether another update() is needed
   */
  dropUnusedPorts(): boolean {
    const names = [...this.#noLongerShared]
    this.#noLongerShared.clear()
    for (const name of names) {
      this.#shared.delete(name)
      for (const plan of this.#holdersOf(name)) this.#stalePods.add(uidOf(plan.pod))
    }
    return names.length > 0
  }

  /**
   * Forgets the deleted ServiceAccounts that no pod uses. Scans all pods, so call it only during the periodic resync.
   */
  pruneAccounts(): void {
    if (this.#deletedAccounts.size === 0) return
    const used = new Set(
      [...this.#pods.values()].map((pod) => `${pod.metadata.namespace}/${serviceAccountNameOf(pod)}`),
    )
    for (const account of this.#deletedAccounts) {
      const { namespace = '', name } = account.metadata
      const accounts = this.#accounts.get(namespace)
      const isCurrent = accounts?.get(name) === account
      if (isCurrent && used.has(namespacedNameOf(account))) continue
      this.#deletedAccounts.delete(account)
      if (!isCurrent) continue
      accounts.delete(name)
      if (accounts.size === 0) this.#accounts.delete(namespace)
      this.#changedAccounts.add(namespacedNameOf(account))
    }
  }

  /** The namespaces of each service's pods. The same Map instance is returned until its contents change. */
  get namespaces(): NamespacesByServiceName {
    return this.#namespaces
  }

  #updateNamespaces(): void {
    let updated: Map<string, ReadonlySet<string>> | undefined
    for (const name of this.#staleNames) {
      const before = this.#namespaces.get(name) ?? new Set<string>()
      const shortName = resolveNaming(this.#settings).hasQualifiedNames ? splitQualifiedName(name).name : name
      // A service that temporarily has no pods retains its namespaces, because its routes may fail over to another
      // datacenter.
      const now = new Set(
        this.#holders.get(name)?.keys() ?? [...before].filter((each) => this.services.has(each, shortName)),
      )
      if (isDeepStrictEqual(before, now)) continue
      updated ??= new Map(this.#namespaces)
      if (now.size > 0) updated.set(name, now)
      else updated.delete(name)
    }
    this.#staleNames.clear()
    this.#namespaces = updated ?? this.#namespaces
  }

  update(servers: ServerState): ChangedPodsAndServices {
    for (const key of this.#staleServices) {
      const service = this.services.get(key)
      const ordered = service && withStablePorts(service, servers.recordsOf(key), this.#mainTargets.get(key))
      if (ordered !== service) this.onService(ordered, service)
      const mainTarget = ordered && mainTargetOf(ordered)
      if (mainTarget) this.#mainTargets.set(key, mainTarget)
      else if (!ordered) this.#mainTargets.delete(key)
    }
    this.#findAffectedPods(servers.rights !== this.#rights)
    this.#rights = servers.rights
    const [pods, services] = [this.#stalePods, this.#staleServices]
    const namespacesBefore = new Map<string, string>()
    for (const uid of pods) {
      const [pod, before] = [this.#pods.get(uid), this.#plans.get(uid)]
      const now = pod && this.#plan(pod, servers)
      for (const { name } of [...(before?.instances ?? []), ...(now?.instances ?? [])]) {
        if (!namespacesBefore.has(foldCase(name))) namespacesBefore.set(foldCase(name), this.#summaryOf(name))
      }
      if (before !== undefined) this.#index(before, 'delete')
      if (now === undefined) this.#plans.delete(uid)
      else {
        this.#plans.set(uid, now)
        this.#index(now, 'add')
      }
    }
    for (const [name, before] of namespacesBefore) if (before !== this.#summaryOf(name)) this.#onNamespacesChanged(name)
    for (const key of services) this.#rebuild(key, servers)
    this.#updateNamespaces()
    this.#stalePods = new Set()
    this.#staleServices = new Set()
    return { pods, services }
  }

  /** Marks the pods that need replanning after Services or ServiceAccounts change. */
  #findAffectedPods(isEveryPod: boolean): void {
    if (!isEveryPod && this.#changedServices.length === 0 && this.#changedAccounts.size === 0) return
    const changed = new ServiceIndex(this.#changedServices)
    const namespaces = new Set(this.#changedServices.map(({ metadata }) => metadata.namespace))
    const accountNamespaces = new Set([...this.#changedAccounts].map((key) => key.split('/')[0]))
    const candidates = new Set([
      ...[...namespaces, ...accountNamespaces].flatMap((each) => [...this.#plansByNamespace.get(each ?? '')]),
      ...this.#changedServices.flatMap(({ metadata }) => [...this.#holdersOf(metadata.name)]),
    ])
    for (const { pod, instances } of isEveryPod ? this.#plans.values() : candidates) {
      const { namespace, annotations } = pod.metadata
      // A pod that is rejected or belongs to no Service can be affected by any Service in its namespace, because the
      // pod's name and health depend on which Service names exist. A pod also stands by for the Services of its rollout.
      const dependsOnNames = () =>
        instances.length === 0 ||
        instances.some(({ memberships: [first] }) => !first || changed.ofSameRollout(first.service).length > 0)
      const isAffected =
        isEveryPod ||
        (namespaces.has(namespace) && (dependsOnNames() || changed.selecting(pod).length > 0)) ||
        instances.some(({ name }) => changed.hasAnywhere(name)) ||
        this.#changedAccounts.has(`${namespace}/${serviceAccountNameOf(pod)}`) ||
        (accountNamespaces.has(namespace) && new AnnotationReader(annotations).words('connect-service').length > 1)
      if (isAffected) this.#stalePods.add(uidOf(pod))
    }
    this.#changedServices = []
    this.#changedAccounts.clear()
  }

  #plan(pod: MeshPod, { rights, flatNamesOf }: ServerState): PodRegistrationPlan {
    const settings = this.#settings
    const { namespace = '' } = pod.metadata
    const none = { pod, hasQualifiedNames: false, instances: [] }
    if (belongsToOtherRelease(pod, this.#release)) return none
    try {
      if (!isNamespaceAllowed(namespace, settings)) throw kubernetesError('POD_NAMESPACE_DENIED', { namespace })
      if (!shouldRegisterPod(pod)) return none
      // Treat the names in the pod's previous plan as registered too, in case the servers have lost their data.
      const before = this.#plans.get(uidOf(pod))
      const planned = before?.hasQualifiedNames === false ? before.instances.map(({ name }) => name) : []
      const rules = createServiceNameAuthorizer(pod, {
        ...{ settings, reservedNames: this.#release.reservedNames },
        logins: rights && { rights, accounts: this.#accounts.get(namespace) ?? NO_ACCOUNTS },
        registeredNames: [...flatNamesOf(uidOf(pod)), ...planned],
      })
      return planPodRegistration(pod, { settings, services: this.services, rules })
    } catch (warning) {
      return { ...none, warning }
    }
  }

  #index(plan: PodRegistrationPlan, verb: 'add' | 'delete'): void {
    this.#plansByNamespace[verb](plan.pod.metadata.namespace ?? '', plan)
    for (const { name, memberships } of plan.instances) {
      const holders = this.#holders.get(foldCase(name)) ?? new SetMap<PodRegistrationPlan>()
      holders[verb](plan.pod.metadata.namespace ?? '', plan)
      if (holders.size === 0) this.#holders.delete(foldCase(name))
      else this.#holders.set(foldCase(name), holders)
      for (const { service } of memberships) {
        this.#members[verb](namespacedNameOf(service), plan)
        this.#staleServices.add(namespacedNameOf(service))
      }
    }
  }

  *#holdersOf(name: string): Iterable<PodRegistrationPlan> {
    const holders = this.#holders.get(name)
    for (const namespace of holders?.keys() ?? []) yield* holders?.get(namespace) ?? []
  }

  /** The namespaces whose pods receive the traffic of a mesh service. */
  readonly #calledNamespacesOf = (name: string): readonly string[] => {
    const folded = foldCase(name)
    const holders = this.#holders.get(folded)
    const isCalled = ({ instances }: PodRegistrationPlan) =>
      instances.some((each) => each.isCalled && foldCase(each.name) === folded)
    return [...(holders?.keys() ?? [])].filter((namespace) => {
      for (const plan of holders?.get(namespace) ?? []) if (isCalled(plan)) return true
      return false
    })
  }

  #summaryOf(name: string): string {
    const all = [...(this.#holders.get(foldCase(name))?.keys() ?? [])]
    return `${all.sort()} ${this.#calledNamespacesOf(name).toSorted()}`
  }

  #onNamespacesChanged(name: string): void {
    this.#staleNames.add(name)
    this.touchServices(this.#servicesByName.get(name))
    if (this.#calledNamespacesOf(name).length < 2) {
      if (this.#shared.has(name)) this.#noLongerShared.add(name)
      return
    }
    this.#noLongerShared.delete(name)
    if (this.#shared.has(name)) return
    this.#shared.add(name)
    for (const plan of this.#holdersOf(name)) this.#stalePods.add(uidOf(plan.pod))
  }

  #rebuild(key: string, servers: ServerState): void {
    const service = this.services.get(key)
    const before = this.outcomeOf(key)
    const plans = this.#members.get(key)
    const now =
      service &&
      planServiceRecords(service, {
        ...{ settings: this.#settings, reservedNames: this.#release.reservedNames, plans },
        ...{ slices: this.services.slicesOf(key), namespacesOf: this.#calledNamespacesOf },
        before: before.records.length > 0 ? before.records : servers.recordsOf(key),
      })
    for (const name of before.names) this.#servicesByName.delete(name, key)
    if (now === undefined) return void this.#outcomes.delete(key)
    for (const name of now.names) this.#servicesByName.add(name, key)
    this.#outcomes.set(key, now)
    if (now.isServedOutside !== before.isServedOutside) for (const { pod } of plans) this.#stalePods.add(uidOf(pod))
  }
}
