/**
 * The operations with which the primary's controller reconciles the Helm value `global.federation.members`.
 *
 * They are never forwarded, and accept a local token, because the controller of a promoted member has no global one.
 * That grants nothing new: in the primary, `acl:write` can create global tokens.
 */
import { findActiveFederationMember } from '#ca'
import {
  DCSpecificRequest,
  DeclaredInvitations,
  DeclareMemberReply,
  DeclareMemberRequest,
  FederationInviteRequest,
  GrantConfigWriteRequest,
} from '#codec'
import { defineCallOperation, defineWriteOperation } from '#endpoints'
import { readActiveServerCaWithKey } from '../identity/stored-identity.ts'
import { type FederationJoinContext, readState } from './context.ts'
import { joinError } from './errors.ts'
import { declaredInvitationRefusal, listInvitations, revokeDeclaredInvitations } from './invitations.ts'
import { authorizeTrustChange, grantConfigWrite, type Inviter, invitationAddresses } from './invite-operations.ts'

/** The longest lifetime, because a secret sync may run only once an hour. */
const DECLARED_TTL = '24h'

export function createDeclareMemberOperation({ core }: FederationJoinContext, inviter: Inviter) {
  return defineWriteOperation({
    name: 'Federation.Declare',
    args: DeclareMemberRequest,
    reply: DeclareMemberReply,
    scope: 'here',
    onLeader: true,
    callers: (_, { datacenter }) => datacenter,
    authorize: authorizeTrustChange,
    async run(call, { Member, ConfigWritePrefixes, OutboundOnly, KeepInvitation, Removed }) {
      if (!core.isPrimary) {
        const reason = `datacenter "${core.datacenter}" is not the primary`
        throw joinError('INVITE_NOT_POSSIBLE', { datacenter: Member.slice(0, 64), reason })
      }
      if (Removed) await call.state.write((tx) => revokeDeclaredInvitations(tx, Member))
      else if (findActiveFederationMember(core.record(), Member))
        await call.state.write((tx) =>
          grantConfigWrite(tx, GrantConfigWriteRequest.of({ Member, ConfigWritePrefixes })),
        )
      else {
        // The invitation carries no grants, so that an earlier one cannot confer what the list no longer has.
        const request = FederationInviteRequest.of({ Member, TTL: DECLARED_TTL, OutboundOnly })
        const { Invitation } = await inviter.invite(call, request, { keptId: KeepInvitation })
        return DeclareMemberReply.of({ Invitation })
      }
      return DeclareMemberReply.of()
    },
  })
}

export function createDeclaredInvitationsOperation(context: FederationJoinContext) {
  return defineCallOperation({
    name: 'Federation.DeclaredInvitations',
    args: DCSpecificRequest,
    reply: DeclaredInvitations,
    scope: 'here',
    // A follower may not have applied the invitation that the controller has just received.
    onLeader: true,
    callers: (_, { datacenter }) => datacenter,
    authorize: (_, permissions) => permissions.need(permissions.allows.operatorRead(), 'operator:read'),
    run: async () =>
      readState(context, (tx) => {
        const addresses = invitationAddresses(context, tx)
        const caId = readActiveServerCaWithKey(tx)?.ca.ID
        const Invitations = listInvitations(tx).flatMap(({ id, datacenter, declared, redeemedBy }) => {
          if (!declared || redeemedBy) return []
          // While no gateway is healthy, they may still return at the same addresses.
          const isReachable = addresses.length === 0 || addresses.some((each) => declared.gateways.includes(each))
          const Usable = isReachable && declared.caId === caId && !declaredInvitationRefusal(tx, datacenter)
          return { ID: id, Datacenter: datacenter, Usable }
        })
        return DeclaredInvitations.of({ Invitations })
      }),
  })
}
