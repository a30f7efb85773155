/**
 * Finds the Kubernetes Services that select a pod, at a cost that does not grow with the number of Services. No I/O.
 */
import { foldCase } from '#base'
import { AnnotationReader } from '../injection/annotations.ts'
import { ROLLOUT_HASH_LABEL } from '../injection/pod-identity.ts'
import { SetMap } from './set-map.ts'
import {
  type EndpointSlice,
  type MeshPod,
  namespacedNameOf,
  podIPsOf,
  SERVICE_NAME_LABEL,
  type TrimmedKubeService,
} from './trimmed-objects.ts'

/** A Service that selects a pod. */
export interface PodServiceMatch {
  readonly service: TrimmedKubeService
  /** For a Service without a selector, the EndpointSlice that lists the pod. */
  readonly listed?: { readonly slice: EndpointSlice; readonly isReady: boolean }
}

/** Whether a Service has no ClusterIP. */
export const isHeadless = ({ spec }: TrimmedKubeService): boolean => spec?.clusterIP === 'None'

/** Whether the mesh ignores a Service, because it is an ExternalName Service or has the `service-ignore` label. */
export const isServiceIgnored = ({ metadata, spec }: TrimmedKubeService): boolean =>
  spec?.type === 'ExternalName' || new AnnotationReader(metadata.labels).text('service-ignore') === 'true'

/** Whether a Service selects pods. An empty selector selects none. */
export const hasSelector = ({ spec }: TrimmedKubeService): boolean => Object.keys(spec?.selector ?? {}).length > 0

/** The `namespace/name` of an EndpointSlice's Service. */
export const endpointSliceServiceKey = ({ metadata }: EndpointSlice): string =>
  `${metadata.namespace ?? ''}/${metadata.labels?.[SERVICE_NAME_LABEL] ?? ''}`

/** `namespace/address` for each endpoint of a slice. */
export const endpointAddressKeys = ({ metadata, endpoints }: EndpointSlice): readonly string[] =>
  (endpoints ?? []).flatMap(({ addresses }) => addresses.map((address) => `${metadata.namespace}/${address}`))

const ageOf = ({ service: { metadata } }: PodServiceMatch): string => `${metadata.creationTimestamp} ${metadata.name}`

/**
 * Joins the values of the given labels into a map key, with `?` for a missing label. The separator is a space, which
 * labels cannot contain.
 */
const valuesOf = (names: readonly string[], labels: Readonly<Record<string, string>> = {}): string =>
  names.map((name) => (Object.hasOwn(labels, name) ? labels[name] : '?')).join(' ')

/**
 * A key that is equal for the Services of one rollout. Argo Rollouts adds a hash to their selectors, and Flagger appends
 * `-primary` to a label's value.
 */
function rolloutKeyOf({ metadata, spec }: TrimmedKubeService): string {
  const labels = Object.entries(spec?.selector ?? {}).filter(([name]) => name !== ROLLOUT_HASH_LABEL)
  const terms = labels.map(([name, value]) => `${name}=${value.replace(/-primary$/, '')}`)
  return `${metadata.namespace}/${terms.length === 0 ? metadata.name : terms.sort().join(' ')}`
}

/** The Services of one namespace whose selectors use the same label names. */
interface SelectorGroup {
  readonly names: readonly string[]
  readonly byValues: SetMap<TrimmedKubeService>
}

export class ServiceIndex {
  readonly #services = new Map<string, TrimmedKubeService>()
  readonly #namespacesByName = new SetMap<string>()
  readonly #groups = new Map<string, Map<string, SelectorGroup>>()
  readonly #byRollout = new SetMap<TrimmedKubeService>()
  readonly #slices = new SetMap<EndpointSlice>()
  /** The slices of Services without a selector, by `namespace/address`. */
  readonly #listing = new SetMap<EndpointSlice>()

  constructor(services: Iterable<TrimmedKubeService> = [], slices: Iterable<EndpointSlice> = []) {
    for (const service of services) this.add(service)
    for (const slice of slices) this.addSlice(slice)
  }

  /** @param key - `namespace/name` */
  get(key: string): TrimmedKubeService | undefined {
    return this.#services.get(key)
  }

  keys(): Iterable<string> {
    return this.#services.keys()
  }

