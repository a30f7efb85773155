/**
 * Filters instances by subset, for gateways that serve many services.
 */
import { HanseError } from '#base'
import type { CheckServiceNode } from '#codec'
import { applyFilterExpression, checkServiceNodeFilterFields } from '#endpoints'

/**
 * Returns the instances that match a subset's filter expression. A filter that is invalid or too costly to evaluate
 * matches nothing, so that one bad filter cannot break the gateway's other services.
 */
export function filterInstancesBySubset(
  instances: readonly CheckServiceNode[],
  filter: string,
): readonly CheckServiceNode[] {
  try {
    return applyFilterExpression(instances, filter, checkServiceNodeFilterFields)
  } catch (thrown) {
    if (thrown instanceof HanseError) return []
    throw thrown
  }
}
