/**
 * Describes the import of a Consul snapshot, for `snapshot restore` and `snapshot inspect`.
 */
import { escapeLine } from '#base'
import type { RestoreReport } from '#codec'
import type { ConsulSnapshotSummary } from '#endpoints'

const listed = (title: string, items: readonly string[] | null): readonly string[] =>
  items?.length ? [`${title}:`, ...items.map((item) => `  - ${escapeLine(item)}`)] : []

/** Returns no lines for a Hanse snapshot. */
export function importLines(report: RestoreReport['Import'], isPlanned: boolean): readonly string[] {
  if (report === null) return []
  const counts = Object.entries(report.Imported ?? {}).map(([kind, count]) => `${kind}: ${count}`)
  return [
    ...listed(isPlanned ? 'Would import from Consul' : 'Imported from Consul', counts.sort()),
    ...listed(isPlanned ? 'Would skip' : 'Skipped', report.Skipped),
  ]
}

/** Describes a snapshot and predicts its import. */
export function consulLines(summary: ConsulSnapshotSummary): readonly string[] {
  const { version, datacenter, role, servers, agents, peerings, counts, skipped, refusals } = summary
  const origin = `Created by Consul ${version || '(unknown version)'} in datacenter "${datacenter}" (role: ${role})`
  return [
    `${escapeLine(origin)}. Servers: ${servers.length}, client agents: ${agents.length}`,
    ...(summary.vault
      ? ["The CA's keys are in Vault, so the servers request an intermediate CA after the import"]
      : []),
    ...importLines({ Imported: counts, Skipped: skipped }, true),
    ...listed('The import would be refused because of', refusals),
    ...(peerings.length > 0 ? ['The import needs -drop-peerings'] : []),
  ]
}

/** The same facts as `consulLines()`, for `-format=json`. */
export const consulJson = (summary: ConsulSnapshotSummary) => ({
  Version: summary.version,
  Datacenter: summary.datacenter,
  Role: summary.role,
  Servers: summary.servers.map(({ Node }) => Node),
  Agents: summary.agents.length,
  Peerings: summary.peerings,
  Imported: summary.counts,
  Skipped: summary.skipped,
  Refusals: summary.refusals,
})
