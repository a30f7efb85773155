/**
 * ACL.Policy*: operations on ACL policies, which are written in the primary datacenter and replicated to secondaries.
 *
 * Source: docs/protocol/rpc.md §7, §10 "ACL".
 */
import { aclError, assertPolicyDeletable, preparePolicy, validateAclLookupId } from '#acl'
import {
  ACLPolicy,
  ACLPolicyBatchGetRequest,
  ACLPolicyBatchResponse,
  ACLPolicyDeleteRequest,
  ACLPolicyGetRequest,
  ACLPolicyListRequest,
  ACLPolicyListResponse,
  ACLPolicyListStub,
  ACLPolicyResponse,
  ACLPolicySetRequest,
  string,
} from '#codec'
import { checkCasIndex } from '../check-and-set.ts'
import { defineCallOperation, defineReadOperation, defineWriteOperation } from '../operation.ts'
import { createAclLookups, requireAclRead, requireAclWrite, resolveTokenLinks, sortedByName } from './common.ts'

/** Reads a policy by ID or name. `Policy` is null if it does not exist. */
export const policyRead = defineReadOperation({
  name: 'ACL.PolicyRead',
  args: ACLPolicyGetRequest,
  reply: ACLPolicyResponse,
  scope: 'datacenter',
  authorize: (_, permissions, facts) => requireAclRead(permissions, facts),
  check({ PolicyID, PolicyName }) {
    if (PolicyID !== '' || PolicyName === '') validateAclLookupId('policy', PolicyID)
  },
  query(tx, { PolicyID, PolicyName }) {
    const found = PolicyID === '' ? tx.aclPolicies.byName(PolicyName) : tx.aclPolicies.get(PolicyID)
    return ACLPolicyResponse.of({ Policy: found ?? null })
  },
})

export const policyList = defineReadOperation({
  name: 'ACL.PolicyList',
  args: ACLPolicyListRequest,
  reply: ACLPolicyListResponse,
  scope: 'datacenter',
  authorize: (_, permissions, facts) => requireAclRead(permissions, facts),
  query: (tx) =>
    ACLPolicyListResponse.of({
      Policies: sortedByName(tx.aclPolicies.all()).map((policy) => ACLPolicyListStub.of(policy)),
    }),
})

/** Reads policies by ID, omitting unknown IDs. */
export const policyBatchRead = defineReadOperation({
  name: 'ACL.PolicyBatchRead',
  args: ACLPolicyBatchGetRequest,
  reply: ACLPolicyBatchResponse,
  scope: 'datacenter',
  authorize: (_, permissions, facts) => requireAclRead(permissions, facts),
  query: (tx, { PolicyIDs }) =>
    ACLPolicyBatchResponse.of({ Policies: (PolicyIDs ?? []).flatMap((id) => tx.aclPolicies.get(id) ?? []) }),
})

/**
 * Reads the requested policies that are linked to the request's own token. Secondaries use this to resolve a token's
 * permissions.
 */
export const policyResolve = defineCallOperation({
  name: 'ACL.PolicyResolve',
  args: ACLPolicyBatchGetRequest,
  reply: ACLPolicyBatchResponse,
  scope: 'datacenter',
  publicReason: 'the result contains only policies linked to the calling token',
  async run(context, { PolicyIDs, Token }) {
    const { value, ...meta } = await resolveTokenLinks(context, Token)
    return ACLPolicyBatchResponse.of({ ...meta, Policies: value.policies.filter(({ ID }) => PolicyIDs?.includes(ID)) })
  },
})

/** Creates a policy, or updates the policy with this ID. */
export const policySet = defineWriteOperation({
  name: 'ACL.PolicySet',
  args: ACLPolicySetRequest,
  reply: ACLPolicy,
  scope: 'primary',
  authorize: (_, permissions, facts) => requireAclWrite(permissions, facts),
  async run({ state, random }, { Policy, CAS }) {
    const { value } = await state.write((tx) => {
      if (CAS) checkCasIndex(`policy "${Policy.Name}"`, tx.aclPolicies.get(Policy.ID), Policy.ModifyIndex)
      const policy = preparePolicy(Policy, createAclLookups(tx), random)
      tx.putAclPolicy(policy)
      return policy
    })
    return state.read((tx) => tx.aclPolicies.get(value.ID)).value ?? value
  },
})

/** Deletes a policy. Tokens and roles keep their links to the deleted policy, but those links grant nothing. */
export const policyDelete = defineWriteOperation({
  name: 'ACL.PolicyDelete',
  args: ACLPolicyDeleteRequest,
  reply: string,
  scope: 'primary',
  authorize: (_, permissions, facts) => requireAclWrite(permissions, facts),
  async run({ state }, { PolicyID }) {
    validateAclLookupId('policy', PolicyID)
    assertPolicyDeletable(PolicyID)
    const { value } = await state.write((tx) => {
      const name = tx.aclPolicies.get(PolicyID)?.Name
      tx.deleteAclPolicy(PolicyID)
      return name
    })
    if (value === undefined) throw aclError('ACL_DELETE_NOT_FOUND', { kind: 'policy' })
    return value
  },
})
