/**
 * Fetches the config entries that a discovery chain is compiled from.
 */
import { foldCase } from '#base'
import type { CompiledDiscoveryChain, ConfigEntryKind, EffectiveEntry } from '#codec'
import type { TroubleshootClient } from '../client.ts'
import type { CallDiagnosisQuery } from '../facts.ts'

/**
 * Maximum number of services whose config entries are read. For services beyond this limit, the explanation does not
 * name the responsible config entry.
 */
const MAX_SERVICES = 100
const SERVICE_KINDS = ['service-resolver', 'service-defaults', 'service-router', 'service-splitter'] as const

export const configEntryLookupKey = (kind: ConfigEntryKind, name: string): string => `${kind}/${foldCase(name)}`

/**
 * Returns the entries that the caller's datacenter applies, keyed by configEntryLookupKey().
 *
 * @param chain - undefined if it could not be compiled
 * @param backends - further services that the call may be routed to
 */
export async function fetchChainEntries(
  client: TroubleshootClient,
  { source, destination, datacenter }: Pick<CallDiagnosisQuery, 'source' | 'destination' | 'datacenter'>,
  chain: CompiledDiscoveryChain | undefined,
  backends: readonly string[] = [],
): Promise<ReadonlyMap<string, EffectiveEntry>> {
  const entries = new Map<string, EffectiveEntry>()
  const read = async (kind: ConfigEntryKind, name: string) => {
    const found = await client.entry(kind, name, datacenter)
    if (found) entries.set(configEntryLookupKey(kind, name), found)
    return found?.Entry
  }
  await Promise.all([read('proxy-defaults', 'global'), source !== '' && read('service-defaults', source)])
  const names = new Set([...(chain ? servicesOf(chain) : [destination]), ...backends])
  // A redirect's target may redirect too, so the set grows during iteration.
  for (const name of names) {
    const [resolver] = await Promise.all(SERVICE_KINDS.map((kind) => read(kind, name)))
    const next = resolver?.Kind === 'service-resolver' ? resolver.Redirect?.Service : undefined
    if (next && names.size < MAX_SERVICES) names.add(next)
  }
  return entries
}

/** Returns the services that a chain references, starting with the destination. */
function servicesOf({ ServiceName, Nodes, Targets }: CompiledDiscoveryChain): Set<string> {
  const nodes = Object.values(Nodes ?? {})
  const named = [
    ServiceName,
    ...nodes.flatMap((node) => (node?.Routes ?? []).map((route) => route?.Definition?.Destination?.Service ?? '')),
    ...nodes.flatMap((node) => (node?.Splits ?? []).map((split) => split?.Definition?.Service ?? '')),
    ...Object.values(Targets ?? {}).map((target) => target?.Service ?? ''),
  ]
  return new Set([...new Set(named.filter((name) => name !== ''))].slice(0, MAX_SERVICES))
}
