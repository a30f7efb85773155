/**
 * Pushes a new replication token from the primary to a member, through the member's mesh gateways.
 *
 * The token is pushed rather than fetched, because an attacker with the old token could fetch it too.
 */
import { aclError, isUuid } from '#acl'
import { findActiveFederationMember } from '#ca'
import {
  type ACLToken,
  decode,
  Empty,
  encode,
  type FederationTrust,
  ReplicationTokenBody,
  TrustRecordReply,
  TrustRecordRequest,
} from '#codec'
import { type CallOperation, MEMBER_CREDENTIAL_SECRET_NAME, REPLICATION_TOKEN_SECRET_NAME } from '#endpoints'
import type { TrustCore } from '../trust-core.ts'
import { lastHandledCompromiseId, retainCompromisedCredentials, revokeCompromisedTokens } from './compromised-tokens.ts'
import { markReplicationTokenDelivered } from './replication-tokens.ts'

const METHOD = 'Federation.SetReplicationToken'
const CHECK_TIMEOUT_MS = 10_000
const DELIVERY_TIMEOUT_MS = 20_000

/** Sends a member its new replication token. @throws routing errors, and errors returned by the member */
export async function deliverReplicationToken(
  core: TrustCore,
  datacenter: string,
  token: ACLToken,
  signal: AbortSignal,
): Promise<void> {
  const { router, state } = core.dependencies
  const body = encode(ReplicationTokenBody, { SecretID: token.SecretID })
  await router.forward({ datacenter, method: METHOD, body, timeoutMs: DELIVERY_TIMEOUT_MS, own: true, signal })
  await state.write((tx) => markReplicationTokenDelivered(tx, datacenter, token))
}

/**
 * Revokes possibly compromised tokens if the trust record shows a `rotate -compromised` that is not yet handled here. A
 * datacenter that joined after that rotation began revokes nothing.
 */
export async function handleTokenCompromise(core: TrustCore, trust: FederationTrust | undefined): Promise<void> {
  const { state } = core.dependencies
  const exposure = trust?.TokenExposure
  const member = findActiveFederationMember(trust, core.datacenter)
  if (!exposure || member === undefined || state.read(lastHandledCompromiseId).value === exposure.ID) return
  if (Date.parse(member.JoinedAt) > Date.parse(exposure.At))
    await state.write((tx) => retainCompromisedCredentials(tx, exposure.ID))
  else await revokeCompromisedTokens(state, exposure)
}

/** Fetches the trust record with a token, which proves that the primary accepts the token from this datacenter. */
async function recordFor(core: TrustCore, Token: string): Promise<FederationTrust | undefined> {
  const { router } = core.dependencies
  const { primary: datacenter, recordOperation } = core
  const body = encode(
    TrustRecordRequest,
    TrustRecordRequest.of({ Datacenter: datacenter, Member: core.datacenter, Token }),
  )
  const call = { datacenter, method: recordOperation.name, body, timeoutMs: CHECK_TIMEOUT_MS, own: true }
  const { Trust } = decode(TrustRecordReply, await router.forward(call))
  return Trust ?? undefined
}

/** Declares the RPC with which a member receives its token. */
export function setReplicationTokenOperation(core: TrustCore): CallOperation<ReplicationTokenBody, Empty> {
  return {
    name: METHOD,
    access: 'write',
    args: ReplicationTokenBody,
    reply: Empty,
    scope: 'here',
    callers: (_, { primaryDatacenter }) => primaryDatacenter,
    publicReason:
      "only the primary's servers may call it, and the secondary verifies the delivered token with the primary",
    async run({ state, signal }, { SecretID }) {
      const hasCredential = state.read((tx) => tx.trustSecrets.get(MEMBER_CREDENTIAL_SECRET_NAME)).value !== undefined
      if (core.isPrimary || hasCredential || !isUuid(SecretID)) {
        throw aclError('PERMISSION_REFUSED', {
          reason: `"${core.datacenter}" needs no replication token, or the token is not a UUID`,
        })
      }
      // Verify the token with the real primary before storing it. The caller's certificate is not proof enough, because
      // the federation secret contains the server CA's key.
      await core.dependencies.identity.confirm(core.endpoints, signal() ?? new AbortController().signal)
      const trust = await recordFor(core, SecretID)
      // Revoke the compromised tokens first, or an attacker could use them to read the new token and newly replicated
      // data.
      await handleTokenCompromise(core, trust)
      await state.write((tx) => tx.putTrustSecret(REPLICATION_TOKEN_SECRET_NAME, SecretID))
      return Empty.of()
    },
  }
}
