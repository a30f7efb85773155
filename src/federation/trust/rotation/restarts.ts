/**
 * Pauses a rotation for the members whose servers have just left gossip. Pure.
 *
 * Servers that leave may only be restarting, for an upgrade or with `leave_on_terminate`. Rotation steps skip absent
 * members and take only seconds, so without this pause a restarting member would miss the new keys and be locked out.
 */
import { MINUTE_MS } from '#base'
import { activeFederationMembers } from '#ca'
import type { BlockingDatacenter, FederationTrust } from '#codec'

export const RESTART_GRACE_MS = 15 * MINUTE_MS

/** Returns the members that may be restarting. Always empty in a `-compromised` rotation, which must not wait. */
export function possiblyRestartingMembers(
  trust: FederationTrust | undefined,
  wallMs: number,
): readonly BlockingDatacenter[] {
  if (trust?.Rotation?.Compromised) return []
  return activeFederationMembers(trust).flatMap(({ Datacenter, Absent, AbsentSince, Lost }) => {
    const untilMs = Date.parse(AbsentSince) + RESTART_GRACE_MS
    if (!Absent || Lost || wallMs >= untilMs) return []
    const until = new Date(untilMs).toISOString()
    const Reason = `its servers have left the WAN pool, and the rotation waits until ${until} for them to rejoin. If the datacenter is gone for good, run: hanse federation leave ${Datacenter}`
    return [{ Datacenter, Reason }]
  })
}
