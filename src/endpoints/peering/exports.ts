/**
 * Decides what this datacenter exports to a peer. The stream, the mesh gateways and the sidecars all ask here.
 */
import type { Peering } from '#codec'
import type { ReadTx } from '#state'
import { configEntrySourceForReads } from '../config/entry-source.ts'

/** Consul never exports the servers' own service. */
const SERVERS_SERVICE = 'consul'

const exportRules = (tx: ReadTx) => configEntrySourceForReads(tx).get('exported-services', 'default')?.Services ?? []

const ordinaryServiceNames = (tx: ReadTx) =>
  [...tx.services.names().keys()].filter((name) => tx.services.named(name).some(({ service }) => service.Kind === ''))

/** Returns the names that the exported-services entry lists for a peer. They may include `*`. */
export const exportPatternsOf = (tx: ReadTx, peer: string): readonly string[] =>
  exportRules(tx).flatMap(({ Name, Consumers }) => (Consumers?.some(({ Peer }) => Peer === peer) ? [Name] : []))

/** Returns the sorted names of the services that are exported to a peer. */
export function servicesExportedTo(tx: ReadTx, peer: string): readonly string[] {
  const names = exportPatternsOf(tx, peer).flatMap((name) => (name === '*' ? ordinaryServiceNames(tx) : [name]))
  return [...new Set(names)].filter((name) => name !== SERVERS_SERVICE).sort()
}

/** Returns the peerings to which a service is exported, except terminated ones. */
export const peeringsThatImport = (tx: ReadTx, service: string): readonly Peering[] =>
  tx.peerings
    .all()
    .filter(
      ({ Name, IsTerminated }) =>
        !IsTerminated &&
        service !== SERVERS_SERVICE &&
        exportPatternsOf(tx, Name).some((name) => name === '*' || name === service),
    )
