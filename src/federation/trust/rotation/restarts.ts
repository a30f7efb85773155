/**
 * Pauses a rotation for the members whose servers have just left gossip. Pure.
 *
 * Servers also leave for an upgrade, or on every restart with `leave_on_terminate`. The steps do not wait for an absent
 * member and take only seconds, so they would lock that member out.
 */
import { activeMembers } from '#ca'
import type { FederationTrust, RotationWait } from '#codec'

export const RESTART_GRACE_MS = 15 * 60_000

/** Returns the members that may be restarting. A rotation of stolen material does not wait for them. */
export function waitingForRestarts(trust: FederationTrust | undefined, wallMs: number): readonly RotationWait[] {
  if (trust?.Rotation?.Compromised) return []
  return activeMembers(trust).flatMap(({ Datacenter, Absent, AbsentSince, Lost }) => {
    const untilMs = Date.parse(AbsentSince) + RESTART_GRACE_MS
    if (!Absent || Lost || wallMs >= untilMs) return []
    const until = new Date(untilMs).toISOString()
    const Reason = `its servers have left, and have until ${until} to return; if it is gone for good, run: hanse federation leave ${Datacenter}`
    return [{ Datacenter, Reason }]
  })
}
