/**
 * Rejects new wildcards, CIDRs and target ports in Destinations while some member would not apply them. A member that
 * joins later receives the entry without them (codec/shapes/config-entries-defaults.ts).
 */
import { type ConfigEntry, configEntryName, destinationExtensionsOf } from '#codec'
import type { ReadTx } from '#state'
import { endpointError } from '../errors.ts'
import type { IntentionFeatureSupport, OperationDependencies } from '../operation-dependencies.ts'
import { describeLacking, replicatingDatacenters } from './caller-datacenters.ts'

const extensionsOf = (entry: ConfigEntry | undefined): readonly string[] =>
  entry?.Kind === 'service-defaults' ? destinationExtensionsOf(entry.Destination) : []

const supportOf = ({ callerDatacenters }: OperationDependencies, datacenters: readonly string[]) =>
  callerDatacenters?.(datacenters) ?? { unaware: [], unheard: [] }

function rejectIfLacking(extension: string, entry: ConfigEntry, support: IntentionFeatureSupport): void {
  const members = [...new Set(describeLacking(support))]
  const what = `${extension} of ${entry.Kind} "${configEntryName(entry)}"`
  if (members.length > 0) throw endpointError('DESTINATION_UNSUPPORTED', { what, members })
}

/** Checks a write in the primary datacenter. @throws HanseError DESTINATION_UNSUPPORTED */
export function requireMembersServeDestination(
  ports: OperationDependencies,
  tx: ReadTx,
  before: ConfigEntry | undefined,
  entry: ConfigEntry,
): void {
  const known = new Set(extensionsOf(before))
  const added = extensionsOf(entry).find((each) => !known.has(each))
  if (added === undefined) return
  const { unaware, unheard } = supportOf(ports, replicatingDatacenters(tx))
  // Consul's client agents configure their proxies themselves.
  const consul = (ports.consulMembers?.list() ?? []).map((each) => ({ ...each, isHanse: false }))
  rejectIfLacking(added, entry, { unaware: [...unaware, ...consul], unheard })
}

/** Checks a write before it is forwarded to a primary that might store only a part. @throws HanseError DESTINATION_UNSUPPORTED */
export function requirePrimaryServesDestination(
  ports: OperationDependencies,
  primary: string,
  entry: ConfigEntry,
): void {
  const [extension] = extensionsOf(entry)
  if (extension === undefined) return
  const { unaware, unheard } = supportOf(ports, [primary])
  rejectIfLacking(extension, entry, { unaware: unaware.filter(({ datacenter }) => datacenter === primary), unheard })
}
