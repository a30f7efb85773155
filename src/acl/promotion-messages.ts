/**
 * The bytes that are signed for a promotion, by a server with the operator's token or by the CLI with a key file.
 */
import type { PromotionNotice, SignedPromotionRequest } from '#codec'

/** Returns the signed part of a promotion. */
export function promotionMessage(clusterId: string, { Primary, Epoch, Promotion }: PromotionNotice): Buffer {
  const { From, At, AccessorID, MemberID, PrimaryLost } = Promotion
  return Buffer.from(
    JSON.stringify([clusterId, Primary, MemberID, Epoch, From, Date.parse(At), PrimaryLost, AccessorID]),
  )
}

/** Returns the signed part of the options with which the candidate carries out a promotion. */
export function promotionOptionsMessage(
  clusterId: string,
  { Primary, Epoch }: PromotionNotice,
  { Force, NewToken }: Pick<SignedPromotionRequest, 'Force' | 'NewToken'>,
): Buffer {
  return Buffer.from(JSON.stringify([clusterId, Primary, Epoch, Force, NewToken?.LookupHash, NewToken?.PublicKey]))
}
