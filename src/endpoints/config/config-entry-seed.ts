/**
 * Bootstraps config entries from the server configuration. An entry is written only if it does not exist, so later
 * changes are preserved.
 */
import { errorMessageOf, type Logger } from '#base'
import { type ConfigEntry, configEntryName } from '#codec'
import { findIneffectiveSettings, validateConfigEntryWrite } from '#mesh'
import type { State } from '#state'
import { bindApiGateways } from './api-gateway-bindings.ts'
import { configEntrySourceForWrites } from './entry-source.ts'

/**
 * Writes the missing entries. An entry that conflicts with stored entries is logged and skipped. An entry with an
 * ineffective setting is written, so that its other settings apply; the federation status reports it.
 *
 * @throws HanseError STORE_* if the store cannot be written
 */
export async function seedConfigEntries(
  state: State,
  { entries, datacenter, log }: { entries: readonly ConfigEntry[]; datacenter: string; log: Logger },
): Promise<void> {
  for (const entry of entries) {
    const [kind, name] = [entry.Kind, configEntryName(entry)]
    const { value: refused } = await state.write((tx) => {
      if (tx.federationEntries.get(kind, name) !== undefined) return undefined
      try {
        tx.putConfigEntry(
          validateConfigEntryWrite(configEntrySourceForWrites(tx), entry, datacenter, findIneffectiveSettings),
        )
        bindApiGateways(tx, entry.Kind)
      } catch (error) {
        return errorMessageOf(error)
      }
      return undefined
    })
    if (refused !== undefined) log.error('rejected a bootstrap config entry', { kind, name, error: refused })
  }
}
