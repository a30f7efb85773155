/**
 * The kinds of proxies that enforce intentions, and so have connections to revoke.
 */
import type { ProxyConfig, SidecarConfig, TerminatingGatewayConfig } from '#mesh'

/** The config of a proxy that enforces intentions. */
export type EnforcingConfig = SidecarConfig | TerminatingGatewayConfig

/** Whether the proxy enforces intentions on inbound traffic: a sidecar or a terminating gateway. */
export const enforcesIntentions = <C extends Pick<ProxyConfig, 'Kind'>>(
  proxyConfig: C,
): proxyConfig is Extract<C, Pick<EnforcingConfig, 'Kind'>> =>
  proxyConfig.Kind === 'connect-proxy' || proxyConfig.Kind === 'terminating-gateway'
