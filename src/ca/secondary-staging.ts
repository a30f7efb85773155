/**
 * Decides when a secondary starts to sign with a new intermediate if issuer binding is enabled. Pure.
 *
 * With issuer binding, proxies reject leaves from an intermediate that they have not received yet. The secondary
 * therefore signs with its current intermediate until the trust record marks the new one as released (approved for
 * signing). It switches earlier only if the current intermediate becomes unusable.
 */
import type { CARoot } from '#codec'
import { type CAStepContext, type CommonCAState, currentLeafSigner } from './authority.ts'
import { certificateSubject, findIssuerInTrustRecord } from './issuers.ts'
import { type StagedSigner, signerKeyId, signerReplacementDeadlineMs } from './staging.ts'

/** How long a secondary waits for a newly issued intermediate to appear in its replica of the trust record. */
export const ISSUER_REPLICATION_GRACE_MS = 10_000

type Secondary = CommonCAState & { readonly listingGraceUntilMs: number; readonly primaryRoots: readonly CARoot[] }

/** Whether the newest intermediate is so recent that its entry in the trust record may not have been replicated yet. */
export function isAwaitingIssuerReplication({ listingGraceUntilMs }: Secondary, nowMs: number): boolean {
  return nowMs < listingGraceUntilMs && listingGraceUntilMs <= nowMs + ISSUER_REPLICATION_GRACE_MS
}

/**
 * Whether the current intermediate must be replaced because the trust record marks it as outdated or does not list it.
 * An intermediate is unlisted if it was issued without a subject name, or if the primary was restored from an older
 * snapshot.
 */
export function issuerNeedsReplacement(state: Secondary, { trust, nowMs }: CAStepContext): boolean {
  const certPem = currentLeafSigner(state)?.signer.certPem
  if (!trust?.IssuerBinding || certPem === undefined) return false
  const entry = findIssuerInTrustRecord(trust, state.datacenter, certPem)
  if (entry) return entry.Outdated
  return certificateSubject(certPem) === '' || !isAwaitingIssuerReplication(state, nowMs)
}

/**
 * Decides whether to activate the staged intermediate, discard it, or continue to wait for the primary to approve it
 * for signing.
 *
 * @param facts.isDue - whether the intermediate in use needs renewal for a reason other than being unlisted
 * @returns `outdated` or `unlisted` if the intermediate is to be discarded
 */
export function evaluateStagedIssuer(
  state: Secondary,
  next: StagedSigner,
  facts: { readonly activeRootId: string; readonly isDue: boolean },
  { trust, nowMs, handover }: CAStepContext,
): 'wait' | 'activate' | 'outdated' | 'unlisted' {
  if (next.rootId !== facts.activeRootId || next.signer.notAfterMs <= nowMs) return 'outdated'
  const current = currentLeafSigner(state)
  const entry = findIssuerInTrustRecord(trust, state.datacenter, next.signer.certPem)
  if (!current) return 'activate'
  const isExpiring = nowMs >= signerReplacementDeadlineMs(current, state.configuration.settings.leafTtlMs)
  if (handover && handover.releasedKeyId !== signerKeyId(next) && !isExpiring)
    return entry || !trust?.IssuerBinding || isAwaitingIssuerReplication(state, nowMs) ? 'wait' : 'unlisted'
  if (!trust?.IssuerBinding || entry?.Released) return 'activate'
  const isEnforced = trust.IssuerBinding === 'enforced'
  const isRejected = isEnforced && !findIssuerInTrustRecord(trust, state.datacenter, current.signer.certPem)
  const hasLostRoot = !state.primaryRoots.some(({ ID }) => ID === current.rootId)
  if ((isRejected && entry) || hasLostRoot || isExpiring) return 'activate'
  if (entry || isAwaitingIssuerReplication(state, nowMs)) return 'wait'
  // If renewal is due and binding is not enforced, activate even an unlisted intermediate. A primary that
  // runs Consul never lists intermediates, which must not block renewals.
  return facts.isDue && !isEnforced ? 'activate' : 'unlisted'
}
