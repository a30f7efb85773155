/**
 * Read (ReadTx) and write (WriteTx) accessors for the ACL tables.
 *
 * Names of policies, roles and auth methods are unique, ignoring case. To enforce this across servers, a write that
 * claims a name also writes a guard key for that name (see slots.ts), so that concurrent claims conflict. Objects are
 * validated by the RPC handlers, not here.
 */
import { foldCase, tokenLookupHash } from '#base'
import type { ACLAuthMethod, ACLBindingRule, ACLPolicy, ACLRole, ACLToken } from '#codec'
import { followedPrimaryKey } from '../federation/operator-declarations.ts'
import type { WritePlan } from '../plan.ts'
import { readAll, readRecord, type Table } from '../table.ts'
import type { Tables } from '../tables.ts'
import type { WatchTopic } from '../watches.ts'
import {
  ACL_BOOTSTRAP_KEY,
  ACLBootstrap,
  authMethodRecordKey,
  bindingRuleRecordKey,
  policyRecordKey,
  roleRecordKey,
  tokenRecordKey,
} from './acl-declarations.ts'

interface Source {
  tables(): Tables
  see(topic: WatchTopic): void
}

/** Reads ACL tokens. Lists are sorted by accessor ID. */
export interface AclTokensReader {
  get(accessor: string): ACLToken | undefined
  bySecret(secret: string): ACLToken | undefined
  byLookupHash(hash: string): ACLToken | undefined
  all(): readonly ACLToken[]
  ofPolicy(policyId: string): readonly ACLToken[]
  ofRole(roleId: string): readonly ACLToken[]
  ofAuthMethod(name: string): readonly ACLToken[]
}

/** Reads ACL policies. Lists are sorted by ID, and names are case-insensitive. */
export interface AclPoliciesReader {
  get(id: string): ACLPolicy | undefined
  byName(name: string): ACLPolicy | undefined
  all(): readonly ACLPolicy[]
}

/** Reads ACL roles. Names are case-insensitive. */
export interface AclRolesReader {
  get(id: string): ACLRole | undefined
  byName(name: string): ACLRole | undefined
  all(): readonly ACLRole[]
  ofPolicy(policyId: string): readonly ACLRole[]
}

export interface AclAuthMethodsReader {
  /**
   * Looks up an auth method, ignoring case. If an earlier Hanse version created several methods whose names differ only
   * in case, each is found only by its exact name.
   */
  get(name: string): ACLAuthMethod | undefined
  all(): readonly ACLAuthMethod[]
}

export interface AclBindingRulesReader {
  get(id: string): ACLBindingRule | undefined
  all(): readonly ACLBindingRule[]
  ofAuthMethod(name: string): readonly ACLBindingRule[]
}

export interface AclReaders {
  readonly aclTokens: AclTokensReader
  readonly aclPolicies: AclPoliciesReader
  readonly aclRoles: AclRolesReader
  readonly aclAuthMethods: AclAuthMethodsReader
  readonly aclBindingRules: AclBindingRulesReader
  /** Returns the index of the last ACL bootstrap, or undefined if ACLs have never been bootstrapped. */
  aclBootstrapIndex(): number | undefined
}

/** Write accessors for the ACL tables. Puts and deletes return whether anything changed. */
export interface AclWriters {
  putAclToken(token: ACLToken): boolean
  /**
   * Reserves a secret, so that two servers cannot concurrently assign it to different tokens. Call it before putting
   * the token.
   */
  claimAclSecret(secret: string): void
  /**
   * Makes the commit fail if another server has written a local token since this transaction read the tokens. Has an
   * effect only while a rebuilt primary datacenter awaits operator confirmation.
   */
  relyOnLocalTokens(): void
  deleteAclToken(accessor: string): boolean
  putAclPolicy(policy: ACLPolicy): boolean
  deleteAclPolicy(id: string): boolean
  putAclRole(role: ACLRole): boolean
  deleteAclRole(id: string): boolean
  putAclAuthMethod(method: ACLAuthMethod): boolean
  /** Deletes an auth method and its binding rules, in several transactions if necessary. */
  deleteAclAuthMethod(name: string): boolean
  putAclBindingRule(rule: ACLBindingRule): boolean
  deleteAclBindingRule(id: string): boolean
  /**
   * Records that ACLs were bootstrapped in this transaction. Also used when they are bootstrapped again after a reset.
   */
  putAclBootstrap(): boolean
}

