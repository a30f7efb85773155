/**
 * ACL.BootstrapTokens, ACL.Authorize, and the built-in ACL objects that every datacenter starts with.
 *
 * Bootstrap issues the first token, once. An operator can allow another bootstrap by writing the index of the previous
 * bootstrap (the reset index) to a server's data directory.
 */

import {
  aclError,
  BOOTSTRAP_TOKEN_DESCRIPTION,
  buildAnonymousToken,
  buildManagementToken,
  builtinPolicies,
  checkBootstrapSecret,
  formatGoTimestamp,
  INITIAL_MANAGEMENT_DESCRIPTION,
  isUuid,
} from '#acl'
import { type Clock, type Random, uuid } from '#base'
import {
  ACLAuthorizationResponse,
  ACLInitialTokenBootstrapRequest,
  ACLReplicationStatus,
  ACLToken,
  DCSpecificRequest,
  list,
  RemoteACLAuthorizationRequest,
} from '#codec'
import type { ReadTx, State } from '#state'
import { defineCallOperation, defineWriteOperation } from '../operation.ts'
import { lacksBootstrapMarker } from './bootstrap-marker.ts'
import { evaluateAuthorizations } from './common.ts'
import { LOCAL_MANAGEMENT_TOKEN_DESCRIPTION, seedManagementToken } from './configured-tokens.ts'

export const bootstrapTokens = defineWriteOperation({
  name: 'ACL.BootstrapTokens',
  args: ACLInitialTokenBootstrapRequest,
  reply: ACLToken,
  scope: 'datacenter',
  publicReason: 'no token exists before the bootstrap, and a second bootstrap is rejected',
  async run({ state, acl, datacenter, primaryDatacenter, random, clock }, { BootstrapSecret }) {
    if (!acl.enabled) throw aclError('ACL_DISABLED', {})
    if (datacenter !== primaryDatacenter) throw aclError('BOOTSTRAP_NOT_PRIMARY', { primaryDatacenter })
    // A request can arrive before the leader has run seedAcls(), after a start or a restore.
    const lacksMarker = (tx: ReadTx) => lacksBootstrapMarker(tx, acl.hasInitialManagement)
    if (state.read(lacksMarker).value) await state.write((tx) => lacksMarker(tx) && tx.putAclBootstrap())
    const last = state.read((tx) => tx.aclBootstrapIndex()).value
    // A request that cannot succeed, such as the Kubernetes controller's probe, must not use up the reset.
    const isWellFormed = BootstrapSecret === '' || isUuid(BootstrapSecret)
    const reset = last !== undefined && isWellFormed ? await acl.takeBootstrapReset() : undefined
    const createTime = formatGoTimestamp(clock.wallMs())
    const { value } = await state.write((tx) => {
      const resetIndex = tx.aclBootstrapIndex()
      if (resetIndex !== undefined && resetIndex !== reset) throw aclError('BOOTSTRAP_DONE', { resetIndex })
      checkBootstrapSecret(BootstrapSecret)
      if (BootstrapSecret !== '' && tx.aclTokens.bySecret(BootstrapSecret) !== undefined) {
        throw aclError('TOKEN_INVALID', { problem: 'SecretID is already in use' })
      }
      const token = buildManagementToken({
        accessor: uuid(random),
        secret: BootstrapSecret || uuid(random),
        description: BOOTSTRAP_TOKEN_DESCRIPTION,
        createTime,
      })
      tx.claimAclSecret(token.SecretID)
      tx.putAclToken(token)
      tx.putAclBootstrap()
      return token
    })
    return state.read((tx) => tx.aclTokens.get(value.AccessorID)).value ?? value
  },
})

/** Checks permissions of the request's token on behalf of a user interface. */
export const authorize = defineCallOperation({
  name: 'ACL.Authorize',
  args: RemoteACLAuthorizationRequest,
  reply: list(ACLAuthorizationResponse),
  scope: 'datacenter',
  bearer: ({ Token }) => Token,
  publicReason: 'a token may query its own permissions',
  async run({ permissions, acl }, { Requests }) {
    if (!acl.enabled) throw aclError('ACL_DISABLED', {})
    return evaluateAuthorizations(permissions.allows, Requests)
  },
})

export const replicationStatus = defineCallOperation({
  name: 'ACL.ReplicationStatus',
  args: DCSpecificRequest,
  reply: ACLReplicationStatus,
  scope: 'datacenter',
  // Replication runs on the leader.
  onLeader: true,
  publicReason: 'reports replication progress but no replicated data',
  run: async ({ acl }) => acl.replicationStatus(),
})

/**
 * Creates the built-in policies, the anonymous token and the configured management tokens. Closes the bootstrap in
 * every datacenter but a new primary, so that it is closed however a secondary or its data becomes the primary.
 *
 * @param options.initialManagement - secret of the initial management token; empty for none
 * @param options.localManagement - secret of the local management token; empty for none
 * @returns the names of the configured tokens that were not created because a rotation has revoked them
 */
export async function seedAcls(
  state: State,
  dependencies: { clock: Clock; random: Random },
  options: { primary: boolean; initialManagement: string; localManagement?: string },
): Promise<readonly string[]> {
  const createTime = formatGoTimestamp(dependencies.clock.wallMs())
  const { value } = await state.write((tx) => {
    for (const policy of builtinPolicies) if (tx.aclPolicies.get(policy.ID) === undefined) tx.putAclPolicy(policy)
    const anonymous = buildAnonymousToken(createTime)
    if (tx.aclTokens.get(anonymous.AccessorID) === undefined) tx.putAclToken(anonymous)
    const seed = (secret: string, description: string, local: boolean) =>
      seedManagementToken(tx, { secret, description, createTime, local }, dependencies.random)
    const initial = seed(options.primary ? options.initialManagement : '', INITIAL_MANAGEMENT_DESCRIPTION, false)
    if (lacksBootstrapMarker(tx, !options.primary || options.initialManagement !== '')) tx.putAclBootstrap()
    const local = seed(options.localManagement ?? '', LOCAL_MANAGEMENT_TOKEN_DESCRIPTION, true)
    return [
      ...(initial === 'barred' ? ['initial_management'] : []),
      ...(local === 'barred' ? ['local_management'] : []),
    ]
  })
  return value
}
