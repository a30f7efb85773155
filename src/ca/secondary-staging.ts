/**
 * Decides when a secondary starts to sign with a new intermediate, once the trust record binds service certificates to
 * issuers. Pure.
 *
 * Proxies then reject a leaf whose issuer they do not know yet. So the secondary keeps signing with its current
 * intermediate until the record shows the new one as released, unless the current one is of no use anymore.
 */
import type { CARoot } from '#codec'
import { type CACore, type CAStepContext, leafSignerOf } from './authority.ts'
import { listedIssuer, subjectOf } from './issuers.ts'
import { lastResortAtMs, type StagedSigner } from './staging.ts'

/** How long the trust record may take to show an intermediate that the primary has just issued. */
export const LISTING_GRACE_MS = 10_000

type Secondary = CACore & { readonly listingGraceUntilMs: number; readonly primaryRoots: readonly CARoot[] }

/** Whether replication may still be about to deliver the newest intermediate's entry. */
export function isInListingGrace({ listingGraceUntilMs }: Secondary, nowMs: number): boolean {
  return nowMs < listingGraceUntilMs && listingGraceUntilMs <= nowMs + LISTING_GRACE_MS
}

/**
 * Whether the intermediate in use must be replaced because the record lists it as outdated, or does not list it: it is
 * from before the primary named intermediates, or the primary was restored from an older snapshot.
 */
export function needsListedIssuer(state: Secondary, { trust, nowMs }: CAStepContext): boolean {
  const certPem = leafSignerOf(state)?.signer.certPem
  if (!trust?.IssuerBinding || certPem === undefined) return false
  const entry = listedIssuer(trust, state.datacenter, certPem)
  if (entry) return entry.Outdated
  return subjectOf(certPem) === '' || !isInListingGrace(state, nowMs)
}

/**
 * Decides about the intermediate that waits for its release.
 *
 * @param facts.isDue - whether the intermediate in use needs renewal for a reason other than being unlisted
 * @returns `outdated` or `unlisted` if the intermediate is to be discarded
 */
export function nextIssuerVerdict(
  state: Secondary,
  next: StagedSigner,
  facts: { readonly activeRootId: string; readonly isDue: boolean },
  { trust, nowMs }: CAStepContext,
): 'wait' | 'activate' | 'outdated' | 'unlisted' {
  if (next.rootId !== facts.activeRootId || next.signer.notAfterMs <= nowMs) return 'outdated'
  const current = leafSignerOf(state)
  const entry = listedIssuer(trust, state.datacenter, next.signer.certPem)
  if (!current || !trust?.IssuerBinding || entry?.Released) return 'activate'
  const isEnforced = trust.IssuerBinding === 'enforced'
  const isRejected = isEnforced && !listedIssuer(trust, state.datacenter, current.signer.certPem)
  const hasLostRoot = !state.primaryRoots.some(({ ID }) => ID === current.rootId)
  const isExpiring = nowMs >= lastResortAtMs(current, state.configuration.settings.leafTtlMs)
  if ((isRejected && entry) || hasLostRoot || isExpiring) return 'activate'
  if (entry || isInListingGrace(state, nowMs)) return 'wait'
  // A primary that was rolled back to an earlier release lists nothing, and that must not stop renewals.
  return facts.isDue && !isEnforced ? 'activate' : 'unlisted'
}
