/**
 * Load balancing among the datacenters that export a service.
 *
 * Each exporter is a member of an aggregate cluster. A single cluster cannot work: the exporters share the addresses of
 * the local mesh gateways, and Envoy keeps only one endpoint for each address. An aggregate cluster fills its members
 * in order, each with the percentage of the calls that its overprovisioning factor allows. A factor of 100/n therefore
 * balances n members, and Envoy scales the shares of the others up when one has no usable endpoint.
 */
import { hash } from 'node:crypto'
import type { DiscoveryGraphNode } from '#codec'
import {
  clusterSetPolicyOf,
  type ResolvedCluster,
  type ResolvedTarget,
  type ResolvedUpstream,
  type SidecarConfig,
} from '#mesh'
import type { TcpDestination } from './http-manager.ts'
import type { Cluster, LoadAssignment } from './kinds.ts'
import { http2Options } from './local-cluster.ts'

const isLocal = ({ Gateway }: ResolvedTarget): boolean => Gateway === 'none'

/** Returns a member's share of the calls; undefined if it takes all calls as long as it has a usable endpoint. */
export function exporterShare(
  { ClusterSet: policy, Targets }: ResolvedCluster,
  target: ResolvedTarget,
): Pick<LoadAssignment, 'policy'> | undefined {
  if (policy === undefined || policy === 'sticky') return undefined
  const sharing = policy === 'balanced' ? Targets : Targets.filter((each) => !isLocal(each))
  if (sharing.length === 1 || !sharing.includes(target)) return undefined
  return { policy: { overprovisioning_factor: Math.max(1, Math.floor(100 / sharing.length)) } }
}

/**
 * Returns the members of an aggregate cluster in order. An aggregate cluster ignores hash policies, so for session
 * affinity each proxy gets its own order, by rendezvous hashing. The local datacenter stays first, because only there
 * can the proxy also keep to one pod.
 */
export function memberOrder(
  { Node, ProxyID }: Pick<SidecarConfig, 'Node' | 'ProxyID'>,
  { ClusterSet: policy, Targets }: ResolvedCluster,
): readonly ResolvedTarget[] {
  if (policy !== 'sticky') return Targets
  const rank = (target: ResolvedTarget) =>
    isLocal(target) ? '' : hash('sha256', JSON.stringify([Node, ProxyID, target.Datacenter]))
  return Targets.toSorted((a, b) => (rank(a) < rank(b) ? -1 : 1))
}

/**
 * Returns the settings that an exporter's cluster has beyond those of any target.
 *
 * One HTTP/2 connection carries all requests to a gateway, and TCP needs a quarter of an hour to give up on a link that
 * drops all packets. Envoy therefore sends a PING with a request on a silent connection. It sends none at intervals,
 * because gRPC servers close the connection of a client that does.
 */
export const exporterSettings = (target: ResolvedTarget, protocol: string): Partial<Cluster> => ({
  ...PANIC_IF_ALL_EJECTED,
  ...(!isLocal(target) &&
    http2Options(protocol, { connection_keepalive: { connection_idle_interval: '1s', timeout: '5s' } })),
})

/**
 * Connect attempts for a call to an import. Envoy cannot direct a retry to another member of an aggregate cluster, so a
 * call may fail once at each gateway for each exporter that is down or has no ready pod. The number is constant, because
 * a change would drain the TCP connections.
 */
export const IMPORT_CONNECT_ATTEMPTS = 10

/** Whether a node of a discovery chain leads to the exporters of an import. */
export const isImportNode = (node: DiscoveryGraphNode | null): boolean =>
  node !== null && clusterSetPolicyOf(node) !== undefined

/** Whether an upstream calls an import. */
export const isImport = (upstream: ResolvedUpstream | undefined): boolean =>
  Object.values(upstream?.Chain.Nodes ?? {}).some(isImportNode)

/**
 * Returns the retry settings of a TCP proxy if one of its upstreams is an import. Envoy ejects an endpoint on its main
 * thread, so without a pause a worker can use up all attempts on an exporter that refuses them at once.
 */
export const importTcpRetries = (upstreams: readonly (ResolvedUpstream | undefined)[]): TcpDestination =>
  upstreams.some(isImport)
    ? {
        max_connect_attempts: IMPORT_CONNECT_ATTEMPTS,
        backoff_options: { base_interval: '0.025s', max_interval: '0.250s' },
      }
    : {}

/**
 * Outlier detection may eject every endpoint of every exporter. Envoy then uses them all, so that ejection causes no
 * outage. That is safe because an exporter's cluster lists only healthy endpoints.
 */
export const PANIC_IF_ALL_EJECTED: Pick<Cluster, 'common_lb_config'> = {
  common_lb_config: { healthy_panic_threshold: { value: 1 } },
}
