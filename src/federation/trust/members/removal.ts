/**
 * Federation.Evict and Federation.Leave: end a datacenter's membership. They run in the primary.
 *
 * One transaction turns the member into a tombstone in the trust record. Every server enforces the tombstone when it
 * receives the record (membership.ts), and proxies enforce it through their IssuerPolicy. Repeating a command changes
 * nothing in the record, but completes the cleanup and shows which members still have to apply the change.
 */
import { X509Certificate } from 'node:crypto'
import { aclError } from '#acl'
import { foldCase, InterruptibleSleep, uuid } from '#base'
import { findActiveFederationMember, formatColonHex, isVaultRoot, withIssuerBindingEnabled } from '#ca'
import {
  type BlockingDatacenter,
  FederationMember,
  type FederationTrust,
  RemoveMemberReply,
  RemoveMemberRequest,
} from '#codec'
import type { AclPermissions, AuthorizationContext, CallContext, CallOperation } from '#endpoints'
import type { ReadTx, WriteTx } from '#state'
import { LEAVE_GRACE_MS } from '../../wan/datacenter-gate.ts'
import { membershipError } from '../errors.ts'
import { membersWithPeers } from '../mesh-ca/usage.ts'
import { isDatacenterName } from '../registration.ts'
import { runningRotation, unfinishedRotationTargets, withRotationScheduled } from '../rotation/rotation-record.ts'
import type { TrustCore } from '../trust-core.ts'
import { deleteDatacenterAclObjects, deleteReplicationTokens } from './acl-cleanup.ts'
import { datacentersWithoutTlsGossip, switchToTlsGossip } from './tls-gossip.ts'

type Ending = 'evicted' | 'left'

/**
 * How long the primary waits for the members to confirm a removal. For a leave, the response must reach the leaving
 * datacenter before its connections are closed (`LEAVE_GRACE_MS`).
 */
const REPORT_WAIT_MS: Readonly<Record<Ending, number>> = { evicted: 5_000, left: LEAVE_GRACE_MS / 2 }

export function removeMemberOperation(
  core: TrustCore,
  ending: Ending,
): CallOperation<RemoveMemberRequest, RemoveMemberReply> {
  return {
    name: ending === 'evicted' ? 'Federation.Evict' : 'Federation.Leave',
    access: 'write',
    args: RemoveMemberRequest,
    reply: RemoveMemberReply,
    scope: 'primary',
    checkSent({ Member }) {
      core.requireSupport()
      // A datacenter cannot evict itself, because the eviction would close the connection that carries the response.
      if (ending === 'evicted' && foldCase(Member) === core.datacenter)
        throw membershipError('EVICT_OWN_DATACENTER', core)
    },
    authorize: (_, permissions, facts) => requireGlobalOperator(permissions, facts),
    run: (context, { Member }) => remove(core, context, foldCase(Member), ending),
  }
}

function requireGlobalOperator(permissions: AclPermissions, { readState }: AuthorizationContext): void {
  permissions.need(permissions.allows.aclWrite(), 'acl:write')
  permissions.need(permissions.allows.operatorWrite(), 'operator:write')
  if (readState((tx) => tx.aclTokens.get(permissions.accessor))?.Local) {
    throw aclError('PERMISSION_REFUSED', { reason: 'removing a datacenter needs a global token' })
  }
}

