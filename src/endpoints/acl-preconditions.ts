/**
 * ACL preconditions for writes: the token, role and policy records that a token's permissions derive from.
 *
 * A write commits only if these records are unchanged since it was authorized. Otherwise the server catches up with the
 * store and authorizes the write again. A token that was deleted or lost a permission therefore cannot write, even
 * through a server that has not seen the change yet.
 */
import type { State, Watch } from '#state'
import { readTokenPodRegistrations } from './acl/pod-permissions.ts'

/**
 * Maximum number of a token's roles that become write preconditions; the same limit applies to the token's policies. A
 * change to a role or policy beyond this limit takes effect only once this server receives the change.
 */
const MAX_LINKS = 32
/** Maximum number of a pod's service registrations that become write preconditions for the pod's token. */
const MAX_POD_REGISTRATIONS = 8

/** The subset of `State` that an operation may use. */
export type StateAccess = Pick<State, 'read' | 'write' | 'consistent' | 'index'>

/** Returns a watch on the token, its roles, the policies linked to either, and its pod's registrations. */
export function watchAclPreconditions(state: Pick<State, 'read'>, accessor: string): Watch {
  return state.read((tx) => {
    const token = tx.aclTokens.get(accessor)
    const roles = (token?.Roles ?? []).slice(0, MAX_LINKS).map(({ ID }) => tx.aclRoles.get(ID))
    const policies = [token, ...roles].flatMap((holder) => holder?.Policies ?? [])
    for (const { ID } of policies.slice(0, MAX_LINKS)) tx.aclPolicies.get(ID)
    const registrations = token === undefined ? [] : readTokenPodRegistrations(tx, token)
    for (const { node, service } of registrations.slice(0, MAX_POD_REGISTRATIONS))
      tx.services.get(node.Node, service.ID)
  }).watch
}

/**
 * Wraps the state so that a call's first write has ACL preconditions. If the token's records have changed, write()
 * throws STATE_GROUNDS_CHANGED and the call must be authorized again. After the first write succeeds, the call
 * continues even if the token's permissions change.
 */
export function withAclPreconditions(state: State, preconditions: Watch): StateAccess {
  let begun = false
  return {
    read: (query) => state.read(query),
    async write(work, options) {
      const written = await state.write(work, begun ? options : { ...options, preconditions: preconditions })
      begun = true
      return written
    },
    consistent: () => state.consistent(),
    get index() {
      return state.index
    },
  }
}
