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
  httpIssuerFilter,
  networkIssuerFilters,
  requiresIssuerCheck,
} from './resources/authorization/issuer-rbac.ts'
import { chainPolicyName } from './resources/inbound/chain-policies.ts'
import type { FilterChain, ProxyResources } from './resources/kinds.ts'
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

/** The pipeline stage. A sidecar's outbound parts have no intentions, and rely on the secrets of its own part. */
export function withIssuerChecks(
  config: ProxyConfig | OutboundSettings,
  resources: ProxyResources,
  { envoy }: RenderContext,
): ProxyResources {
  if (config.Kind === 'mesh-gateway' || !config.IssuerPolicy || !requiresIssuerCheck(config.IssuerPolicy))
    return resources
  const policy = config.IssuerPolicy
  const l4 = envoy.handshakeFilters ? networkIssuerFilters(config.TrustDomain, policy) : []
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
    clusters: resources.clusters.map((cluster) => trustUpstreamIssuers(config, cluster)),
  }
}
