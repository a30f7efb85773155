/**
 * Rejects intentions that specify a source datacenter while some servers in the federation do not support that field.
 *
 * Consul and earlier Hanse versions receive such an intention as a deny for the source service in all datacenters
 * (`downgradeDatacenterIntentions` in codec/). That is safe but not what the operator specified, so new intentions of this kind
 * are rejected while such servers exist. An intention written before those servers joined remains, and can be changed
 * or deleted.
 */
import { foldCase } from '#base'
import type { ConfigEntry, Intention, ServiceIntentions } from '#codec'
import type { ReadTx } from '#state'
import { endpointError } from '../errors.ts'
import type { FederatedServer, Ports, SourceDatacenterSupport } from '../ports.ts'

const describe = ({ node, datacenter, isHanse, build }: FederatedServer): string =>
  `"${node}" in "${datacenter}" (${isHanse ? 'an earlier release' : `Consul ${build}`})`

function rejectIfUnsupported(callers: string, { unaware, unheard }: SourceDatacenterSupport): void {
  const silent = unheard.map((datacenter) => `the servers of "${datacenter}" (not seen yet)`)
  const servers = [...unaware.map(describe), ...silent]
  if (servers.length > 0) throw endpointError('CALLER_DATACENTER_UNKNOWN', { callers, servers })
}

const describeSource = (name: string, datacenter: string): string => `"${name}" in datacenter "${datacenter}"`

/** Returns the intention sources in the entry that specify a source datacenter. */
function sourcesWithDatacenter(entry: ServiceIntentions | undefined): ReadonlyMap<string, string> {
  const sources = (entry?.Sources ?? []).filter((source) => source !== null)
  const named = sources.filter(({ Datacenter }) => Datacenter !== '')
  return new Map(
    named.map(({ Name, Datacenter }) => [
      JSON.stringify([foldCase(Name), Datacenter]),
      describeSource(Name, Datacenter),
    ]),
  )
}

/**
 * Validates a config entry write in the primary.
 *
 * @throws HanseError CALLER_DATACENTER_UNKNOWN if the entry adds an intention with a source datacenter while some
 *   server in the federation does not support source datacenters
 */
export function requireEnforceableIntentions(
  { callerDatacenters }: Ports,
  tx: ReadTx,
  before: ConfigEntry | undefined,
  entry: ConfigEntry,
): void {
  if (entry.Kind !== 'service-intentions' || callerDatacenters === undefined) return
  const known = sourcesWithDatacenter(before?.Kind === 'service-intentions' ? before : undefined)
  const added = [...sourcesWithDatacenter(entry)].find(([key]) => !known.has(key))
  if (added === undefined) return
  rejectIfUnsupported(added[1], callerDatacenters(tx.federationStates.all().map(({ Datacenter }) => Datacenter)))
}

/**
 * Rejects an intention write before it is forwarded to the primary, if the primary would misinterpret the intention's
 * source datacenter.
 * @throws HanseError CALLER_DATACENTER_UNKNOWN
 */
export function requirePrimarySupport(
  { callerDatacenters }: Ports,
  primary: string,
  about: ConfigEntry | Intention | null,
): void {
  if (about === null || callerDatacenters === undefined) return
  const callers = 'Kind' in about ? entryCallers(about) : intentionCallers(about)
  if (callers === undefined) return
  const { unaware, unheard } = callerDatacenters([primary])
  rejectIfUnsupported(callers, { unaware: unaware.filter(({ datacenter }) => datacenter === primary), unheard })
}

const entryCallers = (entry: ConfigEntry): string | undefined =>
  entry.Kind === 'service-intentions' ? [...sourcesWithDatacenter(entry).values()][0] : undefined

const intentionCallers = ({ SourceName, SourceDatacenter }: Intention): string | undefined =>
  SourceDatacenter === '' ? undefined : describeSource(SourceName, SourceDatacenter)
