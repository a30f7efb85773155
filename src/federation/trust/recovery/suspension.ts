/**
 * Decides from the members' summaries whom a restored datacenter suspends (ca/suspensions.ts), and when its trust is
 * confirmed. A hostile member can cause a suspension only before that, and its eviction undoes it.
 */
import { type RestoredTrust, readRestoredTrust, readSuspensions } from '#ca'
import type { TrustSummary } from '#codec'
import { lastTrustChange, type ReadTx } from '#state'
import { isDatacenterName } from '../registration.ts'

const MAX_REPORTS_PER_WITNESS = 16

/** Whether the local record already contains everything that a member knows, and more. */
function isBehind(own: TrustSummary, { History }: TrustSummary): boolean {
  return own.History?.Changes?.slice(0, -1).includes(lastTrustChange(History)) === true
}

/**
 * Returns the marker after a comparison; undefined once the trust is confirmed.
 *
 * @param isComplete - whether every probed member has responded
 */
export function nextRestoredTrust(
  tx: ReadTx,
  own: TrustSummary,
  others: readonly TrustSummary[],
  isComplete: boolean,
): RestoredTrust | undefined {
  const restored = readRestoredTrust(tx)
  if (!restored) return undefined
  const current = others.filter((each) => !isBehind(own, each))
  const fresh = current.flatMap(({ Datacenter: witness, Removed }) => {
    // A removed datacenter is believed only about itself.
    const names = Removed?.includes(witness) ? [witness] : [...new Set(Removed)]
    const reports = names
      .filter((name) => name !== own.Datacenter && isDatacenterName(name))
      .map((datacenter) => ({ datacenter, witness }))
    return readSuspensions(tx, { ...restored, reports }).slice(0, MAX_REPORTS_PER_WITNESS)
  })
  // A report stands while its witness is silent or lags.
  const kept = readSuspensions(tx).filter(({ witness }) => !current.some(({ Datacenter }) => Datacenter === witness))
  const reports = [...kept, ...fresh].sort((a, b) => a.witness.localeCompare(b.witness))
  const agrees = others.every(({ History }) => lastTrustChange(History) === lastTrustChange(own.History))
  return isComplete && agrees && reports.length === 0 ? undefined : { ...restored, reports }
}
