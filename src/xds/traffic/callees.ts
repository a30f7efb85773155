/**
 * Finds the service that a cluster calls, from the cluster's name and the config entries. The proxy's config cannot be
 * used, because a report may arrive at a different server from the one that has the proxy's xDS stream.
 *
 * A name is `[failover-target~<i>~][<prefix>~][service~][<selection>.]<service>.default.<dc>.internal.<trust domain>`;
 * see mesh/proxy-config/clusters.ts. A cluster peer's service has `<peer>.external` in place of `<dc>.internal`,
 * and the trust domain `unknown` while it is not imported.
 */

import { HanseError } from '#base'
import { peerLocation } from '#codec'
import { type ConfigEntrySource, compileDiscoveryChain } from '#mesh'

interface DestinationService {
  readonly service: string
  readonly datacenter: string
}

/** The service that a cluster calls. */
export interface CalledService extends DestinationService {
  /** A key that an aggregate cluster shares with its member clusters. */
  readonly group: string
  readonly isMember: boolean
}

/** The config entries and prepared queries that are needed to map a cluster name to a service. */
export interface CalledServiceLookups {
  readonly entries: ConfigEntrySource
  /** Returns the service that a prepared query selects. */
  serviceOfQuery(name: string): string | undefined
}

const CLUSTER =
  /^(?:failover-target~(\d+)~)?((.*~)?([^~]+)\.default\.([^.~]+)\.(internal|query|external)\.(?:[^.]+\.consul|unknown))$/
/** Matches the name prefix for a named port, or for an address behind a terminating gateway. */
const SELECTION = /^(?:[^.]+\.port|destination\.[^.]+)\.(?=.)/
/**
 * Matches the `service~` marker, which means that the dots belong to the service name (`v1.web`) and do not separate a
 * subset, port or address.
 */
const DOTTED = /(?:^|~)service~$/
const EXPORTER = 'exporter_'
const CLUSTER_SET = 'clusterset_'

/** Returns the mesh service that an Envoy cluster connects to; undefined for any other cluster. */
export function findServiceForCluster(cluster: string, sources: CalledServiceLookups): CalledService | undefined {
  const [, index, name, prefix = '', target = '', datacenter = '', kind] = CLUSTER.exec(cluster) ?? []
  if (name === undefined) return undefined
  if (kind === 'external')
    return { service: target, datacenter: peerLocation(datacenter), group: name, isMember: index !== undefined }
  if (kind === 'query') {
    const service = sources.serviceOfQuery(target)
    return service ? { service, datacenter, group: name, isMember: false } : undefined
  }
  const { service, subset } = DOTTED.test(prefix) ? { service: target, subset: '' } : selected(target, sources.entries)
  if (prefix.startsWith(EXPORTER + CLUSTER_SET) || prefix.startsWith(CLUSTER_SET)) {
    const isMember = prefix.startsWith(EXPORTER)
    return { service, datacenter, group: `${prefix.slice(isMember ? EXPORTER.length : 0)}${service}`, isMember }
  }
  const primary = { service, datacenter }
  const called = Number(index ?? 0) === 0 ? primary : failoverTarget(sources.entries, primary, subset, Number(index))
  return called && { ...called, group: name, isMember: index !== undefined }
}

function selected(target: string, entries: ConfigEntrySource): { readonly service: string; readonly subset: string } {
  const name = target.replace(SELECTION, '')
  const dot = name.indexOf('.')
  if (dot < 0) return { service: name, subset: '' }
  const [subset, service] = [name.slice(0, dot), name.slice(dot + 1)]
  const isSubset = Object.hasOwn(entries.get('service-resolver', service)?.Subsets ?? {}, subset)
  return isSubset ? { service, subset } : { service: name, subset: '' }
}

/** Returns the failover target at `index` (from 1); undefined if the service-resolver no longer lists that target. */
function failoverTarget(
  entries: ConfigEntrySource,
  { service, datacenter }: DestinationService,
  subset: string,
  index: number,
): DestinationService | undefined {
  const resolver = entries.get('service-resolver', service)
  if (!resolver?.Failover) return undefined
  // Compile a synthetic chain that redirects straight to the cluster's target. Failover depends only on that final
  // target, so the result matches the proxy's real chain.
  const start = `${service}?start`
  const Redirect = { ...resolver.Redirect, Service: service, ServiceSubset: subset, Datacenter: datacenter, Peer: '' }
  const get: ConfigEntrySource['get'] = (kind, name) => {
    if (kind !== 'service-resolver') return undefined
    // The cast is safe: the kind is service-resolver.
    return name === start ? ({ ...resolver, Name: start, Redirect } as never) : entries.get(kind, name)
  }
  try {
    const { Nodes, StartNode, Targets } = compileDiscoveryChain(
      { get, all: () => [] },
      { service: start, datacenter, trustDomain: '' },
    )
    const target = Targets?.[Nodes?.[StartNode]?.Resolver?.Failover?.Targets?.[index - 1] ?? '']
    if (target?.Peer) return { service: target.Service, datacenter: peerLocation(target.Peer) }
    return target?.Datacenter ? { service: target.Service, datacenter: target.Datacenter } : undefined
  } catch (error) {
    if (error instanceof HanseError) return undefined
    throw error
  }
}
