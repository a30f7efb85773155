/**
 * The discovery chain of an upstream.
 *
 * Routers, splitters and resolvers are about a service as a whole. Whoever names a port is led to the instances that have it, and
 * nobody looks at what is sent there.
 */
import type { CompiledDiscoveryChain, DiscoveryTarget } from '#codec'
import { compileChain } from '../chains/compile.ts'
import type { EntrySource } from '../entries/entry-source.ts'
import { portSni } from '../names.ts'
import type { UpstreamQuestion } from './upstreams.ts'

const DEFAULTS: ReadonlySet<string> = new Set(['proxy-defaults', 'service-defaults'])

const defaultsOf = (source: EntrySource): EntrySource => ({
  get: (kind, name) => (DEFAULTS.has(kind) ? source.get(kind, name) : undefined),
  all: (kind) => (DEFAULTS.has(kind) ? source.all(kind) : []),
})

/** Begins the cluster name of a placeholder, so that it is no cluster of a valid chain. */
const INVALID = 'invalid'

/**
 * Stands in for a chain that cannot be compiled. Its one cluster must be given no endpoints. A chain without any cluster would get
 * no route, and a gateway would send its requests to the next route that matches.
 */
export const placeholderChain = (
  source: EntrySource,
  question: Pick<UpstreamQuestion, 'chain' | 'port'>,
): CompiledDiscoveryChain => ({ ...upstreamChain(defaultsOf(source), question), CustomizationHash: INVALID })

/** Whether a chain is from placeholderChain(). */
export const isPlaceholderChain = (chain: CompiledDiscoveryChain): boolean => chain.CustomizationHash === INVALID

/** The way to an upstream, as config entries say it. @throws CHAIN_INVALID, CHAIN_TOO_LARGE */
export function upstreamChain(
  source: EntrySource,
  { chain, port }: Pick<UpstreamQuestion, 'chain' | 'port'>,
): CompiledDiscoveryChain {
  if (port === '') return compileChain(source, chain)
  const compiled = compileChain(defaultsOf(source), { ...chain, overrideProtocol: 'tcp' })
  const atPort = (target: DiscoveryTarget | null) => {
    if (target === null) return null
    const SNI = portSni(chain.trustDomain, port, { service: target.Service, datacenter: target.Datacenter })
    return { ...target, SNI, Name: SNI }
  }
  const targets = Object.entries(compiled.Targets ?? {}).map(([id, target]) => [id, atPort(target)] as const)
  return { ...compiled, CustomizationHash: '', Targets: Object.fromEntries(targets) }
}
