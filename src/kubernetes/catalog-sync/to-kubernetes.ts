/**
 * Creates an ExternalName Service in the release's namespace for each catalog service from outside this cluster.
 *
 * The Role that permits these writes also owns the Services, so Kubernetes deletes them when the chart removes it.
 */
import { errorMessageOf, foldCase } from '#base'
import { Informer, type InformerDependencies } from '../api/informer.ts'
import type { KubeObject, ObjectMeta } from '../api/kube-api.ts'
import { ROLES, SERVICES } from '../api/resources.ts'
import type { ControllerSettings } from '../controller/settings.ts'
import { kubernetesError } from '../errors.ts'
import { forEachConcurrently } from '../registration/concurrent-writes.ts'
import { CATALOG_RESYNC_MS } from '../registration/pod-registrations.ts'
import type { ServiceNameCache } from './service-names.ts'

/** Kubernetes is tested with 5,000 Services in a namespace, and the chart and Gateways need some. */
const MAX_SERVICES = 4_000
const MAX_LOGGED_NAMES = 20
/** Only Kubernetes 1.36 and newer accept a leading digit, which the API server is left to decide. */
const SERVICE_NAME = /^[a-z0-9](?:[a-z0-9-]{0,61}[a-z0-9])?$/
/** The Services that the chart can render, now or after a change of values, without the release's prefix. */
const CHART_SERVICES = `server ui dns expose-servers controller-webhook
  mesh-gateway ingress-gateway terminating-gateway`.split(/\s+/)

interface ExternalNameService extends KubeObject {
  readonly metadata: ObjectMeta & {
    readonly ownerReferences?: readonly { readonly kind: string; readonly name: string; readonly uid: string }[]
  }
  readonly spec: { readonly type: string; readonly externalName?: string }
}

function trim({ metadata, spec: { type, externalName = '' } }: ExternalNameService): ExternalNameService {
  const { name, namespace = '', resourceVersion = '', ownerReferences = [] } = metadata
  const labels = { consul: metadata.labels?.['consul'] ?? '' }
  return { metadata: { name, namespace, resourceVersion, ownerReferences, labels }, spec: { type, externalName } }
}

function isReserved(name: string, { name: prefix, catalogSync, gateways }: ControllerSettings): boolean {
  if (!name.startsWith(`${prefix}-`)) return false
  // A Gateway can need any name with the release's prefix. The chart allows such a k8sPrefix only without Gateways.
  if (!catalogSync.k8sPrefix.startsWith(`${prefix}-`)) return true
  return [...CHART_SERVICES, ...gateways.map((each) => each.name)].includes(name.slice(prefix.length + 1))
}

const isInvalidName = (error: unknown): boolean =>
  kubernetesError.is(error, 'KUBE_STATUS') && errorMessageOf(error).includes('metadata.name: Invalid value')

/** Syncs from the catalog to Kubernetes. */
export class ToKubernetesReconciler {
  readonly #settings: ControllerSettings
  readonly #names: ServiceNameCache
  readonly #dependencies: InformerDependencies
  readonly #services: Informer<ExternalNameService>
  readonly #role: string
  /** The writes that Kubernetes has rejected, by Service name. A quota must not cause a flood of retries. */
  readonly #rejected = new Map<string, { readonly atMs: number; readonly error: unknown }>()
  #skipped: ReadonlySet<string> = new Set()

  constructor(
    settings: ControllerSettings,
    names: ServiceNameCache,
    dependencies: InformerDependencies,
    onChange: () => void,
  ) {
    this.#settings = settings
    this.#names = names
    this.#dependencies = dependencies
    this.#role = `${settings.name}-catalog-sync`
    this.#services = new Informer({ resource: SERVICES, namespace: settings.namespace, trim, onChange }, dependencies)
    names.onChange(onChange)
  }

