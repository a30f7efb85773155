/**
 * The traffic direction that an Envoy extension targets.
 */
import type { ProxyExtension } from '../proxy-config/types.ts'
import { parseExtension, targetsOutboundListeners } from './parse-extension.ts'

export type ListenerDirection = 'inbound' | 'outbound'

/**
 * Returns the direction (inbound or outbound) of the listeners that an extension targets. Makes a best effort if the
 * extension's arguments are invalid.
 */
export function extensionListenerDirection(configured: ProxyExtension, upstream: string): ListenerDirection {
  return upstream !== '' || targetsOutboundListeners(configured) ? 'outbound' : 'inbound'
}

/**
 * Returns the traffic directions (inbound, outbound) that an extension modifies on the proxy where it is configured.
 */
export function extensionAffectedDirections(configured: ProxyExtension): readonly string[] {
  // The Lambda extension modifies the proxies of the service's callers, not the service's own proxy.
  if (configured.Name === 'builtin/aws/lambda') return []
  const read = configured.Name === 'builtin/property-override' ? parseExtension(configured) : undefined
  if (!read || 'problems' in read || read.extension.name !== 'builtin/property-override') {
    return [extensionListenerDirection(configured, '')]
  }
  return (read.extension.arguments.Patches ?? []).map(({ ResourceFilter }) => ResourceFilter.TrafficDirection)
}
