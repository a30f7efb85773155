/**
 * Registers injected pods in the catalog. Runs on the leader.
 */
import { foldCase, messageOf } from '#base'
import type { HttpClient } from '#client'
import { Informer, type InformerDependencies } from '../api/informer.ts'
import type { KubeObject } from '../api/kube-api.ts'
import { PODS, SERVICE_ACCOUNTS, SERVICES } from '../api/resources.ts'
import { kubernetesError } from '../errors.ts'
import { INJECTED_PODS_SELECTOR } from '../injection/annotations.ts'
import type { InjectionSettings } from '../injection/injection-settings.ts'
import { isNamespaceAllowed } from '../injection/pod-options.ts'
import type { InjectablePod } from '../injection/pods.ts'
import { LoginPermissions } from './login-permissions.ts'
import {
  belongsToOtherRelease,
  type PodRegistrationSettings,
  registrationRejectionReason,
  SYSTEM_SERVICES,
} from './pod-authorization.ts'
import { PodCatalog } from './pod-catalog.ts'
import { PodEvents } from './pod-events.ts'
import { type Registration, registrarOf, type SelectingService } from './pod-instances.ts'

/** Catalog resync interval, to detect external writes and data lost by the servers. */
export const CATALOG_RESYNC_MS = 30_000

/** The pod registration settings of a Helm release with the chart's default names and without ACLs. */
const DEFAULT_RELEASE: PodRegistrationSettings = {
  name: 'consul',
  namespace: 'consul',
  reservedNames: SYSTEM_SERVICES,
  login: undefined,
}

/** A pod's registrations, or the error that prevents them. */
interface PodOutcome {
  readonly registrations: readonly Registration[]
  readonly problem?: unknown
}

/**
 * Registers a Helm release's injected pods in the catalog. Each pod is registered only under the service names that the
 * pod is authorized to use.
 */
export class PodRegistrations {
  readonly #settings: InjectionSettings
  readonly #release: PodRegistrationSettings
  readonly #dependencies: InformerDependencies
  readonly #pods: Informer<InjectablePod>
  readonly #services: Informer<SelectingService>
  /** `#accounts` and `#permissions` are undefined without ACLs. */
  readonly #accounts: Informer<KubeObject> | undefined
  #permissions: LoginPermissions | undefined
  /** ServiceAccounts by namespace and name. Includes deleted ServiceAccounts that running pods still use. */
  #knownAccounts: ReadonlyMap<string, KubeObject> = new Map()
  readonly #events: PodEvents
  #catalog: PodCatalog | undefined
  #readMs = 0
  /** Memoizes the outcome per pod. Invalidated when Services, ServiceAccounts or permissions change. */
  #outcomeOf: ((pod: InjectablePod) => PodOutcome) | undefined
  #namespaces: ServiceNamespaces | undefined

  constructor(
    settings: InjectionSettings,
    dependencies: InformerDependencies,
    onChange: () => void,
    release = DEFAULT_RELEASE,
  ) {
    this.#settings = settings
    this.#release = release
    this.#dependencies = dependencies
    this.#events = new PodEvents(dependencies)
    this.#pods = new Informer({ resource: PODS, labelSelector: INJECTED_PODS_SELECTOR, onChange }, dependencies)
    const invalidate = () => {
      this.#outcomeOf = undefined
      onChange()
    }
    this.#services = new Informer({ resource: SERVICES, onChange: invalidate }, dependencies)
    this.#accounts = release.login && new Informer({ resource: SERVICE_ACCOUNTS, onChange: invalidate }, dependencies)
  }

  /**
   * For each service, the namespaces that its pods run in. A service without pods retains its last known namespaces.
   * Undefined until the pods have been processed.
   */
  get namespaces(): ServiceNamespaces | undefined {
    return this.#namespaces
  }

