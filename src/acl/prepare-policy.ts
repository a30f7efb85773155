/**
 * Validates and normalizes submitted policies and roles for storage.
 *
 * Source: test/vectors/http-acl.json "acl policy", "acl role".
 */
import { type Random, uuid } from '#base'
import type { ACLPolicy, ACLRole } from '#codec'
import { builtinPolicyById } from './builtin.ts'
import { prepareAclIdentities } from './check-identities.ts'
import { aclError } from './errors.ts'
import { policyHash, roleHash } from './hashes.ts'
import { policyNameProblem, roleNameProblem } from './names.ts'
import { hidesRulesInComment, parsePolicyRules } from './rules.ts'
import { type AclObjectLookup, resolveAclLinks } from './stored-objects.ts'

/**
 * Validates a submitted policy and returns the record to store.
 *
 * @param given - creates a policy if its ID is empty, and otherwise updates that policy
 * @throws HanseError ACL_UPDATE_NOT_FOUND, POLICY_INVALID, BUILTIN_IMMUTABLE, RULES_SYNTAX, RULES_INVALID
 */
export function preparePolicy(given: ACLPolicy, stored: AclObjectLookup, random: Random): ACLPolicy {
  const before = given.ID === '' ? undefined : stored.policyById(given.ID)
  if (given.ID !== '' && before === undefined) throw aclError('ACL_UPDATE_NOT_FOUND', { kind: 'policy', id: given.ID })
  const problem = policyNameProblem(given.Name) ?? nameTaken(given, stored.policyByName(given.Name), 'Policy')
  if (problem !== undefined) throw aclError('POLICY_INVALID', { problem })
  if (before !== undefined) checkBuiltin(given, before)
  if (hidesRulesInComment(given.Rules)) {
    const problem =
      'a comment in the rules ends with a lone CR, so other servers would ignore the rules after it; use LF or CRLF line ends'
    throw aclError('POLICY_INVALID', { problem })
  }
  parsePolicyRules(given.Rules)
  const datacenters = (given.Datacenters ?? []).length === 0 ? null : given.Datacenters
  if (datacenters?.includes('')) throw aclError('POLICY_INVALID', { problem: 'a name in Datacenters is empty' })
  const policy = {
    ...given,
    ID: before?.ID ?? generateUnusedUuid(random, (id) => stored.policyById(id)),
    Datacenters: datacenters,
  }
  return { ...policy, Hash: policyHash(policy) }
}

/** Rejects the deletion of a built-in policy. @throws HanseError BUILTIN_IMMUTABLE */
export function assertPolicyDeletable(id: string): void {
  const builtin = builtinPolicyById(id)
  if (builtin === undefined) return
  throw aclError('BUILTIN_IMMUTABLE', { text: `Delete operation not permitted on the builtin ${builtin.Name} policy` })
}

/** Only the description of a built-in policy may change, not its rules, datacenters or name. */
function checkBuiltin(given: ACLPolicy, before: ACLPolicy): void {
  const builtin = builtinPolicyById(before.ID)
  if (builtin === undefined) return
  const changed =
    given.Rules !== builtin.Rules
      ? 'Rules'
      : (given.Datacenters ?? []).length > 0
        ? 'Datacenters'
        : given.Name !== builtin.Name
          ? 'Name'
          : undefined
  if (changed === undefined) return
  throw aclError('BUILTIN_IMMUTABLE', {
    text: `Changing the ${changed} for the builtin ${builtin.Name} policy is not permitted`,
  })
}

/**
 * Validates a submitted role and returns the record to store.
 *
 * @param given - creates a role if its ID is empty, and otherwise updates that role
 * @throws HanseError ACL_UPDATE_NOT_FOUND, ROLE_INVALID, LINK_UNKNOWN, IDENTITY_INVALID
 */
export function prepareRole(given: ACLRole, stored: AclObjectLookup, random: Random): ACLRole {
  const before = given.ID === '' ? undefined : stored.roleById(given.ID)
  if (given.ID !== '' && before === undefined) throw aclError('ACL_UPDATE_NOT_FOUND', { kind: 'role', id: given.ID })
  const problem = roleNameProblem(given.Name) ?? nameTaken(given, stored.roleByName(given.Name), 'Role')
  if (problem !== undefined) throw aclError('ROLE_INVALID', { problem })
  const role = {
    ...given,
    ...prepareAclIdentities(given, { kind: 'role', local: false }),
    ID: before?.ID ?? generateUnusedUuid(random, (id) => stored.roleById(id)),
    Policies: resolveAclLinks(
      given.Policies,
      { byId: (id) => stored.policyById(id), byName: (name) => stored.policyByName(name) },
      {
        unknownId: (id) => `Failed to apply role upsert request: No such policy with ID: ${id}`,
        unknownName: (name) => `No such ACL policy with name "${name}"`,
      },
    ),
  }
  return { ...role, Hash: roleHash(role) }
}

type Named = { readonly ID: string; readonly Name: string }

function nameTaken(given: Named, holder: Named | undefined, kind: string): string | undefined {
  return holder === undefined || holder.ID === given.ID
    ? undefined
    : `A ${kind} with Name "${given.Name}" already exists`
}

/** Generates an unused UUID. */
export function generateUnusedUuid(random: Random, taken: (id: string) => unknown): string {
  for (;;) {
    const id = uuid(random)
    if (taken(id) === undefined) return id
  }
}
