/**
 * Decides what this datacenter exports to a peer. The stream, the mesh gateways and the sidecars all ask here.
 */
import { foldCase, isWildcardName, matchingIntentionPatterns, ObjectIdentityMemo } from '#base'
import type { ExportedServices, Peering } from '#codec'
import { exportPatternOf, recordedOwnerOf } from '#mesh'
import type { ReadTx } from '#state'

/** Consul never exports the servers' own service. */
const SERVERS_SERVICE = 'consul'

/** By peer, and then by case-folded pattern. */
type Patterns = ReadonlyMap<string, ReadonlyMap<string, string>>

const indexes = new ObjectIdentityMemo<Patterns>()

function indexOf({ Services }: ExportedServices): Patterns {
  const byPeer = new Map<string, Map<string, string>>()
  for (const service of Services ?? []) {
    const pattern = exportPatternOf(service)
    for (const { Peer } of service.Consumers ?? [])
      if (Peer !== '') byPeer.set(Peer, (byPeer.get(Peer) ?? new Map()).set(foldCase(pattern), pattern))
  }
  return byPeer
}

function readPatterns(tx: ReadTx): Patterns {
  const entry = tx.federationEntries.get('exported-services', 'default')
  // The controllers of earlier releases wrote a secondary's resource to the primary.
  const owner = entry && recordedOwnerOf(entry)?.split('/')[0]
  return !entry || (owner && owner !== tx.datacenter) ? new Map() : indexes.get([entry], () => indexOf(entry))
}

/** Returns the peers that the exported-services entry names. */
export const consumersOfExports = (tx: ReadTx): readonly string[] => [...readPatterns(tx).keys()]

/** Returns the names that the exported-services entry lists for a peer. They may include `*` and `<namespace>_*`. */
export const exportPatternsOf = (tx: ReadTx, peer: string): readonly string[] => [
  ...(readPatterns(tx).get(peer)?.values() ?? []),
]

/** Whether a service is exported to a peer. It reads only the entry, so a wildcard also covers unregistered names. */
export function isExportedTo(tx: ReadTx, peer: string, service: string): boolean {
  const patterns = readPatterns(tx).get(peer)
  return foldCase(service) !== SERVERS_SERVICE && matchingIntentionPatterns(service).some((each) => patterns?.has(each))
}

/**
 * Returns the sorted names of the services that are exported to a peer. With a wildcard, it also watches the list of
 * service names, but no instances.
 */
export function servicesExportedTo(tx: ReadTx, peer: string): readonly string[] {
  const patterns = exportPatternsOf(tx, peer)
  const named = patterns.filter((name) => !isWildcardName(name))
  const registered = named.length === patterns.length ? [] : tx.services.ordinaryNames()
  const names = [...named, ...registered].filter((name) => !isWildcardName(name) && isExportedTo(tx, peer, name))
  return [...new Map(names.map((name) => [foldCase(name), name])).values()].sort()
}

/** Returns the peerings to which a service is exported, except terminated ones. */
export const peeringsThatImport = (tx: ReadTx, service: string): readonly Peering[] =>
  tx.peerings.all().filter(({ Name, IsTerminated }) => !IsTerminated && isExportedTo(tx, Name, service))
