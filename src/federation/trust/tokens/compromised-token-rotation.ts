/**
 * The first part of `rotate -compromised`: revokes the tokens that an attacker with a stolen replication token could
 * have read or created.
 */
import { buildManagementToken, formatGoTimestamp } from '#acl'
import { uuid } from '#base'
import { createPrivilegedTokenChecker, recordCompromiseCutoff } from '#endpoints'
import type { StagedRotation } from '../staged-rotation.ts'
import type { TrustCore } from '../trust-core.ts'
import { MAX_TOKEN_DELETES_PER_TXN, revokeToken } from './compromised-tokens.ts'
import type { ReplicationTokenDistributor } from './replication-rotation.ts'
import { issueReplicationTokens } from './replication-tokens.ts'
import { handleTokenCompromise } from './token-delivery.ts'

const DESCRIPTION = 'Management token from hanse federation rotate -compromised'
/** Maximum number of tokens listed individually in a rotation plan. */
const MAX_NAMED_TOKENS = 20

const REMAINING = [
  'The attacker may have read or created any of the remaining tokens and auth methods. In each datacenter, list them with `hanse federation exposed`, and replace or delete them.',
  'Auth methods are not deleted, but they issue no privileged tokens until you approve them with `hanse federation exposed -keep`. ServiceAccounts of the cluster that runs the servers are exempt from this restriction. An attacker who created or changed an auth method or binding rule can still use it to get unprivileged tokens.',
  'The attacker may have changed policies, roles, config entries and intentions. Review them.',
  'Give a new token to every client whose token was revoked. A proxy cannot renew its certificates until it has a new token. Replace acl.tokens.initial_management and acl.tokens.local_management, which the servers now ignore.',
]

export function compromisedTokenRotation(core: TrustCore, distribution: ReplicationTokenDistributor): StagedRotation {
  const { state, clock, random } = core.dependencies
  const privileged = () => state.read((tx) => tx.aclTokens.all().filter(createPrivilegedTokenChecker(tx))).value
  const waitForMembers = async () => {
    const id = core.record()?.TokenExposure?.ID ?? ''
    await handleTokenCompromise(core, core.record())
    return core.waitingFor(({ RevokedExposure }) =>
      id === '' || RevokedExposure === id ? undefined : 'has not revoked its exposed tokens yet',
    )
  }
  return {
    outlook() {
      if (!core.endpoints.acl.enabled) return {}
      const tokens = privileged()
      const named = tokens
        .slice(0, MAX_NAMED_TOKENS)
        .map(({ AccessorID, Description }) => `the token ${AccessorID} ${JSON.stringify(Description.slice(0, 80))}`)
      return {
        preventedBy: core.unsupportedMembers(),
        revokes: [
          `every token with acl:write, operator:write or keyring access, in every datacenter (${tokens.length} in "${core.datacenter}")`,
          ...named,
          'every token from a Kubernetes login (pods log in again automatically)',
          ...(core.record()?.PromotionKey ? ['the promotion key; run `hanse federation prepare-promotion` again'] : []),
        ],
        remaining: REMAINING,
      }
    },
    // As long as any old token with acl:write is valid, the attacker can read the new tokens. So the transaction that
    // creates the new tokens also records a cutoff, which invalidates all older privileged tokens. The transaction
    // deletes as many of those tokens as its size limit allows, and the next step deletes the rest.
    begin(tx, { id, managementSecret: secret }) {
      if (secret === '') return
      const exposed = tx.aclTokens.all().filter(createPrivilegedTokenChecker(tx)).slice(0, MAX_TOKEN_DELETES_PER_TXN)
      const exposure = { ID: id, At: formatGoTimestamp(clock.wallMs()) }
      issueReplicationTokens(tx, id, core.dependencies)
      for (const token of exposed) revokeToken(tx, token)
      tx.claimAclSecret(secret)
      tx.putAclToken(
        buildManagementToken({ accessor: uuid(random), secret, description: DESCRIPTION, createTime: exposure.At }),
      )
      recordCompromiseCutoff(tx, exposure, { inPrimary: true })
      tx.updateFederationTrust((trust) => ({ ...trust, TokenExposure: exposure, PromotionKey: null }))
    },
    // Deliver the new replication tokens now: members that joined with the federation secret cannot replicate without
    // them.
    async distribute(run) {
      await handleTokenCompromise(core, core.record())
      return distribution.advance(run)
    },
    activate: waitForMembers,
    retire: waitForMembers,
  }
}
