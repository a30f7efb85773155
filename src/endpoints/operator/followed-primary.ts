/**
 * Hanse.FollowPrimary: the decision to copy a primary that was set up anew. Until somebody decides, a secondary keeps what it has
 * (federation/replication/primary-identity.ts). Consul has no such operation.
 *
 * Who decides must be known to this datacenter itself: by a token that it has, or by a server's recovery token
 * (api/routes/federation.ts). The primary's word does not count before (primary-word.ts). What the primary is asked for the decision,
 * it is asked with a token that it knows.
 *
 * Tokens of this datacenter alone stay, and link to policies and roles that the primary does not have. So the record of the
 * decision also says which copies it has got of them: noted when all are there, before any token links to one. Those that would
 * lose a denial go: whoever has one must not be allowed more than before.
 */
import { builtinPolicyById } from '#acl'
import { messageOf } from '#base'
import { DCSpecificRequest, FollowedPrimary, FollowPrimaryRequest, KeptCopies, ZERO_TIME } from '#codec'
import type { ReadTx } from '#state'
import { roots } from '../ca/connect-ca.ts'
import { endpointError } from '../errors.ts'
import { writeOperation } from '../operation.ts'
import { knownBy, mayBe, NONE_COPIED, namesCopies } from './copied-primary.ts'
import { asking, keepOwnData } from './keep-own-data.ts'
import { getCopies, linkToCopies, renewalOf } from './kept-copies.ts'
import { losesDenial } from './lost-denials.ts'
import { ownData } from './own-data.ts'

/** Most tokens that a line of the log names. */
const MAX_NAMED = 16

/**
 * From now on the primary is the one with this cluster ID, which must be the one that is offered. With `Keep` it first gets what
 * this datacenter has made by itself.
 */
export const followPrimary = writeOperation({
  name: 'Hanse.FollowPrimary',
  args: FollowPrimaryRequest,
  reply: FollowedPrimary,
  scope: 'datacenter',
  authorize: (_, rights) => rights.need(rights.allows.operatorWrite(), 'operator:write'),
  async run(context, { ClusterID, Keep, Token, PrimaryToken }) {
    const { state, log, primaryDatacenter: primary } = context
    const tokenThere = PrimaryToken || Token
    const refused = (error: unknown): never => {
      if (!endpointError.is(error, 'REMOTE_REFUSED')) throw error
      throw endpointError('PRIMARY_REFUSES', { primary, reason: messageOf(error) }, error)
    }
    let origin: string | undefined
    const offered = (tx: ReadTx) => {
      const before = tx.followedPrimary() ?? FollowedPrimary.of()
      if (before.Offered === '' || before.Offered !== ClusterID) {
        throw endpointError('PRIMARY_NOT_OFFERED', { asked: ClusterID, offered: before.Offered })
      }
      origin ??= before.OfferedDataOrigin
      if (before.OfferedDataOrigin !== origin) throw endpointError('PRIMARY_CHANGED', { primary })
      return before
    }
    const note = (Copies: KeptCopies | null) =>
      state.write((tx) => {
        const before = offered(tx)
        // Tokens may link to the copies that another attempt has noted, now or in a moment, and this note need not name them. The
        // primary before would delete those if it came back, so it needs a decision, too.
        tx.putFollowedPrimary({ ...before, ...(namesCopies(before.Copies) && NONE_COPIED), Copies })
      })
    // Another primary may have come that is not noted yet. What it lacks is not gone, and nothing is written there.
    const requireOffered = async () => {
      const found = knownBy(await asking(context, '')(roots, DCSpecificRequest.of()))
      if (!mayBe(found, ClusterID, origin ?? '')) throw endpointError('PRIMARY_CHANGED', { primary })
    }
    // Another server may have run an attempt, or made a token, a moment ago.
    await state.consistent()
    let copies = state.read(offered).value.Copies
    const isAsked = Keep || context.acl.enabled
    if (isAsked) await requireOffered()
    if (Keep) {
      await note(null)
      const kept = await keepOwnData(context, state.read(ownData).value, tokenThere).catch(refused)
      copies = kept.copies
      await note(copies)
      // Only now, when all else is in the primary: the error advises to follow it without -keep, which then loses nothing else.
      if (kept.others.length > 0) throw endpointError('PRIMARY_HAS_OTHERS', { primary, names: kept.others })
    } else if (copies === null && state.read(needsOwnData).value) {
      // Some copies without the others could give a token a right without its denial. Whoever asks again does without.
      await note(KeptCopies.of())
      throw endpointError('KEEP_UNFINISHED', { primary })
    }
    copies ??= KeptCopies.of()
    const there = await getCopies(context, copies, tokenThere).catch(refused)
    if (isAsked) await requireOffered()
    const renew = state.read((tx) => renewalOf(tx, copies, there)).value
    const { decided, deleted } = await linkToCopies(state, {
      datacenter: context.datacenter,
      copies,
      losesDenial: losesDenial(context, new Map(Object.entries({ ...copies.Policies, ...copies.Roles })), there),
      check: offered,
      decide(tx) {
        const before = offered(tx)
        renew(tx)
        const nothing = { Offered: '', OfferedDataOrigin: '', OfferedAt: ZERO_TIME }
        const followed = { ...before, ClusterID, DataSet: '', DataOrigin: before.OfferedDataOrigin, ...nothing }
        // Tokens that are written until the first copying are linked to the copies, too (acl/common.ts).
        tx.putFollowedPrimary({ ...followed, Copies: copies })
        return { before, followed: { ...followed, Copies: KeptCopies.of() } }
      },
    })
    const { before, followed } = decided
    const { Datacenter } = followed
    if (deleted.length > 0) {
      const accessors = deleted.slice(0, MAX_NAMED).join()
      log.warn('deleted tokens that would have lost a denial', { tokens: deleted.length, accessors })
    }
    log.warn('another primary is copied from now on', { Datacenter, before: before.ClusterID, now: ClusterID })
    return followed
  },
})

/** Whether tokens of this datacenter alone link to anything that the primary may not have. */
function needsOwnData(tx: ReadTx): boolean {
  const isOwn = ({ ID }: { readonly ID: string }) => builtinPolicyById(ID) === undefined
  return tx.aclTokens.all().some(({ Local, Policies, Roles }) => Local && (Policies?.some(isOwn) || Roles?.length))
}
