/**
 * Named ports of a multi-port service, as declared in its sidecar's registration.
 */
import type { NodeService, ServicePort } from '#codec'

/** Maximum number of named ports per service. */
export const MAX_NAMED_PORTS_PER_SERVICE = 32
const PORT_NAME = /^[a-z0-9](?:[a-z0-9-]{0,61}[a-z0-9])?$/

/** Whether a string is a valid port name, that is, a DNS label. */
export const isPortName = (name: string): boolean => PORT_NAME.test(name)

/** Returns the named ports that a sidecar serves. */
export function namedPorts(sidecar: Pick<NodeService, 'Kind' | 'Proxy'> | null): readonly ServicePort[] {
  if (sidecar?.Kind !== 'connect-proxy') return []
  return (sidecar.Proxy.LocalServicePorts ?? [])
    .filter(({ Name }) => isPortName(Name))
    .slice(0, MAX_NAMED_PORTS_PER_SERVICE)
}

/** Whether a sidecar serves a named port. Always true if `port` is empty. */
export const sidecarServesNamedPort = (sidecar: NodeService | null, port: string): boolean =>
  port === '' || namedPorts(sidecar).some(({ Name }) => Name === port)
