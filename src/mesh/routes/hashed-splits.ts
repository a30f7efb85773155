/**
 * Lets a hash policy choose among the branches of a route, so that a user keeps one version of a service.
 */
import { scaleWeights } from '../proxy-config/weights.ts'
import type { ResolvedRoute } from './model.ts'
import { DEFAULT_RETRY, FAILOVER_RETRY } from './policies.ts'

/** Envoy takes the hash modulo the sum of the weights. Any change of the sum would move most users. */
const TOTAL_WEIGHT = 1_000_000

/**
 * Marks a route as hashed if a branch has a hash policy. Envoy hashes only among branches with equal actions, so those
 * without a policy get the first one, and the default retries become those of a service with failover if one has that.
 */
export function withHashedSplit(route: ResolvedRoute): ResolvedRoute {
  const forwards = route.branches.map(({ action }) => action.forward)
  const shared = forwards.find((forward) => forward?.hashPolicies?.length)?.hashPolicies
  if (!shared || forwards.length < 2 || forwards.includes(undefined)) return route
  const defaultRetry = forwards.some((forward) => forward?.retry === FAILOVER_RETRY) ? FAILOVER_RETRY : DEFAULT_RETRY
  const weights = scaleWeights(
    route.branches.map(({ fraction }) => fraction),
    TOTAL_WEIGHT,
  )
  const branches = route.branches.map(({ fraction, cluster, action }, index) => {
    const { hashPolicies, retry } = action.forward!
    const forward = {
      ...action.forward,
      hashPolicies: hashPolicies?.length ? hashPolicies : shared,
      retry: retry === DEFAULT_RETRY ? defaultRetry : retry,
    }
    return { fraction, cluster: { ...cluster!, weight: weights[index]! }, action: { ...action, forward } }
  })
  return { ...route, branches, isHashed: true }
}