  /**
   * Reconciles the catalog with the pods.
   * @throws POD_REFUSED; errors from reaching the servers
   */
  async reconcile(client: HttpClient): Promise<void> {
    await Promise.all([this.#pods.ready, this.#services.ready, this.#accounts?.ready])
    const catalog = await this.#read(client)
    const pods = this.#pods.all
    catalog.ids.retainOnly(new Set(pods.map(({ metadata }) => metadata.uid ?? '')))
    this.#outcomeOf ??= this.#createAuthorizer(catalog)
    const outcomeOf = this.#outcomeOf
    const registrations = pods.flatMap((pod) => outcomeOf(pod).registrations)
    const namespaces = namespacesOf(registrations)
    // A service that temporarily has no pods retains its namespaces, because its routes may fail over to another
    // datacenter.
    for (const [name, before] of this.#namespaces ?? []) {
      if (namespaces.has(name)) continue
      const left = [...before].filter((namespace) => this.#services.get(name, namespace) !== undefined)
      if (left.length > 0) namespaces.set(name, new Set(left))
    }
    this.#namespaces = namespaces
    try {
      await catalog.reconcile(client, registrations)
    } finally {
      await this.#events.report(new Map(pods.map((pod) => [pod, outcomeOf(pod).problem])))
    }
  }

  async #read(client: HttpClient): Promise<PodCatalog> {
    const { clock, log } = this.#dependencies
    const { name, login } = this.#release
    const nowMs = clock.nowMs()
    if (this.#catalog !== undefined && nowMs - this.#readMs < CATALOG_RESYNC_MS) return this.#catalog
    try {
      this.#permissions = login && (await LoginPermissions.read(login, this.#permissions))
    } catch (error) {
      if (this.#permissions === undefined) throw error
      log.warn('failed to read the ACL binding rules for pod logins; using the rules that were last read', {
        error: messageOf(error),
      })
    }
    this.#catalog = await PodCatalog.read(client, name, this.#catalog)
    this.#readMs = nowMs
    this.#outcomeOf = undefined
    return this.#catalog
  }

  /**
   * Returns the ServiceAccounts, including deleted ones that pods still run as. Such a pod still has its ACL token, so
   * the pod may still register as the service named in the deleted account's `service-name` annotation.
   */
  #accountsInUse(): Iterable<KubeObject> {
    if (this.#accounts === undefined) return []
    const known = new Map(this.#accounts.all.map((each) => [`${each.metadata.namespace}/${each.metadata.name}`, each]))
    for (const { metadata, spec } of this.#pods.all) {
      const key = `${metadata.namespace}/${spec.serviceAccountName}`
      const account = known.get(key) ?? this.#knownAccounts.get(key)
      if (account !== undefined) known.set(key, account)
    }
    this.#knownAccounts = known
    return known.values()
  }

  #createAuthorizer({ ids }: PodCatalog): (pod: InjectablePod) => PodOutcome {
    const namespaceOf = ({ metadata }: KubeObject) => metadata.namespace ?? ''
    const isInMesh = (object: KubeObject) => isNamespaceAllowed(namespaceOf(object), this.#settings)
    const registrar = registrarOf(this.#services.all.filter(isInMesh), this.#settings, ids.idOf)
    const accounts = Map.groupBy(this.#accountsInUse(), namespaceOf)
    const rights = this.#permissions
    const decide = (pod: InjectablePod): PodOutcome => {
      if (belongsToOtherRelease(pod, this.#release)) return { registrations: [] }
      try {
        if (!isInMesh(pod)) throw kubernetesError('POD_NAMESPACE_DENIED', { namespace: namespaceOf(pod) })
        const registrations = registrar(pod)
        const names = registrations.filter(isApplication).map(({ Service }) => Service.Service)
        const logins = rights && { rights, accounts: accounts.get(namespaceOf(pod)) ?? [] }
        const reason = registrationRejectionReason(pod, names, this.#release, logins)
        if (reason !== undefined) throw kubernetesError('POD_SERVICE_DENIED', { reason })
        return { registrations }
      } catch (problem) {
        return { registrations: [], problem }
      }
    }
    const outcomes = new WeakMap<InjectablePod, PodOutcome>()
    return (pod) => {
      const outcome = outcomes.get(pod) ?? decide(pod)
      outcomes.set(pod, outcome)
      return outcome
    }
  }
}

/** Maps a case-folded service name to the namespaces of the service's pods. */
export type ServiceNamespaces = ReadonlyMap<string, ReadonlySet<string>>

const isApplication = ({ Service }: Registration): boolean => Service['Kind'] === undefined

function namespacesOf(registrations: readonly Registration[]): Map<string, ReadonlySet<string>> {
  const namespaces = new Map<string, Set<string>>()
  for (const { Service } of registrations.filter(isApplication)) {
    const name = foldCase(Service.Service)
    namespaces.set(name, (namespaces.get(name) ?? new Set<string>()).add(Service.Meta['k8s-namespace'] ?? ''))
  }
  return namespaces
}