export function createAclReaders(source: Source): AclReaders {
  const under = <T extends object>(table: Table<T>, index: string, value: string): readonly T[] => {
    source.see(table.bucketTopic(index, value))
    return table.bucket(index, value)?.map((row) => row.value) ?? []
  }
  /**
   * Looks up a record through a unique secondary index. The read is tracked as if the record had been read by its key.
   */
  const only = <T extends object>(table: Table<T>, index: string, value: string): T | undefined => {
    source.see(table.bucketTopic(index, value))
    const [found] = table.bucket(index, value) ?? []
    return found && readRecord(source, table, found.key)
  }
  /**
   * Looks up a policy or role by name. While a replicated object is replacing a local object, a secondary datacenter
   * briefly has two objects with the same name. This function returns the newer object, because the older object is
   * about to be deleted, and a token linked to it would lose its deny rules.
   */
  const latestNamed = <T extends { readonly CreateIndex: number }>(table: Table<T>, name: string): T | undefined => {
    source.see(table.bucketTopic('name', foldCase(name)))
    const rows = [...(table.bucket('name', foldCase(name)) ?? [])]
    const [found] = rows.sort((a, b) => b.value.CreateIndex - a.value.CreateIndex)
    return found && readRecord(source, table, found.key)
  }
  const tables = () => source.tables()
  return {
    aclTokens: {
      get: (accessor) => readRecord(source, tables().aclTokens, tokenRecordKey(accessor)),
      bySecret: (secret) => only(tables().aclTokens, 'secret', tokenLookupHash(secret)),
      byLookupHash: (hash) => only(tables().aclTokens, 'secret', hash),
      all: () => readAll(source, tables().aclTokens),
      ofPolicy: (id) => under(tables().aclTokens, 'policy', foldCase(id)),
      ofRole: (id) => under(tables().aclTokens, 'role', foldCase(id)),
      ofAuthMethod: (name) => under(tables().aclTokens, 'method', name),
    },
    aclPolicies: {
      get: (id) => readRecord(source, tables().aclPolicies, policyRecordKey(id)),
      byName: (name) => latestNamed(tables().aclPolicies, name),
      all: () => readAll(source, tables().aclPolicies),
    },
    aclRoles: {
      get: (id) => readRecord(source, tables().aclRoles, roleRecordKey(id)),
      byName: (name) => latestNamed(tables().aclRoles, name),
      all: () => readAll(source, tables().aclRoles),
      ofPolicy: (id) => under(tables().aclRoles, 'policy', foldCase(id)),
    },
    aclAuthMethods: {
      get(name) {
        const exact = readRecord(source, tables().aclAuthMethods, authMethodRecordKey(name))
        const alike = exact === undefined ? under(tables().aclAuthMethods, 'name', foldCase(name)) : []
        return alike.length === 1 ? only(tables().aclAuthMethods, 'name', foldCase(name)) : exact
      },
      all: () => readAll(source, tables().aclAuthMethods),
    },
    aclBindingRules: {
      get: (id) => readRecord(source, tables().aclBindingRules, bindingRuleRecordKey(id)),
      all: () => readAll(source, tables().aclBindingRules),
      ofAuthMethod: (name) => under(tables().aclBindingRules, 'method', name),
    },
    aclBootstrapIndex: () => readRecord(source, tables().aclMeta, ACL_BOOTSTRAP_KEY)?.ModifyIndex,
  }
}

/**
 * Guard key for an auth method's binding rules. It prevents a rule from being added while the auth method is being
 * deleted. Such a rule would be orphaned, and would apply to any auth method that is later created with the same name.
 */
const rulesGuard = (method: string): string => `binding-rules:${method}`

/**
 * Guard key that stands for the list of all local tokens. Switching to a new primary datacenter requires that list to
 * be unchanged, but a commit can only be conditional on individual keys.
 */
const LOCAL_TOKENS_GUARD = 'local-tokens'

export function createAclWriters(plan: WritePlan): AclWriters {
  /**
   * Puts an object with a unique name, and prevents two servers from concurrently giving the same name to two objects.
   */
  const putNamed = <T extends { readonly Name: string }>(table: Table<T>, key: string, record: T): boolean => {
    const old = table.get(key)?.value.Name
    if (old === undefined || foldCase(old) !== foldCase(record.Name)) {
      plan.takeGuard(`${table.name}:${foldCase(record.Name)}`)
    }
    return plan.put(table, key, record)
  }
  return {
    putAclToken(token) {
      const { aclTokens, followedPrimary } = plan.tables()
      const changed = plan.put(aclTokens, tokenRecordKey(token.AccessorID), token)
      const isOffered = Boolean(followedPrimary.get(followedPrimaryKey)?.value.Offered)
      if (changed && token.Local && isOffered) plan.touchGuard(LOCAL_TOKENS_GUARD)
      return changed
    },
    relyOnLocalTokens: () => plan.relyOnGuard(LOCAL_TOKENS_GUARD),
    claimAclSecret(secret) {
      const { aclTokens } = plan.tables()
      if (!aclTokens.bucket('secret', tokenLookupHash(secret))?.size) plan.takeGuard(`${aclTokens.name}:${secret}`)
    },
    deleteAclToken: (accessor) => plan.delete(plan.tables().aclTokens, tokenRecordKey(accessor)),
    putAclPolicy: (policy) => putNamed(plan.tables().aclPolicies, policyRecordKey(policy.ID), policy),
    deleteAclPolicy: (id) => plan.delete(plan.tables().aclPolicies, policyRecordKey(id)),
    putAclRole: (role) => putNamed(plan.tables().aclRoles, roleRecordKey(role.ID), role),
    deleteAclRole: (id) => plan.delete(plan.tables().aclRoles, roleRecordKey(id)),
    putAclAuthMethod: (method) => putNamed(plan.tables().aclAuthMethods, authMethodRecordKey(method.Name), method),
    deleteAclAuthMethod(name) {
      const { aclAuthMethods, aclBindingRules } = plan.tables()
      plan.relyOnGuard(rulesGuard(name))
      for (const { key } of [...(aclBindingRules.bucket('method', name) ?? [])]) plan.delete(aclBindingRules, key, true)
      return plan.delete(aclAuthMethods, authMethodRecordKey(name))
    },
    putAclBindingRule(rule) {
      const changed = plan.put(plan.tables().aclBindingRules, bindingRuleRecordKey(rule.ID), rule)
      if (changed) plan.touchGuard(rulesGuard(rule.AuthMethod))
      return changed
    },
    deleteAclBindingRule: (id) => plan.delete(plan.tables().aclBindingRules, bindingRuleRecordKey(id)),
    putAclBootstrap() {
      const { aclMeta } = plan.tables()
      const Resets = (aclMeta.get(ACL_BOOTSTRAP_KEY)?.value.Resets ?? 0) + 1
      return plan.put(aclMeta, ACL_BOOTSTRAP_KEY, ACLBootstrap.of({ Key: ACL_BOOTSTRAP_KEY, Resets }))
    },
  }
}
