/**
 * Tracks the endpoints of the route backends that have no sidecars.
 *
 * Checking an address needs all pods of the cluster, so that informer starts only when a route has such a backend.
 */

import { isDeepStrictEqual } from 'node:util'
import { SECOND_MS, sleep } from '#base'
import { Informer, type InformerDependencies } from '../../api/informer.ts'
import { type Pod as KubePod, PODS } from '../../api/resources.ts'
import type { BackendPort, BackendService } from '../../gateway-api/backends.ts'
import {
  type AddressOwner,
  findPlaintextEndpoints,
  type PlaintextEndpointLookup,
  type PlaintextEndpoints,
} from '../../gateway-api/plaintext-backends.ts'
import { INJECTED_METADATA_KEYS, INJECTED_STATUS } from '../../injection/annotations.ts'
import { SetMap } from '../../registration/set-map.ts'
import { type EndpointSlice, namespacedNameOf } from '../../registration/trimmed-objects.ts'
import { ExternalNameResolver } from './external-names.ts'

const PODS_PER_PAGE = 200
/** How long the changes to other routes wait for the list of pods. */
const LIST_WAIT_MS = 5 * SECOND_MS
const PODS_NOT_LISTED = { endpoints: [], problem: "the cluster's pods are not listed yet" }
const NODE: AddressOwner = { kind: 'node', namespace: '' }
const SERVICE: AddressOwner = { kind: 'Service', namespace: '' }

/** Returns the EndpointSlices of the Service `<namespace>/<name>`, and whether only pods outside the mesh serve it. */
export type ServiceEndpointsLookup = (key: string) => {
  readonly isOutside: boolean
  readonly slices: Iterable<EndpointSlice>
}

type Pod = KubePod & {
  /** Set by trim(). */
  readonly hostPorts?: readonly number[]
  readonly spec?: {
    readonly hostNetwork?: boolean
    readonly containers?: readonly {
      readonly ports?: readonly { readonly containerPort: number; readonly protocol?: string }[]
    }[]
  }
  readonly status?: { readonly hostIPs?: readonly { readonly ip: string }[] }
}

interface Backend {
  readonly service: BackendService
  readonly port: BackendPort
  readonly found: PlaintextEndpoints | undefined
}

const isInjected = ({ metadata }: Pod): boolean => metadata.labels?.[INJECTED_METADATA_KEYS.status] === INJECTED_STATUS

function trim(pod: Pod): Pod {
  const { name, namespace = '' } = pod.metadata
  const { podIPs = [], hostIP = '', hostIPs = [{ ip: hostIP }] } = pod.status ?? {}
  const labels = isInjected(pod) && { labels: { [INJECTED_METADATA_KEYS.status]: INJECTED_STATUS } }
  const onHost = pod.spec?.hostNetwork && { hostPorts: tcpPortsOf(pod) }
  return { metadata: { name, namespace, ...labels }, status: { podIPs, hostIPs }, ...onHost }
}

const tcpPortsOf = ({ spec }: Pod) =>
  (spec?.containers ?? [])
    .flatMap(({ ports = [] }) => ports)
    .flatMap(({ containerPort, protocol = 'TCP' }) => (protocol === 'TCP' ? containerPort : []))

const isExternalName = ({ spec }: BackendService): boolean => spec?.type === 'ExternalName'

/** A pod that has ended still reports an address, which another pod may have by now. */
const filter = ({ status }: Pod): boolean => status?.phase !== 'Succeeded' && status?.phase !== 'Failed'

const addressesOf = ({ spec, status }: BackendService) => [
  ...(spec?.clusterIPs ?? [spec?.clusterIP]),
  ...(status?.loadBalancer?.ingress ?? []).map(({ ip }) => ip),
]

export class PlaintextBackendTracker {
  readonly #dependencies: InformerDependencies
  readonly #onChange: () => void
  readonly #names: ExternalNameResolver
  readonly #podsByAddress = new SetMap<Pod>()
  readonly #podsByNodeAddress = new SetMap<Pod>()
  #serviceAddresses: ReadonlySet<string | undefined> = new Set()
  #pods: Informer<Pod> | undefined
  #arePodsListed = false
  #hasWaited = false
  #hasPlanned = false
  #endpointsOf: ServiceEndpointsLookup | undefined
  /** The backends of the last plan. */
  #backends = new Map<string, Backend>()
  /** The addresses whose owners the last plan depends on. */
  readonly #checked = new Set<string>()

  constructor(
    dependencies: InformerDependencies,
    onChange: () => void,
    names = new ExternalNameResolver(dependencies, onChange),
  ) {
    this.#names = names
    this.#dependencies = dependencies
    this.#onChange = onChange
  }

