/**
 * Finds the protocol of a call in the caller's and in the destination's sidecar, with the functions that configure them.
 */

import { foldCase } from '#base'
import {
  type ConfigEntry,
  DCSpecificRequest,
  type NodeService,
  type PortProtocol,
  ServiceSpecificRequest,
} from '#codec'
import { catalog } from '#endpoints'
import {
  ConfigEntrySet,
  effectivePortProtocol,
  effectivePortProtocols,
  namedPorts,
  readOpaqueString,
  upstreamPortProtocol,
} from '#mesh'
import { recordsSeenFrom } from '#state'
import type { TroubleshootClient } from './client.ts'
import { type CallerProtocol, fetchedValueOr, type ProtocolFacts } from './facts.ts'

interface Caller {
  /** Whether it uses an explicit upstream. */
  readonly isExplicit?: boolean
  /** Its Kubernetes cluster, if it is in the service's datacenter. */
  readonly cluster?: string | undefined
}

/** Reads what decides the protocols of a service's ports. */
export async function fetchProtocolFacts(
  client: TroubleshootClient,
  service: string,
  Datacenter: string,
  { isExplicit, cluster }: Caller = {},
): Promise<ProtocolFacts> {
  const entries: ConfigEntry[] = []
  const protocolOf = async (Kind: string, Name: string) => {
    const entry = (await client.entry(Kind, Name, Datacenter))?.Entry
    if (entry) entries.push(entry)
    if (entry?.Kind === 'service-defaults') return entry.Protocol
    return entry?.Kind === 'proxy-defaults' ? entry.Protocol || readOpaqueString(entry.Config ?? {}, 'protocol') : ''
  }
  const args = ServiceSpecificRequest.of({ ServiceName: service, Datacenter })
  const [ofService, ofMesh, listed] = await Promise.all([
    protocolOf('service-defaults', service),
    protocolOf('proxy-defaults', 'global'),
    client.read(catalog.listPortProtocols, args, ({ Ports }) => Ports ?? []),
  ])
  let ports = fetchedValueOr(listed, [])
  // That list merges the clusters. Only the records tell them apart, but those are large and need `mesh:read`.
  if (cluster !== undefined && isAmbiguous(ports)) {
    const own = await client.read(
      catalog.listKubernetesServices,
      DCSpecificRequest.of({ Datacenter }),
      ({ Services }) =>
        recordsSeenFrom(
          (Services ?? []).filter(({ Service }) => foldCase(Service) === foldCase(service)),
          cluster,
        ),
    )
    if ('value' in own)
      ports = own.value.flatMap((record) => effectivePortProtocols(new ConfigEntrySet(entries), record))
  }
  return {
    ofService: ofService.toLowerCase(),
    ofMesh: ofMesh.toLowerCase(),
    ports: ports.filter(({ IsClusterIPOnly }) => !(isExplicit && IsClusterIPOnly)),
  }
}

const isAmbiguous = (ports: readonly PortProtocol[]): boolean =>
  ports.filter(({ IsMain }) => IsMain).length > 1 || new Set(ports.map(({ Port }) => Port)).size < ports.length

/** Returns the Service's port with this number or, for 0, its main or only port. */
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
