/**
 * How an Envoy mesh gateway selects the instance that an instance SNI names (mesh/instance-routing.ts).
 *
 * A cluster or filter chain per instance would be too costly. Instead, each target has one more cluster, whose ring
 * hash load balancer puts an endpoint at the hashes of `<hash_key>_0`, `<hash_key>_1` and so on. A connection is hashed
 * as `<key>_0`, so it lands exactly on its instance. If the instance is not on the ring, the connection lands on the
 * next healthy instance.
 */
import { ANY_INSTANCE, type EnvoyFeatures, INSTANCE_SNI_PATTERN, instanceKey, type ResolvedEndpoint } from '#mesh'
import { type Message, packAny } from '../../messages.ts'
import type { ClusterFields } from '../cluster.ts'
import { tcpProxyFilter } from '../http-manager.ts'
import type { Filter, LoadAssignment } from '../kinds.ts'
import { buildEnvoyAddress } from '../values.ts'

const HASH_INPUT = 'hanse.instance'
const SNI = 'connection.requested_server_name'

/** A format that rewrites an instance SNI and keeps any other SNI. `contains` spares other SNIs the regex. */
function rewrittenSni(replacement: string) {
  const isInstance = `${SNI}.contains('--') && ${SNI}.matches('${INSTANCE_SNI_PATTERN}')`
  const rewritten = `re.extract(${SNI}, '${INSTANCE_SNI_PATTERN}', r'${replacement}')`
  return { text_format_source: { inline_string: `%CEL(${isInstance} ? ${rewritten} : ${SNI})%` } }
}

/** Filters that forward an instance SNI to its instance, and any other SNI to the cluster of that name. */
export function instanceSelectionFilters(statPrefix: string, envoy: EnvoyFeatures): Filter[] {
  const cluster = { object_key: 'envoy.tcp_proxy.cluster', format_string: rewrittenSni(`\\1${ANY_INSTANCE}\\3`) }
  const hash = { object_key: HASH_INPUT, factory_key: 'envoy.hashable_string', format_string: rewrittenSni('\\2_0') }
  return [
    {
      name: 'envoy.filters.network.set_filter_state',
      typed_config: packAny('envoy.extensions.filters.network.set_filter_state.v3.Config', {
        on_new_connection: envoy.selectsInstances ? [cluster, hash] : [cluster],
      }),
    },
    tcpProxyFilter('gatewayToLocal', statPrefix, { cluster: '', hash_policy: [{ filter_state: { key: HASH_INPUT } }] }),
  ]
}

const MIN_RING_SIZE = 64

const STATISTICS = ['total', 'active', 'connect_fail', 'none_healthy', 'rx_bytes_total', 'tx_bytes_total']
/** Envoy runs the tag regexes for each statistic of each cluster, so a full set would double a gateway's startup time. */
const FEW_STATISTICS = {
  typed_filter_metadata: {
    'envoy.stats_matcher': packAny('envoy.config.metrics.v3.StatsMatcher', {
      inclusion_list: { patterns: STATISTICS.map((name) => ({ suffix: `.upstream_cx_${name}` })) },
    }),
  },
}

/**
 * The settings of a target's instance cluster. Each endpoint gets at least two points on the ring, because Envoy's
 * rounding may take one away. The size is a power of two, so that the cluster rarely changes.
 */
export function instanceClusterFields(endpoints: number, envoy: EnvoyFeatures): ClusterFields {
  if (!envoy.selectsInstances) return {}
  const minimum_ring_size = Math.max(MIN_RING_SIZE, 2 ** Math.ceil(Math.log2(2 * endpoints)))
  return { lb_policy: 'RING_HASH', ring_hash_lb_config: { minimum_ring_size }, metadata: FEW_STATISTICS }
}

type LbEndpoint = Message<'envoy.config.endpoint.v3.LbEndpoint'>
const lbEndpoints = new WeakMap<ResolvedEndpoint, LbEndpoint>()

/** The endpoints of a target's instance cluster. They have no weights, because the caller applies those. */
export function keyedLoadAssignment(cluster_name: string, endpoints: readonly ResolvedEndpoint[]): LoadAssignment {
  const lb_endpoints = endpoints.map((each) => {
    const keyed: LbEndpoint = lbEndpoints.get(each) ?? {
      endpoint: { address: buildEnvoyAddress(each) },
      health_status: each.Healthy ? 'HEALTHY' : 'UNHEALTHY',
      metadata: { filter_metadata: { 'envoy.lb': { hash_key: instanceKey(each) } } },
    }
    lbEndpoints.set(each, keyed)
    return keyed
  })
  return { cluster_name, endpoints: [{ lb_endpoints }] }
}
