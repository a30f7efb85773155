/**
 * Compiles config entries into a discovery chain: from a service name through routes, splits, redirects and failover to
 * targets.
 *
 * Compilation is pure: the same entries and request produce the same chain in every datacenter.
 */
import { CompiledDiscoveryChain, type DiscoveryGraphNode } from '#codec'
import { deepFreeze } from '../entries/deep-freeze.ts'
import type { ConfigEntrySource } from '../entries/entry-source.ts'
import { meshError } from '../errors.ts'
import { discoveryTargetId, isL7Protocol } from '../names.ts'
import { ChainCompileContext, type ChainCompileRequest } from './context.ts'
import { customizationHash } from './customization-hash.ts'
import { ResolverNodeBuilder } from './resolvers.ts'
import { RouterAndSplitterNodeBuilder } from './routes.ts'
import { inheritsProtocol, withoutInheritedProtocols } from './service-protocol.ts'

/**
 * Compiles a service's discovery chain. If a redirect or failover joins a TCP service with one whose service-defaults has
 * no `Protocol`, the whole chain is TCP. Consul and earlier releases store such entries.
 *
 * @throws HanseError CHAIN_INVALID (circular, mixed protocols, unknown subset, routes on TCP); CHAIN_TOO_LARGE
 */
export function compileDiscoveryChain(source: ConfigEntrySource, request: ChainCompileRequest): CompiledDiscoveryChain {
  try {
    return compile(source, request)
  } catch (error) {
    const chain = meshError.is(error, 'CHAIN_INVALID') ? compileWithoutInheritance(source, request) : undefined
    if (chain === undefined) throw error
    return chain
  }
}

function compileWithoutInheritance(source: ConfigEntrySource, request: ChainCompileRequest) {
  try {
    const chain = compile(withoutInheritedProtocols(source), request)
    if (!Object.values(chain.Targets ?? {}).some((each) => each && inheritsProtocol(source, each.Service))) return chain
    // A proxy may also call that target directly, through an HTTP cluster that needs another name.
    return compile(withoutInheritedProtocols(source), request, chain.Protocol)
  } catch (error) {
    if (meshError.is(error, 'CHAIN_INVALID')) return undefined
    throw error
  }
}

/** @param hashedProtocol - distinguishes the names of the chain's clusters, as a protocol override does */
function compile(source: ConfigEntrySource, request: ChainCompileRequest, hashedProtocol = ''): CompiledDiscoveryChain {
  const context = new ChainCompileContext(source, request)
  context.effective.protocol = hashedProtocol
  const resolvers = new ResolverNodeBuilder(context)
  const routes = new RouterAndSplitterNodeBuilder(context, resolvers)
  const start = routes.start()
  const override = request.overrideProtocol ?? ''
  if (override !== '' && override !== context.protocol) context.effective.protocol = override
  const protocol = override === '' ? context.protocol : override
  if (routes.nodes.has(start) && !isL7Protocol(protocol)) {
    context.fail(
      `discovery chain ${JSON.stringify(request.service)} uses a protocol ${JSON.stringify(protocol)} that does not permit advanced routing or splitting behavior`,
    )
  }
  const nodes = reachable(start, new Map([...routes.nodes, ...resolvers.nodes]))
  const used = usedTargets(nodes)
  const defaults = source.get('service-defaults', request.service)
  const extensions = [
    ...(source.get('proxy-defaults', 'global')?.EnvoyExtensions ?? []),
    ...(defaults?.EnvoyExtensions ?? []),
  ]
  const chain = CompiledDiscoveryChain.of({
    ServiceName: request.service,
    Namespace: 'default',
    Partition: 'default',
    Datacenter: request.datacenter,
    CustomizationHash: customizationHash(context.effective),
    Default: isDefault(request, nodes.get(start)),
    Protocol: protocol,
    ServiceMeta: defaults?.Meta ?? null,
    EnvoyExtensions: extensions.length === 0 ? null : extensions,
    StartNode: start,
    Nodes: Object.fromEntries(nodes),
    Targets: Object.fromEntries([...resolvers.targets].filter(([id]) => used.has(id))),
    AutoVirtualIPs: request.autoVirtualIps ?? null,
    ManualVirtualIPs: request.manualVirtualIps ?? null,
  })
  return deepFreeze(chain)
}

/**
 * Returns the nodes reachable from the start node. This drops nested splitters that were flattened into their parents.
 */
function reachable(start: string, all: ReadonlyMap<string, DiscoveryGraphNode>): Map<string, DiscoveryGraphNode> {
  const found = new Map<string, DiscoveryGraphNode>()
  const waiting = [start]
  for (let key = waiting.pop(); key !== undefined; key = waiting.pop()) {
    const node = all.get(key)
    if (node === undefined || found.has(key)) continue
    found.set(key, node)
    for (const next of [...(node.Routes ?? []), ...(node.Splits ?? [])]) {
      if (next !== null) waiting.push(next.NextNode)
    }
  }
  return new Map([...found].sort(([a], [b]) => (a < b ? -1 : 1)))
}

function usedTargets(nodes: ReadonlyMap<string, DiscoveryGraphNode>): Set<string> {
  return new Set(
    [...nodes.values()].flatMap(({ Resolver }) =>
      Resolver === null ? [] : [Resolver.Target, ...(Resolver.Failover?.Targets ?? [])],
    ),
  )
}

/** Whether this is the default chain, which resolves directly to the service as if there were no config entries. */
function isDefault({ service, datacenter }: ChainCompileRequest, start: DiscoveryGraphNode | undefined): boolean {
  const own = discoveryTargetId({ service, datacenter, subset: '', peer: '' })
  return start?.Resolver?.Default === true && start.Resolver.Target === own
}
