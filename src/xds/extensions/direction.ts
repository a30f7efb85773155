/**
 * The traffic direction that an Envoy extension targets.
 */
import { type ProxyExtension, parseExtension } from '#mesh'

export type Direction = 'inbound' | 'outbound'

/**
 * Returns the direction (inbound or outbound) of the listeners that an extension targets. Makes a best effort if the
 * extension's arguments are invalid.
 */
export function directionOf({ Arguments }: ProxyExtension, upstream: string): Direction {
  const type = Arguments['ListenerType'] ?? Arguments['Listener']
  return upstream !== '' || type === 'outbound' ? 'outbound' : 'inbound'
}

/** Returns the directions of all resources that one of a proxy's own extensions changes. */
export function directionsOf(configured: ProxyExtension): readonly string[] {
  // The callers of a service apply its Lambda extension.
  if (configured.Name === 'builtin/aws/lambda') return []
  const read = configured.Name === 'builtin/property-override' ? parseExtension(configured) : undefined
  if (!read || 'problems' in read || read.extension.name !== 'builtin/property-override') {
    return [directionOf(configured, '')]
  }
  return (read.extension.arguments.Patches ?? []).map(({ ResourceFilter }) => ResourceFilter.TrafficDirection)
}
