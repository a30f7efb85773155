/**
 * Finds the failovers that a datacenter's proxies apply. It reads compiled discovery chains, so that subsets, redirects
 * and local entries count as they do for a call.
 */
import { foldCase } from '#base'
import {
  type CompiledDiscoveryChain,
  type ConfigEntry,
  DiscoveryChainRequest,
  DiscoveryTarget,
  type ServiceResolver,
} from '#codec'
import { discoveryChain } from '#endpoints'
import type { TroubleshootClient } from '../client.ts'
import { type FetchResult, fetchedValueOr } from '../facts.ts'
import type { ObservedCalls } from './observed-calls.ts'

/** A service or subset, and where its calls go while it has no healthy instance. */
export interface Failover {
  readonly primary: DiscoveryTarget
  /** In the order in which a proxy tries them. */
  readonly standbys: readonly DiscoveryTarget[]
  /** Configured targets that the chain leaves out, because their mesh gateways cannot route the subset. */
  readonly skipped: readonly DiscoveryTarget[]
}

const ROUTING_KINDS = ['service-resolver', 'service-splitter', 'service-router']

export const hasFailover = (entry: ConfigEntry): entry is ServiceResolver =>
  entry.Kind === 'service-resolver' && Object.keys(entry.Failover ?? {}).length > 0

/** Lists the entries that route calls in a datacenter. */
export async function fetchRoutingEntries(
  client: TroubleshootClient,
  datacenter: string,
): Promise<FetchResult<readonly ConfigEntry[]>> {
  const lists = await Promise.all(ROUTING_KINDS.map((kind) => client.entries(kind, datacenter)))
  return (
    lists.find((list) => 'error' in list) ?? {
      value: lists.flatMap((list) => fetchedValueOr(list, [])),
      isPartial: lists.some((list) => 'value' in list && list.isPartial),
    }
  )
}

/** Returns each failover once, and the reason for each chain that could not be read. */
export async function findFailovers(
  client: TroubleshootClient,
  datacenter: string,
  entries: readonly ConfigEntry[],
  calls: ObservedCalls,
): Promise<{ readonly failovers: readonly Failover[]; readonly unread: readonly string[] }> {
  const resolvers = new Map(entries.filter(hasFailover).map((entry) => [foldCase(entry.Name), entry]))
  const found = new Map<string, Failover>()
  const unread: string[] = []
  const read = async (Name: string, EvaluateInDatacenter: string) => {
    const args = DiscoveryChainRequest.of({ Name, Datacenter: datacenter, EvaluateInDatacenter })
    const chain = await client.read(discoveryChain.get, args, ({ Chain }) => Chain)
    if ('error' in chain) unread.push(`the discovery chain of ${Name}: ${chain.error.message}`)
    const failovers = 'value' in chain && chain.value ? failoversOf(chain.value, resolvers) : []
    for (const failover of failovers) found.set(failover.primary.ID, failover)
    return failovers
  }
  // Only the chain that selects a subset has its failover, and that may be the chain of another service.
  for (const name of new Set(entries.flatMap(chainToRead))) await read(name, datacenter)
  // An upstream that names another datacenter fails over from there.
  const covered = new Set([...found.values()].flatMap(({ primary, standbys }) => [primary, ...standbys]).map(placeOf))
  for (const { Name: Service } of resolvers.values())
    for (const Datacenter of calls.datacentersOf(Service))
      if (Datacenter !== datacenter && !covered.has(placeOf({ Service, Datacenter }))) await read(Service, Datacenter)
  return { failovers: [...found.values()], unread }
}

const placeOf = ({ Service, Datacenter }: Pick<DiscoveryTarget, 'Service' | 'Datacenter'>) =>
  `${foldCase(Service)}/${Datacenter}`

function chainToRead(entry: ConfigEntry): readonly string[] {
  if (entry.Kind === 'service-resolver') return entry.Redirect || hasFailover(entry) ? [entry.Name] : []
  return entry.Kind === 'service-router' || entry.Kind === 'service-splitter' ? [entry.Name] : []
}

function failoversOf(
  { Nodes, Targets }: CompiledDiscoveryChain,
  resolvers: ReadonlyMap<string, ServiceResolver>,
): readonly Failover[] {
  return Object.values(Nodes ?? {}).flatMap((node) => {
    const primary = Targets?.[node?.Resolver?.Target ?? '']
    if (primary?.Peer !== '') return []
    const standbys = (node?.Resolver?.Failover?.Targets ?? []).flatMap((id) => Targets?.[id] ?? [])
    const skipped = skippedTargets(primary, standbys, resolvers.get(foldCase(primary.Service)))
    return standbys.length + skipped.length > 0 ? { primary, standbys, skipped } : []
  })
}

function skippedTargets(
  primary: DiscoveryTarget,
  standbys: readonly DiscoveryTarget[],
  resolver: ServiceResolver | undefined,
): readonly DiscoveryTarget[] {
  const policies = resolver?.Failover ?? {}
  const policy = policies[Object.hasOwn(policies, primary.ServiceSubset) ? primary.ServiceSubset : '*']
  if (!policy) return []
  const named = policy.Targets?.length
    ? policy.Targets
    : (policy.Datacenters ?? []).map((Datacenter) => ({ ...policy, Datacenter }))
  const reached = new Set(['', ...[primary, ...standbys].map(({ Datacenter }) => foldCase(Datacenter))])
  return named.flatMap(({ Service: name, ServiceSubset: subset, Datacenter }) => {
    const Service = name || primary.Service
    const ServiceSubset = subset || (Service === primary.Service ? primary.ServiceSubset : '')
    const isSkipped = ServiceSubset !== '' && !reached.has(foldCase(Datacenter))
    return isSkipped ? DiscoveryTarget.of({ Service, ServiceSubset, Datacenter }) : []
  })
}
