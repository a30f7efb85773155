/**
 * Restricts what a member datacenter may write in the primary with its member credential. It may write only:
 * - policies and roles that apply only in that datacenter
 * - config entries for the services that `hanse federation grant` has assigned to that datacenter
 *
 * The checks examine the records that a transaction changes, not the request. They therefore cover every form of
 * request, such as an intention write by ID. A write that changes nothing always succeeds.
 */
import { aclError } from '#acl'
import { foldCase } from '#base'
import { activeFederationMembers, findActiveFederationMember } from '#ca'
import { type ACLPolicy, type ACLRole, type ConfigEntry, configEntryName } from '#codec'
import { findMissingGrant, isNameGranted } from '#mesh'
import type { ReadTx, WriteTx } from '#state'
import type { StateAccess } from '../acl-preconditions.ts'

/**
 * Maximum number of policies, and of roles, that one member datacenter may own. They are limited because they are
 * replicated to every datacenter.
 */
export const MAX_MEMBER_ACL_OBJECTS = 512
/**
 * Maximum number of config entries for the services granted to one member datacenter. At the limit, that datacenter
 * cannot add entries.
 */
export const MAX_MEMBER_CONFIG_ENTRIES = 8192

const refusal = (reason: string) => aclError('PERMISSION_REFUSED', { reason })

/** Wraps the state so that a transaction fails if it changes a record that the member datacenter may not write. */
export function withMemberWriteLimits(state: StateAccess, member: string): StateAccess {
  return {
    read: (query) => state.read(query),
    write: (work, options) => state.write((tx) => work(limitedTransaction(tx, member)), options),
    consistent: () => state.consistent(),
    get index() {
      return state.index
    },
  }
}

function limitedTransaction(tx: WriteTx, member: string): WriteTx {
  /**
   * Performs a write. If the record changed, checks that the member datacenter may write both its old and new version.
   */
  const checked = <T>(
    before: T | undefined,
    after: T | undefined,
    write: () => boolean,
    limits: Limits<T>,
  ): boolean => {
    if (!write()) return false
    for (const version of [before, after]) if (version !== undefined) limits.check(tx, member, version)
    if (before === undefined) limits.checkCount(tx, member)
    return true
  }
  return {
    ...tx,
    putAclPolicy: (policy) => checked(tx.aclPolicies.get(policy.ID), policy, () => tx.putAclPolicy(policy), POLICIES),
    deleteAclPolicy: (id) => checked(tx.aclPolicies.get(id), undefined, () => tx.deleteAclPolicy(id), POLICIES),
    putAclRole: (role) => checked(tx.aclRoles.get(role.ID), role, () => tx.putAclRole(role), ROLES),
    deleteAclRole: (id) => checked(tx.aclRoles.get(id), undefined, () => tx.deleteAclRole(id), ROLES),
    putConfigEntry: (entry) =>
      checked(
        tx.federationEntries.get(entry.Kind, configEntryName(entry)),
        entry,
        () => tx.putConfigEntry(entry),
        ENTRIES,
      ),
    deleteConfigEntry: (kind, name) =>
      checked(tx.federationEntries.get(kind, name), undefined, () => tx.deleteConfigEntry(kind, name), ENTRIES),
  }
}

/** The limits for one type of record. Both functions throw PERMISSION_REFUSED. */
interface Limits<T> {
  check(tx: ReadTx, member: string, record: T): void
  checkCount(tx: ReadTx, member: string): void
}

/**
 * Whether a name ends in `-<member>`. The longest matching datacenter name wins: "web-us-east" belongs to "us-east",
 * not to "east".
 */
function isNamedAfter(tx: ReadTx, member: string, name: string): boolean {
  const endsIn = (datacenter: string) => foldCase(name).endsWith(`-${foldCase(datacenter)}`)
  const others = activeFederationMembers(tx.federationTrust()).map(({ Datacenter }) => Datacenter)
  return endsIn(member) && !others.some((other) => other.length > member.length && endsIn(other))
}

const isOnly = (member: string, datacenters: readonly string[] | null): boolean =>
  datacenters !== null && datacenters.length > 0 && datacenters.every((each) => foldCase(each) === foldCase(member))

function ownsPolicy(tx: ReadTx, member: string, { Name, Datacenters }: ACLPolicy): boolean {
  return isOnly(member, Datacenters) && isNamedAfter(tx, member, Name)
}

function ownsRole(tx: ReadTx, member: string, role: ACLRole): boolean {
  // A link to a deleted policy grants nothing.
  const policies = (role.Policies ?? []).flatMap(({ ID }) => tx.aclPolicies.get(ID) ?? [])
  const scoped = [...policies, ...(role.ServiceIdentities ?? []), ...(role.TemplatedPolicies ?? [])]
  return (
    isNamedAfter(tx, member, role.Name) &&
    scoped.every(({ Datacenters }) => isOnly(member, Datacenters)) &&
    (role.NodeIdentities ?? []).every(({ Datacenter }) => isOnly(member, [Datacenter]))
  )
}

function checkCount(member: string, count: number, limit: number, what: string): void {
  if (count > limit) throw refusal(`"${member}" may have at most ${limit} ${what} in the primary datacenter`)
}

const POLICIES: Limits<ACLPolicy> = {
  check(tx, member, policy) {
    if (ownsPolicy(tx, member, policy)) return
    throw refusal(
      `a local token of "${member}" may not change the policy "${policy.Name}": it may change only policies whose names end in "-${member}" and that are valid only in "${member}" (-valid-datacenter ${member})`,
    )
  },
  checkCount(tx, member) {
    const owned = tx.aclPolicies.all().filter((policy) => ownsPolicy(tx, member, policy))
    checkCount(member, owned.length, MAX_MEMBER_ACL_OBJECTS, 'policies')
  },
}

const ROLES: Limits<ACLRole> = {
  check(tx, member, role) {
    if (ownsRole(tx, member, role)) return
    throw refusal(
      `a local token of "${member}" may not change the role "${role.Name}": it may change only roles whose names end in "-${member}" and whose policies and identities are valid only in "${member}"`,
    )
  },
  checkCount(tx, member) {
    const owned = tx.aclRoles.all().filter((role) => ownsRole(tx, member, role))
    checkCount(member, owned.length, MAX_MEMBER_ACL_OBJECTS, 'roles')
  },
}

const prefixesOf = (tx: ReadTx, member: string): readonly string[] =>
  findActiveFederationMember(tx.federationTrust(), member)?.ConfigWritePrefixes ?? []

const ENTRIES: Limits<ConfigEntry> = {
  check(tx, member, entry) {
    const reason = findMissingGrant(member, prefixesOf(tx, member), entry)
    if (reason !== undefined) throw refusal(reason)
  },
  checkCount(tx, member) {
    const prefixes = prefixesOf(tx, member)
    const granted = tx.federationEntries.all().filter((entry) => isNameGranted(prefixes, configEntryName(entry)))
    checkCount(member, granted.length, MAX_MEMBER_CONFIG_ENTRIES, 'config entries')
  },
}
