/**
 * Finds the failovers that a datacenter's proxies apply. It reads compiled discovery chains, so that subsets, redirects
 * and local entries count as they do for a call.
 */
import { foldCase } from '#base'
import {
  type CompiledDiscoveryChain,
  type ConfigEntry,
  configEntryName,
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

const hasFailover = (entry: ConfigEntry): entry is ServiceResolver =>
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

/** Returns each failover once, the chains that entries change, and the reason for each that could not be read. */
export async function findFailovers(
  client: TroubleshootClient,
  datacenter: string,
  entries: readonly ConfigEntry[],
  calls: ObservedCalls,
): Promise<{ failovers: readonly Failover[]; chains: readonly CompiledDiscoveryChain[]; unread: readonly string[] }> {
  const resolvers = new Map(entries.filter(hasFailover).map((entry) => [foldCase(entry.Name), entry]))
  const found = new Map<string, Failover>()
  const unread: string[] = []
  const chains: CompiledDiscoveryChain[] = []
  const read = async (Name: string, EvaluateInDatacenter: string) => {
    const args = DiscoveryChainRequest.of({ Name, Datacenter: datacenter, EvaluateInDatacenter })
    const chain = await client.read(discoveryChain.get, args, ({ Chain }) => Chain)
    if ('error' in chain) unread.push(`the discovery chain of ${Name}: ${chain.error.message}`)
    if (!('value' in chain && chain.value)) return
    if (EvaluateInDatacenter === datacenter) chains.push(chain.value)
    for (const failover of failoversOf(chain.value, resolvers)) found.set(failover.primary.ID, failover)
  }
  // Only the chain that selects a subset has its failover, and that may be the chain of another service.
  for (const name of new Set(entries.filter(changesTargets).map(configEntryName))) await read(name, datacenter)
  // An upstream that names another datacenter fails over from there.
  const covered = new Set([...found.values()].flatMap(({ primary, standbys }) => [primary, ...standbys]).map(placeOf))
  for (const { Name: Service } of resolvers.values())
    for (const Datacenter of calls.datacentersOf(Service))
      if (Datacenter !== datacenter && !covered.has(placeOf({ Service, Datacenter }))) await read(Service, Datacenter)
  return { failovers: [...found.values()], chains, unread }
}

const placeOf = ({ Service, Datacenter }: Pick<DiscoveryTarget, 'Service' | 'Datacenter'>) =>
  `${foldCase(Service)}/${Datacenter}`

/** Whether a routing entry can send calls elsewhere than to all local instances of its service. */
export const changesTargets = (entry: ConfigEntry): boolean =>
  entry.Kind !== 'service-resolver' || Boolean(entry.Redirect || entry.DefaultSubset) || hasFailover(entry)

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
