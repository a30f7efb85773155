/**
 * Writes a readmitted datacenter's own policies and roles back to the primary, which deleted them with the membership.
 * Replication would otherwise delete them here too, and the local tokens of gateways and sidecars would stop working.
 *
 * It uses the member credential, so the usual limits apply (endpoints/members/member-writes.ts): each name gets the
 * datacenter's suffix. An interrupted run finds its copies again.
 */
import { policyHash, roleHash } from '#acl'
import { errorMessageOf } from '#base'
import { ACLPolicySetRequest, type ACLRole, ACLRoleSetRequest } from '#codec'
import {
  acl,
  aclObjectsOfDatacenter,
  endpointError,
  findOrCreateInPrimary,
  indexAclObjects,
  relinkToMigratedAclObjects,
} from '#endpoints'
import type { State, WriteTx } from '#state'
import {
  fetchPoliciesFromPrimary,
  fetchRolesFromPrimary,
  listPoliciesInPrimary,
  listRolesInPrimary,
  type PrimaryAclFetchDependencies,
} from './primary-acl.ts'
import type { ReplicationRound } from './replication.ts'

/** The trust secret that is set from a readmission until the objects are in the primary. */
export const READMITTED = 'readmitted'
const LOCAL_INDEXES = { CreateIndex: 0, ModifyIndex: 0 }

/** An object beyond the member's limits must not block replication. Any other refusal may pass, so it is retried. */
function skipIfRefused(error: unknown): undefined {
  const isBeyondLimits = /may have at most|may not change the/.test(errorMessageOf(error))
  if (!isBeyondLimits || !endpointError.is(error, 'REMOTE_REFUSED')) throw error
}

function renameInBindingRules(tx: WriteTx, type: string, from: string, BindName: string): void {
  for (const rule of tx.aclBindingRules.all())
    if (rule.BindType === type && rule.BindName === from) tx.putAclBindingRule({ ...rule, BindName })
}

/** Runs before ACL objects are replicated. Does nothing unless the datacenter was just readmitted. */
export async function uploadReadmittedAcls(
  primary: PrimaryAclFetchDependencies & { readonly state: State },
  round: ReplicationRound,
): Promise<void> {
  const { state, endpoints, asking } = primary
  const { datacenter } = state
  if (state.read((tx) => tx.trustSecrets.get(READMITTED)).value === undefined) return
  await round.confirmPrimary()
  const { Datacenter, Token = '' } = asking(0)
  const policies = indexAclObjects((await listPoliciesInPrimary(primary, 0, round)).items)
  const roles = indexAclObjects((await listRolesInPrimary(primary, 0, round)).items)
  const own = state.read((tx) => {
    const { hasPolicy, hasRole } = aclObjectsOfDatacenter(tx, datacenter)
    return {
      policies: tx.aclPolicies.all().filter((each) => hasPolicy(each) && !policies.byId.has(each.ID)),
      roles: tx.aclRoles.all().filter((each) => hasRole(each) && !roles.byId.has(each.ID)),
    }
  }).value
  const suffixed = (name: string) => (name.endsWith(`-${datacenter}`) ? name : `${name}-${datacenter}`)
  const common = { datacenter, isBound: false, isNewlyLinked: true }
  const copies: Record<'Policies' | 'Roles', Record<string, string>> = { Policies: {}, Roles: {} }
  for (const policy of own.policies) {
    const made = { ...policy, ID: '', Name: suffixed(policy.Name) }
    const found = await findOrCreateInPrimary(made, {
      ...common,
      all: policies,
      made,
      hashOf: policyHash,
      alike: () => made,
      write: (Policy) => endpoints.call(acl.policySet, ACLPolicySetRequest.of({ Datacenter, Token, Policy }), round),
    }).catch(skipIfRefused)
    if (!found) continue
    const [copy] = await fetchPoliciesFromPrimary(consistently(primary), [found.id], round)
    if (!copy) continue
    copies.Policies[policy.ID] = copy.ID
    await state.write((tx) => {
      tx.putAclPolicy({ ...copy, ...LOCAL_INDEXES })
      renameInBindingRules(tx, 'policy', policy.Name, copy.Name)
    })
  }
  for (const role of own.roles) {
    const ids = (role.Policies ?? []).flatMap(({ ID }) => copies.Policies[ID] ?? policies.byId.get(ID)?.ID ?? [])
    const made = { ...role, ID: '', Name: suffixed(role.Name), Policies: ids.map((ID) => ({ ID, Name: '' })) }
    const found = await findOrCreateInPrimary<ACLRole, ACLRole>(made, {
      ...common,
      all: roles,
      made,
      hashOf: roleHash,
      alike: () => made,
      write: (Role) => endpoints.call(acl.roleSet, ACLRoleSetRequest.of({ Datacenter, Token, Role }), round),
    }).catch(skipIfRefused)
    if (!found) continue
    const [copy] = await fetchRolesFromPrimary(consistently(primary), [found.id], round)
    if (!copy) continue
    copies.Roles[role.ID] = copy.ID
    await state.write((tx) => {
      tx.putAclRole({ ...copy, ...LOCAL_INDEXES })
      renameInBindingRules(tx, 'role', role.Name, copy.Name)
    })
  }
  // A token that loses a deny rule would gain access, so it is deleted.
  const denying = state.read((tx) => tx.aclPolicies.all().filter(({ Rules }) => /deny/i.test(Rules))).value
  const lostDenies = new Set(
    denying.flatMap(({ ID }) => (own.policies.some((each) => each.ID === ID) && !copies.Policies[ID] ? ID : [])),
  )
  for (const { ID, Policies } of own.roles) {
    const isLost = (policy: string) =>
      copies.Roles[ID] ? lostDenies.has(policy) : denying.some((each) => each.ID === policy)
    if (Policies?.some((link) => isLost(link.ID))) lostDenies.add(ID)
  }
  await relinkToMigratedAclObjects(state, {
    datacenter,
    copies,
    losesDenial: (_, { Local, Policies, Roles }) =>
      Local && [...(Policies ?? []), ...(Roles ?? [])].some(({ ID }) => lostDenies.has(ID)),
    check: () => round.signal.throwIfAborted(),
    decide: (tx) => ({ isDeleted: tx.deleteTrustSecret(READMITTED) }),
  })
}

/** Another server of the primary may not have the copy yet. */
const consistently = (primary: PrimaryAclFetchDependencies): PrimaryAclFetchDependencies => ({
  ...primary,
  asking: (minIndex) => ({ ...primary.asking(minIndex), AllowStale: false, RequireConsistent: true }),
})