  /** Call this whenever the endpoints of Services may have changed. */
  setEndpoints(endpointsOf: ServiceEndpointsLookup): void {
    this.#endpointsOf = endpointsOf
    const listed = [...this.#backends.values()].filter(({ service }) => !isExternalName(service))
    if (listed.some((each) => !isDeepStrictEqual(this.#find(each), each.found))) this.#onChange()
  }

  /**
   * Returns the lookup for a new plan. Its results are valid only if settle() then returns true.
   * @param services - all Services of the cluster
   */
  lookup(services: readonly BackendService[]): PlaintextEndpointLookup {
    const before = this.#backends
    this.#backends = new Map()
    this.#checked.clear()
    this.#names.startPlan()
    if (this.#pods) this.#serviceAddresses = new Set(services.flatMap(addressesOf))
    return (service, port) => {
      const key = `${namespacedNameOf(service)}:${port.port}`
      if (!this.#backends.has(key)) {
        this.#backends.set(key, { service, port, found: this.#find({ service, port, found: before.get(key)?.found }) })
      }
      return this.#backends.get(key)?.found
    }
  }

  /** Waits for the pods and names that the plan needed before they were known. @returns whether the plan is valid */
  async settle(): Promise<boolean> {
    if (!this.#hasPlanned && !(await this.#names.settle())) return false
    if (this.#pods === undefined || this.#hasWaited) {
      this.#hasPlanned = true
      return true
    }
    const { clock, signal } = this.#dependencies
    // The first plan waits without a limit, because it would remove endpoints that are in use.
    await Promise.race([this.#pods.ready, ...(this.#hasPlanned ? [sleep(clock, LIST_WAIT_MS, signal)] : [])])
    this.#hasWaited = true
    return false
  }

  #find({ service, port, found: before }: Backend): PlaintextEndpoints | undefined {
    if (isExternalName(service)) return this.#findExternal({ service, port, found: before })
    const { isOutside = false, slices = [] } = this.#endpointsOf?.(namespacedNameOf(service)) ?? {}
    // A Service that joins the mesh retains its old pods here. The servers switch over once a meshed pod is healthy.
    if (!isOutside && !before?.endpoints.length) return undefined
    const find = (listed: readonly EndpointSlice[]) => findPlaintextEndpoints(service, port, listed, this.#ownersOf)
    const found = find([...slices])
    if (this.#pods && !this.#arePodsListed) return PODS_NOT_LISTED
    if (isOutside || found.endpoints.length > 0) return found
    if (found.problem === undefined) return undefined
    // Only meshed pods are ready. The old pods start to terminate before the servers know that.
    const used = new Set(before?.endpoints.map(({ Address }) => Address))
    const lingering = find(
      Array.from(slices, (slice) => ({
        ...slice,
        endpoints: (slice.endpoints ?? []).flatMap(({ addresses }) =>
          used.has(addresses[0] ?? '') ? { addresses } : [],
        ),
      })),
    )
    return lingering.endpoints.length > 0 ? lingering : undefined
  }

  /** Checks the addresses of an ExternalName as if an EndpointSlice listed them. Kubernetes ignores its `targetPort`. */
  #findExternal({ service, port, found: before }: Backend): PlaintextEndpoints {
    const { metadata, spec } = service
    // After an edit of the name, the earlier addresses serve until the new name has resolved.
    const earlier = before?.endpoints.length
      ? before.endpoints.map(({ Address }) => Address)
      : 'its name is not resolved yet'
    const resolution = this.#names.use(metadata.namespace ?? '', spec?.externalName ?? '') ?? earlier
    if (typeof resolution === 'string') return { endpoints: [], problem: resolution }
    const slice = { metadata, ports: [port], endpoints: resolution.map((address) => ({ addresses: [address] })) }
    const found = findPlaintextEndpoints(service, port, [slice], this.#ownersOf)
    return this.#arePodsListed ? found : PODS_NOT_LISTED
  }

  readonly #ownersOf = (address: string): readonly AddressOwner[] => {
    this.#checked.add(address)
    this.#pods ??= new Informer<Pod>(
      { resource: PODS, pageSize: PODS_PER_PAGE, filter, trim, onObject: this.#onPod, onChange: this.#onListed },
      this.#dependencies,
    )
    const pods = [...this.#podsByAddress.get(address)].map(
      (pod): AddressOwner => ({
        kind: isInjected(pod) ? 'meshed pod' : 'pod',
        namespace: pod.metadata.namespace ?? '',
        hostPorts: pod.hostPorts ?? [],
      }),
    )
    return [
      ...pods,
      ...(this.#podsByNodeAddress.get(address).size > 0 ? [NODE] : []),
      ...(this.#serviceAddresses.has(address) ? [SERVICE] : []),
    ]
  }

  readonly #onListed = (): void => {
    if (this.#arePodsListed) return
    this.#arePodsListed = true
    this.#onChange()
  }

  readonly #onPod = (now: Pod | undefined, before: Pod | undefined): void => {
    if (before) this.#index(before, 'delete')
    if (now) this.#index(now, 'add')
  }

  #index(pod: Pod, verb: 'add' | 'delete'): void {
    const { podIPs = [], hostIPs = [] } = pod.status ?? {}
    for (const { ip } of hostIPs) this.#podsByNodeAddress[verb](ip, pod)
    for (const { ip } of podIPs) this.#podsByAddress[verb](ip, pod)
    if (podIPs.some(({ ip }) => this.#checked.has(ip))) this.#onChange()
  }
}
