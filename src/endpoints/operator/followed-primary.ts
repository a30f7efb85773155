/**
 * Hanse.FollowPrimary: an operator's decision to replicate from a new or rebuilt primary. Until that decision, a
 * secondary retains its data (federation/replication/primary-identity.ts). Consul has no such operation.
 *
 * The new primary is not trusted yet (primary-verifier.ts), so the operator must authenticate locally, using a token
 * stored here or a server's recovery token (api/routes/federation.ts). Requests to the primary use a token that the
 * primary knows.
 *
 * Local tokens remain, and they link to policies and roles that the primary does not have. The `FollowedPrimary` record
 * therefore also maps those policies and roles to their copies in the primary. The mapping is stored once all copies
 * exist and before any token links to a copy. Tokens that would lose a deny rule are deleted, so that no token gains
 * permissions.
 */

import { builtinPolicyById } from '#acl'
import { errorMessageOf } from '#base'
import { prepareTrustDomainChange } from '#ca'
import { AclIdMapping, DCSpecificRequest, FollowedPrimary, FollowPrimaryRequest, ZERO_TIME } from '#codec'
import type { ReadTx } from '#state'
import { roots } from '../ca/connect-ca.ts'
import { endpointError } from '../errors.ts'
import { defineWriteOperation } from '../operation.ts'
import { localizeOwnTokens, mergeWithApproval } from './invited-merge.ts'
import {
  EMPTY_PRIMARY_FINGERPRINT,
  hasMigratedAclObjects,
  matchesPrimaryFingerprint,
  primaryFingerprintFromRoots,
} from './known-primary.ts'
import { peersLostBy, readLocallyCreatedData } from './local-data.ts'
import { createDenyRuleLossDetector } from './lost-deny-rules.ts'
import { createPrimaryRpcClient, migrateLocalDataToPrimary } from './migrate-local-data.ts'
import {
  fetchMigratedAclObjects,
  prepareMigratedAclRefresh,
  relinkToMigratedAclObjects,
} from './migrated-acl-objects.ts'

/** Maximum tokens listed in one log line. */
const MAX_LOGGED_TOKENS = 16

/**
 * Starts replicating from the primary with the requested cluster ID. That ID must belong to the newly detected primary
 * (`Offered`). With `Keep`, the data that this datacenter created are first copied to the new primary.
 */
