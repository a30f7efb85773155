/**
 * Makes Envoy enforce the federation's issuer policy: a datacenter's CA may sign certificates only for that
 * datacenter's services.
 *
 * A revoked datacenter needs nothing here, because the proxy config has a deny rule for it.
 */
import type { ProxyConfig } from '#mesh'
import {
  checksCertificatePerConnection,
  connectionIssuerFilter,
  discoveredIssuerFilters,
  httpIssuerFilter,
  networkIssuerFilters,
  requiresIssuerCheck,
} from './resources/authorization/issuer-rbac.ts'
import { chainPolicyName } from './resources/inbound/chain-policies.ts'
import type { FilterChain, Listener, ProxyResources } from './resources/kinds.ts'
import { isHttpChain, leadingHttpFilters, mapFilterChains, mapTerminalFilters } from './resources/listener-settings.ts'
import type { RenderContext } from './resources/render-context.ts'
import type { OutboundSettings } from './resources/sidecar-parts.ts'
import {
  closedDatacenterSecrets,
  isMeshTls,
  trustAllIssuers,
  trustAllowedCallerIssuers,
  trustedIssuerSdsSecrets,
  trustUpstreamIssuers,
} from './resources/tls/issuer-secrets.ts'
import { usesLanes } from './revocation/lanes/lanes.ts'

const hasL4MeshChain = ({ filter_chains = [] }: Listener): boolean =>
  filter_chains.some((chain) => isMeshTls(chain.transport_socket) && !isHttpChain(chain))

/** The pipeline stage. A sidecar's outbound parts have no intentions, and rely on the secrets of its own part. */
export function withIssuerChecks(
  config: ProxyConfig | OutboundSettings,
  resources: ProxyResources,
  { envoy }: RenderContext,
): ProxyResources {
  if (config.Kind === 'mesh-gateway' || !config.IssuerPolicy || !requiresIssuerCheck(config.IssuerPolicy))
    return resources
  const policy = config.IssuerPolicy
  // Another proxy may be unable to retain its chains, and would close its connections to get these filters.
  const hasLanes = 'ProxyID' in config && config.Kind === 'connect-proxy' && usesLanes(config, envoy)
  const discovered = hasLanes && policy.Enforced ? discoveredIssuerFilters(config.TrustDomain, policy) : undefined
  const l4 = discovered?.filters ?? (envoy.handshakeFilters ? networkIssuerFilters(config.TrustDomain, policy) : [])
  const isPerConnection = 'ProxyID' in config && checksCertificatePerConnection(config, envoy)
  const l7 = [httpIssuerFilter(policy)]
  const checked = (chain: FilterChain): FilterChain => {
    const { transport_socket: socket, filters = [] } = chain
    if (!isMeshTls(socket)) return chain
    const isL7 = isHttpChain(chain)
    return {
      ...(isL7 && !isPerConnection
        ? mapTerminalFilters(chain, (manager) => ({ ...manager, ...leadingHttpFilters(manager, l7) }))
        : { ...chain, filters: [...(isL7 ? [connectionIssuerFilter(policy)] : l4), ...filters] }),
      ...(policy.Enforced && {
        transport_socket:
          isL7 || !('ProxyID' in config)
            ? trustAllIssuers(socket)
            : trustAllowedCallerIssuers(config, socket, (service) => chainPolicyName(config, service, chain)),
      }),
    }
  }
  const listeners = resources.listeners.map((listener) => mapFilterChains(listener, checked))
  if (!policy.Enforced) return { ...resources, listeners }
  const secrets =
    'ProxyID' in config
      ? trustedIssuerSdsSecrets(config, policy, resources.clusters)
      : closedDatacenterSecrets(config, policy, resources.clusters)
  return {
    ...resources,
    listeners,
    secrets: [...resources.secrets, ...secrets],
    ...(discovered &&
      resources.listeners.some(hasL4MeshChain) && {
        extensionConfigs: [...(resources.extensionConfigs ?? []), discovered.resource],
      }),
    clusters: resources.clusters.map((cluster) => trustUpstreamIssuers(config, cluster)),
  }
}
