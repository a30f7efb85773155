/**
 * Decides what a datacenter may publish and replicate, from the features of its own servers and the primary's.
 */

import { type FederationDependencies, type FederationOptions, isPrimary } from '../dependencies.ts'
import { type PeerFeature, supports } from './peer-features.ts'
import type { WanRouter } from './router.ts'
import { serversAmong } from './servers.ts'

/** Whether the primary stores service records, which Consul does not; undefined while none of its servers is known. */
export function primaryStoresRecords(
  { primaryDatacenter }: FederationOptions,
  { lan, wan }: Pick<FederationDependencies, 'lan' | 'wan'>,
): boolean | undefined {
  const servers = serversAmong([...lan.members(), ...(wan?.members() ?? [])])
  const primary = servers.filter((server) => server.datacenter === primaryDatacenter)
  return primary.length === 0 ? undefined : primary.every(({ isHanse }) => isHanse)
}

/** Whether the primary's servers lack a feature. Failed servers count only if none is alive: they may be replaced. */
export function primaryLacks(options: FederationOptions, router: WanRouter, feature: PeerFeature): boolean {
  const all = isPrimary(options) ? [] : router.servers(options.primaryDatacenter)
  const alive = all.filter(({ status }) => status === 'alive')
  return (alive.length > 0 ? alive : all).some((server) => !supports(server, feature))
}

/** Federation states are replicated only when every server in this datacenter and in the primary supports them. */
export function requireFederationStates(options: FederationOptions, router: WanRouter): void {
  const without = [options.datacenter, options.primaryDatacenter]
    .flatMap((datacenter) => router.servers(datacenter))
    .find((server) => server.status === 'alive' && !supports(server, 'federationStates'))
  if (without) throw new Error(`server "${without.node}" in "${without.datacenter}" does not support federation states`)
}
