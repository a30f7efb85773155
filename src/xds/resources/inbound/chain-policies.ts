/**
 * Tells the stages that see only rendered filter chains which set of intention rules a chain enforces.
 */
import { inboundPolicyOf, inboundPorts, type ProxyConfig } from '#mesh'
import type { FilterChain } from '../kinds.ts'
import { inboundFilterChainName } from './inbound-selection.ts'
import { isPeerTls } from './peer-chains.ts'

/** Returns the name of the `InboundPolicy` of a filter chain that has the certificate of `service`. */
export function chainPolicyName(config: ProxyConfig, service: string, { name, transport_socket }: FilterChain): string {
  if (name && isPeerTls(transport_socket)) return name
  const own = config.Kind === 'connect-proxy' ? config.Services.find(({ Service }) => Service === service) : undefined
  const port = own?.PortPolicies && inboundPorts(own).find((each) => inboundFilterChainName(each) === name)
  return port ? inboundPolicyOf(port).name : service
}
