/**
 * Lookups of existing ACL objects, needed to validate a new or updated object.
 *
 * The caller implements the lookups on top of its write transaction, so that the validation and the write are atomic.
 */
import type { HanseError } from '#base'
import type { ACLAuthMethod, ACLBindingRule, ACLLink, ACLPolicy, ACLRole, ACLToken } from '#codec'
import { aclError } from './errors.ts'

/** Looks up existing ACL objects by ID, name or secret. */
export interface AclObjectLookup {
  policyById(id: string): ACLPolicy | undefined
  policyByName(name: string): ACLPolicy | undefined
  roleById(id: string): ACLRole | undefined
  roleByName(name: string): ACLRole | undefined
  tokenByAccessor(accessor: string): ACLToken | undefined
  tokenBySecret(secret: string): ACLToken | undefined
  authMethodByName(name: string): ACLAuthMethod | undefined
  bindingRuleById(id: string): ACLBindingRule | undefined
}

type Target = { readonly ID: string; readonly Name: string }

/**
 * Resolves links given by ID or name, and removes duplicates.
 *
 * @param unknownId - builds the error message for an unknown ID, which differs between tokens and roles
 * @throws HanseError LINK_UNKNOWN
 */
export function resolveAclLinks(
  links: readonly ACLLink[] | null,
  find: { byId(id: string): Target | undefined; byName(name: string): Target | undefined },
  messages: { unknownId(id: string): string; unknownName(name: string): string },
): readonly ACLLink[] | null {
  const targets = new Map<string, ACLLink>()
  for (const link of links ?? []) {
    const target = link.ID === '' ? find.byName(link.Name) : find.byId(link.ID)
    if (target === undefined) {
      throw linkUnknown(link.ID === '' ? messages.unknownName(link.Name) : messages.unknownId(link.ID))
    }
    targets.set(target.ID, { ID: target.ID, Name: target.Name })
  }
  return targets.size === 0 ? null : [...targets.values()]
}

function linkUnknown(text: string): HanseError {
  return aclError('LINK_UNKNOWN', { text })
}

const ID_CHARACTERS = 36

/**
 * Rejects a malformed ID in a lookup.
 *
 * @param kind - `token`, `policy`, `role`, `binding rule`
 * @throws HanseError LOOKUP_ID_INVALID
 */
export function validateAclLookupId(kind: string, id: string): void {
  if (id.length !== ID_CHARACTERS) throw aclError('LOOKUP_ID_INVALID', { kind })
}
