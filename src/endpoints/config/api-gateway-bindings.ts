/**
 * Recomputes `bound-api-gateway` entries in the same transaction as any change to their inputs. Secondaries receive the
 * bound entries by replication, which is what API gateways in Consul datacenters expect.
 */
import type { ConfigEntryKind } from '#codec'
import { bindApiGateway, GATEWAY_BINDING_ENTRY_KINDS, normalizeAndHashEntry } from '#mesh'
import type { WriteTx } from '#state'
import { configEntrySourceForWrites } from './entry-source.ts'

/**
 * Rebinds the routes and certificates of all API gateways if the changed kind can affect them.
 *
 * @param changed - the kind of the entry that was just written or deleted
 */
export function bindApiGateways(tx: WriteTx, changed: ConfigEntryKind): void {
  if (!GATEWAY_BINDING_ENTRY_KINDS.has(changed)) return
  const entries = configEntrySourceForWrites(tx)
  for (const gateway of entries.all('api-gateway'))
    tx.putConfigEntry(normalizeAndHashEntry(bindApiGateway(entries, gateway)))
  for (const { Name } of entries.all('bound-api-gateway')) {
    if (entries.get('api-gateway', Name) === undefined) tx.deleteConfigEntry('bound-api-gateway', Name)
  }
}
