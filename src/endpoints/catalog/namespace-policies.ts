/**
 * RPC operations for namespace policies. A write needs `mesh:write`, so that no service's token can turn on audit mode.
 */
import { bool, DCSpecificRequest, IndexedNamespacePolicies, NamespacePolicyRequest } from '#codec'
import { findNamespacePolicyProblem, isEmptyNamespacePolicy, NAMESPACE_POLICY_LIMITS } from '#mesh'
import { endpointError } from '../errors.ts'
import { defineReadOperation, defineWriteOperation } from '../operation.ts'
import { requireClusterName } from './cluster-records.ts'

const invalid = (problem: string) => endpointError('NAMESPACE_POLICY_INVALID', { problem })

/** Lists a datacenter's policies. A namespace may have one only for its egress mode, so readers must check `Audit`. */
export const listNamespacePolicies = defineReadOperation({
  name: 'Hanse.NamespacePolicyList',
  args: DCSpecificRequest,
  reply: IndexedNamespacePolicies,
  scope: 'datacenter',
  authorize: (_, permissions) => permissions.need(permissions.allows.meshRead(), 'mesh:read'),
  query: (tx) => IndexedNamespacePolicies.of({ Policies: tx.namespacePolicies.all() }),
})

/** Replaces the policy of one namespace in one cluster. @returns true */
export const applyNamespacePolicy = defineWriteOperation({
  name: 'Hanse.NamespacePolicyApply',
  args: NamespacePolicyRequest,
  reply: bool,
  scope: 'datacenter',
  authorize: (_, permissions) => permissions.need(permissions.allows.meshWrite(), 'mesh:write'),
  async run({ state, metrics }, { Policy: policy }) {
    requireClusterName(policy.Cluster)
    const problem = findNamespacePolicyProblem(policy)
    if (problem !== undefined) throw invalid(problem)
    const { namespaces: limit } = NAMESPACE_POLICY_LIMITS
    await state.write((tx) => {
      if (isEmptyNamespacePolicy(policy)) return tx.deleteNamespacePolicy(policy.Namespace, policy.Cluster)
      if (tx.namespacePolicies.get(policy.Namespace, policy.Cluster) || tx.namespacePolicies.all().length < limit)
        return tx.putNamespacePolicy(policy)
      metrics.count('hanse.catalog.limit_reached', 1, { limit: 'namespace_policies' })
      throw invalid(`the datacenter has reached the limit of ${limit} policies`)
    })
    return true
  },
})
