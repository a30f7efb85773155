/**
 * Finds the protocol of a call in the caller's and in the destination's sidecar, with the functions that configure them.
 */
import { ConfigEntryQuery, type NodeService, type PortProtocol, ServiceSpecificRequest } from '#codec'
import { catalog, configEntry } from '#endpoints'
import { effectivePortProtocol, namedPorts, readOpaqueString, upstreamPortProtocol } from '#mesh'
import type { TroubleshootClient } from './client.ts'
import { type CallerProtocol, fetchedValueOr, type ProtocolFacts } from './facts.ts'

/** @param isExplicit - whether the caller uses an explicit upstream */
export async function fetchProtocolFacts(
  client: TroubleshootClient,
  service: string,
  Datacenter: string,
  isExplicit = false,
): Promise<ProtocolFacts> {
  const protocolOf = async (Kind: string, Name: string) => {
    const query = ConfigEntryQuery.of({ Kind, Name, Datacenter })
    const entry = fetchedValueOr(await client.read(configEntry.get, query, ({ Entry }) => Entry), null)
    if (entry?.Kind === 'service-defaults') return entry.Protocol
    return entry?.Kind === 'proxy-defaults' ? entry.Protocol || readOpaqueString(entry.Config ?? {}, 'protocol') : ''
  }
  const args = ServiceSpecificRequest.of({ ServiceName: service, Datacenter })
  const [ofService, ofMesh, ports] = await Promise.all([
    protocolOf('service-defaults', service),
    protocolOf('proxy-defaults', 'global'),
    client.read(catalog.listPortProtocols, args, ({ Ports }) =>
      (Ports ?? []).filter(({ IsClusterIPOnly }) => !(isExplicit && IsClusterIPOnly)),
    ),
  ])
  return { ofService: ofService.toLowerCase(), ofMesh: ofMesh.toLowerCase(), ports: fetchedValueOr(ports, []) }
}

/** Returns the Service's port with this number, or its main port for 0. Servers before 0.4.0 do not mark that one. */
export function findServicePort({ ports }: ProtocolFacts, number: number): PortProtocol | undefined {
  if (number !== 0) return ports.find(({ Port }) => Port === number)
  return ports.find(({ IsMain }) => IsMain) ?? (ports.length === 1 ? ports[0] : undefined)
}

/** Returns the dialed port, unless it is the main one. */
function furtherPort(facts: ProtocolFacts, number: number): PortProtocol | undefined {
  const port = findServicePort(facts, number)
  return port === findServicePort(facts, 0) || port?.IsMain ? undefined : port
}

/**
 * @param ofChain - the protocol of the upstream's discovery chain, which reflects only config entries and `override`
 * @param override - the protocol in the upstream's config
 */
export function callerProtocol(facts: ProtocolFacts, number: number, ofChain: string, override = ''): CallerProtocol {
  const port = findServicePort(facts, number)
  if (port === undefined) return { protocol: ofChain }
  const isMain = furtherPort(facts, number) === undefined
  const ofPort = port.Source === 'appProtocol' || port.Source === 'name' ? port.Protocol : ''
  const { protocol, decidedBy } = upstreamPortProtocol({ ...facts, isMain, ofPort }, override)
  return decidedBy === 'port' ? { protocol, port } : { protocol: ofChain }
}

/** Returns the protocol in which the destination's sidecar applies intentions. */
export function destinationProtocol(facts: ProtocolFacts, number: number, sidecar: NodeService | undefined): string {
  const further = furtherPort(facts, number)
  const ofPort = further?.Protocol ?? namedPorts(sidecar ?? null).find(({ Default }) => Default)?.Protocol ?? ''
  const ofService = readOpaqueString(sidecar?.Proxy.Config ?? {}, 'protocol') || facts.ofService
  return effectivePortProtocol({ isMain: further === undefined, ofService, ofPort, ofMesh: facts.ofMesh }).protocol
}

/** Says which protocol a service uses, and why if one of its ports decides. */
export const describeProtocol = (service: string, { protocol, port }: CallerProtocol, where = ''): string =>
  `${service} uses protocol ${protocol}${where}${port ? ` on port ${port.Port}, because ${port.Reason}` : ''}`
