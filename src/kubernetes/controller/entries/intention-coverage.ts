/**
 * Decides whether anything can enforce a ServiceIntentions. The controller and `hanse k8s check` share this. No I/O.
 *
 * It looks at the pods behind Services, because a pod without a sidecar has no other name in the mesh.
 */
import {
  foldCase,
  isWildcardName,
  matchingIntentionPatterns,
  ObjectIdentityMemo,
  qualifiedName,
  splitQualifiedName,
} from '#base'
import type { ServiceLocation } from '#codec'
import { buildDesiredConfigEntries } from '../../definitions/desired-entries.ts'
import { findNarrowWildcard } from '../../definitions/implied-namespaces.ts'
import { type CustomResource, namespaceOf } from '../../definitions/namespace-rules.ts'
import type { ServiceNaming } from '../../definitions/naming.ts'
import { endpointSliceServiceKey } from '../../registration/service-index.ts'
import { SetMap } from '../../registration/set-map.ts'
import { type EndpointSlice, namespacedNameOf, type TrimmedKubeService } from '../../registration/trimmed-objects.ts'

const MAX_NAMED = 5

/** What is known of a pod that an EndpointSlice lists. */
export interface EndpointPod {
  readonly hasSidecar: boolean
  /** The pod's identity, without its namespace. */
  readonly identity?: string | undefined
}

/** A Service with pods that have no sidecar. */
export interface UncoveredService {
  readonly namespace: string
  readonly name: string
  /** The names of those pods. */
  readonly pods: ReadonlySet<string>
  readonly identities: ReadonlySet<string>
}

/** Where a cluster's pods have sidecars. */
export interface SidecarSurvey {
  readonly uncovered: readonly UncoveredService[]
  /** The namespaces in which a Service has a pod with a sidecar. */
  readonly meshNamespaces: ReadonlySet<string>
}

/** Finds the Services with pods that have no sidecar, in one pass over the endpoints. */
export function surveySidecars(
  services: readonly TrimmedKubeService[],
  slices: readonly EndpointSlice[],
  podOf: (namespace: string, name: string) => EndpointPod | undefined,
): SidecarSurvey {
  const slicesByService = Map.groupBy(slices, endpointSliceServiceKey)
  const uncovered: UncoveredService[] = []
  const meshNamespaces = new Set<string>()
  for (const service of services) {
    // The chart's servers and gateways need no sidecar. API gateways run in tenants' namespaces too.
    if (service.spec?.selector?.['app'] === 'consul') continue
    const { namespace = '', name } = service.metadata
    const [pods, identities] = [new Set<string>(), new Set<string>()]
    for (const { targetRef } of (slicesByService.get(namespacedNameOf(service)) ?? []).flatMap(
      ({ endpoints }) => endpoints ?? [],
    )) {
      // An endpoint without a pod is a machine, or is in another cluster.
      if (targetRef?.name === undefined) continue
      const pod = podOf(namespace, targetRef.name)
      if (pod?.identity) identities.add(pod.identity)
      if (pod?.hasSidecar) meshNamespaces.add(namespace)
      else if (pod) pods.add(targetRef.name)
    }
    if (pods.size > 0) uncovered.push({ namespace, name, pods, identities })
  }
  return { uncovered, meshNamespaces }
}

/** Why a ServiceIntentions may protect nothing. */
export interface CoverageGap {
  readonly reason: 'NarrowWildcard' | 'PodsWithoutSidecar' | 'DestinationNotFound' | 'NotObserved'
  readonly message: string
  /** For `PodsWithoutSidecar`: whether a wildcard covers the pods, which may then be outside the mesh on purpose. */
  readonly isByWildcard?: boolean
}

const destinations = new ObjectIdentityMemo<readonly string[]>()

/** Returns the case-folded names of a resource's destination, the qualified one last. */
const destinationsOf = (resource: CustomResource, naming: ServiceNaming): readonly string[] =>
  destinations.get([resource.object, naming], () =>
    buildDesiredConfigEntries(resource, '', naming).entries.map(({ name }) => foldCase(name)),
  )

