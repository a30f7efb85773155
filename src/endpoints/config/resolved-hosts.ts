/**
 * The stored addresses of Destinations' host names, which proxy-watch/resolved-hosts.ts writes: reports the names that
 * have none, and removes the records that no Destination needs.
 */
import { type Clock, errorMessageOf, type Logger, MINUTE_MS } from '#base'
import type { ConfigEntry } from '#codec'
import { destinationNamespaceOf, isResolvedDestination, resolvedHostIdOf, serviceProtocol } from '#mesh'
import type { ReadTx, State } from '#state'
import { linkedGatewayNames } from '../catalog/gateway-links.ts'
import { configEntrySourceForReads } from './entry-source.ts'

const DELETIONS_PER_WRITE = 50

/** Returns the names that servers ask for, with their records. Any other record would become outdated. */
function readNamesInUse(tx: ReadTx, entry: ConfigEntry) {
  if (entry.Kind !== 'service-defaults' || !entry.Destination) return []
  if (linkedGatewayNames(tx, 'terminating-gateway', entry.Name).size === 0) return []
  const { Addresses, Port } = entry.Destination
  const protocol = serviceProtocol(configEntrySourceForReads(tx), entry.Name)
  return (Addresses ?? [])
    .filter((host) => isResolvedDestination(host, Port, protocol))
    .map((host) => ({ host, record: tx.resolvedHosts.get(resolvedHostIdOf(host, destinationNamespaceOf(entry))) }))
}

/** Describes the host names of a linked Destination for which the servers have no address. */
export const readUnresolvedHosts = (tx: ReadTx, entry: ConfigEntry): readonly string[] =>
  readNamesInUse(tx, entry).flatMap(({ host, record }) =>
    record?.Problem
      ? `the servers cannot resolve "${host}" (${record.Problem}), so sidecars recognize it only by its TLS server name`
      : [],
  )

function readUnusedRecords(tx: ReadTx) {
  const all = tx.resolvedHosts.all()
  const entries = all.length > 0 ? configEntrySourceForReads(tx).all('service-defaults') : []
  const used = new Set(entries.flatMap((entry) => readNamesInUse(tx, entry)).map(({ record }) => record))
  return all.filter((record) => !used.has(record))
}

/** Starts the leader's task that removes unused records. Returns a function that stops it. */
export function startResolvedHostCleanup(
  state: State,
  { clock, log }: { readonly clock: Clock; readonly log: Logger },
): () => void {
  const clean = async () => {
    const unused = state.readUntracked(readUnusedRecords)
    for (let at = 0; at < unused.length; at += DELETIONS_PER_WRITE)
      await state.write((tx) => unused.slice(at, at + DELETIONS_PER_WRITE).map((each) => tx.deleteResolvedHost(each)))
  }
  const timer = clock.every(MINUTE_MS, () =>
    clean().catch((error: unknown) =>
      log.debug('failed to remove the addresses of unused host names', { error: errorMessageOf(error) }),
    ),
  )
  return () => timer.cancel()
}
