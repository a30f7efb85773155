/**
 * Keeps a secondary from following a primary that has forgotten a change of trust, as after a rebuild from an old
 * backup. Replication would bring back retired CAs and revoked tokens, and delete newer denies.
 */
import { isPrimaryOutdated, OUTDATED_PRIMARY_KEY } from '#endpoints'
import { hasForgottenTrust, lastTrustChange } from '#state'
import { membershipError } from '../errors.ts'
import { pingDatacenter } from '../promotion/calls.ts'
import type { TrustCore } from '../trust-core.ts'
import type { TrustSummaries } from './summary.ts'

/** Compares the primary's history with the local one, and stores the result. @throws PRIMARY_OUTDATED, RPC errors */
export async function requireCurrentPrimary(core: TrustCore, summaries: TrustSummaries): Promise<void> {
  const { primary } = core
  const { state } = core.dependencies
  // Read first, so that a current primary has at least this history.
  const history = core.record()?.History
  // The first entry is the creation of the record, which no backup of this lineage lacks.
  if (history?.Primary !== primary || history.Count < 2 || !core.primarySupportsTrust) {
    if (state.read(isPrimaryOutdated).value) await state.write((tx) => tx.deleteTrustSecret(OUTDATED_PRIMARY_KEY))
    return
  }
  const summary = await summaries.request(primary)
  const isOutdated = summary !== undefined && hasForgottenTrust(primary, summary.History, history)
  if (isOutdated !== state.read(isPrimaryOutdated).value) {
    await state.write((tx) =>
      isOutdated
        ? tx.putTrustSecret(OUTDATED_PRIMARY_KEY, lastTrustChange(history))
        : tx.deleteTrustSecret(OUTDATED_PRIMARY_KEY),
    )
  }
  if (isOutdated) throw membershipError('PRIMARY_OUTDATED', { primary, datacenter: core.datacenter })
}

/** Whether the primary responds, knows that it is the primary, and has all changes that this secondary has. */
export async function isPrimaryUsable(core: TrustCore, summaries: TrustSummaries): Promise<boolean> {
  const { primary } = core
  const history = core.record()?.History ?? null
  const ping = await pingDatacenter(core, primary)
  // The summary of a busy primary would arrive after the caller's timeout.
  if (ping !== 'responds') return ping === 'busy'
  const summary = await summaries.request(primary).catch(() => undefined)
  return !summary || (summary.Primary === primary && !hasForgottenTrust(primary, summary.History, history))
}