  /** Whether a namespace has a Service with this name. */
  has(namespace: string, name: string): boolean {
    return this.#services.has(`${namespace}/${foldCase(name)}`)
  }

  /** Whether any namespace has a Service with this name. */
  hasAnywhere(name: string): boolean {
    return this.#namespacesByName.get(name).size > 0
  }

  /** @param key - `namespace/name` of a Service */
  slicesOf(key: string): ReadonlySet<EndpointSlice> {
    return this.#slices.get(key)
  }

  /** The Services that select the same workload as this one, in any of its revisions. */
  ofSameRollout(service: TrimmedKubeService): readonly TrimmedKubeService[] {
    return [...this.#byRollout.get(rolloutKeyOf(service))]
  }

  add(service: TrimmedKubeService): void {
    const { namespace = '', name } = service.metadata
    this.#services.set(namespacedNameOf(service), service)
    this.#namespacesByName.add(name, namespace)
    this.#byRollout.add(rolloutKeyOf(service), service)
    const names = Object.keys(service.spec?.selector ?? {}).sort()
    if (names.length === 0) {
      for (const slice of this.slicesOf(namespacedNameOf(service))) this.#list(slice)
      return
    }
    const groups = this.#groups.get(namespace) ?? new Map<string, SelectorGroup>()
    const group = groups.get(names.join()) ?? { names, byValues: new SetMap() }
    this.#groups.set(namespace, groups.set(names.join(), group))
    group.byValues.add(valuesOf(names, service.spec?.selector), service)
  }

  delete(service: TrimmedKubeService): void {
    const { namespace = '', name } = service.metadata
    this.#services.delete(namespacedNameOf(service))
    this.#namespacesByName.delete(name, namespace)
    this.#byRollout.delete(rolloutKeyOf(service), service)
    for (const slice of this.slicesOf(namespacedNameOf(service))) this.#unlist(slice)
    const names = Object.keys(service.spec?.selector ?? {}).sort()
    const groups = this.#groups.get(namespace)
    const group = groups?.get(names.join())
    group?.byValues.delete(valuesOf(names, service.spec?.selector), service)
    if (group?.byValues.size === 0) groups?.delete(names.join())
    if (groups?.size === 0) this.#groups.delete(namespace)
  }

  addSlice(slice: EndpointSlice): void {
    this.#slices.add(endpointSliceServiceKey(slice), slice)
    const service = this.get(endpointSliceServiceKey(slice))
    if (service !== undefined && !hasSelector(service)) this.#list(slice)
  }

  deleteSlice(slice: EndpointSlice): void {
    this.#slices.delete(endpointSliceServiceKey(slice), slice)
    this.#unlist(slice)
  }

  #list(slice: EndpointSlice): void {
    for (const key of endpointAddressKeys(slice)) this.#listing.add(key, slice)
  }

  #unlist(slice: EndpointSlice): void {
    for (const key of endpointAddressKeys(slice)) this.#listing.delete(key, slice)
  }

  /** The Services that select a pod, oldest first, without those that the mesh ignores. */
  selecting(pod: MeshPod): readonly PodServiceMatch[] {
    const { namespace = '', name, labels } = pod.metadata
    const found = new Map<TrimmedKubeService, PodServiceMatch>()
    for (const { names, byValues } of this.#groups.get(namespace)?.values() ?? []) {
      for (const service of byValues.get(valuesOf(names, labels))) found.set(service, { service })
    }
    for (const address of podIPsOf(pod)) {
      for (const slice of this.#listing.get(`${namespace}/${address}`)) {
        const service = this.get(endpointSliceServiceKey(slice))
        // Compare the pod name too, because a stale endpoint may refer to a deleted pod whose IP this pod now has.
        const endpoint = slice.endpoints?.find(
          ({ addresses, targetRef }) => addresses.includes(address) && (targetRef?.name ?? name) === name,
        )
        if (service === undefined || endpoint === undefined || found.get(service)?.listed?.isReady) continue
        found.set(service, { service, listed: { slice, isReady: endpoint.conditions?.ready !== false } })
      }
    }
    return [...found.values()]
      .filter(({ service }) => !isServiceIgnored(service))
      .sort((a, b) => (ageOf(a) < ageOf(b) ? -1 : 1))
  }
}
