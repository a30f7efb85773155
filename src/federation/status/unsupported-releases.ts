/**
 * Reports the datacenters whose release of Hanse is too old to run beside this one.
 */
import type { Member } from '#gossip'
import { serversAmong, serversOfUnsupportedReleases } from '../wan/servers.ts'
import type { FederationProblem } from './status.ts'

/** Returns a problem for each such datacenter. Failed servers count only if none is alive: they may have been replaced. */
export function findUnsupportedReleaseProblems(members: readonly Member[]): readonly FederationProblem[] {
  const live = new Set(serversAmong(members).flatMap((each) => (each.status === 'alive' ? each.datacenter : [])))
  const servers = serversOfUnsupportedReleases(members).filter(
    ({ status, datacenter }) => status === 'alive' || !live.has(datacenter),
  )
  return [...Map.groupBy(servers, ({ datacenter }) => datacenter)].map(([datacenter, own]) => ({
    Code: 'RELEASE_UNSUPPORTED',
    Datacenter: datacenter,
    Message: `Datacenter "${datacenter}" has servers of a release before 0.6.0, which cannot upgrade beside this one and count as Consul's: ${own.map(({ node }) => `"${node}"`).join(', ')}`,
    Hint: `upgrade "${datacenter}" to 0.6.0 and restart its proxies; or stop all its servers, start this release on the same data, and restart all its proxies`,
  }))
}
