/**
 * The operations that an operator runs in the primary: invite a datacenter, change what it may write, and export the CA
 * for the federation secret.
 */
import { GLOBAL_MANAGEMENT_ID } from '#acl'
import { credentialHash, DAY_MS, formatHostPort, NS_PER_MS, parseDuration, SHORTHAND, uuid } from '#base'
import { findActiveFederationMember, withIssuerBindingEnabled, withUpdatedFederationMember } from '#ca'
import {
  Empty,
  FederationInviteReply,
  FederationInviteRequest,
  type FederationTrust,
  GrantConfigWriteRequest,
  type ServerCA,
  ServerCAExport,
  ServerCARequest,
} from '#codec'
import {
  type AclPermissions,
  type CallContext,
  defineCallOperation,
  defineWriteOperation,
  listLocalMeshGateways,
} from '#endpoints'
import type { ReadTx, WriteTx } from '#state'
import { usableGatewayAddresses } from '../../gateways/gateway-locator.ts'
import { membersNotTrustingCa, type ServerCaReconciler } from '../identity/server-ca-reconciler.ts'
import {
  activateServerCa,
  chainsToTlsCa,
  findStagedServerCa,
  generateServerCa,
  stageServerCa,
} from '../identity/server-cas.ts'
import { findServerNameProblem } from '../identity/server-certificates.ts'
import { readActiveServerCaWithKey, readIssuedWanCertificate } from '../identity/stored-identity.ts'
import { switchToTlsGossip } from '../members/tls-gossip.ts'
import { type FederationJoinContext, readState } from './context.ts'
import { joinError } from './errors.ts'
import {
  isValidDatacenterName,
  MAX_INVITATION_GATEWAYS,
  PLACEHOLDER_PRIMARY_NAME,
  renderInvitation,
} from './invitation.ts'
import { revokeDeclaredInvitations, storeInvitation } from './invitations.ts'
import { outboundInviteRefusal } from './outbound-only.ts'
import { activateFederation, ownServerAddresses, ownSettingsRefusal, tlsGossipRefusal } from './without-gateways.ts'

const DEFAULT_TTL = '15m'
const MAX_PREFIXES = 64
const MAX_PREFIX_CHARACTERS = 256

export function authorizeTrustChange<A>(_: A, permissions: AclPermissions): void {
  permissions.need(permissions.allows.aclWrite(), 'acl:write')
  permissions.need(permissions.allows.operatorWrite(), 'operator:write')
}

/** Applies checks beyond ACL permissions to a federation change. Returns the reason to deny it, or undefined. */
function callerRefusal(
  context: FederationJoinContext,
  { permissions, callerDatacenter }: CallContext,
): string | undefined {
  if (readState(context, (tx) => tx.aclTokens.get(permissions.accessor)?.Local))
    return 'a global ACL token is required, but the token is local'
  // Deny requests forwarded by an invited datacenter. It can capture the tokens that it forwards, and could use one to
  // take over another member or widen its own permissions.
  const caller = findActiveFederationMember(context.core.record(), callerDatacenter ?? '')
  const isInvited = caller?.JoinedBy === 'invitation' || caller?.Converting
  if (!isInvited || caller.Datacenter === context.core.datacenter) return undefined
  return `datacenter "${caller.Datacenter}" joined by invitation, so it may not send this command. Run the command in the primary`
}

function prefixesRefusal(prefixes: readonly string[] | null): string | undefined {
  if ((prefixes?.length ?? 0) > MAX_PREFIXES) return `there are more than ${MAX_PREFIXES} prefixes`
  const isInvalid = (prefix: string) => prefix.length > MAX_PREFIX_CHARACTERS || /[^\x21-\x7e]|\*/.test(prefix)
  if (!prefixes?.some(isInvalid)) return undefined
  return `a prefix must have at most ${MAX_PREFIX_CHARACTERS} printable ASCII characters and no "*"; an empty prefix matches every service`
}

const distinct = (prefixes: readonly string[]) => [...new Set(prefixes)].sort()

/**
 * Whether a member that runs Consul would fail to verify the invited datacenter's servers.
 */
export function wouldLegacyMembersRejectInvitee(
  trust: FederationTrust | undefined,
  datacenter: string,
  signer: ServerCA | undefined,
  tlsCaPem: string,
): boolean {
  if (!signer) return true
  // If the CA is exclusive (mandatory for all members), the primary itself presents a certificate from it, so every
  // member that can connect trusts that CA.
  if (signer.Exclusive || chainsToTlsCa(signer.CertPEM, tlsCaPem)) return false
  // A datacenter that joined by invitation may always be invited again, because that is its only way to recover from an
  // expired certificate.
  return findActiveFederationMember(trust, datacenter)?.JoinedBy !== 'invitation'
}

