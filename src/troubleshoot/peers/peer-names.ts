/**
 * Recognizes the ends of a call that are services of a cluster peer.
 */
import { foldCase, qualifiedName } from '#base'
import type { FederationStatus } from '#client'
import { type CheckServiceNode, type DiscoveryTarget, peerLocation } from '#codec'
import type { CallDiagnosisQuery } from '../facts.ts'

export interface PeerService {
  readonly peer: string
  readonly service: string
}

const ARGUMENT = /^peer:([^/]+)\/(?:([^/]+)\/)?([^/]+)$/
const VIRTUAL_NAME = /^([^.]+)\.virtual\.(?:([^.]+)\.(?:ns\.)?)??([^.]+)(\.peer)?\.[^.:]+\.?(?::\d+)?$/

const nameIn = (namespace: string | undefined, name: string) => (namespace ? qualifiedName(namespace, name) : name)

/** Parses `peer:PEER/[NAMESPACE/]SERVICE`, the form that intentions use. */
export function parsePeerService(text: string): PeerService | undefined {
  const [, peer, namespace, name = ''] = ARGUMENT.exec(text) ?? []
  return peer ? { peer, service: nameIn(namespace, name) } : undefined
}

/** Finds a peer in the destination's argument, in its virtual name, or in the caller's only upstream of that name. */
export async function findCalledPeer(
  { destination, target }: CallDiagnosisQuery,
  callers: readonly CheckServiceNode[],
  status: FederationStatus | undefined,
  isRegistered: () => Promise<boolean>,
): Promise<PeerService | undefined> {
  const [, name = '', namespace, peer = '', label] = VIRTUAL_NAME.exec(destination) ?? []
  if (label || status?.Peerings?.some(({ Name }) => Name === peer)) return { peer, service: nameIn(namespace, name) }
  const upstreams = callers
    .flatMap(({ Service }) => Service?.Proxy.Upstreams ?? [])
    .filter(({ DestinationName }) => foldCase(DestinationName) === foldCase(destination))
  const [first] = upstreams
  if (!first || target !== '' || upstreams.some(({ DestinationPeer }) => DestinationPeer === ''))
    return parsePeerService(destination)
  // A transparent proxy also reaches the local service of that name.
  const isAmbiguous = callers.some(({ Service }) => Service?.Proxy.Mode === 'transparent') && (await isRegistered())
  return isAmbiguous ? undefined : { peer: first.DestinationPeer, service: destination }
}

/** Returns a target as traffic records name it. */
export const endOfTarget = ({ Service, Datacenter, Peer }: DiscoveryTarget) => ({
  Service,
  Datacenter: Peer === '' ? Datacenter : peerLocation(Peer),
})

/** Names a target in a sentence. */
export function describeTarget({ Service, ServiceSubset, Datacenter, Peer }: DiscoveryTarget): string {
  return `${Service}${ServiceSubset && ` (${ServiceSubset})`} in ${Peer === '' ? Datacenter : `peer "${Peer}"`}`
}
