/**
 * Explains the rows of `hanse traffic` that have no request figures.
 */
import { PORT_PROTOCOLS_RESOURCE } from '#client'
import { jsonOmitEmpty, list, type ServiceTraffic, string, struct, type TrafficSummary, uint } from '#codec'
import type { AgentApi } from '../agent-api.ts'

/** A port that is treated as TCP, why, and how to change that. */
const TcpPort = struct('TcpPort', { Service: string, Datacenter: string, Port: uint, Reason: string, Fix: string })
export type TcpPort = ReturnType<typeof TcpPort.of>

/** What the command adds to the servers' summary. It is part of the JSON output. */
export const TcpPortNotes = struct('TcpPortNotes', { TcpPorts: jsonOmitEmpty(list(TcpPort)) })

const hasOnlyConnections = ({ Figures }: ServiceTraffic): boolean =>
  Figures.Requests === 0 && Figures.Connections + Figures.OpenConnections > 0

/**
 * Returns the TCP ports of the services that received only connections.
 *
 * @param service - a service whose TCP ports are listed even if it received requests on another port
 */
export async function fetchTcpPorts(
  agent: AgentApi,
  { Services, Datacenters }: TrafficSummary,
  service: string | undefined,
): Promise<readonly TcpPort[]> {
  const asked = (Datacenters ?? []).map(async ({ Datacenter, Status }) => {
    const rows = (Services ?? []).filter((row) => row.Datacenter === Datacenter && (service || hasOnlyConnections(row)))
    if (Status !== 'ok' || rows.length === 0) return []
    // The figures are still of use without the notes, which the token may not be allowed to read.
    const ports = await agent
      .get('Error querying protocols', PORT_PROTOCOLS_RESOURCE, { dc: Datacenter, service })
      .catch(() => null)
    const names = new Set(rows.map(({ Service }) => Service))
    return (ports ?? [])
      .filter(({ Service, Protocol }) => Protocol === 'tcp' && names.has(Service))
      .map(({ Service, Port, Reason, Fix }) => ({ Service, Datacenter, Port, Reason, Fix }))
  })
  return (await Promise.all(asked)).flat()
}
