/**
 * Tracks which member datacenters have servers in the WAN pool, and stores the result in the trust record. Runs on the
 * primary's leader.
 *
 * A member whose servers have all left the pool, or were removed from it, is marked absent: its federation state is
 * deleted, and trust changes do not wait for it. It retains its credentials and issuers, and is present again as soon
 * as one of its servers rejoins.
 */
import { activeFederationMembers, findActiveFederationMember, withUpdatedFederationMember } from '#ca'
import type { FederationMember, FederationTrust } from '#codec'
import { deleteFederationStateRetainingExports } from '#endpoints'
import { parseServerMember } from '../../wan/servers.ts'
import { trustUnsupportedReason } from '../blocking-datacenters.ts'
import type { TrustCore } from '../trust-core.ts'

/** Maximum length of a member's `Unsupported` text, which includes a node name received through gossip. */
const MAX_REASON_LENGTH = 200

export function trackMemberPresence(core: TrustCore): void {
  const { state, wan, router, clock, log } = core.dependencies
  /**
   * The IDs of the members seen in the WAN pool since startup. Only these can be marked absent, because the pool is
   * always empty right after startup.
   */
  const seen = new Set<string>()
  // Gossip reaps a failed server after 72 hours. The server did not leave and may return, so remove its datacenter from
  // `seen`. The datacenter then cannot be marked absent.
  core.addTask('server', (signal) => {
    const stop = wan?.on((event) => {
      if (event.type !== 'member-reap') return
      for (const server of event.members.flatMap((member) => parseServerMember(member) ?? [])) {
        if (server.status === 'failed')
          seen.delete(findActiveFederationMember(core.record(), server.datacenter)?.ID ?? '')
      }
    })
    signal.addEventListener('abort', () => stop?.(), { once: true })
  })
  const observed = (member: FederationMember): FederationMember => {
    const servers = router.servers(member.Datacenter)
    if (servers.length === 0 && !seen.has(member.ID)) return member
    const Absent = servers.length === 0 && member.Datacenter !== core.datacenter
    const Unsupported = Absent
      ? member.Unsupported
      : (trustUnsupportedReason(servers) ?? '').slice(0, MAX_REASON_LENGTH)
    if (Absent === member.Absent && Unsupported === member.Unsupported) return member
    const AbsentSince = Absent ? new Date(clock.wallMs()).toISOString() : member.AbsentSince
    return { ...member, Absent, AbsentSince, Unsupported }
  }
  const changedIn = (trust: FederationTrust | undefined) =>
    trust?.Primary === core.datacenter
      ? activeFederationMembers(trust).filter((member) => observed(member) !== member)
      : []
  core.addReconciler('primary', 'record which member datacenters are in the WAN pool', async () => {
    const inPool = new Set(wan?.members().map((member) => parseServerMember(member)?.datacenter))
    for (const { Datacenter, ID } of activeFederationMembers(core.record())) if (inPool.has(Datacenter)) seen.add(ID)
    // Use one transaction per member: the retained ServiceExports of several members could exceed the size limit.
    for (const { ID, Datacenter: datacenter } of changedIn(core.record())) {
      const { value: hasDeparted } = await state.write((tx) => {
        const before = changedIn(tx.federationTrust()).find((member) => member.ID === ID)
        if (before === undefined) return false
        const after = observed(before)
        tx.updateFederationTrust((trust) => withUpdatedFederationMember(trust, datacenter, () => after))
        return after.Absent && deleteFederationStateRetainingExports(tx, datacenter)
      })
      if (hasDeparted) log.info('deleted the federation state of a departed datacenter', { datacenter })
    }
  })
}
