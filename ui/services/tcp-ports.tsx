/**
 * Says why a service's ports are treated as TCP, and how to change that.
 */
import { useLiveQuery } from '../server/live.ts'
import { withQueryParams } from '../server/request.ts'

interface PortProtocol {
  readonly Port: number
  readonly Protocol: string
  readonly Reason: string
  readonly Fix: string
}

interface TcpPortsProps {
  readonly datacenter: string
  readonly service: string
  /** Whether the service has received connections, but no requests. */
  readonly hasOnlyConnections: boolean
}

/** Renders nothing if all ports have request figures, or the server is too old to tell. */
export function TcpPorts({ datacenter, service, hasOnlyConnections }: TcpPortsProps) {
  const path = withQueryParams('/v1/internal/port-protocols', { dc: datacenter, service })
  const ports = useLiveQuery<readonly PortProtocol[]>(path, { polls: true }).value
  // Only the ports of Kubernetes Services are listed.
  if (ports?.length === 0 && hasOnlyConnections) {
    return (
      <p class="soft">
        TCP connections have no request figures. If the service speaks HTTP or gRPC, set <code>Protocol</code> in its
        service-defaults entry.
      </p>
    )
  }
  const notes = (ports ?? [])
    .filter(({ Protocol }) => Protocol === 'tcp')
    .map(
      ({ Port, Reason, Fix }) =>
        `Port ${Port} is treated as TCP and has no request figures, because ${Reason}. ${Fix.replace(/^./, (first) => first.toUpperCase())}.`,
    )
  return (
    <>
      {[...new Set(notes)].map((note) => (
        <p class="soft" key={note}>
          {note}
        </p>
      ))}
    </>
  )
}
