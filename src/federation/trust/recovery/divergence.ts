/**
 * Compares the trust summaries of several datacenters, and finds those that need the operator. Pure.
 */
import type { TrustSummary } from '#codec'
import { type Divergence, hasForgottenTrust, lastTrustChange } from '#state'

const promotedAtMs = ({ Notice }: TrustSummary) => Date.parse(Notice?.Promotion.At ?? '') || 0

const newestFirst = (a: TrustSummary, b: TrustSummary): number =>
  b.Epoch - a.Epoch ||
  promotedAtMs(b) - promotedAtMs(a) ||
  (b.History?.Epoch ?? 0) - (a.History?.Epoch ?? 0) ||
  (b.History?.Count ?? 0) - (a.History?.Count ?? 0) ||
  (a.Datacenter < b.Datacenter ? -1 : 1)

const isRemovedBy = ({ Removed }: TrustSummary, { Datacenter }: TrustSummary) => Removed?.includes(Datacenter) === true

/** An outdated primary can list a member as removed that has joined again since. */
function isRemovedSinceJoining(head: TrustSummary | undefined, member: TrustSummary): boolean {
  const timeIn = ({ Since }: TrustSummary) => Date.parse(Since?.[member.Datacenter] ?? '')
  return head !== undefined && isRemovedBy(head, member) && timeIn(head) > timeIn(member)
}

const lacksGossipKey = ({ GossipKeys: own }: TrustSummary, { GossipKeys: wanted }: TrustSummary): boolean =>
  Boolean(own?.length && wanted?.length && !own.some((key) => wanted.includes(key)))

/** Returns what the local datacenter should report. @param others - the summaries of the members that responded */
export function findDivergences(own: TrustSummary, others: readonly TrustSummary[]): readonly Divergence[] {
  const sorted = [own, ...others.filter((each) => !isRemovedBy(each, each))].sort(newestFirst)
  const [newest = own] = sorted
  const primary = newest.Primary
  const found = (kind: Divergence['kind'], { Datacenter, History, HasPromotionKey }: TrustSummary): Divergence => ({
    kind,
    datacenter: Datacenter,
    primary,
    change: lastTrustChange(History),
    hasPromotionKey: HasPromotionKey,
  })
  if (isRemovedBy(newest, own) || isRemovedBy(own, own)) return [found('removed', own)]

  const head = sorted.find(({ Datacenter }) => Datacenter === primary)
  if (isRemovedSinceJoining(head, own)) return [found('removed', own)]
  const members = sorted.filter(
    (each) => each !== head && !isRemovedSinceJoining(head, each) && !isRemovedBy(newest, each),
  )
  const kindOf = ({ Datacenter, Primary }: TrustSummary) => (Datacenter === Primary ? 'rival' : 'member')
  if (!head) {
    // The members have forgotten a promotion, and the removal of the primary that they follow.
    const successor = others.find(({ Datacenter }) => Datacenter === primary)?.Primary
    const heir = members.find(({ CannotTakeOver }) => !CannotTakeOver)
    if (heir && members.some(({ Datacenter }) => Datacenter === successor)) return [found('primary', heir)]
    if (successor && successor !== primary) return [{ ...found('member', own), primary: successor }]
    // While the primary is down, it is normal that one member has more changes than another.
    const hasMissedPromotion = own.Primary !== primary || (own.History?.Epoch ?? 0) < (newest.History?.Epoch ?? 0)
    return hasMissedPromotion ? [found(kindOf(own), own)] : []
  }
  const candidate = members.find(
    ({ Primary, Epoch, History, CannotTakeOver }) =>
      Primary === primary &&
      !CannotTakeOver &&
      (head.Epoch < Epoch || hasForgottenTrust(primary, head.History, History)),
  )
  if (candidate) return [found('primary', candidate)]
  return members
    .filter(
      (each) =>
        each.Primary !== primary ||
        lastTrustChange(each.History) !== lastTrustChange(head.History) ||
        head.Known?.includes(each.Datacenter) === false ||
        lacksGossipKey(each, head),
    )
    .map((each) => found(kindOf(each), each))
}