/** Compares ServiceIntentions with one state of a cluster. */
export class IntentionCoverage {
  readonly #naming: ServiceNaming
  readonly #meshNamespaces: ReadonlySet<string>
  /** By the destinations that name their namespace. */
  readonly #inNamespace = new SetMap<UncoveredService>()
  /** By the destinations that apply in any namespace: `*`, and flat names. */
  readonly #anywhere = new SetMap<UncoveredService>()
  /** The destinations that match a service in the federation. */
  readonly #existing: ReadonlySet<string>

  constructor(survey: SidecarSurvey, locations: readonly ServiceLocation[], naming: ServiceNaming) {
    this.#naming = naming
    this.#meshNamespaces = survey.meshNamespaces
    this.#existing = new Set(locations.flatMap(({ Service }) => matchingIntentionPatterns(Service)))
    const external = new Set(locations.flatMap(({ Service, IsExternal }) => (IsExternal ? Service : [])))
    for (const service of survey.uncovered) {
      const names = [service.name, ...service.identities]
      const flat = naming.hasFlatNames ? names : []
      const qualified = naming.hasQualifiedNames ? names.map((name) => qualifiedName(service.namespace, name)) : []
      // A terminating gateway enforces these intentions.
      if ([...flat, ...qualified].some((name) => external.has(name))) continue
      for (const name of ['*', ...flat]) this.#anywhere.add(name, service)
      for (const pattern of qualified.flatMap(matchingIntentionPatterns))
        if (pattern !== '*') this.#inNamespace.add(pattern, service)
    }
  }

  /**
   * Returns a resource's gap; undefined if it has none.
   *
   * @param seesAll - whether the message may name the Services of other namespaces than the resource's
   * @param isSurveyed - whether the survey includes a namespace
   */
  gapOf(
    resource: CustomResource,
    seesAll: boolean,
    isSurveyed = (_namespace: string) => true,
  ): CoverageGap | undefined {
    // During a migration, the flat form of a wildcard still covers all namespaces.
    const narrow = this.#naming.hasFlatNames ? undefined : findNarrowWildcard(resource, this.#naming)
    if (narrow !== undefined) return { reason: 'NarrowWildcard', message: narrow }
    const own = namespaceOf(resource.object)
    const names = destinationsOf(resource, this.#naming)
    if (names.length === 0) return { reason: 'NotObserved', message: 'the destination is invalid' }
    // A namespace without any sidecar, such as that of a cluster add-on, is not meant unless the resource is in it.
    const isMeant = ({ namespace }: UncoveredService) => namespace === own || this.#meshNamespaces.has(namespace)
    const services = names
      .flatMap((name) => [...this.#inNamespace.get(name), ...[...this.#anywhere.get(name)].filter(isMeant)])
      .filter(({ namespace }) => seesAll || namespace === own)
    if (services.length > 0) return this.#podsWithoutSidecar(services, names.every(isWildcardName))
    const [name = ''] = names.slice(-1)
    const namespace = this.#naming.hasQualifiedNames && name !== '*' ? splitQualifiedName(name).namespace : own
    if (!isSurveyed(namespace))
      return { reason: 'NotObserved', message: `the pods of namespace "${namespace}" are excluded from injection` }
    if (names.some((each) => this.#existing.has(each))) return undefined
    return { reason: 'DestinationNotFound', message: `the destination ${JSON.stringify(name)} does not exist yet` }
  }

  /** The message names no pod, so that a rollout does not change it. */
  #podsWithoutSidecar(services: readonly UncoveredService[], isByWildcard: boolean): CoverageGap {
    const keys = [...new Set(services.map(({ namespace, name }) => `${namespace}/${name}`))].sort()
    const more = keys.length > MAX_NAMED ? ` and ${keys.length - MAX_NAMED} more` : ''
    const subject = `${keys.length === 1 ? 'Service' : 'Services'} ${keys.slice(0, MAX_NAMED).join(', ')}${more}`
    const message = `pods of the ${subject} have no sidecar, so they accept any caller`
    return { reason: 'PodsWithoutSidecar', message, isByWildcard }
  }
}
