/**
 * The primary's side of an invited datacenter's merge (invited-merge.ts). The datacenter may be hostile, so the primary
 * only creates objects: config entries that an operator has signed, and ACL objects that apply only in that datacenter.
 */
import {
  ANONYMOUS_ACCESSOR,
  AuthorizerCache,
  aclError,
  builtinPolicyById,
  isMergeSignedBy,
  isTokenExpired,
  mergeSubjectOf,
  policiesForDatacenter,
} from '#acl'
import {
  ACLPolicySetRequest,
  ACLRoleSetRequest,
  type ACLToken,
  ACLTokenSetRequest,
  type ConfigEntry,
  configEntryName,
  decode,
  encode,
  type MergeWriteRequest,
} from '#codec'
import { entryHash } from '#mesh'
import type { ReadTx } from '#state'
import { isRevokedAfterCompromise } from '../acl/compromise-cutoff.ts'
import { policySet } from '../acl/policies.ts'
import { roleSet } from '../acl/roles.ts'
import { tokenSet } from '../acl/tokens.ts'
import { apply } from '../config/config-entry.ts'
import type { RpcEndpoints } from '../endpoints.ts'
import type { CallContext } from '../operation.ts'
import { expandTokenLinks } from '../token-resolver.ts'
import { creationRequestOf, withMergedLinks } from './migrate-local-data.ts'

/** The most policies, and roles, that may apply only in the merging datacenter. */
const MAX_MERGED_ACL_OBJECTS = 4096
const INTERNAL = { internal: true }

const refusal = (reason: string) => aclError('PERMISSION_REFUSED', { reason })

function requireApproval(
  tx: ReadTx,
  context: CallContext,
  { Member, Approval, Method, Body }: MergeWriteRequest,
): void {
  const wallMs = context.wallMs()
  const token = tx.aclTokens.byLookupHash(Approval.Signer)
  if (!token || token.Local || isTokenExpired(token, wallMs) || isRevokedAfterCompromise(tx, token))
    throw refusal('the merge was not approved with a global token of the primary')
  const scope = { Datacenter: Member, ClusterID: tx.caRoots()?.ClusterID ?? '' }
  if (wallMs >= Approval.ExpiresAtMs || !isMergeSignedBy(token, Approval, scope, mergeSubjectOf(Member, Method, Body)))
    throw refusal('the approval of the merge has expired, or does not cover this write')
  const policies = policiesForDatacenter(expandTokenLinks(tx, token).policies, context.datacenter)
  const allows = new AuthorizerCache(context.acl).of(policies)
  if (!allows.aclWrite() || !allows.operatorWrite())
    throw refusal('the token that approved the merge lacks acl:write or operator:write')
}

type Links = Pick<ACLToken, 'Policies' | 'ServiceIdentities' | 'NodeIdentities' | 'TemplatedPolicies'> &
  Partial<Pick<ACLToken, 'Roles'>>

const isOnlyIn = (member: string, scoped: { readonly Datacenters: readonly string[] | null } | undefined): boolean =>
  scoped?.Datacenters?.length === 1 && scoped.Datacenters[0] === member

function grantsOnlyIn(tx: ReadTx, member: string, links: Links | undefined): boolean {
  if (!links) return false
  const policies = (links.Policies ?? []).map(({ ID }) => tx.aclPolicies.get(ID))
  return (
    [...policies, ...(links.ServiceIdentities ?? []), ...(links.TemplatedPolicies ?? [])].every((each) =>
      isOnlyIn(member, each),
    ) &&
    (links.NodeIdentities ?? []).every(({ Datacenter }) => Datacenter === member) &&
    (links.Roles ?? []).every(({ ID }) => grantsOnlyIn(tx, member, tx.aclRoles.get(ID)))
  )
}

