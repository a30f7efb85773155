/**
 * Random inputs for Envoy's bootstrap configuration.
 */
import { AccessLogsConfig } from '#codec'
import type { BootstrapOptions } from '#xds'
import type { Choices } from './choices.ts'
import { accessLogs } from './random-config.ts'

export function bootstrapOptions(c: Choices): BootstrapOptions {
  const address = (port: number) => ({ host: c.pick('127.0.0.1', '::1', '0.0.0.0', '::', 'server.test'), port })
  const sink = () => c.pick('udp://127.0.0.1:8125', 'udp://[::1]:8125', '$SINK')
  const own = '{"name":"own"}'
  const config = {
    additional_proxy_ids: [],
    envoy_statsd_url: sink(),
    envoy_dogstatsd_url: c.pick(sink(), 'unix:///sockets/stats'),
    envoy_prometheus_bind_addr: c.pick('0.0.0.0:20200', '[::]:20200'),
    envoy_stats_bind_addr: '[::]:20201',
    envoy_stats_tags: ['a=b'],
    envoy_stats_flush_interval: '9s',
    envoy_stats_config_json: '{}',
    envoy_fast_stats_tags: true,
    envoy_traffic_reports: false,
    envoy_tracing_json: '{}',
    envoy_telemetry_collector_bind_socket_dir: '/sockets',
    envoy_extra_static_clusters_json: own,
    envoy_extra_static_listeners_json: own,
    envoy_extra_stats_sinks_json: own,
  }
  const tls = c.maybe({ roots: 'roots', names: c.subset(['server.test', '10.0.0.1', 'spiffe://a.test/b']) })
  const service = { at: address(8080), path: '/metrics?a=b', fallbackHost: c.maybe('10.1.0.1') }
  return {
    proxyId: 'proxy',
    service: c.service(),
    datacenter: 'dc1',
    server: { at: c.pick(address(8502), address(8503), '/sockets/xds'), tls, token: c.pick('', 'token') },
    renewal: c.maybe({ method: 'pods', meta: { pod: 'a' }, bearerTokenFile: '/token' }),
    admin: c.pick(address(19_000), '/sockets/admin'),
    prometheus: { path: '/metrics', ...c.fields({ backendPort: 20_100, service }) },
    omitDeprecatedTags: c.oneIn(2),
    // The bootstrap of 0.6.0 has other defaults for these keys, which its servers add to every proxy's config.
    config: {
      ...c.fields(config, 3),
      envoy_short_stats: !c.oneIn(3),
      envoy_reads_server_names: true,
      envoy_shared_server_connection: !c.oneIn(3),
    },
    accessLogs: AccessLogsConfig.of(c.maybe(accessLogs(c))),
    environment: { SINK: 'udp://127.0.0.1:8126' },
    ...c.fields({
      node: 'node',
      adminLog: '/log',
      ready: address(21_000),
      servesLifecycle: true,
      linux: '6.8',
      ipv6Only: true,
    }),
  }
}
