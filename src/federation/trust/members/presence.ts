/**
 * Records in the trust record what the primary's leader sees of each member in the WAN pool.
 *
 * A member whose servers have all left the pool, or were removed from it, is absent: it loses its federation state and
 * delays no change. It keeps its credentials and issuers, and is present again as soon as one of its servers rejoins.
 */
import { activeMember, activeMembers, withMember } from '#ca'
import type { FederationMember, FederationTrust } from '#codec'
import { deleteStateRetainingExports } from '#endpoints'
import { asServer } from '../../wan/servers.ts'
import type { TrustCore } from '../trust-core.ts'
import { unsupportedReason } from '../waits.ts'

/** Limits the text that a gossip name adds to the record. */
const MAX_REASON_LENGTH = 200

export function trackPresence(core: TrustCore): void {
  const { state, wan, router, clock, log } = core.dependencies
  /** The datacenters that have been in the pool. After a start the pool is empty, which says nothing about anyone. */
  const seen = new Set<string>()
  // Gossip forgets a server that has been unreachable for 72 hours. That server has not left, and may still return.
  core.addTask('server', (signal) => {
    const stop = wan?.on((event) => {
      if (event.type !== 'member-reap') return
      for (const server of event.members.flatMap((member) => asServer(member) ?? [])) {
        if (server.status === 'failed') seen.delete(activeMember(core.record(), server.datacenter)?.ID ?? '')
      }
    })
    signal.addEventListener('abort', () => stop?.(), { once: true })
  })
  const observed = (member: FederationMember): FederationMember => {
    const servers = router.servers(member.Datacenter)
    if (servers.length === 0 && !seen.has(member.ID)) return member
    const Absent = servers.length === 0 && member.Datacenter !== core.datacenter
    const Unsupported = Absent ? member.Unsupported : (unsupportedReason(servers) ?? '').slice(0, MAX_REASON_LENGTH)
    if (Absent === member.Absent && Unsupported === member.Unsupported) return member
    const AbsentSince = Absent ? new Date(clock.wallMs()).toISOString() : member.AbsentSince
    return { ...member, Absent, AbsentSince, Unsupported }
  }
  const changedIn = (trust: FederationTrust | undefined) =>
    trust?.Primary === core.datacenter ? activeMembers(trust).filter((member) => observed(member) !== member) : []
  core.addReconciler('primary', 'record which members are present', async () => {
    const inPool = new Set(wan?.members().map((member) => asServer(member)?.datacenter))
    for (const { Datacenter, ID } of activeMembers(core.record())) if (inPool.has(Datacenter)) seen.add(ID)
    // One transaction for each member, because the retained exports of several would not fit into one.
    for (const { ID, Datacenter: datacenter } of changedIn(core.record())) {
      const { value: hasDeparted } = await state.write((tx) => {
        const before = changedIn(tx.federationTrust()).find((member) => member.ID === ID)
        if (before === undefined) return false
        const after = observed(before)
        tx.updateFederationTrust((trust) => withMember(trust, datacenter, () => after))
        return after.Absent && deleteStateRetainingExports(tx, datacenter)
      })
      if (hasDeparted) log.info('deleted the federation state of a departed datacenter', { datacenter })
    }
  })
}
