/**
 * Decides whether a federation without gateways carries its WAN gossip in TLS connections.
 *
 * A UDP packet names no sender, so the limits on invited and evicted datacenters cannot apply to it. The first
 * invitation or eviction therefore switches the whole federation to TLS, for good. Only the trust record decides: if
 * gossip tags did, a member could get UDP back by claiming to run Consul.
 */
import { findActiveFederationMember, isFormerFederationMember } from '#ca'
import type { BlockingDatacenter, FederationTrust } from '#codec'
import { type ReadTx, TRUST_OBSERVATIONS, type WriteTx } from '#state'
import type { ServerMember } from '../../wan/servers.ts'
import { membersToWaitFor, trustUnsupportedReason } from '../blocking-datacenters.ts'
import type { TrustCore } from '../trust-core.ts'

/** The settings without which a server cannot tell which datacenter is calling. */
export const AUTHENTICATING_SETTINGS = 'verify_incoming, verify_outgoing and verify_server_hostname'

/** Invited members count too, because they may have joined while the federation still used gateways. */
export const requiresTlsGossip = (trust: FederationTrust | undefined): boolean =>
  trust !== undefined &&
  (trust.RequiresTlsGossip || (trust.Members ?? []).some(({ JoinedBy }) => JoinedBy === 'invitation'))

/** A copy of `RequiresTlsGossip`. A record that 0.2.0 has stored lacks the field, but trust secrets survived that. */
const MARKER = TRUST_OBSERVATIONS.tlsGossip

const isMarked = (tx: ReadTx) => tx.trustSecrets.get(MARKER) !== undefined

/** Makes the switch. Runs in the primary. */
export function switchToTlsGossip(tx: WriteTx): void {
  tx.updateFederationTrust((trust) => ({ ...trust, RequiresTlsGossip: true }))
  tx.putTrustSecret(MARKER, 'true')
}

/** Whether the primary's record has lost `RequiresTlsGossip`. */
export function hasLostTlsGossip(tx: ReadTx): boolean {
  const trust = tx.federationTrust()
  return trust?.Primary === tx.datacenter && !trust.RequiresTlsGossip && isMarked(tx)
}

/** Keeps the copy current, and repairs the record from it. Secondaries have a copy too, in case they are promoted. */
export function preserveTlsGossip(core: TrustCore): void {
  const { state } = core.dependencies
  const isRequired = (tx: ReadTx) => tx.federationTrust()?.RequiresTlsGossip === true
  core.addReconciler('leader', 'record that gossip requires TLS', async () => {
    if (state.read((tx) => isRequired(tx) === isMarked(tx)).value) return
    await state.write((tx) => {
      if (hasLostTlsGossip(tx)) switchToTlsGossip(tx)
      else if (isRequired(tx)) tx.putTrustSecret(MARKER, 'true')
      else tx.deleteTrustSecret(MARKER)
    })
  })
}

/** Lists the datacenters in the WAN pool that do not follow the trust record, such as other primaries. */
export function datacentersOutsideRecord(
  trust: FederationTrust | undefined,
  servers: readonly ServerMember[],
): readonly BlockingDatacenter[] {
  return [...Map.groupBy(servers, ({ datacenter }) => datacenter)].flatMap(([Datacenter, its]) => {
    if (findActiveFederationMember(trust, Datacenter) || isFormerFederationMember(trust, Datacenter)) return []
    const Reason = trustUnsupportedReason(its) ?? 'it is not a member: it has another primary, or has just joined'
    return [{ Datacenter, Reason }]
  })
}

/**
 * Lists the datacenters that the switch to TLS would cut off; empty if it has already happened. Runs in the primary.
 *
 * Any member can still forge gossip at this point, and must not be able to prevent the switch with that. So only the
 * members' own reports count, and a datacenter outside the record only if it has answered a call.
 */
export async function datacentersWithoutTlsGossip(core: TrustCore): Promise<readonly BlockingDatacenter[]> {
  const { direct, router, hasResponded } = core.dependencies
  if (!direct || requiresTlsGossip(core.record())) return []
  const own = (await core.localReports()).flatMap((report) => report ?? [])
  const unable = membersToWaitFor(core.record()).flatMap(({ Datacenter }) => {
    const reports = Datacenter === core.datacenter ? own : (core.reportOf(Datacenter)?.Servers ?? [])
    const without = reports.find(({ AuthenticatesDatacenters }) => !AuthenticatesDatacenters)
    if (reports.length > 0 && !without) return []
    const Reason = without
      ? `server "${without.Name}" lacks one of ${AUTHENTICATING_SETTINGS}`
      : (trustUnsupportedReason(router.servers(Datacenter)) ?? 'it has not reported its status to the primary yet')
    return [{ Datacenter, Reason }]
  })
  const outside = datacentersOutsideRecord(core.record(), router.servers())
  return [...unable, ...outside.filter(({ Datacenter }) => hasResponded?.(Datacenter))]
}
