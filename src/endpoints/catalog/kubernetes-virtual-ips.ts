/**
 * Determines from KubernetesService records which named ports and individual pods need a virtual IP.
 * Also delays the release of unused virtual IPs.
 */
import { foldCase } from '#base'
import type { KubernetesService } from '#codec'
import { CLUSTER_SET_DOMAIN, joinServiceAndPodHostName, joinServiceAndPortName, parseUpstreamId } from '#mesh'
import type { ReadTx } from '#state'
import { ImportVirtualIps } from '../peering/import-virtual-ips.ts'
import { readRemoteService } from './remote-services.ts'

/**
 * Maximum pods with a virtual IP in one datacenter. Each such pod adds an Envoy cluster to every sidecar that may call
 * the pod's service.
 */
export const MAX_POD_VIRTUAL_IPS = 8_192
/** Maximum pods with a virtual IP in one namespace, so that one tenant cannot use up MAX_POD_VIRTUAL_IPS. */
export const MAX_POD_VIRTUAL_IPS_PER_NAMESPACE = 1_024
/** How long a Kubernetes Service or pod keeps its virtual IP after its last use. Long enough to cover a pod restart. */
export const VIRTUAL_IP_RETENTION_MS = 600_000
/**
 * Maximum number of unused virtual IPs whose release is delayed. The limit is needed because Indexed Jobs can create an
 * unbounded number of pod hostnames.
 */
const MAX_RETAINED = 2_048

/**
 * Returns the KubernetesService record that applies to traffic for a service's virtual IPs. If several records qualify,
 * the first wins.
 */
export const findKubernetesServiceForVirtualIps = (
  records: readonly KubernetesService[] | undefined,
): KubernetesService | undefined => records?.find(({ AppliesToVirtualIPs }) => AppliesToVirtualIPs)

/** Returns each cluster's record for a service's virtual IPs. The pods of all of them can be called by host name. */
export const recordsWithHosts = (records: readonly KubernetesService[]): readonly KubernetesService[] =>
  records
    .filter(({ AppliesToVirtualIPs }) => AppliesToVirtualIPs)
    .filter((record, _, all) => all.find(({ Cluster }) => Cluster === record.Cluster) === record)

/** Groups this datacenter's KubernetesService records by case-folded service name. */
export const kubernetesServicesByMeshName = (tx: ReadTx): ReadonlyMap<string, readonly KubernetesService[]> =>
  Map.groupBy(tx.kubernetesServices.all(), ({ Service }) => foldCase(Service))

/** Whether the virtual IP that is stored under `name` belongs to a ServiceImport. */
export const isServiceImportVirtualIpName = (name: string): boolean =>
  parseUpstreamId(name, '').datacenter === CLUSTER_SET_DOMAIN

/**
 * Returns the upstream IDs of a record's named ports. They include the main port if its pods register it by name, so
 * that this name outlives the last local pod and can fail over.
 */
export function namedPortUpstreamIds({ Service, Ports }: KubernetesService): readonly string[] {
  return (Ports ?? []).flatMap(({ Name, PortName, Protocol }, _, all) => {
    const name = Name || (all.length > 1 || Protocol !== '' ? PortName : '')
    return name === '' ? [] : [joinServiceAndPortName(Service, name)]
  })
}

/** The upstream IDs of the pods that get a virtual IP, and the namespaces whose pods exceed a limit. */
export interface PodVirtualIpSelection {
  readonly names: readonly string[]
  readonly overLimit: readonly string[]
}

/**
 * Selects the pods that get a virtual IP. If a limit is reached, pods that already have a virtual IP take priority over
 * new pods.
 */
export function selectPodsForVirtualIps(
  records: readonly KubernetesService[],
  hasAddress: (name: string) => boolean,
): PodVirtualIpSelection {
  const pods = records.flatMap(({ Namespace, Service, Hosts }) =>
    (Hosts ?? []).map((host) => ({ Namespace, name: joinServiceAndPodHostName(Service, host) })),
  )
  const { held = [], fresh = [] } = Object.groupBy(pods, ({ name }) => (hasAddress(name) ? 'held' : 'fresh'))
  const counts = new Map<string, number>()
  const names: string[] = []
  const overLimit = new Set<string>()
  for (const { Namespace, name } of [...held, ...fresh]) {
    const count = (counts.get(Namespace) ?? 0) + 1
    counts.set(Namespace, count)
    if (count > MAX_POD_VIRTUAL_IPS_PER_NAMESPACE || names.length >= MAX_POD_VIRTUAL_IPS) overLimit.add(Namespace)
    else names.push(name)
  }
  return { names, overLimit: [...overLimit] }
}

/**
 * Delays the release of the virtual IPs of Kubernetes Services, their pods, and ServiceImports. Without the delay, a
 * pod restart would free an address that clients have cached, and the next allocation would give it to another service.
 *
 * The timers exist only in the leader's memory, so a leader change restarts every delay.
 */
export class VirtualIpRetention {
  /** When each retained name was first seen unused, oldest first. */
  #unusedSince = new Map<string, number>()
  #withoutInstances: ReadonlySet<string> = new Set()
  readonly imports = new ImportVirtualIps()

  /**
   * Returns the case-folded names that keep their virtual IP.
   *
   * @param unused - the case-folded local names that have a virtual IP, but neither instances nor config entries
   * @param withoutInstances - the case-folded names that only config entries refer to. Such a service loses its virtual
   *   IP without delay when its last config entry is deleted, because its ClusterIP may have endpoints outside the
   *   mesh.
   */
  update(
    unused: readonly string[],
    withoutInstances: ReadonlySet<string>,
    records: ReadonlyMap<string, readonly KubernetesService[]>,
    nowMs: number,
  ): ReadonlySet<string> {
    const candidates = unused.filter((name) => {
      if (isServiceImportVirtualIpName(name)) return true
      const { service, port } = parseUpstreamId(name, '')
      return port === '' && records.has(service) && !this.#withoutInstances.has(name)
    })
    const since = candidates.map((name) => [name, this.#unusedSince.get(name) ?? nowMs] as const)
    this.#unusedSince = new Map(since.sort(([, a], [, b]) => a - b))
    // Releasing virtual IPs can take several reconciliation passes, so keep a name in this set until its virtual IP is
    // gone.
    this.#withoutInstances = new Set([
      ...withoutInstances,
      ...unused.filter((name) => this.#withoutInstances.has(name)),
    ])
    const retained = since.slice(-MAX_RETAINED).filter(([, ms]) => nowMs < ms + VIRTUAL_IP_RETENTION_MS)
    return new Set(retained.map(([name]) => name))
  }

  /** Whether the last update() found a case-folded name without instances. */
  tracks(name: string): boolean {
    return this.#unusedSince.has(name) || this.#withoutInstances.has(name)
  }

  /** The time at which the next retained virtual IP is due for release, if there is one. */
  get nextReleaseMs(): number | undefined {
    const [oldest = Infinity] = this.#unusedSince.values()
    const next = Math.min(oldest + VIRTUAL_IP_RETENTION_MS, this.imports.nextReleaseMs)
    return next === Infinity ? undefined : next
  }
}

/** Returns the record that describes a service's ports in a datacenter, which may be this one, to callers in `cluster`. */
export function readKubernetesService(
  tx: ReadTx,
  service: string,
  datacenter: string,
  here: string,
  cluster: string,
): KubernetesService | undefined {
  if (datacenter === here) return findKubernetesServiceForVirtualIps(tx.kubernetesServices.ofService(service, cluster))
  return readRemoteService(tx, datacenter, service)?.kubernetes
}