  /** @throws SYNC_SERVICE_REJECTED, after all other Services have been written; KUBE_STATUS, KUBE_UNREACHABLE */
  async reconcile(): Promise<void> {
    const { api, clock } = this.#dependencies
    await this.#services.ready
    if (!this.#names.isCurrent) return
    for (const [name, { atMs }] of this.#rejected)
      if (clock.nowMs() - atMs >= CATALOG_RESYNC_MS) this.#rejected.delete(name)
    const { planned, skipped } = this.#plan()
    const changes = planned.filter(({ name }) => !this.#rejected.has(name))
    if (changes.length > 0) {
      const uid = (await api.get(ROLES, this.#role, this.#settings.namespace))?.metadata.uid
      // Sync is being turned off.
      if (uid === undefined) return
      await forEachConcurrently(changes, ({ name, target, existing }) =>
        this.#write(name, target, existing, uid).catch((error: unknown) => {
          if (!kubernetesError.is(error, 'KUBE_STATUS')) throw error
          // After a conflict, the informer's update triggers another run.
          if (error.facts['statusCode'] !== 409) this.#rejected.set(name, { atMs: clock.nowMs(), error })
        }),
      )
    }
    this.#logSkipped(new Set([...skipped, ...this.#invalidNames()]))
    for (const [name, { error }] of this.#rejected)
      if (!isInvalidName(error)) throw kubernetesError('SYNC_SERVICE_REJECTED', { name, reason: errorMessageOf(error) })
  }

  readonly #isOwn = ({ metadata, spec }: ExternalNameService): boolean =>
    spec.type === 'ExternalName' &&
    metadata.ownerReferences?.some(({ kind, name }) => kind === ROLES.kind && name === this.#role) === true

  /** @returns the Services to write, and without a target those to delete; the skipped names, with their reasons */
  #plan() {
    const { catalogSync, domain } = this.#settings
    const own = this.#services.all.filter(this.#isOwn)
    const unwanted = new Map(own.map((each) => [each.metadata.name, each]))
    const changes: { name: string; target?: string; existing: ExternalNameService | undefined }[] = []
    const skipped = new Set<string>()
    let room = MAX_SERVICES - own.length
    for (const { Name, IsExternal } of this.#names.all) {
      if (!IsExternal) continue
      const name = catalogSync.k8sPrefix + Name
      const target = `${Name}.service.${foldCase(domain).replace(/\.$/, '')}`
      const existing = this.#services.get(name)
      if (!SERVICE_NAME.test(name) || Name.startsWith('-')) skipped.add(`${name} (invalid name)`)
      else if (isReserved(name, this.#settings)) skipped.add(`${name} (reserved name)`)
      else if (unwanted.delete(name)) {
        if (existing?.spec.externalName !== target) changes.push({ name, target, existing })
      } else if (existing && !isFromConsulSync(existing, target)) skipped.add(`${name} (name in use)`)
      else if (room-- > 0) changes.push({ name, target, existing })
      else skipped.add(`${name} (limit of ${MAX_SERVICES} Services)`)
    }
    for (const [name, existing] of unwanted) changes.push({ name, existing })
    return { planned: changes, skipped }
  }

  #invalidNames(): string[] {
    return [...this.#rejected].filter(([, { error }]) => isInvalidName(error)).map(([name]) => `${name} (invalid name)`)
  }

  #logSkipped(skipped: ReadonlySet<string>): void {
    const added = [...skipped].filter((each) => !this.#skipped.has(each))
    this.#skipped = skipped
    if (added.length === 0) return
    const services = added.slice(0, MAX_LOGGED_NAMES).join(', ')
    this.#dependencies.log.warn('some catalog services get no ExternalName Service', { count: added.length, services })
  }

  /** Each write is conditional, because somebody may have replaced the Service since it was cached. */
  async #write(name: string, target: string | undefined, existing: KubeObject | undefined, uid: string): Promise<void> {
    const { api } = this.#dependencies
    const { namespace } = this.#settings
    const resourceVersion = existing?.metadata.resourceVersion
    const ownerReferences = [{ apiVersion: `${ROLES.group}/${ROLES.version}`, kind: ROLES.kind, name: this.#role, uid }]
    const metadata = { name, namespace, labels: { consul: 'true' }, ownerReferences }
    const spec = { type: 'ExternalName', externalName: target }
    if (target === undefined) await api.remove(SERVICES, name, namespace, resourceVersion)
    else if (existing) await api.merge(SERVICES, metadata, { metadata: { ...metadata, resourceVersion }, spec })
    else await api.create(SERVICES, { metadata, spec })
  }
}

/** Whether Consul's sync has created the Service for this target. Adopting it changes only its owner. */
const isFromConsulSync = ({ metadata, spec }: ExternalNameService, target: string): boolean =>
  metadata.labels?.['consul'] === 'true' &&
  !metadata.ownerReferences?.length &&
  spec.type === 'ExternalName' &&
  spec.externalName === target