/** The addresses at which an invited datacenter can reach the primary now. */
export function invitationAddresses({ core }: FederationJoinContext, tx: ReadTx): readonly string[] {
  const gateways = usableGatewayAddresses(listLocalMeshGateways(tx), 'wan', 'local')
  const hops = core.dependencies.direct
    ? ownServerAddresses(core)
    : gateways.map(({ host, port }) => formatHostPort(host, port))
  return [...new Set(hops)].sort().slice(0, MAX_INVITATION_GATEWAYS)
}

export interface Inviter {
  /** @param declared - set for a declared member, with the ID of its earlier invitation that stays valid */
  invite(
    call: CallContext,
    args: FederationInviteRequest,
    declared?: { readonly keptId: string },
  ): Promise<FederationInviteReply>
}

export function createInviter(context: FederationJoinContext, keeper: ServerCaReconciler): Inviter {
  const { core, domain, acls, caFiles } = context
  const { direct } = core.dependencies

  /** Returns why the members could not verify the invited datacenter's servers, or undefined. */
  const signerRefusal = async (datacenter: string): Promise<string | undefined> => {
    await caFiles?.read()
    if (caFiles) await keeper.reconcile()
    await keeper.activateForInvitation(datacenter)
    const signer = readState(context, readActiveServerCaWithKey)
    const [unsupported] = core.unsupportedMembers()
    if (
      unsupported &&
      wouldLegacyMembersRejectInvitee(core.record(), datacenter, signer?.ca, context.local()?.caPem ?? '')
    ) {
      return `datacenter "${unsupported.Datacenter}" would not trust the invited datacenter's servers, because ${unsupported.Reason}. Upgrade "${unsupported.Datacenter}", or set federation.server_ca in the primary to the CA that "${unsupported.Datacenter}" already trusts`
    }
    if (signer) return findServerNameProblem(signer.certPem, datacenter, domain)
    if (!caFiles && !core.record()?.ServerCAs?.length) return undefined
    const names = membersNotTrustingCa(context, findStagedServerCa(core.record())?.ID ?? '').map(
      (each) => `"${each.Datacenter}"`,
    )
    return `the primary's new server CA is not active yet; activation is waiting for ${names.join(', ') || 'the primary'}`
  }

  return {
    async invite(call, { Member: datacenter, TTL, ConfigWritePrefixes, OutboundOnly }, declared) {
      const refused = (reason: string) =>
        joinError('INVITE_NOT_POSSIBLE', { datacenter: datacenter.slice(0, 64), reason })
      const { state, clock, random } = call
      if (!isValidDatacenterName(datacenter) || datacenter === PLACEHOLDER_PRIMARY_NAME) {
        throw refused('the name must be 1 to 64 characters long and contain only a-z, 0-9, - and _')
      }
      if (datacenter === core.datacenter) throw refused('it is the primary')
      const ttlMs = Math.ceil((parseDuration(TTL || DEFAULT_TTL) ?? 0) / NS_PER_MS)
      if (ttlMs <= 0 || ttlMs > DAY_MS) throw refused('the TTL must be a positive duration of at most 24h')
      const unreachable = OutboundOnly && outboundInviteRefusal(context)
      if (unreachable) throw refused(unreachable)
      const unfit = ownSettingsRefusal(core)
      if (unfit !== undefined) throw refused(`the primary ${unfit}`)
      await activateFederation(core, call.signal())
      core.requireRecord()
      const gateways = readState(context, (tx) => invitationAddresses(context, tx))
      if (gateways.length === 0 && !direct)
        throw refused('the primary has no healthy mesh gateway that exposes its servers (-expose-servers)')
      const reason =
        (declared ? undefined : callerRefusal(context, call)) ??
        prefixesRefusal(ConfigWritePrefixes) ??
        (await tlsGossipRefusal(core, datacenter)) ??
        (await signerRefusal(datacenter))
      if (reason !== undefined) throw refused(reason)

      const [id, secret, createdAtMs] = [uuid(random), random.bytes(32).toString('base64url'), clock.wallMs()]
      const expiresAtMs = createdAtMs + ttlMs
      const prefixes = ConfigWritePrefixes && distinct(ConfigWritePrefixes)
      const { value: caId } = await state.write((tx) => {
        if (!tx.federationTrust()?.ServerCAs?.length) {
          const ca = generateServerCa(call)
          stageServerCa(tx, ca, context.local()?.caPem ?? '')
          activateServerCa(tx, ca.id, false)
        }
        const signer = readActiveServerCaWithKey(tx)
        if (!signer) throw refused("the primary's new server CA is not active yet")
        tx.updateFederationTrust(withIssuerBindingEnabled)
        if (direct) switchToTlsGossip(tx)
        if (declared) revokeDeclaredInvitations(tx, datacenter, declared.keptId)
        storeInvitation(tx, id, {
          ...{ datacenter, secretHash: credentialHash(secret), createdAtMs, expiresAtMs, prefixes },
          ...(declared && { declared: { caId: signer.ca.ID, gateways } }),
        })
        return signer.ca.ID
      })
      const Invitation = renderInvitation({
        ...{ primary: core.datacenter, datacenter, gateways, caId },
        ...{ id, secret, expiresAtMs, acls, encrypted: core.dependencies.wan?.encrypted ?? false, domain },
        ...(direct && { direct: true }),
        ...(OutboundOnly && { outboundOnly: true }),
        ...(declared && { declared: true }),
        defaults: SHORTHAND,
      })
      return FederationInviteReply.of({
        Invitation,
        Datacenter: datacenter,
        ExpiresAt: new Date(expiresAtMs).toISOString(),
        OutboundOnly,
      })
    },
  }
}

