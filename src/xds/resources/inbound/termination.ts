/**
 * The xDS resources that a terminating sidecar's preStop hook uses (bootstrap/termination-hooks.ts). The hook switches
 * the routes on through Envoy's runtime, so it needs no server at that moment.
 */
import { type ProxyConfig, podFactsIn, REFUSED_HEADER } from '#mesh'
import { buildCluster } from '../cluster.ts'
import type { ProxyResources, Route, RouteConfiguration } from '../kinds.ts'
import type { RenderContext } from '../render-context.ts'
import { inboundPortClusterName, servedInboundPorts } from './inbound-groups.ts'
import { translatingUnsent } from './unsent-requests.ts'

/** Followed by an application port, this is the runtime key with the percentage of its requests that Envoy refuses. */
export const REFUSAL_RUNTIME_PREFIX = 'termination.refused.'
/** An empty cluster, by which the hook sees that the servers know of the termination. */
export const TERMINATING_CLUSTER = 'pod_terminating'

const refusal = (port: number): Route => ({
  match: {
    prefix: '/',
    runtime_fraction: { default_value: { numerator: 0 }, runtime_key: `${REFUSAL_RUNTIME_PREFIX}${port}` },
  },
  direct_response: { status: 503 },
  response_headers_to_add: [{ header: { key: REFUSED_HEADER, value: 'terminating' } }],
})

/** A response from the application must not carry the marker, or the caller would repeat a request that has run. */
const withoutMarker = (route: Route): Route => ({
  ...route,
  response_headers_to_remove: [...(route.response_headers_to_remove ?? []), REFUSED_HEADER],
})

/**
 * Adds the refusal to each inbound route table of a sidecar, and the cluster that reports the termination. An Envoy that
 * Consul started has no hook, and only removes the marker: its callers cannot tell it from other sidecars.
 */
export function withTermination(
  config: ProxyConfig,
  resources: ProxyResources,
  { envoy }: RenderContext,
): ProxyResources {
  if (config.Kind !== 'connect-proxy') return resources
  const ports = new Map(servedInboundPorts(config).map((each) => [inboundPortClusterName(each), each.port]))
  const withRefusal = (table: RouteConfiguration): RouteConfiguration => {
    const [host, ...others] = table.virtual_hosts ?? []
    const port = ports.get(host?.routes?.at(-1)?.route?.cluster ?? '')
    if (!port || !host?.routes) return table
    const refusals = envoy.gracefulTermination ? [refusal(port)] : []
    const own = { ...host, routes: [...refusals, ...host.routes.map(withoutMarker)] }
    const translates = envoy.retryListeners && envoy.preservesCallerIP
    return { ...table, virtual_hosts: [translates ? translatingUnsent(config, own) : own, ...others] }
  }
  const routes = resources.routes.map(withRefusal)
  if (!envoy.gracefulTermination || !podFactsIn(config.Config).isTerminating) return { ...resources, routes }
  const marker = buildCluster('internal', { name: TERMINATING_CLUSTER, endpoints: [] })
  return { ...resources, routes, clusters: [...resources.clusters, marker] }
}
