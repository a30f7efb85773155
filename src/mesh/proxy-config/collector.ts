/**
 * The telemetry collector upstream (`envoy_telemetry_collector_bind_socket_dir`). Envoy sends its metrics to one of its
 * own listeners, on a Unix socket. That listener forwards the metrics to the collector, which is treated like any other
 * upstream.
 */

import { createHash } from 'node:crypto'
import { withoutTrailingSlashes } from '#base'
import type { UpstreamWithClusters } from './build-upstream.ts'
import { buildUpstreamQuery, readOpaqueString, type UpstreamContext, type UpstreamQuery } from './upstreams.ts'

const COLLECTOR_SERVICE = 'consul-telemetry-collector'

/** Returns the path of the Unix socket on which a proxy accepts metrics for the collector. */
export function telemetryCollectorSocketPath(folder: string, proxyId: string): string {
  const name = createHash('sha1').update(`default_${proxyId}`).digest('base64url')
  return `${withoutTrailingSlashes(folder)}/${name}.sock`
}

/** Returns the upstream query for the collector, or undefined if the proxy does not use one. */
export function telemetryCollectorQuery(context: UpstreamContext): UpstreamQuery | undefined {
  const { proxy, defaults, datacenter } = context
  const folder = readOpaqueString(
    { ...defaults.ProxyConfig, ...proxy.Proxy.Config },
    'envoy_telemetry_collector_bind_socket_dir',
  )
  if (folder === '') return undefined
  const question = buildUpstreamQuery(context, { name: COLLECTOR_SERVICE, port: '', datacenter }, undefined)
  const SocketPath = telemetryCollectorSocketPath(folder, proxy.ID)
  const listener = { Name: `${question.id}:${SocketPath}`, Address: '', Port: 0, SocketPath, SocketMode: '' }
  return { ...question, listener, isOptional: true }
}

/**
 * Returns the collector's upstream with its protocol set to gRPC. Envoy sends metrics over gRPC regardless of the
 * protocol in the service's config entries.
 */
export const telemetryCollectorUpstream = ({ upstream }: UpstreamWithClusters) => ({ ...upstream, Protocol: 'grpc' })
