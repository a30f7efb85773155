/**
 * One upstream's chain and endpoints → what a sidecar must know of that upstream, with the clusters it leads to.
 *
 * It is built by itself, so that a change at one upstream leaves those of the others as they are; and where the chain leads by itself
 * again, which is the same for all that have this chain, and changes whenever an instance does.
 */
import type { CompiledDiscoveryChain } from '#codec'
import { frozen } from '../entries/frozen.ts'
import { leadsToPort } from '../named-ports.ts'
import { plainObject, spelledAlike } from '../plain.ts'
import { clusterNames, clustersOf, splitsOf, type TargetSources } from './clusters.ts'
import { addressesOf, type EndpointSources, type InstanceAddresses } from './endpoints.ts'
import type { RulesetCluster, RulesetUpstream, UpstreamLimits } from './ruleset.ts'
import type { UpstreamQuestion } from './upstreams.ts'

/** An upstream, and the clusters that its chain leads to. */
export interface BuiltUpstream extends LedTo {
  readonly upstream: RulesetUpstream
}

/** Where a chain leads. */
export interface LedTo {
  readonly clusters: readonly RulesetCluster[]
  /** Worked out for those alone who ask. */
  readonly addresses: () => InstanceAddresses
}

/**
 * Builds one upstream of a sidecar, frozen.
 *
 * @param chain - the answer to `question.chain`
 */
export const buildUpstream = (
  question: UpstreamQuestion,
  chain: CompiledDiscoveryChain,
  sources: EndpointSources,
): BuiltUpstream => frozen({ upstream: upstreamOf(question, chain), ...ledTo(chainQuestion(question), chain, sources) })

/** What a sidecar must know of an upstream besides where its chain leads, frozen. */
export function upstreamOf(
  { id, name, datacenter, listener, config }: UpstreamQuestion,
  chain: CompiledDiscoveryChain,
): RulesetUpstream {
  const clusters = clusterNames(chain)
  const Config = plainObject(config)
  return frozen({
    ID: id,
    Name: name,
    Datacenter: datacenter,
    Listener: listener,
    Protocol: chain.Protocol,
    Chain: chain,
    ClusterOfNode: Object.fromEntries(clusters),
    Splits: splitsOf(chain, clusters),
    Limits: limitsOf(Config),
    Config,
  })
}

/** All of a question that decides about its chain, and where that leads. */
export type ChainQuestion = Pick<UpstreamQuestion, 'name' | 'port' | 'datacenter' | 'chain' | 'isOptional'>

/** Leaves out of a question what its chain does not depend on, so that equal texts mean the same chain. */
export const chainQuestion = ({ name, port, datacenter, chain, isOptional }: UpstreamQuestion): ChainQuestion => ({
  ...{ name, port, datacenter, chain },
  ...(isOptional === undefined ? {} : { isOptional }),
})

/** Where the chain of an upstream leads, frozen. */
export function ledTo(
  { name, port, datacenter, chain: { trustDomain } }: ChainQuestion,
  chain: CompiledDiscoveryChain,
  sources: TargetSources,
): LedTo {
  const instances: EndpointSources['instances'] = (target) => {
    const all = sources.instances(target)
    return port === '' ? all : all.filter(({ Service }) => leadsToPort(Service, port))
  }
  const clusters = clustersOf(chain, trustDomain, { ...sources, instances })
  // The addresses of instances stand for the service as a whole.
  let known: InstanceAddresses | undefined
  const addresses = () => {
    known ??= port === '' ? addressesOf(name, datacenter, sources) : { shared: [], own: [] }
    return known
  }
  return frozen({ clusters: [...clusters.values()], addresses })
}

/** What may be asked of the upstream at a time. Entries write the keys `MaxConnections`, registrations `max_connections`. */
export function limitsOf(config: Readonly<Record<string, unknown>>): UpstreamLimits {
  const limits = spelledAlike(config['limits'])
  const limit = (key: string) => Math.max(0, Number(limits[key]) || 0)
  return {
    MaxConnections: limit('maxconnections'),
    MaxPendingRequests: limit('maxpendingrequests'),
    MaxConcurrentRequests: limit('maxconcurrentrequests'),
  }
}