async function remove(
  core: TrustCore,
  context: CallContext,
  datacenter: string,
  ending: Ending,
): Promise<RemoveMemberReply> {
  core.requireRecord()
  const { state, clock, acl, permissions, log } = context
  const withoutTls = (await datacentersWithoutTlsGossip(core)).filter(({ Datacenter }) => Datacenter !== datacenter)
  const requiresTls = core.dependencies.direct !== undefined && ending === 'evicted' && withoutTls.length === 0
  const replacesRoot = membersWithPeers(core.view).length > 0 && canReplaceRoot(core)
  const { value } = await state.write((tx) => {
    const isRepeated = !endMembership(tx, context, datacenter, ending, replacesRoot)
    if (requiresTls) switchToTlsGossip(tx)
    const entries = entriesOf(tx.federationTrust(), datacenter)
    const tokens = acl.enabled ? deleteReplicationTokens(tx, entries, permissions.accessor) : undefined
    return { isRepeated, entries, tokens }
  })
  const { isRepeated, entries, tokens } = value
  const deadlineMs = clock.nowMs() + REPORT_WAIT_MS[ending]
  const trust = core.requireRecord()
  const Status = entries.at(-1)?.Status ?? ending
  if (!isRepeated) log.warn('a datacenter is no longer a member of the federation', { datacenter, status: Status })
  const objects = acl.enabled ? await deleteDatacenterAclObjects(context, datacenter) : []
  const NotApplied = await untilApplied(core, trust, deadlineMs, context.signal())
  const issuers = entries.flatMap(({ Issuers }) => Issuers ?? []).map(({ Subject }) => `issuer ${Subject}`)
  return RemoveMemberReply.of({
    Datacenter: datacenter,
    Status,
    Repeated: isRepeated,
    Revoked: [
      'its server certificates, which blocks its RPC and gossip traffic',
      'its mesh gateway routes and virtual IPs',
      'the certificates of its services',
      ...issuers,
      ...(entries.at(-1)?.JoinedBy === 'invitation' ? ['its member credential'] : []),
      ...(tokens?.revoked ?? []),
      ...objects,
    ],
    NotApplied,
    Remaining: [...(tokens?.remaining ?? []), ...remainingSteps(core, entries, Status, acl.enabled, withoutTls)],
  })
}

/** A rotation that cannot finish by itself would hold up every later one. */
function canReplaceRoot(core: TrustCore): boolean {
  const impact = core.rotations.rotationOf('mesh-root')?.outlook?.({ compromised: true })
  return impact !== undefined && !impact.needsOperator && !impact.preventedBy?.length
}

function entriesOf(trust: FederationTrust | undefined, datacenter: string): readonly FederationMember[] {
  return (trust?.Members ?? []).filter(({ Datacenter }) => foldCase(Datacenter) === datacenter)
}

/**
 * Whether a datacenter appears in gossip, the federation states or a member's report. This allows removing a datacenter
 * that is missing from the trust record, for example because it never managed to register.
 */
function isKnown(tx: ReadTx, { router }: CallContext, datacenter: string): boolean {
  return (
    router.datacenters().includes(datacenter) ||
    tx.federationStates.get(datacenter) !== undefined ||
    tx.memberReports.all().some(({ LostEvictions }) => LostEvictions?.includes(datacenter))
  )
}

/**
 * Marks a member as evicted or left in the trust record.
 * @param replacesRoot - whether an eviction also withdraws the mesh root, which is all that cluster peers check
 * @returns whether the record has changed
 * @throws REMOVE_PRIMARY, MEMBER_UNKNOWN, TRUST_NOT_READY
 */
function endMembership(
  tx: WriteTx,
  context: CallContext,
  datacenter: string,
  Status: Ending,
  replacesRoot: boolean,
): boolean {
  const trust = tx.federationTrust()
  if (trust?.Primary !== context.datacenter) throw membershipError('TRUST_NOT_READY', context)
  if (datacenter === trust.Primary) throw membershipError('REMOVE_PRIMARY', { datacenter })
  const known = findActiveFederationMember(trust, datacenter) ?? entriesOf(trust, datacenter).at(-1)
  if (known === undefined && !(isDatacenterName(datacenter) && isKnown(tx, context, datacenter))) {
    throw membershipError('MEMBER_UNKNOWN', { datacenter: datacenter.slice(0, 64) })
  }
  tx.deleteFederationState(datacenter)
  tx.deleteMemberReport(datacenter)
  if (known?.Status === 'evicted' || known?.Status === Status) return false
  const wallMs = context.wallMs()
  const EndedAt = new Date(wallMs).toISOString()
  const member =
    known ??
    FederationMember.of({ Datacenter: datacenter, ID: uuid(context.random), JoinedBy: 'secret', HeldSecret: true })
  const tombstone = { ...member, Status, EndedAt, Absent: false, Lost: false, CredentialHashes: null }
  const Members = [...(trust.Members ?? []).filter((each) => each !== known), tombstone]
  if (Status === 'left') return tx.updateFederationTrust((before) => ({ ...before, Members }))
  const rotation = { id: uuid(context.random), wallMs, compromised: replacesRoot, supersede: false }
  return tx.updateFederationTrust((before) => {
    const evicted = withIssuerBindingEnabled({ ...before, Members })
    // The gossip key goes first, because a new root waits for every peer.
    const next = withRotationScheduled(evicted, { ...rotation, targets: ['gossip'] })
    return replacesRoot ? withRotationScheduled(next, { ...rotation, targets: ['mesh-root'] }) : next
  })
}

