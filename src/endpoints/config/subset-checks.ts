/**
 * Validation of service-resolver subsets against the catalog. Subsets that are already stored and unchanged are
 * skipped.
 */
import { HanseError } from '#base'
import { type ConfigEntry, compileFilter } from '#codec'
import { meshError } from '#mesh'
import type { ReadTx } from '#state'
import { listMeshCapableInstances } from '../catalog/gateway-links.ts'
import { checkServiceNodeFilterFields } from '../filter-fields.ts'

/**
 * Validates the subsets of a service-resolver. @throws HanseError ENTRY_INVALID for an invalid filter, or if a subset's
 * SNI name collides with the SNI name of a service
 */
export function validateResolverSubsets(tx: ReadTx, before: ConfigEntry | undefined, entry: ConfigEntry): void {
  if (entry.Kind !== 'service-resolver') return
  const known = new Map(Object.entries((before?.Kind === entry.Kind ? before.Subsets : null) ?? {}))
  for (const [subset, { Filter }] of Object.entries(entry.Subsets ?? {})) {
    const reject = (problem: string) =>
      meshError('ENTRY_INVALID', { problem: `Subsets["${subset}"]${problem}`, kind: entry.Kind, name: entry.Name })
    const namesake = `${subset}.${entry.Name}`
    if (!known.has(subset) && listMeshCapableInstances(tx, namesake).length > 0) {
      throw reject(` would have the same TLS server name as the service ${JSON.stringify(namesake)}`)
    }
    if (known.get(subset)?.Filter === Filter) continue
    try {
      compileFilter(Filter, checkServiceNodeFilterFields)
    } catch (thrown) {
      if (!(thrown instanceof HanseError)) throw thrown
      throw reject(`.Filter is not a valid filter: ${thrown.facts['problem']}`)
    }
  }
}
