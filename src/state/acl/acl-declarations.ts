/**
 * Declares the ACL tables: tokens, policies, roles, auth methods, binding rules and the bootstrap record.
 *
 * Tokens are keyed by accessor ID. Lookups by secret use an in-memory index, so that a secret never appears in a store
 * key, or in a watch topic name outside this directory.
 */
import { foldCase, tokenLookupHash } from '#base'
import { ACLAuthMethod, ACLBindingRule, ACLPolicy, ACLRole, ACLToken, string, struct, uint } from '#codec'
import { joinKeyParts } from '../keys.ts'
import type { TableDeclaration } from '../table.ts'

export const tokenRecordKey = (accessor: string): string => joinKeyParts('acl-tokens', foldCase(accessor))
export const policyRecordKey = (id: string): string => joinKeyParts('acl-policies', foldCase(id))
export const roleRecordKey = (id: string): string => joinKeyParts('acl-roles', foldCase(id))
/** The record key of an auth method: its name as originally spelled. */
export const authMethodRecordKey = (name: string): string => joinKeyParts('acl-auth-methods', name)
export const bindingRuleRecordKey = (id: string): string => joinKeyParts('acl-binding-rules', foldCase(id))

type Links = ACLToken['Policies']

const linked = (links: Links): readonly string[] => [...new Set(links?.map(({ ID }) => foldCase(ID)))]

/**
 * Copies a record's `Hash`, because the decoded hash is a view into the source message and would keep that whole
 * message in memory. Buffer.from() would likewise keep a 64 KiB slab of Node's buffer pool for each record.
 */
function copyHash<T extends { readonly Hash: ACLToken['Hash'] }>(record: T): T {
  if (record.Hash === null) return record
  const Hash = Buffer.alloc(record.Hash.length)
  Hash.set(record.Hash)
  return { ...record, Hash }
}

/**
 * Returns the hash of a token's secret, for the secret index. A token that was replicated without its secret has this
 * hash in `Verifier`.
 */
function lookupHashes({ SecretID, Verifier }: ACLToken): readonly string[] {
  if (SecretID !== '') return [tokenLookupHash(SecretID)]
  return Verifier === null ? [] : [Verifier.LookupHash]
}

export const aclTokensTable: TableDeclaration<ACLToken> = {
  name: 'acl-tokens',
  schema: ACLToken,
  matchesKey: ({ AccessorID }, key) => foldCase(AccessorID) === key,
  indexes: {
    secret: { of: lookupHashes, slot: () => 'acl-tokens' },
    policy: { of: ({ Policies }) => linked(Policies) },
    role: { of: ({ Roles }) => linked(Roles) },
    method: { of: ({ AuthMethod }) => (AuthMethod === '' ? [] : [AuthMethod]) },
  },
  compact: copyHash,
}

export const aclPoliciesTable: TableDeclaration<ACLPolicy> = {
  name: 'acl-policies',
  schema: ACLPolicy,
  matchesKey: ({ ID }, key) => foldCase(ID) === key,
  indexes: { name: { of: ({ Name }) => [foldCase(Name)] } },
  compact: copyHash,
}

export const aclRolesTable: TableDeclaration<ACLRole> = {
  name: 'acl-roles',
  schema: ACLRole,
  matchesKey: ({ ID }, key) => foldCase(ID) === key,
  indexes: {
    name: { of: ({ Name }) => [foldCase(Name)] },
    policy: { of: ({ Policies }) => linked(Policies) },
  },
  compact: copyHash,
}

export const aclAuthMethodsTable: TableDeclaration<ACLAuthMethod> = {
  name: 'acl-auth-methods',
  schema: ACLAuthMethod,
  matchesKey: ({ Name }, key) => Name === key,
  indexes: { name: { of: ({ Name }) => [foldCase(Name)] } },
}

export const aclBindingRulesTable: TableDeclaration<ACLBindingRule> = {
  name: 'acl-binding-rules',
  schema: ACLBindingRule,
  matchesKey: ({ ID }, key) => foldCase(ID) === key,
  indexes: { method: { of: ({ AuthMethod }) => [AuthMethod] } },
}

/** Records that a bootstrap token was created. `ModifyIndex` is the bootstrap reset index. */
export const ACLBootstrap = struct('ACLBootstrap', { Key: string, CreateIndex: uint, ModifyIndex: uint, Resets: uint })
export type ACLBootstrap = ReturnType<typeof ACLBootstrap.of>

export const ACL_BOOTSTRAP_KEY = 'bootstrap'

export const aclMetaTable: TableDeclaration<ACLBootstrap> = {
  name: 'acl-meta',
  schema: ACLBootstrap,
  matchesKey: ({ Key }, key) => Key === key,
  indexes: {},
}