/**
 * Waits until all members that support the trust record have applied this version, or until the deadline.
 * @returns the members that have not applied it
 */
async function untilApplied(
  core: TrustCore,
  trust: FederationTrust,
  deadlineMs: number,
  signal = new AbortController().signal,
): Promise<readonly BlockingDatacenter[]> {
  const { clock } = core.dependencies
  const pause = new InterruptibleSleep(clock)
  const stop = core.onChange(() => pause.end())
  try {
    for (;;) {
      const waits = core.waitingForVersion(trust, { includeLost: true })
      const hopeless = new Set(core.unsupportedMembers().map(({ Datacenter }) => Datacenter))
      const leftMs = deadlineMs - clock.nowMs()
      if (leftMs <= 0 || signal.aborted || waits.every(({ Datacenter }) => hopeless.has(Datacenter))) return waits
      await pause.wait(leftMs, signal)
    }
  } finally {
    stop()
  }
}

function remainingSteps(
  core: TrustCore,
  entries: readonly FederationMember[],
  status: string,
  acls: boolean,
  withoutTls: readonly BlockingDatacenter[],
): readonly string[] {
  const trust = core.requireRecord()
  const name = entries.at(-1)?.Datacenter ?? ''
  const steps = core.dependencies.direct
    ? withoutTls.map(
        ({ Datacenter, Reason }) =>
          `${name} can still gossip and obtain new gossip keys: WAN gossip cannot switch to TLS in ${Datacenter}, because ${Reason}. Block ${name} at the servers of every datacenter with a firewall.`,
      )
    : (trust.Members ?? [])
        .filter(({ Status, Unsupported }) => Status === 'active' && Unsupported !== '')
        .map(
          ({ Datacenter, Unsupported }) =>
            `${Datacenter} still accepts ${name} and can pass it new gossip keys, because ${Unsupported}. Block ${name} at the mesh gateways of ${Datacenter} with a firewall.`,
        )
  if (status === 'left') {
    return [
      ...steps,
      `Stop the servers of ${name}. If an untrusted party could obtain their data, run: hanse federation evict ${name}`,
    ]
  }
  const peered = membersWithPeers(core.view)
  if (peered.length > 0) {
    const running = runningRotation(trust)
    const remedy =
      running?.Compromised && unfinishedRotationTargets(running).includes('mesh-root')
        ? 'The primary is replacing it. To follow its progress, run'
        : 'Run'
    steps.push(
      `The cluster peers of ${peered.join(', ')} accept the certificates of ${name} until the mesh has a new root. ${remedy}: hanse federation rotate mesh-root -compromised`,
    )
  }
  const vaultRoots = (core.dependencies.state.read((tx) => tx.caRoots()).value?.Roots ?? []).filter(isVaultRoot)
  if (vaultRoots.some(({ Active }) => Active)) {
    steps.push(
      `If ${name} had credentials for Vault, revoke them first: it could have had Vault sign an intermediate with any name. Then run: hanse federation rotate mesh-root -compromised`,
    )
  }
  // The original primary (`founder`) had access to every key and token, so it needs the same warning.
  if (entries.some(({ HeldSecret, JoinedBy }) => HeldSecret || JoinedBy === 'founder')) {
    steps.push(
      `${name} had access to the federation secret, so it could have obtained the server CA key and the mesh CA key${acls ? ', as well as every global token' : ''}. Unless you have already rotated these since the eviction, run: hanse federation rotate all -compromised`,
    )
  }
  const serials = entries
    .flatMap(({ Issuers }) => Issuers ?? [])
    .filter(({ RootID }) => vaultRoots.some(({ ID }) => ID === RootID))
    .map(({ CertPEM }) => formatColonHex(Buffer.from(new X509Certificate(CertPEM).serialNumber, 'hex')))
  if (serials.length > 0) {
    steps.push(
      `If anything outside the mesh trusts its root, revoke the intermediates of ${name} in Vault. Their serial numbers: ${serials.join(', ')}`,
    )
  }
  if (trust.IssuerBinding !== 'enforced') {
    steps.push(
      `${name} can sign service certificates that impersonate other datacenters until the protection "datacenter-identity" is in effect. To check, run: hanse federation status`,
    )
  }
  if (trust.Rotation?.Targets?.includes('gossip') && trust.Rotation.Done < (trust.Rotation.Steps?.length ?? 0)) {
    steps.push('The primary is replacing the gossip key. To follow its progress, run: hanse federation members')
  }
  return steps
}