export const followPrimary = defineWriteOperation({
  name: 'Hanse.FollowPrimary',
  args: FollowPrimaryRequest,
  reply: FollowedPrimary,
  scope: 'datacenter',
  authorize: (_, permissions) => permissions.need(permissions.allows.operatorWrite(), 'operator:write'),
  async run(context, { ClusterID, Keep, Token, PrimaryToken, Approval }) {
    const { state, log, primaryDatacenter: primary } = context
    const primaryToken = Approval ? context.acl.replicationToken() : PrimaryToken || Token
    const refused = (error: unknown): never => {
      if (!endpointError.is(error, 'REMOTE_REFUSED')) throw error
      throw endpointError('PRIMARY_REFUSES', { primary, reason: errorMessageOf(error) }, error)
    }
    let origin: string | undefined
    const offered = (tx: ReadTx) => {
      const before = tx.followedPrimary() ?? FollowedPrimary.of()
      if (before.Offered === '' || before.Offered !== ClusterID) {
        throw endpointError('PRIMARY_NOT_OFFERED', { asked: ClusterID, offered: before.Offered })
      }
      origin ??= before.OfferedDataOrigin
      if (before.OfferedDataOrigin !== origin) throw endpointError('PRIMARY_CHANGED', { primary })
      const peers = peersLostBy(tx, ClusterID)
      if (peers.length > 0) throw endpointError('PRIMARY_ENDS_PEERINGS', { primary, peers })
      return before
    }
    const note = (Copies: AclIdMapping | null) =>
      state.write((tx) => {
        const before = offered(tx)
        // This write replaces the list of copied policies and roles. Tokens may link, now or shortly, to copies that
        // another follow-primary attempt recorded and that the new list omits. If the previous primary came back,
        // replicating from it would delete those copies. To prevent that, clear the previous primary's identity, so
        // that replication from it cannot resume without an operator's decision.
        tx.putFollowedPrimary({
          ...before,
          ...(hasMigratedAclObjects(before.Copies) && EMPTY_PRIMARY_FINGERPRINT),
          Copies,
        })
      })
    // Verify that the responding primary is still the one that the operator chose, because the primary may have lost
    // its data again and started with another new store. A different primary must not be written to, and the objects
    // that a different primary lacks must not be treated as deleted.
    const requireOffered = async () => {
      const found = primaryFingerprintFromRoots(
        await createPrimaryRpcClient(context, '')(roots, DCSpecificRequest.of()),
      )
      if (!matchesPrimaryFingerprint(found, ClusterID, origin ?? ''))
        throw endpointError('PRIMARY_CHANGED', { primary })
    }
    // Catch up with the store, because another server may have just run follow-primary or created a token.
    await state.consistent()
    let copies = state.read(offered).value.Copies
    const needsPrimary = Keep || context.acl.enabled
    if (needsPrimary) await requireOffered()
    if (Keep) {
      await note(null)
      const merging = Approval
        ? mergeWithApproval(context, Approval, state.read(offered).value)
        : migrateLocalDataToPrimary(
            context,
            state.read(readLocallyCreatedData).value,
            createPrimaryRpcClient(context, primaryToken),
          )
      const kept = await merging.catch(refused)
      copies = kept.copies
      await note(copies)
      // Report conflicts only after everything else has been copied to the primary. The error advises repeating the
      // command without -keep, which at that point loses only the conflicting objects.
      if (kept.conflicts.length > 0) throw endpointError('PRIMARY_HAS_OTHERS', { primary, names: kept.conflicts })
    } else if (copies === null && state.read(localTokensLinkToOwnData).value) {
      // An earlier attempt with -keep may have copied only some of the policies and roles. That could give a token a
      // permission without the deny rule that limits the permission. Fail once; repeating the command proceeds without
      // the copied objects.
      await note(AclIdMapping.of())
      throw endpointError('KEEP_UNFINISHED', { primary })
    }
    copies ??= AclIdMapping.of()
    await context.keepReplacedState()
    await localizeOwnTokens(context, offered)
    const there = await fetchMigratedAclObjects(context, copies, primaryToken).catch(refused)
    if (needsPrimary) await requireOffered()
    const renew = state.read((tx) => prepareMigratedAclRefresh(tx, copies, there)).value
    const { decided, deleted } = await relinkToMigratedAclObjects(state, {
      datacenter: context.datacenter,
      copies,
      losesDenial: createDenyRuleLossDetector(
        context,
        new Map(Object.entries({ ...copies.Policies, ...copies.Roles })),
        there,
      ),
      check: offered,
      decide(tx) {
        const before = offered(tx)
        renew(tx)
        prepareTrustDomainChange(tx, context.datacenter, ClusterID)
        const nothing = { Offered: '', OfferedDataOrigin: '', OfferedAt: ZERO_TIME }
        const followed = { ...before, ClusterID, DataSet: '', DataOrigin: before.OfferedDataOrigin, ...nothing }
        // Record the IDs of the copied policies and roles, so that tokens written before the first replication round
        // also link to the copies (acl/common.ts).
        tx.putFollowedPrimary({ ...followed, Copies: copies })
        return { before, followed: { ...followed, Copies: AclIdMapping.of() } }
      },
    })
    const { before, followed } = decided
    const { Datacenter } = followed
    if (deleted.length > 0) {
      const accessors = deleted.slice(0, MAX_LOGGED_TOKENS).join()
      log.warn(
        'deleted local tokens, because replicating from the new primary would have removed one of their deny rules',
        { tokens: deleted.length, accessors },
      )
    }
    log.warn('now replicating from a different primary', { Datacenter, before: before.ClusterID, now: ClusterID })
    return followed
  },
})

/** Returns whether any local token links to a policy or role that the primary may not have. */
function localTokensLinkToOwnData(tx: ReadTx): boolean {
  const isOwn = ({ ID }: { readonly ID: string }) => builtinPolicyById(ID) === undefined
  return tx.aclTokens.all().some(({ Local, Policies, Roles }) => Local && (Policies?.some(isOwn) || Roles?.length))
}
