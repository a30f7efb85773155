/**
 * Rejects intentions that specify a source datacenter or a namespace wildcard while some servers in the federation do not
 * support that feature.
 *
 * Consul receives such an intention as a wider deny (`downgradeDatacenterIntentions` and
 * `downgradeNamespaceIntentions` in codec/). That is safe but not what the operator specified, so new intentions of this
 * kind are rejected while such servers exist. An intention written before those servers joined remains, and can be
 * changed or deleted.
 */
import { foldCase } from '#base'
import { findActiveFederationMember } from '#ca'
import type { ConfigEntry, Intention, ServiceIntentions } from '#codec'
import type { ReadTx } from '#state'
import { endpointError } from '../errors.ts'
import type { FederatedServer, IntentionFeatureSupport, OperationDependencies } from '../operation-dependencies.ts'
import { describeAddedNamespaceWildcard } from './namespace-wildcards.ts'

const describe = ({ node, datacenter, isHanse, build }: FederatedServer): string =>
  `"${node}" in "${datacenter}" (${isHanse ? 'an unsupported release' : `Consul ${build}`})`

/** Names the servers that lack a feature, or may. */
export const describeLacking = ({ unaware, unheard }: IntentionFeatureSupport): readonly string[] => [
  ...unaware.map(describe),
  ...unheard.map((datacenter) => `the servers of "${datacenter}" (not seen yet)`),
]

/**
 * Lists the datacenters that must support a feature. It skips a former primary that was declared lost: its servers may
 * never be seen again, which would block writes forever.
 */
export const replicatingDatacenters = (tx: ReadTx): readonly string[] =>
  tx.federationStates
    .all()
    .flatMap(({ Datacenter }) =>
      findActiveFederationMember(tx.federationTrust(), Datacenter)?.Lost ? [] : [Datacenter],
    )

/**
 * Throws if a write uses an intention feature that some server does not support. `callers` describes a newly added
 * source with a datacenter, and `intention` a newly added namespace wildcard. Each is undefined if the write adds none.
 */
function rejectIfUnsupported(
  { callers, intention }: { readonly callers: string | undefined; readonly intention: string | undefined },
  support: () => IntentionFeatureSupport,
): void {
  if (callers === undefined && intention === undefined) return
  const servers = describeLacking(support())
  if (servers.length === 0) return
  if (callers !== undefined) throw endpointError('CALLER_DATACENTER_UNKNOWN', { callers, servers })
  if (intention !== undefined) throw endpointError('NAMESPACE_WILDCARD_UNSUPPORTED', { intention, servers })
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
 * Rejects a config entry write in the primary datacenter if it adds an intention that some server cannot enforce.
 *
 * @throws HanseError CALLER_DATACENTER_UNKNOWN if the entry adds an intention with a source datacenter while some
 *   server in the federation does not support source datacenters; NAMESPACE_WILDCARD_UNSUPPORTED if the same is true of
 *   a namespace wildcard
 */
export function requireEnforceableIntentions(
  { callerDatacenters }: OperationDependencies,
  tx: ReadTx,
  before: ConfigEntry | undefined,
  entry: ConfigEntry,
): void {
  if (entry.Kind !== 'service-intentions' || callerDatacenters === undefined) return
  const known = sourcesWithDatacenter(before?.Kind === 'service-intentions' ? before : undefined)
  const added = [...sourcesWithDatacenter(entry)].find(([key]) => !known.has(key))
  rejectIfUnsupported({ callers: added?.[1], intention: describeAddedNamespaceWildcard(entry, before) }, () =>
    callerDatacenters(replicatingDatacenters(tx)),
  )
}

/**
 * Rejects an intention write before it is forwarded to the primary, if the primary would misinterpret the intention's
 * source datacenter or namespace wildcard.
 * @throws HanseError CALLER_DATACENTER_UNKNOWN, NAMESPACE_WILDCARD_UNSUPPORTED
 */
export function requirePrimarySupportsIntention(
  { callerDatacenters }: OperationDependencies,
  primary: string,
  about: ConfigEntry | Intention | null,
): void {
  if (about === null || callerDatacenters === undefined) return
  const callers = 'Kind' in about ? entryCallers(about) : intentionCallers(about)
  rejectIfUnsupported({ callers, intention: describeAddedNamespaceWildcard(about) }, () => {
    const { unaware, unheard } = callerDatacenters([primary])
    return { unaware: unaware.filter(({ datacenter }) => datacenter === primary), unheard }
  })
}

const entryCallers = (entry: ConfigEntry): string | undefined =>
  entry.Kind === 'service-intentions' ? [...sourcesWithDatacenter(entry).values()][0] : undefined

const intentionCallers = ({ SourceName, SourceDatacenter }: Intention): string | undefined =>
  SourceDatacenter === '' ? undefined : describeSource(SourceName, SourceDatacenter)
