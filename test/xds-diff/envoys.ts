/**
 * The settings of a scenario's Envoys, with the node metadata of the product's bootstrap.
 */
import { AccessLogsConfig } from '#codec'
import { type BootstrapOptions, buildBootstrap, ENVOY_VERSIONS } from '#xds'
import type { EnvoySettings } from './scenario.ts'

/** The newest supported Envoy, on a kernel that has every socket option. */
export function currentEnvoy(id: string, options: Partial<BootstrapOptions> = {}): EnvoySettings {
  const { node } = buildBootstrap({
    proxyId: id,
    service: id,
    datacenter: 'dc1',
    server: { at: '/sockets/xds', token: '' },
    admin: '/sockets/admin',
    prometheus: { path: '/metrics' },
    omitDeprecatedTags: true,
    config: {},
    accessLogs: AccessLogsConfig.of(),
    environment: {},
    linux: '6.15',
    ...options,
  })
  const metadata = Object.fromEntries(Object.entries(node?.metadata ?? {}).map(([key, value]) => [key, String(value)]))
  return { id, version: ENVOY_VERSIONS[0] ?? '', tls: 'BoringSSL', metadata }
}

/** Returns the same Envoy in a pod that has the packet rules for callers' IPs and refusals. */
export const withPodRules = (envoy: EnvoySettings): EnvoySettings => ({
  ...envoy,
  metadata: { ...envoy.metadata, hanse_pod_rules: 'preserve-caller-ip,refuse-unavailable' },
})

const METADATA_OF_CONSUL = ['node_name', 'namespace', 'partition']

/** Returns the same Envoy as Consul starts it. */
export const startedByConsul = (envoy: EnvoySettings): EnvoySettings => ({
  ...envoy,
  metadata: Object.fromEntries(Object.entries(envoy.metadata).filter(([key]) => METADATA_OF_CONSUL.includes(key))),
})
