/**
 * Reads which running pods have changed their identity (mesh/proxy-config/renamed-callers.ts). A datacenter publishes
 * its own in its federation state, as "<name> <earlier name>". A false claim can only restrict that datacenter's callers.
 */
import { foldCase, intentionNamespace } from '#base'
import { POD_NAMESPACE_META_KEY, podFactsIn, type RenamedCaller } from '#mesh'
import type { ReadTx } from '#state'

const MAX_RENAMES = 256
const RENAME = /^[\w.-]{1,127} [\w.-]{1,127}$/

/** Returns the renames of this datacenter. Beyond the limit, the namespaces with the most renames lose theirs first. */
export function listLocalRenames(tx: ReadTx): readonly string[] {
  const sidecars = tx.services
    .renamed()
    .filter(({ Kind, Meta }) => Kind === 'connect-proxy' && Meta?.[POD_NAMESPACE_META_KEY])
  const pairs = sidecars.flatMap(({ Proxy: { DestinationServiceName, Config } }) =>
    podFactsIn(Config).earlierIdentities.map((earlier) => foldCase(`${DestinationServiceName} ${earlier}`)),
  )
  const valid = [...new Set(pairs)].filter((pair) => RENAME.test(pair)).sort()
  return [...Map.groupBy(valid, (pair) => intentionNamespace(nameOf(pair))).values()]
    .flatMap((own) => own.map((pair, rank) => ({ pair, rank })))
    .sort((a, b) => a.rank - b.rank)
    .slice(0, MAX_RENAMES)
    .map(({ pair }) => pair)
}

const nameOf = (pair: string): string => pair.slice(0, pair.indexOf(' '))

/** Returns the renamed callers of all datacenters. */
export function readRenamedCallers(tx: ReadTx, here: string): readonly RenamedCaller[] {
  const others = tx.federationStates.all().filter(({ Datacenter }) => Datacenter !== here)
  return [{ Datacenter: here, RenamedCallers: listLocalRenames(tx) }, ...others].flatMap(
    ({ Datacenter, RenamedCallers }) => {
      const pairs = (RenamedCallers ?? []).slice(0, MAX_RENAMES).filter((pair) => RENAME.test(pair))
      return Array.from(Map.groupBy(pairs.map(foldCase), nameOf), ([name, own]) => ({
        datacenter: Datacenter.toLowerCase(),
        name,
        earlier: own.map((pair) => pair.slice(name.length + 1)),
      }))
    },
  )
}