export function createInviteOperation({ core }: FederationJoinContext, inviter: Inviter) {
  return defineWriteOperation({
    name: 'Federation.Invite',
    args: FederationInviteRequest,
    reply: FederationInviteReply,
    scope: 'primary',
    onLeader: true,
    // Without gateways, the first invitation is what starts the federation.
    checkSent: () => (core.dependencies.direct && core.isPrimary ? undefined : core.requireSupport()),
    authorize: authorizeTrustChange,
    run: (call, args) => inviter.invite(call, args),
  })
}

/** Replaces a member's grants. @throws GRANT_NOT_POSSIBLE */
export function grantConfigWrite(
  tx: WriteTx,
  { Member, ConfigWritePrefixes, PreviousPrefixes }: GrantConfigWriteRequest,
): void {
  const refused = (reason: string) => joinError('GRANT_NOT_POSSIBLE', { datacenter: Member.slice(0, 64), reason })
  const reason = prefixesRefusal(ConfigWritePrefixes)
  if (reason !== undefined) throw refused(reason)
  const member = findActiveFederationMember(tx.federationTrust(), Member)
  if (!member) throw refused('it is not a member of the federation')
  if (!member.CredentialHashes?.length) throw refused('it did not join by invitation')
  if (PreviousPrefixes && JSON.stringify(PreviousPrefixes) !== JSON.stringify(member.ConfigWritePrefixes ?? []))
    throw refused('its prefixes were changed concurrently. Run the command again')
  const granted = { ConfigWritePrefixes: distinct(ConfigWritePrefixes ?? []) }
  tx.updateFederationTrust((trust) => withUpdatedFederationMember(trust, Member, (each) => ({ ...each, ...granted })))
}

export function createGrantConfigWriteOperation(context: FederationJoinContext) {
  const { core } = context
  return defineWriteOperation({
    name: 'Federation.Grant',
    args: GrantConfigWriteRequest,
    reply: Empty,
    scope: 'primary',
    checkSent: () => core.requireSupport(),
    authorize: authorizeTrustChange,
    async run(call, args) {
      core.requireRecord()
      const reason = callerRefusal(context, call)
      if (reason !== undefined) throw joinError('GRANT_NOT_POSSIBLE', { datacenter: args.Member.slice(0, 64), reason })
      await call.state.write((tx) => grantConfigWrite(tx, args))
      return Empty.of()
    },
  })
}

export function createExportServerCaOperation(context: FederationJoinContext) {
  const { core } = context
  return defineCallOperation({
    name: 'Federation.ExportServerCA',
    args: ServerCARequest,
    reply: ServerCAExport,
    scope: 'here',
    hasExternalEffects: true,
    callers: (_, { datacenter }) => datacenter,
    authorize: (_, permissions) => permissions.need(permissions.allows.operatorRead(), 'operator:read'),
    async run({ permissions }) {
      const refused = (reason: string) => joinError('SERVER_CA_NOT_EXPORTED', { reason })
      if (!core.isPrimary) throw refused(`datacenter "${core.datacenter}" is not the primary`)
      const cas = core.record()?.ServerCAs ?? []
      const isIssued = readState(context, readIssuedWanCertificate) !== undefined
      if (!isIssued) return ServerCAExport.of({ Source: 'tls' })
      const signer = readState(context, readActiveServerCaWithKey)
      if (!signer) throw refused("the primary's new CA is not active yet")
      const { ca, keyPem } = signer
      if (ca.Source === 'generated' && context.acls) {
        // Exporting the key requires a global management token. ACL permissions are not enough, because a replication
        // token also has acl:write and operator:write.
        const token = readState(context, (tx) => tx.aclTokens.get(permissions.accessor))
        const isManagement = !token?.Local && token?.Policies?.some(({ ID }) => ID === GLOBAL_MANAGEMENT_ID)
        permissions.need(isManagement === true, 'global-management')
      }
      const CertPEM = [ca, ...cas.filter(({ ID }) => ID !== ca.ID)].map((each) => each.CertPEM).join('')
      return ServerCAExport.of({ CertPEM, KeyPEM: ca.Source === 'generated' ? keyPem : '', Source: ca.Source })
    },
  })
}
