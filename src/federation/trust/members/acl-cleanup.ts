/**
 * Deletes, in the primary, the ACL objects of a datacenter that is no longer a member.
 *
 * Objects are deleted before the objects that they link to, so a cleanup that is interrupted can run again.
 */
import { ANONYMOUS_ACCESSOR } from '#acl'
import { activeFederationMembers } from '#ca'
import type { FederationMember } from '#codec'
import { aclObjectsOfDatacenter, type CallContext } from '#endpoints'
import type { ReadTx, WriteTx } from '#state'

const DELETIONS_PER_COMMIT = 32
const MAX_NAMES_SHOWN = 5

export interface AclCleanupResult {
  readonly revoked: readonly string[]
  readonly remaining: readonly string[]
}

const REPLACE_TOKEN = 'To replace the token, run: hanse federation rotate replication'

/**
 * Deletes the replication tokens that a datacenter has presented, unless a remaining member may need them. Runs in the
 * transaction that ends the membership.
 *
 * @param caller - the accessor ID of the operator's token
 */
export function deleteReplicationTokens(
  tx: WriteTx,
  ended: readonly FederationMember[],
  caller: string,
): AclCleanupResult {
  const trust = tx.federationTrust()
  const users = activeFederationMembers(trust).filter(
    ({ Datacenter, JoinedBy }) => Datacenter !== trust?.Primary && JoinedBy !== 'invitation',
  )
  const accessors = new Set(ended.flatMap(({ ReplicationAccessors }) => ReplicationAccessors ?? []))
  const revoked: string[] = []
  const remaining: string[] = []
  if (accessors.size === 0 && ended.some(({ HeldSecret }) => HeldSecret)) {
    remaining.push(
      `The removed datacenter's replication token is still valid, because the primary does not know which token that datacenter used. ${REPLACE_TOKEN}`,
    )
  }
  for (const accessor of accessors) {
    if (accessor === ANONYMOUS_ACCESSOR || tx.aclTokens.get(accessor) === undefined) continue
    // The federation secret gives every secondary the same token, so assume that a member with an unknown token uses
    // this one.
    const sharing = users.filter(({ ReplicationAccessors: known }) => !known?.length || known.includes(accessor))
    const kept = `The removed datacenter's replication token ${accessor} is still valid, because`
    if (sharing.length > 0) {
      remaining.push(
        `${kept} it may be in use in ${listOf(sharing.map(({ Datacenter }) => Datacenter))}. ${REPLACE_TOKEN}`,
      )
    } else if (accessor === caller) {
      remaining.push(`${kept} you ran this command with that token. Run the command again with another token.`)
    } else {
      tx.deleteAclToken(accessor)
      revoked.push(`replication token ${accessor}`)
    }
  }
  return { revoked, remaining }
}

function listOf(names: readonly string[]): string {
  const more = names.length - MAX_NAMES_SHOWN
  return `${names.slice(0, MAX_NAMES_SHOWN).join(', ')}${more > 0 ? ` and ${more} more` : ''}`
}

/** A pending deletion of an ACL object. `name` is shown to the operator. */
interface Deletion {
  readonly name: string
  run(tx: WriteTx): unknown
}

async function deleteAll(state: CallContext['state'], find: (tx: ReadTx) => readonly Deletion[]): Promise<string[]> {
  const names: string[] = []
  for (;;) {
    const { value: batch } = await state.write((tx) => {
      const some = find(tx).slice(0, DELETIONS_PER_COMMIT)
      for (const { run } of some) run(tx)
      return some.map(({ name }) => name)
    })
    names.push(...batch)
    if (batch.length < DELETIONS_PER_COMMIT) return names
  }
}

/**
 * Deletes a datacenter's auth method with its tokens, and the tokens, roles and policies that apply only in that
 * datacenter.
 *
 * @returns descriptions of the deleted objects, such as "roles a, b"
 */
export async function deleteDatacenterAclObjects(
  { state, permissions }: CallContext,
  datacenter: string,
): Promise<readonly string[]> {
  const owned = (tx: ReadTx) => aclObjectsOfDatacenter(tx, datacenter)
  const method = state.read(owned).value.authMethod
  // Delete the auth method first, so that no login can add a token afterwards.
  const { value: hadMethod } = await state.write((tx) => tx.deleteAclAuthMethod(method))
  const tokens = await deleteAll(state, (tx) =>
    tx.aclTokens
      .all()
      .filter(owned(tx).hasToken)
      .flatMap(({ AccessorID: name }) =>
        name === permissions.accessor ? [] : [{ name, run: (tx) => tx.deleteAclToken(name) }],
      ),
  )
  const roles = await deleteAll(state, (tx) =>
    tx.aclRoles
      .all()
      .filter(owned(tx).hasRole)
      .map(({ ID, Name }) => ({ name: Name, run: (tx) => tx.deleteAclRole(ID) })),
  )
  const policies = await deleteAll(state, (tx) =>
    tx.aclPolicies
      .all()
      .filter(owned(tx).hasPolicy)
      .map(({ ID, Name }) => ({ name: Name, run: (tx) => tx.deleteAclPolicy(ID) })),
  )
  const described = (one: string, many: string, names: readonly string[]) =>
    names.length === 0 ? [] : [`${names.length === 1 ? one : many} ${listOf(names)}`]
  return [
    ...(hadMethod ? [`auth method ${method}`] : []),
    ...described('token', 'tokens', tokens),
    ...described('role', 'roles', roles),
    ...described('policy', 'policies', policies),
  ]
}
