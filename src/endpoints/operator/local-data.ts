/**
 * The config entries and ACL objects that a datacenter created while it was a primary or standalone. Replicating from a
 * primary deletes all of them, because the primary does not have them.
 */
import { builtinPolicyById, GLOBAL_MANAGEMENT_ID } from '#acl'
import type { ACLPolicy, ACLRole, ACLToken, ConfigEntry } from '#codec'
import type { ReadTx } from '#state'

/** The locally created config entries and ACL objects that replication from a primary would replace. */
export interface LocallyCreatedData {
  readonly entries: readonly ConfigEntry[]
  readonly policies: readonly ACLPolicy[]
  readonly roles: readonly ACLRole[]
  /**
   * Global tokens that grant some permissions. Management tokens are excluded, so they are never copied to another
   * datacenter.
   */
  readonly tokens: readonly ACLToken[]
}

function isNonManagementToken(token: ACLToken): boolean {
  const { Policies, Roles, ServiceIdentities, NodeIdentities, TemplatedPolicies } = token
  if (Policies?.some(({ ID }) => ID === GLOBAL_MANAGEMENT_ID)) return false
  return [Policies, Roles, ServiceIdentities, NodeIdentities, TemplatedPolicies].some((links) => links?.length)
}

/** Kinds that are local to a datacenter, or that servers derive from other entries. */
const EXCLUDED_KINDS: ReadonlySet<string> = new Set(['exported-services', 'bound-api-gateway'])

/**
 * Reads the config entries and ACL objects that replication would replace: those that are neither built in nor
 * local-only.
 */
export function readLocallyCreatedData(tx: ReadTx): LocallyCreatedData {
  return {
    entries: tx.federationEntries.all().filter(({ Kind }) => !EXCLUDED_KINDS.has(Kind)),
    policies: tx.aclPolicies.all().filter(({ ID }) => builtinPolicyById(ID) === undefined),
    roles: tx.aclRoles.all(),
    tokens: tx.aclTokens.all().filter((token) => !token.Local && isNonManagementToken(token)),
  }
}

/** Returns the peers that would reject this datacenter once it has the trust domain of this primary. */
export const peersLostBy = (tx: ReadTx, clusterId: string): readonly string[] =>
  tx.caRoots()?.ClusterID.toLowerCase() === clusterId.toLowerCase()
    ? []
    : tx.peerings.all().flatMap(({ Name, IsTerminated }) => (IsTerminated ? [] : Name))

/**
 * Summarizes what replicating from a primary would cost, for example "2 services with intentions, 1 policy". Empty if
 * nothing would be lost.
 */
export function summarizeLocallyCreatedData(tx: ReadTx, clusterId: string): string {
  const { entries, policies, roles, tokens } = readLocallyCreatedData(tx)
  const intentions = entries.filter(({ Kind }) => Kind === 'service-intentions').length
  const count = (amount: number, one: string, many: string) =>
    amount === 0 ? [] : [`${amount} ${amount === 1 ? one : many}`]
  return [
    ...count(intentions, 'service with intentions', 'services with intentions'),
    ...count(entries.length - intentions, 'other config entry', 'other config entries'),
    ...count(policies.length, 'policy', 'policies'),
    ...count(roles.length, 'role', 'roles'),
    ...count(tokens.length, 'token', 'tokens'),
    ...count(peersLostBy(tx, clusterId).length, 'peering', 'peerings'),
  ].join(', ')
}
