/**
 * The pipeline stage that makes Envoy connect to an application on loopback from another address.
 */
import { isIPv6 } from 'node:net'
import { LOCAL_SOURCE_CONFIG_KEY, localSourceAddress, type ProxyConfig } from '#mesh'
import { HOP_TAG, type Hop, type Tagged } from '../hops.ts'
import type { Cluster, ProxyResources } from '../kinds.ts'
import type { RenderContext } from '../render-context.ts'
import { LATE_PORT_OPTION } from '../socket-options.ts'

/** Any client can call an exposed path or a probe, so those must not look local either. */
const TO_APPLICATION: readonly (Hop | undefined)[] = ['application', 'exposedPath', 'kubelet']

/** It must run while the clusters of a port group have their hop's tag. */
export function withLocalSource(
  { Config }: ProxyConfig,
  resources: ProxyResources,
  context: RenderContext,
): ProxyResources {
  const { group, envoy, hostAddresses: addresses = [] } = context
  if (!envoy.avoidsLoopbackSource && !Config[LOCAL_SOURCE_CONFIG_KEY]) return resources
  const app = group?.service.Public.LocalApp
  const address = app && localSourceAddress(app, { addresses, hasLoopbackRange: envoy.hasLoopbackRange })
  if (!address) return resources
  // Envoy would otherwise bind `address` for a fallback address of the other IP family too.
  const otherFamily = { address: isIPv6(address) ? '0.0.0.0' : '::', port_value: 0 }
  const upstream_bind_config = {
    source_address: { address, port_value: 0 },
    ...(app.FallbackAddress && isIPv6(app.FallbackAddress) !== isIPv6(address)
      ? { extra_source_addresses: [{ address: otherFamily }] }
      : {}),
    ...(envoy.choosesPortsLate && { socket_options: [LATE_PORT_OPTION] }),
  }
  const bound = (cluster: Tagged<Cluster>) =>
    TO_APPLICATION.includes(cluster[HOP_TAG]?.hop) && !cluster.upstream_bind_config
      ? { ...cluster, upstream_bind_config }
      : cluster
  return { ...resources, clusters: resources.clusters.map(bound) }
}
