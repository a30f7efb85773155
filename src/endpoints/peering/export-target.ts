/**
 * Finds what answers a peer's calls to an exported service. Gateways terminate no TLS, so only the resolver applies.
 */
import type { CheckServiceNode, DiscoveryTarget } from '#codec'
import { type ConfigEntrySource, compileDiscoveryChain, instancesToEndpoints, L7_KINDS, meshError } from '#mesh'
import type { ReadTx } from '#state'
import { linkedGatewayInstances } from '../catalog/gateway-links.ts'
import { compileWithFallback } from '../config/chain-fallback.ts'
import { checkServiceNodeFilterFields } from '../filter-fields.ts'
import { applyFilterExpression } from '../selection.ts'

/** The result of an exported service's redirects and default subset. */
export interface ExportTarget {
  readonly target: DiscoveryTarget
  readonly protocol: string
}

/** Returns undefined if the resolver is invalid or leads out of this datacenter, so no import is exported again. */
export function readExportTarget(tx: ReadTx, service: string, trustDomain: string): ExportTarget | undefined {
  const request = { service, datacenter: tx.datacenter, trustDomain }
  const compile = (source: ConfigEntrySource) => {
    const get: ConfigEntrySource['get'] = (kind, name) => (L7_KINDS.has(kind) ? undefined : source.get(kind, name))
    return compileDiscoveryChain({ ...source, get }, request)
  }
  try {
    const chain = compileWithFallback(tx, service, compile)
    const target = chain.Targets?.[chain.Nodes?.[chain.StartNode]?.Resolver?.Target ?? '']
    const isLocal = target?.Peer === '' && target.Datacenter === tx.datacenter && !target.External
    return isLocal ? { target, protocol: chain.Protocol } : undefined
  } catch (error) {
    if (meshError.is(error)) return undefined
    throw error
  }
}

/** Returns whether a target has a healthy sidecar, native instance or path through a terminating gateway. */
export function readExportHealth(tx: ReadTx, { Service, Subset }: DiscoveryTarget): 'healthy' | 'failing' | 'absent' {
  const inSubset = (all: readonly CheckServiceNode[]) =>
    applyFilterExpression(all, Subset.Filter, checkServiceNodeFilterFields)
  const hasHealthy = (all: readonly CheckServiceNode[]) =>
    instancesToEndpoints(all, 'plain', Subset.OnlyPassing).some(({ Healthy }) => Healthy)
  const own = tx.instances(Service, { connect: true })
  if (hasHealthy(inSubset(own))) return 'healthy'
  const gateways = linkedGatewayInstances(tx, 'terminating-gateway', Service)
  if (hasHealthy(gateways) && hasHealthy(inSubset(tx.instances(Service)))) return 'healthy'
  return own.length + gateways.length > 0 ? 'failing' : 'absent'
}
