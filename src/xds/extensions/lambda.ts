/**
 * `builtin/aws/lambda`: sends an upstream's requests to an AWS Lambda function. The downstream proxies sign the
 * requests with the AWS credentials of their host or container.
 */
import type { LambdaArguments } from '#codec'
import { LAMBDA_ARN_PATTERN, type ResolvedUpstream } from '#mesh'
import { packAny } from '../messages.ts'
import { buildCluster } from '../resources/cluster.ts'
import type { Cluster } from '../resources/kinds.ts'
import { DNS_LOOKUP_FAMILY } from '../resources/outbound/discovery.ts'
import { candidateRouteConfigNames } from '../resources/outbound/outbound.ts'
import { externalServerTlsSocket } from '../resources/tls/tls.ts'
import { buildEnvoyAddress } from '../resources/values.ts'
import { type Extension, insertBeforeTerminalFilter, updateHttpFilters } from './extension.ts'

/**
 * Creates the `builtin/aws/lambda` extension from its arguments.
 * @param upstreams - all upstreams that point to the function's service
 */
export function createLambdaExtension(
  { ARN, PayloadPassthrough, InvocationMode, Region }: LambdaArguments,
  upstreams: readonly ResolvedUpstream[],
): Extension {
  // One listener may serve many upstreams, which are distinguished by their route configuration names.
  const routes = new Set(upstreams.flatMap(candidateRouteConfigNames))
  const clusters = new Set(upstreams.flatMap(ownClusters))
  const region = Region || (LAMBDA_ARN_PATTERN.exec(ARN)?.[1] ?? '')
  const host = `lambda.${region}.amazonaws.com${region.startsWith('cn-') ? '.cn' : ''}`
  const filter = {
    name: 'envoy.filters.http.aws_lambda',
    typed_config: packAny('envoy.extensions.filters.http.aws_lambda.v3.Config', {
      arn: ARN,
      payload_passthrough: PayloadPassthrough,
      invocation_mode: InvocationMode.toLowerCase() === 'asynchronous' ? 'ASYNCHRONOUS' : 'SYNCHRONOUS',
      host_rewrite: host,
    }),
  }
  return {
    change(placed) {
      if (placed.kind === 'clusters' && clusters.has(placed.resource.name ?? ''))
        return functionCluster(placed.resource, host)
      if (placed.kind !== 'listeners' || placed.direction !== 'outbound') return placed.resource
      return updateHttpFilters(placed.resource, (filters, { rds, route_config }) => {
        const name = rds?.route_config_name ?? route_config?.name ?? ''
        return routes.has(name) ? insertBeforeTerminalFilter(filters, filter) : filters
      })
    },
  }
}

/**
 * Returns the clusters of the upstream's own service, excluding the clusters of other services that the upstream's
 * discovery chain routes to.
 */
const ownClusters = ({ Name, Chain, ClusterOfNode }: ResolvedUpstream): readonly string[] =>
  Object.entries(ClusterOfNode).flatMap(([node, cluster]) => {
    const target = Chain.Targets?.[Chain.Nodes?.[node]?.Resolver?.Target ?? '']
    return target?.Service === Name ? [cluster] : []
  })

/** Points a cluster at the Lambda API. The cluster keeps its name, because routes reference it. */
const functionCluster = ({ name = '', alt_stat_name = name }: Cluster, host: string): Cluster =>
  buildCluster('externalService', {
    name,
    discovery: { alt_stat_name, type: 'LOGICAL_DNS', dns_lookup_family: DNS_LOOKUP_FAMILY },
    endpoints: [{ address: buildEnvoyAddress({ Address: host, Port: 443 }) }],
    transport_socket: externalServerTlsSocket(host),
    // This metadata tells the filter that the cluster is a Lambda endpoint.
    metadata: { filter_metadata: { 'com.amazonaws.lambda': { egress_gateway: true } } },
  })
