/**
 * Rotates the secrets with which secondaries authenticate to the primary: replication tokens and member credentials.
 *
 * The primary pushes replication tokens. A member with a credential replaces it when it renews its server certificate,
 * so the rotation only requests that renewal.
 */
import { credentialHash, errorMessageOf } from '#base'
import type { BlockingDatacenter, FederationMember, FederationTrust } from '#codec'
import { memberNotReadyReason, membersToWaitFor } from '../blocking-datacenters.ts'
import type { RotationStepContext, StagedRotation } from '../staged-rotation.ts'
import type { TrustCore } from '../trust-core.ts'
import { isManagementToken, revokeTokensInBatches } from './compromised-tokens.ts'
import {
  findIssuedReplicationToken,
  issueReplicationTokens,
  membersUsingReplicationTokens,
  pruneSupersededTokenReferences,
  supersededReplicationTokens,
} from './replication-tokens.ts'
import { deliverReplicationToken } from './token-delivery.ts'

/** A new token is sent again if the member has not reported using it within this time. */
const REDELIVERY_MS = 3_000

const hasCredential = (trust: FederationTrust, { Status, Datacenter, CredentialHashes }: FederationMember): boolean =>
  Status === 'active' && Datacenter !== trust.Primary && Boolean(CredentialHashes?.length)

/** Gives the members of one federation their new replication tokens. */
export class ReplicationTokenDistributor {
  readonly #core: TrustCore
  /** The last delivery to each datacenter. */
  readonly #delivered = new Map<string, { readonly accessor: string; readonly atMs: number }>()

  constructor(core: TrustCore) {
    this.#core = core
  }

  /** Issues and delivers the tokens. @returns the members whose servers do not all use their new token yet */
  async advance({ id, signal }: RotationStepContext): Promise<readonly BlockingDatacenter[]> {
    const core = this.#core
    if (!core.endpoints.acl.enabled) return []
    await core.dependencies.state.write((tx) => issueReplicationTokens(tx, id, core.dependencies))
    const present = membersToWaitFor(core.record())
    const members = membersUsingReplicationTokens(core.record()).filter(({ ID }) =>
      present.some((each) => each.ID === ID),
    )
    const waits = members.map(async (member) => {
      const Reason = await this.#advanceMember(member, id, signal).catch(
        (error: unknown) => `it has not received its new replication token: ${errorMessageOf(error)}`,
      )
      return Reason === undefined ? [] : [{ Datacenter: member.Datacenter, Reason }]
    })
    return (await Promise.all(waits)).flat()
  }

  async #advanceMember(member: FederationMember, id: string, signal: AbortSignal): Promise<string | undefined> {
    const { state, clock } = this.#core.dependencies
    const token = state.read((tx) => findIssuedReplicationToken(tx, id, member.Datacenter)).value
    if (token === undefined) return 'it has no new replication token yet'
    const hash = credentialHash(token.SecretID)
    const reason = memberNotReadyReason(this.#core.view, member, ({ CredentialHash }) =>
      CredentialHash === hash ? undefined : 'does not use the new replication token yet',
    )
    const last = this.#delivered.get(member.Datacenter)
    const isRecent = last?.accessor === token.AccessorID && clock.nowMs() < last.atMs + REDELIVERY_MS
    if (reason === undefined || isRecent) return reason
    await deliverReplicationToken(this.#core, member.Datacenter, token, signal)
    this.#delivered.set(member.Datacenter, { accessor: token.AccessorID, atMs: clock.nowMs() })
    return reason
  }
}

/** Requests new member credentials. @returns the members that still have their old credential */
async function renewCredentials(core: TrustCore, { id }: RotationStepContext): Promise<readonly BlockingDatacenter[]> {
  const trust = await core.update((before) => {
    const wanted = (member: FederationMember) =>
      hasCredential(before, member) ? { ...member, RenewalWanted: id } : member
    return { ...before, Members: before.Members?.map(wanted) ?? null }
  })
  return membersToWaitFor(trust)
    .filter((member) => hasCredential(trust, member) && member.Renewed !== id)
    .map(({ Datacenter }) => ({ Datacenter, Reason: 'it has not replaced its member credential yet' }))
}

export function replicationCredentialRotation(
  core: TrustCore,
  distribution: ReplicationTokenDistributor,
): StagedRotation {
  const { state } = core.dependencies
  const renew = async (run: RotationStepContext) => [
    ...(await renewCredentials(core, run)),
    ...(await distribution.advance(run)),
  ]
  return {
    outlook({ compromised }) {
      const { enabled } = core.endpoints.acl
      // "-" matches no rotation ID, so this returns every replication token.
      const tokens = enabled ? state.read((tx) => supersededReplicationTokens(tx, '-')).value : []
      const kept = compromised ? [] : tokens.filter(isManagementToken)
      const isShared = `The replication token in the federation secret is revoked. Before another datacenter joins, export the secret again with the new token from GET /v1/federation/replication-token in "${core.datacenter}". On Kubernetes, the controller updates the secret automatically.`
      return {
        preventedBy: enabled ? core.unsupportedMembers() : [],
        revokes: [...(tokens.length > kept.length ? ['every replication token'] : []), 'every member credential'],
        remaining: [
          ...(tokens.length > kept.length ? [isShared] : []),
          ...kept.map(
            ({ AccessorID }) =>
              `The management token ${AccessorID} was used as a replication token, but the rotation does not revoke it. Switch its users to a new token, then run: hanse acl token delete -accessor-id ${AccessorID}`,
          ),
        ],
      }
    },
    // The primary accepts a new token as soon as it exists, so this step does not wait for any member.
    async distribute({ id }) {
      if (core.endpoints.acl.enabled) await state.write((tx) => issueReplicationTokens(tx, id, core.dependencies))
      return []
    },
    activate: renew,
    async retire(run) {
      // Renew again, because a datacenter may have joined with the old token since the last step.
      const waits = await renew(run)
      if (waits.length > 0 || !core.endpoints.acl.enabled) return waits
      // Do not revoke management tokens, which operators need. With -compromised, an earlier step has replaced them.
      await revokeTokensInBatches(state, (tx) =>
        supersededReplicationTokens(tx, run.id).filter((token) => !isManagementToken(token)),
      )
      await state.write((tx) => pruneSupersededTokenReferences(tx, run.id))
      return []
    },
  }
}
