/**
 * Compiles the discovery chain of an upstream.
 *
 * Routers, splitters and resolvers apply to a service as a whole. An upstream with a named port bypasses them and is
 * proxied at L4 to the instances that have that port.
 */
import type { CompiledDiscoveryChain, DiscoveryTarget } from '#codec'
import { compileChain } from '../chains/compile.ts'
import type { EntrySource } from '../entries/entry-source.ts'
import { portSni } from '../names.ts'
import type { UpstreamQuery } from './upstreams.ts'

const DEFAULTS_KINDS: ReadonlySet<string> = new Set(['proxy-defaults', 'service-defaults'])

const defaultsOf = (source: EntrySource): EntrySource => ({
  get: (kind, name) => (DEFAULTS_KINDS.has(kind) ? source.get(kind, name) : undefined),
  all: (kind) => (DEFAULTS_KINDS.has(kind) ? source.all(kind) : []),
})

/** Prefix of a placeholder chain's cluster name, so that the name cannot collide with a cluster of a valid chain. */
const PLACEHOLDER_CLUSTER_PREFIX = 'invalid'

/**
 * Returns a placeholder for a chain that cannot be compiled. The placeholder has a single cluster, which must stay
 * without endpoints. A chain with no cluster at all would get no route, and a gateway would then send the service's
 * requests to the next matching route.
 */
export const placeholderChain = (
  source: EntrySource,
  question: Pick<UpstreamQuery, 'chain' | 'port'>,
): CompiledDiscoveryChain => ({
  ...upstreamChain(defaultsOf(source), question),
  CustomizationHash: PLACEHOLDER_CLUSTER_PREFIX,
})

/** Whether a chain is from placeholderChain(). */
export const isPlaceholderChain = (chain: CompiledDiscoveryChain): boolean =>
  chain.CustomizationHash === PLACEHOLDER_CLUSTER_PREFIX

/**
 * Compiles an upstream's discovery chain from the config entries.
 *
 * @throws CHAIN_INVALID, CHAIN_TOO_LARGE
 */
export function upstreamChain(
  source: EntrySource,
  { chain, port }: Pick<UpstreamQuery, 'chain' | 'port'>,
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
