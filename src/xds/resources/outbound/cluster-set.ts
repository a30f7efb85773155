/**
 * Load balancing among the datacenters that export a service.
 *
 * Each exporter is a member of an aggregate cluster. A single cluster cannot work: the exporters share the addresses of
 * the local mesh gateways, and Envoy keeps only one endpoint for each address. An aggregate cluster assigns traffic to
 * its members in order, and each member's overprovisioning factor limits the percentage that the member receives. A
 * factor of 100/n therefore balances n members, and Envoy scales the remaining shares up when a member has no usable
 * endpoint.
 */
import { hash } from 'node:crypto'
import {
  isServiceImportUpstream,
  type ResolvedCluster,
  type ResolvedTarget,
  type ResolvedUpstream,
  SERVICE_IMPORT_CONNECT_ATTEMPTS,
  type SidecarConfig,
} from '#mesh'
import { packAny } from '../../messages.ts'
import type { TcpDestination } from '../http-manager.ts'
import type { Cluster, LoadAssignment } from '../kinds.ts'
import { TCP_RETRY_BACKOFF } from '../values.ts'

type Caller = Pick<SidecarConfig, 'Node' | 'ProxyID'>
type Member = Pick<ResolvedTarget, 'Name' | 'Datacenter' | 'Gateway'>

const isLocal = ({ Gateway }: Member): boolean => Gateway === 'none'

/**
 * Returns the overprovisioning factor that gives an exporting datacenter its share of the calls. Returns undefined if
 * the datacenter should receive all calls while it has a usable endpoint. Proportional shares follow the numbers of
 * healthy instances, and are equal while one of those numbers is unknown.
 */
export function exportOverprovisioningFactor(
  { ClusterSet: policy, Targets }: ResolvedCluster,
  target: ResolvedTarget,
): Pick<LoadAssignment, 'policy'> | undefined {
  if (policy === undefined || policy === 'sticky') return undefined
  const sharing = policy === 'balanced' ? Targets : Targets.filter((each) => !isLocal(each))
  if (sharing.length === 1 || !sharing.includes(target)) return undefined
  const areCountsKnown = sharing.every((each) => isLocal(each) || each.Remote?.Instances)
  const weightOf = areCountsKnown ? instanceCount : () => 1
  const total = sharing.reduce((sum, each) => sum + weightOf(each), 0)
  return { policy: { overprovisioning_factor: Math.max(1, Math.floor((100 * weightOf(target)) / (total || 1))) } }
}

const instanceCount = ({ Remote, Endpoints }: ResolvedTarget): number => (Remote?.Instances ?? Endpoints).length

/** Returns the type of an aggregate cluster that tries its members in order. */
export const aggregateOf = (members: readonly Member[]) => ({
  name: 'envoy.clusters.aggregate',
  typed_config: packAny('envoy.extensions.clusters.aggregate.v3.ClusterConfig', {
    clusters: members.map(({ Name }) => Name),
  }),
})

/** The aggregate cluster of a ServiceImport with session affinity. */
export interface StickyCluster {
  readonly aggregate: Cluster
  readonly members: readonly Member[]
}

/**
 * Orders the members of a sticky cluster for one proxy. An aggregate cluster ignores hash policies, so for session
 * affinity each proxy gets its own order, by rendezvous hashing. The local datacenter stays first, because affinity to
 * a single pod works only locally.
 */
export function orderAggregateClusterMembers({ Node, ProxyID }: Caller, members: readonly Member[]): readonly Member[] {
  const rank = (member: Member) =>
    isLocal(member) ? '' : hash('sha256', JSON.stringify([Node, ProxyID, member.Datacenter]))
  return members.toSorted((a, b) => (rank(a) < rank(b) ? -1 : 1))
}

/** Completes a sticky cluster for one proxy, unless an extension has replaced the aggregate. */
export const withOwnMemberOrder = (proxy: Caller, { aggregate, members }: StickyCluster): Cluster =>
  aggregate.cluster_type
    ? { ...aggregate, cluster_type: aggregateOf(orderAggregateClusterMembers(proxy, members)) }
    : aggregate

/** Returns the retry settings of a TCP proxy if one of its upstreams is a ServiceImport. */
export const serviceImportTcpRetries = (upstreams: readonly (ResolvedUpstream | undefined)[]): TcpDestination =>
  upstreams.some(isServiceImportUpstream)
    ? { max_connect_attempts: SERVICE_IMPORT_CONNECT_ATTEMPTS, ...TCP_RETRY_BACKOFF }
    : {}

/**
 * Enables panic mode for the case that outlier detection ejects every endpoint of every exporter. Envoy then ignores
 * the ejections instead of failing all calls. That is safe for any cluster that lists only healthy endpoints.
 */
export const PANIC_IF_ALL_EJECTED: Pick<Cluster, 'common_lb_config'> = {
  common_lb_config: { healthy_panic_threshold: { value: 1 } },
}
