/**
 * Finds what answers a peer's calls to an exported service. Gateways terminate no TLS, so only the resolver applies.
 */
import { foldCase, intentionNamespace } from '#base'
import type { CheckServiceNode, DiscoveryTarget } from '#codec'
import {
  type ConfigEntrySource,
  compileDiscoveryChain,
  filterForUnsplitCalls,
  instancesToEndpoints,
  L7_KINDS,
  meshError,
} from '#mesh'
import type { ReadTx } from '#state'
import { linkedGatewayInstances } from '../catalog/gateway-links.ts'
import { compileWithFallback } from '../config/chain-fallback.ts'
import { configEntrySourceForReads } from '../config/entry-source.ts'
import { checkServiceNodeFilterFields } from '../filter-fields.ts'
import { proxyKey } from '../proxies/survey.ts'
import { applyFilterExpression } from '../selection.ts'
import { isExportedTo } from './exports.ts'

/** The result of an exported service's redirects and default subset. */
export interface ExportTarget {
  readonly target: DiscoveryTarget
  readonly protocol: string
}

const namespaceOf = (service: string) => intentionNamespace(foldCase(service))

/**
 * Returns undefined if the resolver is invalid or leads out of this datacenter, so no import is exported again. A tenant
 * writes its own resolvers, so a target in another namespace needs its own export.
 */
export function readExportTarget(
  tx: ReadTx,
  peer: string,
  service: string,
  trustDomain: string,
): ExportTarget | undefined {
  const request = { service, datacenter: tx.datacenter, trustDomain }
  const compile = (source: ConfigEntrySource) => {
    const get: ConfigEntrySource['get'] = (kind, name) => (L7_KINDS.has(kind) ? undefined : source.get(kind, name))
    return compileDiscoveryChain({ ...source, get }, request)
  }
  try {
    const chain = compileWithFallback(tx, service, compile)
    const target = chain.Targets?.[chain.Nodes?.[chain.StartNode]?.Resolver?.Target ?? '']
    const isLocal = target?.Peer === '' && target.Datacenter === tx.datacenter && !target.External
    if (!isLocal) return undefined
    const isOpen = namespaceOf(target.Service) === namespaceOf(service) || isExportedTo(tx, peer, target.Service)
    return isOpen ? { target, protocol: chain.Protocol } : undefined
  } catch (error) {
    if (meshError.is(error)) return undefined
    throw error
  }
}

/**
 * Whether a peer can call an instance. Native instances and terminating gateways admit no peer.
 * @param refusing - the keys of the sidecars that admit none either
 */
export const admitsPeers = ({ Node, Service }: CheckServiceNode, refusing: ReadonlySet<string>): boolean =>
  Service?.Kind === 'connect-proxy' && !refusing.has(proxyKey(Node?.Node ?? '', Service.ID))

/** Returns whether a target has a healthy sidecar that admits peers. */
export function readExportHealth(
  tx: ReadTx,
  { Service, ServiceSubset, Subset }: DiscoveryTarget,
  refusing: ReadonlySet<string>,
): 'healthy' | 'failing' | 'absent' {
  const own = tx.instances(Service, { connect: true })
  const sidecars = own.filter((instance) => admitsPeers(instance, refusing))
  const filter = ServiceSubset === '' ? filterForUnsplitCalls(configEntrySourceForReads(tx), Service) : Subset.Filter
  let inSubset: readonly CheckServiceNode[] = []
  try {
    inSubset = applyFilterExpression(sidecars, filter, checkServiceNodeFilterFields)
  } catch {
    // One resolver's invalid filter must not end the stream that carries every service.
  }
  if (instancesToEndpoints(inSubset, 'plain', Subset.OnlyPassing).some(({ Healthy }) => Healthy)) return 'healthy'
  return own.length + linkedGatewayInstances(tx, 'terminating-gateway', Service).length > 0 ? 'failing' : 'absent'
}
