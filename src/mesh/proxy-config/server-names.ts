/**
 * Resolves SNI collisions on gateways. Two services can have the same TLS server name: `Wiki` and `wiki`, or the
 * service `v1.wiki` and the subset `v1` of `wiki`. A duplicate would make Envoy reject the listener or the clusters of
 * all services.
 */
import { findSniProblem } from '../entries/envoy/values.ts'

/**
 * Returns the targets with valid, unique TLS server names (SNI). In a collision, the service with the shorter name
 * wins, because the SNIs of a service's subsets and ports are reserved for that service. For example, the subset `v1`
 * of `wiki` wins over the service `v1.wiki`. Validation must therefore prevent a new subset from taking the SNI of an
 * existing service.
 *
 * @param targets - if the service names have equal length, the first target wins
 */
export function filterToUniqueValidSnis<T extends { readonly SNI: string }>(
  targets: readonly T[],
  serviceOf: (target: T) => string,
): readonly T[] {
  const owners = new Map<string, T>()
  for (const target of targets) {
    if (findSniProblem(target.SNI) !== undefined) continue
    const name = target.SNI.toLowerCase()
    const owner = owners.get(name)
    if (owner === undefined || serviceOf(target).length < serviceOf(owner).length) owners.set(name, target)
  }
  return owners.size === targets.length
    ? targets
    : targets.filter((each) => owners.get(each.SNI.toLowerCase()) === each)
}