/** Returns a token without the links that grant anything outside the member. */
function confined(tx: ReadTx, member: string, token: ACLToken): ACLToken {
  return {
    ...token,
    Policies: token.Policies?.filter(({ ID }) => isOnlyIn(member, tx.aclPolicies.get(ID))) ?? null,
    Roles: token.Roles?.filter(({ ID }) => grantsOnlyIn(tx, member, tx.aclRoles.get(ID))) ?? null,
    ServiceIdentities: token.ServiceIdentities?.filter((each) => isOnlyIn(member, each)) ?? null,
    NodeIdentities: token.NodeIdentities?.filter(({ Datacenter }) => Datacenter === member) ?? null,
    TemplatedPolicies: token.TemplatedPolicies?.filter((each) => isOnlyIn(member, each)) ?? null,
  }
}

/** Entries from the same manifest differ only in the cluster that their `Meta` names. */
function hasEquivalent(tx: ReadTx, entry: ConfigEntry): boolean {
  const stored = tx.federationEntries.get(entry.Kind, configEntryName(entry))
  return stored !== undefined && entryHash({ ...entry, Meta: stored.Meta }) === entryHash(stored)
}

/** Applies one write for an authenticated member. @returns its encoded reply @throws PERMISSION_REFUSED */
export async function applyMergeWrite(
  context: CallContext,
  endpoints: RpcEndpoints,
  request: MergeWriteRequest,
): Promise<Buffer> {
  const { Member: member, Method: method } = request
  const read = <T>(query: (tx: ReadTx) => T) => context.state.read(query).value
  await context.state.consistent()
  if (context.acl.enabled) read((tx) => requireApproval(tx, context, request))
  const body = Buffer.from(request.Body, 'base64')
  const requireConfined = <T>(object: T, all: readonly T[], isConfined: (each: T) => boolean) => {
    if (!isConfined(object)) throw refusal(`a merged policy or role must apply only in "${member}"`)
    if (all.filter(isConfined).length >= MAX_MERGED_ACL_OBJECTS)
      throw refusal(`"${member}" may merge at most ${MAX_MERGED_ACL_OBJECTS} policies, and as many roles`)
  }
  const entry = method === apply.name && decode(apply.args, body).Entry
  if (entry) {
    const exists = read((tx) => hasEquivalent(tx, entry))
    return encode(apply.reply, exists || (await endpoints.call(apply, creationRequestOf(entry), INTERNAL)))
  }
  if (method === policySet.name) {
    const Policy = { ...decode(policySet.args, body).Policy, ID: '' }
    read((tx) => requireConfined(Policy, tx.aclPolicies.all(), (each) => isOnlyIn(member, each)))
    return encode(policySet.reply, await endpoints.call(policySet, ACLPolicySetRequest.of({ Policy }), INTERNAL))
  }
  if (method === roleSet.name) {
    const Role = { ...decode(roleSet.args, body).Role, ID: '' }
    read((tx) => requireConfined(Role, tx.aclRoles.all(), (each) => grantsOnlyIn(tx, member, each)))
    return encode(roleSet.reply, await endpoints.call(roleSet, ACLRoleSetRequest.of({ Role }), INTERNAL))
  }
  const token = method === tokenSet.name ? decode(tokenSet.args, body).ACLToken : undefined
  const anonymous = read((tx) => tx.aclTokens.get(ANONYMOUS_ACCESSOR))
  if (token?.AccessorID !== ANONYMOUS_ACCESSOR || !anonymous)
    throw refusal('a merge writes only config entries, policies, roles and the anonymous token')
  const ACLToken = read((tx) => {
    const merged = withMergedLinks(anonymous, confined(tx, member, token))
    // The stored token may still link to deleted objects, which a write must not.
    const Policies = merged.Policies?.filter(({ ID }) => tx.aclPolicies.get(ID) ?? builtinPolicyById(ID)) ?? null
    return { ...merged, Policies, Roles: merged.Roles?.filter(({ ID }) => tx.aclRoles.get(ID)) ?? null }
  })
  return encode(
    tokenSet.reply,
    await endpoints.call(tokenSet, ACLTokenSetRequest.of({ ACLToken, CAS: true }), INTERNAL),
  )
}
