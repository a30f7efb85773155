/**
 * Adds up what the sidecars of a namespace's pods would take of its quotas. A dry run counts only one pod. No I/O.
 */
import {
  allowancesOf,
  appliesTo,
  chargeOf,
  formatAmount,
  type InjectionContext,
  inject,
  type MeshPod,
  NO_RESOURCE_POLICIES,
  namespacedNameOf,
  RESOURCE_NAMES,
  type ResourcePolicies,
} from '#kubernetes'
import { QUOTA_REMEDY } from '../admission/admission-rejections.ts'
import type { Finding } from '../cluster/finding.ts'
import { hasSidecar, replicaKeyOf } from './members.ts'

/** @param pods - the pods that injection accepts, as they are now */
export function checkQuotaRoom(
  pods: readonly MeshPod[],
  policies: ResourcePolicies,
  contextOf: (pod: MeshPod) => InjectionContext,
): readonly Finding[] {
  // A pod without a status stands for a template, which takes no quota.
  const joining = pods.filter((pod) => pod.status !== undefined && !hasSidecar(pod))
  return policies.quotas.flatMap((quota) => {
    const replicas = Map.groupBy(
      joining.filter((pod) => appliesTo(pod, quota)),
      (pod) => `${replicaKeyOf(pod)} ${JSON.stringify(pod.spec.containers.map(({ resources }) => resources))}`,
    )
    const counted = [...replicas.values()].flatMap((pods) =>
      pods.slice(0, 1).map((pod) => ({ pod, count: pods.length, ...inject(pod, contextOf(pod)) })),
    )
    const allowances = RESOURCE_NAMES.flatMap((resource) => allowancesOf(quota, resource))
    return allowances.flatMap(({ key, resource, field, hard, used }): Finding[] => {
      const added = counted.reduce(
        (sum, { pod, count, injected }) =>
          sum +
          count *
            (chargeOf(injected, policies, resource, field) - chargeOf(pod, NO_RESOURCE_POLICIES, resource, field)),
        0,
      )
      const left = Math.max(0, hard - used)
      if (added <= left) return []
      const text = `the sidecars need ${formatAmount(added, resource)} of ${key}, but ${formatAmount(left, resource)} is left, so pods would be rejected`
      return [{ level: 'problem', what: `ResourceQuota ${namespacedNameOf(quota)}`, text, hint: QUOTA_REMEDY }]
    })
  })
}
