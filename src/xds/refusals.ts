/**
 * Makes a pod's kernel refuse connections to Services without a usable endpoint. As for the SYN filter, Envoy's health
 * checks maintain a set in the pod's rules: one cluster leases addresses, and another ends their leases early.
 * See docs/decisions/0039-transparency.md.
 */
import { REFUSALS, SOCKET_MARKS, WeakValueMap } from '#base'
import { type AddressPort, type ProxyConfig, unavailableAddresses, withVirtualIpv6 } from '#mesh'
import { inlineEndpoints } from './resources/cluster.ts'
import { isDualStack } from './resources/dual-stack.ts'
import type { Cluster, LoadAssignment, ProxyResources } from './resources/kinds.ts'
import { clusterDiscoverySettings } from './resources/outbound/discovery.ts'
import { socketMark } from './resources/socket-options.ts'
import { buildEnvoyAddress } from './resources/values.ts'
import { leaseCluster } from './syn-filter.ts'

const [REFUSED, RESTORED] = ['refused_addresses', 'restored_addresses']
/** A lease survives one missed renewal. */
const RENEWAL_SECONDS = REFUSALS.leaseSeconds / 2 - 1
/** Envoy checks a new endpoint at once, and one check is enough. */
const ONCE_SECONDS = 86_400

/** With EDS, a change replaces no cluster, whose last checks could undo the first ones of its successor. */
const markingCluster = (name: string, mark: number, intervalSeconds: number): Cluster =>
  leaseCluster(intervalSeconds, {
    name,
    discovery: clusterDiscoverySettings(name, []),
    ignore_health_on_host_removal: true,
    upstream_bind_config: { socket_options: [socketMark(mark)] },
  })

/** The pipeline stage that adds the clusters. Their endpoints change with those of upstreams, so Refusals has them. */
export function withRefusalClusters({ Kind }: ProxyConfig, resources: ProxyResources): ProxyResources {
  if (Kind !== 'connect-proxy') return resources
  const added = [
    markingCluster(REFUSED, SOCKET_MARKS.refuse, RENEWAL_SECONDS),
    markingCluster(RESTORED, SOCKET_MARKS.restore, ONCE_SECONDS),
  ]
  return { ...resources, clusters: [...resources.clusters, ...added] }
}

const keyOf = ({ Address, Port }: AddressPort) => `${Address} ${Port}`

const assignments = new WeakValueMap<LoadAssignment>()

/** All callers of a Service refuse the same addresses. They get the same object, which is then encoded only once. */
const assignmentOf = (name: string, addresses: readonly AddressPort[]): LoadAssignment =>
  assignments.get(`${name} ${addresses.map(keyOf)}`, () =>
    inlineEndpoints(
      name,
      addresses.map(({ Address, Port }) => ({
        address: buildEnvoyAddress({ Address, Port: Port || REFUSALS.anyPort }),
      })),
    ),
  )

/** The refused addresses of one xDS stream. An address that only an earlier stream knew waits for its lease to end. */
export class Refusals {
  #unavailable: readonly AddressPort[] | undefined
  #refused: readonly AddressPort[] = []
  /** It keeps earlier changes too, because the stream may not have sent them yet. */
  #restored: readonly AddressPort[] = []

  /** Whether the last config had more unavailable addresses than a pod refuses. */
  isOverLimit = false

  /** Returns the endpoints of both clusters; undefined if they are the same as for the last config. */
  update(config: ProxyConfig): readonly LoadAssignment[] | undefined {
    if (config.Kind !== 'connect-proxy') return undefined
    const unavailable = unavailableAddresses(config)
    if (unavailable === this.#unavailable) return undefined
    const refused = unavailable
      .slice(0, REFUSALS.limit)
      .filter(({ Port }) => Port !== REFUSALS.anyPort)
      .flatMap((each) =>
        isDualStack(config) ? withVirtualIpv6(each.Address).map((Address) => ({ ...each, Address })) : each,
      )
    const keys = new Set(refused.map(keyOf))
    const ended = [...this.#refused, ...this.#restored].filter((each) => !keys.has(keyOf(each)))
    this.#restored = ended.slice(0, Math.max(this.#refused.length, REFUSALS.limit))
    this.#refused = refused
    this.#unavailable = unavailable
    this.isOverLimit = unavailable.length > REFUSALS.limit
    return [assignmentOf(REFUSED, refused), assignmentOf(RESTORED, this.#restored)]
  }
}
