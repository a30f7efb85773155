/**
 * ACL.Role*: operations on ACL roles, which are named sets of policies and identities. Roles are written in the primary
 * datacenter and replicated to secondaries.
 *
 * Source: docs/protocol/rpc.md §7, §10 "ACL".
 */
import { aclError, prepareRole, refreshAclLinks, validateAclLookupId } from '#acl'
import {
  ACLRole,
  ACLRoleBatchGetRequest,
  ACLRoleDeleteRequest,
  ACLRoleGetRequest,
  ACLRoleListRequest,
  ACLRoleListResponse,
  ACLRoleResponse,
  ACLRoleSetRequest,
  string,
} from '#codec'
import type { ReadTx } from '#state'
import { checkCasIndex } from '../check-and-set.ts'
import { requireTemplatedPolicySupport } from '../config/consul-writes.ts'
import { defineCallOperation, defineReadOperation, defineWriteOperation } from '../operation.ts'
import { createAclLookups, requireAclRead, requireAclWrite, resolveTokenLinks, sortedByName } from './common.ts'

/** Returns the role with the current names of its policies. */
function withCurrentLinks(tx: ReadTx, role: ACLRole): ACLRole {
  return { ...role, Policies: refreshAclLinks(role.Policies, (id) => tx.aclPolicies.get(id)) }
}

/** Reads a role by ID or name. `Role` is null if it does not exist. */
export const roleRead = defineReadOperation({
  name: 'ACL.RoleRead',
  args: ACLRoleGetRequest,
  reply: ACLRoleResponse,
  scope: 'datacenter',
  authorize: (_, permissions, facts) => requireAclRead(permissions, facts),
  check({ RoleID, RoleName }) {
    if (RoleID !== '' || RoleName === '') validateAclLookupId('role', RoleID)
  },
  query(tx, { RoleID, RoleName }) {
    const found = RoleID === '' ? tx.aclRoles.byName(RoleName) : tx.aclRoles.get(RoleID)
    return ACLRoleResponse.of({ Role: found === undefined ? null : withCurrentLinks(tx, found) })
  },
})

/** Lists all roles, or the roles that link to `Policy`. */
export const roleList = defineReadOperation({
  name: 'ACL.RoleList',
  args: ACLRoleListRequest,
  reply: ACLRoleListResponse,
  scope: 'datacenter',
  authorize: (_, permissions, facts) => requireAclRead(permissions, facts),
  query(tx, { Policy }) {
    const roles = Policy === '' ? tx.aclRoles.all() : tx.aclRoles.ofPolicy(Policy)
    return ACLRoleListResponse.of({ Roles: sortedByName(roles).map((role) => withCurrentLinks(tx, role)) })
  },
})

/** Reads roles by ID, omitting unknown IDs. */
export const roleBatchRead = defineReadOperation({
  name: 'ACL.RoleBatchRead',
  args: ACLRoleBatchGetRequest,
  reply: ACLRoleListResponse,
  scope: 'datacenter',
  authorize: (_, permissions, facts) => requireAclRead(permissions, facts),
  query: (tx, { RoleIDs }) =>
    ACLRoleListResponse.of({
      Roles: (RoleIDs ?? []).flatMap((id) => tx.aclRoles.get(id) ?? []).map((role) => withCurrentLinks(tx, role)),
    }),
})

/** Reads the requested roles that are linked to the request's own token. */
export const roleResolve = defineCallOperation({
  name: 'ACL.RoleResolve',
  args: ACLRoleBatchGetRequest,
  reply: ACLRoleListResponse,
  scope: 'datacenter',
  publicReason: 'the result contains only roles linked to the calling token',
  async run(context, { RoleIDs, Token }) {
    const { value, ...meta } = await resolveTokenLinks(context, Token)
    return ACLRoleListResponse.of({ ...meta, Roles: value.roles.filter(({ ID }) => RoleIDs?.includes(ID)) })
  },
})

/** Creates a role, or updates the role with this ID. */
export const roleSet = defineWriteOperation({
  name: 'ACL.RoleSet',
  args: ACLRoleSetRequest,
  reply: ACLRole,
  scope: 'primary',
  checkSent: (args, datacenter, ports) => requireTemplatedPolicySupport(ports, datacenter, args.Role),
  authorize: (_, permissions, facts) => requireAclWrite(permissions, facts),
  async run({ state, random }, { Role, CAS }) {
    const { value } = await state.write((tx) => {
      if (CAS) checkCasIndex(`role "${Role.Name}"`, tx.aclRoles.get(Role.ID), Role.ModifyIndex)
      const role = prepareRole(Role, createAclLookups(tx), random)
      tx.putAclRole(role)
      return role
    })
    const read = state.read((tx) => {
      const role = tx.aclRoles.get(value.ID)
      return role && withCurrentLinks(tx, role)
    })
    return read.value ?? value
  },
})

/** Deletes a role. Tokens keep their links to the deleted role, but those links grant nothing. */
export const roleDelete = defineWriteOperation({
  name: 'ACL.RoleDelete',
  args: ACLRoleDeleteRequest,
  reply: string,
  scope: 'primary',
  authorize: (_, permissions, facts) => requireAclWrite(permissions, facts),
  async run({ state }, { RoleID }) {
    validateAclLookupId('role', RoleID)
    const { value } = await state.write((tx) => {
      const name = tx.aclRoles.get(RoleID)?.Name
      tx.deleteAclRole(RoleID)
      return name
    })
    if (value === undefined) throw aclError('ACL_DELETE_NOT_FOUND', { kind: 'role' })
    return value
  },
})
